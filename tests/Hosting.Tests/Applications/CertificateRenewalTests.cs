using System.Net.Security;
using System.Net.Sockets;
using System.Security.Authentication;
using System.Security.Cryptography.X509Certificates;
using Akka.Actor;
using Akka.Remote;
using Akka.Remote.Transport.DotNetty;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using TiKvActors.Actors.Nodes;
using TiKvActors.Client;
using TiKvActors.Client.Admin;
using TiKvActors.Node.Lifecycle;

namespace TiKvActors.Hosting.Tests.Applications;

/// <summary>Tests certificates that expire or are replaced while nodes and clients run.</summary>
[Trait("Tier", "Full")]
public sealed class CertificateRenewalTests : IAsyncLifetime
{
    private static readonly TimeSpan _shortLife = TimeSpan.FromSeconds(12);

    private readonly CertificateAuthority _root = CertificateAuthority.Create("Root");
    private readonly TemporaryDirectory _files = new();
    private readonly TestApplication _application = new();
    private readonly Stack<IHost> _hosts = new();
    private TikvService _first = null!;

    private string Address => $"127.0.0.1:{2551 + _application.PortOffset}";

    public async ValueTask InitializeAsync()
    {
        Trust(_root);
        _first = await StartAsync(Issue(_root.Intermediate("Old"), "first"), _application.Place);
    }

    public async ValueTask DisposeAsync()
    {
        foreach (var host in _hosts)
        {
            await host.StopAsync();
            host.Dispose();
        }

        _application.Dispose();
        _files.Dispose();
    }

    [Fact]
    public async Task Client_names_its_expired_certificate_and_continues_with_a_renewed_one()
    {
        await using var client = await ConnectAsync(Issue(_root, "client", _shortLife));
        await client.Raw.PutAsync("key", "value");
        await using var watch = await TestWatch.BeginAsync(client);

        var waiting = await watch.UntilAsync(update => update.WaitingFor?.Contains("client.pem expired at") == true);
        Assert.DoesNotContain("quorum", waiting.WaitingFor);
        await FailsAsync("client.pem expired at", () => client.Raw.PutAsync("key", "other"));
        await FailsAsync("client.pem expired at", () => client.Admin.GetTimestampAsync());
        await _first.Client.Transactions.RunAsync(transaction => transaction.PutAsync("written", "meanwhile"));

        Issue(CertificateAuthority.Create("Elsewhere"), "client");
        await FailsAsync("does not accept the client's certificate", () => client.Raw.GetAsync("key"));

        Issue(_root, "client");
        Assert.Equal(["Put written meanwhile"], await watch.CatchUpAsync(client));
        Assert.Equal("value", await client.Raw.GetStringAsync("key"));
    }

    [Fact]
    public async Task Node_keeps_its_working_files_after_a_bad_update_and_says_why()
    {
        var elsewhere = CertificateAuthority.Create("Elsewhere");
        var user = Issue(_root, "client") with { CaFile = _files.File("client-ca.pem") };
        File.WriteAllText(user.CaFile, _root.Pem);
        var log = Inbox.Create(_first.System);
        _first.System.EventStream.Subscribe(log.Receiver, typeof(global::Akka.Event.Warning));
        (string Reason, Action Update)[] updates =
        [
            ("has expired", () => Write(_root, _root.Certificate("first", ["127.0.0.1"], firstDay: -2, lastDay: -1))),
            ("is not valid before", () => Write(_root, _root.Certificate("first", ["127.0.0.1"], 1, lastDay: 2))),
            ("is not trusted by the CA file", () => Issue(elsewhere, "first")),
            ("is not for its host 127.0.0.1", () => Write(_root, _root.Certificate("first", ["other"]))),
            ("is not trusted by the CA file", () => Trust(elsewhere)),
        ];

        foreach (var (reason, update) in updates)
        {
            update();

            await Task.Run(() => log.ReceiveWhere(w => $"{w}".Contains(reason), TestApplication.Timeout));
            await using var client = await ConnectAsync(user, TestApplication.Timeout);
            await client.Raw.PutAsync("key", reason);
            Assert.Contains(reason, $"{(await client.Admin.Monitoring.GetReportAsync()).Findings}");
            await using var own = new TikvClient(
                $"127.0.0.1:{Ports.Pd + _application.PortOffset}",
                new TikvClientOptions { Tls = _first.Node.Tls.ForClients() }
            );
            Assert.Equal(reason, await own.Raw.GetStringAsync("key"));
            using var outsider = await ConnectOutsiderAsync(_root.Certificate("outsider", ["127.0.0.1"]));

            Trust(_root);
            Issue(_root, "first");
            await Eventually.TrueAsync(() => !Tikv.Get(_first.System).CertificateWarnings.Any(), "the files load");
        }

        // This client opens its first connection while the files are bad.
        Trust(elsewhere);
        Assert.NotNull(await _first.Client.Raw.GetStringAsync("key"));
    }

    [Fact]
    public async Task Client_leaves_a_node_whose_certificate_has_expired()
    {
        Issue(_root, "first", _shortLife);

        await Eventually.TrueAsync(StoreShowsShortLivedCertificateAsync, "the store's port reads the files");
        await using var client = await ConnectAsync(Issue(_root, "client"));
        await client.Raw.PutAsync("key", "value");

        await Eventually.NotNullAsync(
            async () => await Record.ExceptionAsync(() => client.Raw.GetAsync("key")),
            "the connection ends"
        );

        await FailsAsync("NotTimeValid", () => client.Raw.GetAsync("key"));
    }

    [Fact]
    public async Task Connection_of_an_actor_system_ends_when_its_certificate_expires()
    {
        var certificate = _root.Certificate("outsider", ["127.0.0.1"], lastDay: _shortLife.TotalDays);
        using var outsider = await ConnectOutsiderAsync(certificate);

        await DisconnectionOf(outsider);

        Assert.InRange(DateTime.Now, certificate.NotAfter, certificate.NotAfter + _shortLife);
    }

    [Fact]
    public async Task Nodes_of_different_intermediates_connect_and_change_their_root_without_a_restart()
    {
        var second = await StartAsync(Issue(_root.Intermediate("New"), "second"), JoinAsClient);
        await second.Client.Raw.PutAsync("key", "value");
        using var thief = await ConnectOutsiderAsync(_root.Certificate("stolen", ["127.0.0.1"]));
        var disconnections = Task.WhenAll(DisconnectionOf(thief), DisconnectionOf(second.System));

        var next = CertificateAuthority.Create("Next");
        Trust(_root, next);
        Issue(next, "first");
        Issue(next, "second");
        Trust(next);

        await disconnections;
        await Eventually.TrueAsync(
            async () =>
                await Record.ExceptionAsync(() => IdentifyAsync(second.System, TimeSpan.FromSeconds(1))) is null,
            "the nodes connect again"
        );
        Assert.Equal("value", await second.Client.Raw.GetStringAsync("key"));
    }

    [Fact]
    public async Task Access_control_makes_a_user_of_a_certificate_without_usages_on_all_ports()
    {
        var certificate = _root.Certificate("outsider", ["127.0.0.1"], hasUsages: false);
        using var outsider = await ConnectOutsiderAsync(certificate);
        var disconnection = DisconnectionOf(outsider);
        var options = new TikvClientOptions { Tls = Issue(_root, "app", hasUsages: false) };
        await using var app = new TikvClient($"127.0.0.1:{Ports.Pd + _application.PortOffset}", options);
        await app.Raw.PutAsync("key", "value");
        var access = _first.Client.Admin.Access;
        await access.GrantAsync(new UserGrant("root", Privilege.Admin));
        await access.GrantAsync(new UserGrant("app", Privilege.Read, "DEFAULT"));

        var second = await StartAsync(Issue(_root, "second", hasUsages: false), JoinAsClient);
        await IsRefusedAsync($"would cut off {Tikv.Get(second.System).Address}");
        Issue(_root, "second");
        await IsRefusedAsync("would lock you out");
        await access.SetEnabledAsync(true);

        await Assert.ThrowsAsync<PermissionDeniedException>(() => app.Raw.PutAsync("key", "other"));
        Assert.Equal("value", await app.Raw.GetStringAsync("key"));
        await disconnection;
        var warnings = Inbox.Create(_first.System);
        _first.System.EventStream.Subscribe(warnings.Receiver, typeof(global::Akka.Event.Warning));
        using var socket = new TcpClient("127.0.0.1", Ports.Node + _application.PortOffset);
        await using var tls = new SslStream(socket.GetStream(), false, (_, shown, _, _) =>
            shown?.Subject == "CN=first"
        );
        // Whether the client notices a refusal in the handshake depends on the version of TLS.
        await Record.ExceptionAsync(() => tls.AuthenticateAsClientAsync("127.0.0.1", [certificate], false));
        await Task.Run(() =>
            warnings.ReceiveWhere(w => $"{w}".Contains("(CN=outsider) lacks serverAuth"), TestApplication.Timeout)
        );

        Task IsRefusedAsync(string reason) =>
            Eventually.TrueAsync(
                async () =>
                {
                    var refusal = await Assert.ThrowsAsync<ServerErrorException>(() =>
                        app.Admin.Access.SetEnabledAsync(true)
                    );
                    return refusal.Message.Contains(reason);
                },
                $"PD says that access control {reason}"
            );
    }

    [Fact]
    public async Task Diagnosis_names_a_CA_that_expires_soon()
    {
        Trust(_root, CertificateAuthority.Create("Aging", lastDay: 1));

        await Eventually.TrueAsync(
            async () =>
                $"{(await _first.Client.Admin.Monitoring.GetReportAsync()).Findings}".Contains(
                    "CA CN=Aging expires at"
                ),
            "the diagnosis names the CA"
        );
    }

    private static async Task FailsAsync(string cause, Func<Task> call) =>
        Assert.Contains(cause, (await Assert.ThrowsAsync<ConnectionFailedException>(call)).Message);

    private static Task DisconnectionOf(ActorSystem system)
    {
        var inbox = Inbox.Create(system);
        system.EventStream.Subscribe(inbox.Receiver, typeof(DisassociatedEvent));
        return Task.Run(async () =>
            Assert.IsType<DisassociatedEvent>(await inbox.ReceiveAsync(TestApplication.Timeout))
        );
    }

    private async Task<bool> StoreShowsShortLivedCertificateAsync()
    {
        using var socket = new TcpClient("127.0.0.1", Ports.Store + _application.PortOffset);
        DateTime? end = null;
        await using var tls = new SslStream(socket.GetStream(), false, (_, shown, _, _) =>
        {
            end = (shown as X509Certificate2)?.NotAfter;
            return false;
        });
        await Assert.ThrowsAsync<AuthenticationException>(() => tls.AuthenticateAsClientAsync("127.0.0.1"));
        return end <= DateTime.Now + _shortLife;
    }

    private void JoinAsClient(TikvNodeOptions node)
    {
        node.Roles = [TikvRoles.Client];
        node.Port = 0;
        node.Join = [Address];
    }

    private Task<TikvClient> ConnectAsync(TikvTlsOptions tls, TimeSpan? timeout = null) =>
        TikvClient.ConnectAsync(
            $"127.0.0.1:{2379 + _application.PortOffset}",
            new TikvClientOptions { Tls = tls, CallTimeout = timeout ?? TimeSpan.FromSeconds(4) }
        );

    private async Task<ActorSystem> ConnectOutsiderAsync(X509Certificate2 certificate)
    {
        var settings = BootstrapSetup
            .Create()
            .WithConfig(
                """
                akka { loglevel = OFF, stdout-loglevel = OFF, actor.provider = remote }
                akka.remote.dot-netty.tcp { hostname = "127.0.0.1", port = 0, enable-ssl = on }
                """
            );
        var system = ActorSystem.Create(
            "outsider",
            settings.And(new DotNettySslSetup(certificate, suppressValidation: true))
        );
        await IdentifyAsync(system, TestApplication.Timeout);
        return system;
    }

    private Task<IActorRef> IdentifyAsync(ActorSystem from, TimeSpan timeout) =>
        from.ActorSelection($"akka.ssl.tcp://tikv@{Address}/user/tikv").ResolveOne(timeout);

    private async Task<TikvService> StartAsync(TikvTlsOptions tls, Action<TikvNodeOptions> place)
    {
        var host = _application.Build(services =>
            services.AddTikvNode(node =>
            {
                place(node);
                node.Settings = $$"""
                    tikv.tls.certificate-file = "{{tls.CertificateFile!.Replace('\\', '/')}}"
                    tikv.tls.key-file = "{{tls.KeyFile!.Replace('\\', '/')}}"
                    tikv.tls.ca-file = "{{tls.CaFile!.Replace('\\', '/')}}"
                    """;
            })
        );
        _hosts.Push(host);
        await host.StartAsync();
        var service = host.Services.GetRequiredService<TikvService>();
        await service.ReadyAsync().WaitAsync(TestApplication.Timeout);
        return service;
    }

    private void Trust(params CertificateAuthority[] roots) =>
        File.WriteAllLines(_files.File("ca.pem"), roots.Select(root => root.Pem));

    private TikvTlsOptions Issue(CertificateAuthority signer, string name, TimeSpan? life = null, bool hasUsages = true)
    {
        using var certificate = signer.Certificate(
            name,
            ["127.0.0.1"],
            lastDay: life?.TotalDays ?? 1,
            hasUsages: hasUsages
        );
        return Write(signer, certificate);
    }

    private TikvTlsOptions Write(CertificateAuthority signer, X509Certificate2 certificate)
    {
        var name = certificate.GetNameInfo(X509NameType.SimpleName, forIssuer: false);
        using var key = certificate.GetECDsaPrivateKey()!;
        var tls = new TikvTlsOptions
        {
            CaFile = _files.File("ca.pem"),
            CertificateFile = _files.File($"{name}.pem"),
            KeyFile = _files.File($"{name}.key"),
        };
        File.WriteAllLines(tls.CertificateFile, [certificate.ExportCertificatePem(), signer.Pem]);
        File.WriteAllText(tls.KeyFile, key.ExportPkcs8PrivateKeyPem());
        return tls;
    }
}
