using System.Collections.Concurrent;
using System.Security.Cryptography.X509Certificates;
using Akka.Actor;
using Akka.Cluster.Sharding;
using Akka.Hosting;
using Akka.Remote.Hosting;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using TiKvActors.Client;
using TiKvActors.Host.Certificates;
using TiKvActors.Hosting.Sharding;
using TiKvActors.Hosting.Tests.ActorMessages;

namespace TiKvActors.Hosting.Tests.Applications;

/// <summary>Tests nodes in applications whose ports all have mutual TLS.</summary>
[Trait("Tier", "Full")]
public sealed class EmbeddedTlsTests : IDisposable
{
    private readonly CertificateAuthority _authority = CertificateAuthority.Create("Cluster");
    private readonly TemporaryDirectory _files = new();
    private readonly TestApplication _application = new();

    public void Dispose()
    {
        _application.Dispose();
        _files.Dispose();
    }

    [Fact]
    public async Task Client_that_sends_actor_messages_needs_a_node_certificate_and_spares_the_application()
    {
        using var host = _application.Build(services =>
            services.AddTikvNode(node =>
            {
                _application.Place(node);
                node.Settings = TlsOfNode("node", "127.0.0.1");
            })
        );
        await host.StartAsync();
        await host.Services.GetRequiredService<TikvService>().ReadyAsync();
        await using var clients = new TestClients();
        var system = clients.StartSystem();

        await TransportTests.UseEverythingAsync(Connect(Issue(_authority, "shop", "127.0.0.1")));

        var folder = new CertificateDirectory(_files.File("users"));
        folder.CreateCa(TimeSpan.FromDays(1));
        folder.Issue("user", [], TimeSpan.FromDays(1));
        var user = new TikvTlsOptions
        {
            CertificateFile = folder.CertificateFile("user"),
            KeyFile = folder.KeyFile("user"),
        };
        await AssertRefusedAsync(user, "users connect by gRPC");
        await AssertRefusedAsync(new TikvTlsOptions(), "the client has no certificate");
        await AssertRefusedAsync(Issue(_authority, "elsewhere", "example.org"), "is not for its host 127.0.0.1");
        await AssertRefusedAsync(Issue(CertificateAuthority.Create("Other"), "other", "127.0.0.1"), "no response");
        var distrustful = Issue(_authority, "wary", "127.0.0.1") with
        {
            CaFile = folder.CertificateFile(CertificateDirectory.Ca),
        };
        await AssertRefusedAsync(distrustful, "the node is refused, because its certificate");
        Assert.False(system.WhenTerminated.IsCompleted);
        await host.StopAsync();

        TikvClient Connect(TikvTlsOptions tls) =>
            clients.ByActors($"127.0.0.1:{Ports.Node + _application.PortOffset}", system, new() { Tls = tls });

        async Task AssertRefusedAsync(TikvTlsOptions tls, string reason)
        {
            var error = await Assert.ThrowsAsync<ConnectionFailedException>(() => Connect(tls).GetApiVersionAsync());
            Assert.True(error.Message.Contains(reason, StringComparison.Ordinal), error.Message);
        }
    }

    /// <summary>The client ports listen on 127.0.0.1 in both cases, and the certificate names only the host.</summary>
    [Theory]
    [InlineData("127.0.0.1")]
    [InlineData("localhost")]
    public async Task Node_serves_its_own_client_and_outsiders_with_a_certificate_of_its_CA(string hostName)
    {
        using var host = _application.Build(services =>
            services.AddTikvNode(node =>
            {
                _application.Place(node);
                node.AdvertisedHost = hostName;
                node.Settings = TlsOfNode("node", hostName);
            })
        );
        await host.StartAsync();
        var own = host.Services.GetRequiredService<ITikvClient>();
        await own.Transactions.RunAsync(transaction => transaction.PutAsync("account", "100"));

        var endpoint = $"{hostName}:{2379 + _application.PortOffset}";
        var trusted = Issue(_authority, "outsider");
        await using var outsider = await TikvClient.ConnectAsync(endpoint, new TikvClientOptions { Tls = trusted });
        await outsider.Transactions.RunAsync(async transaction =>
            Assert.Equal("100", await transaction.GetStringAsync("account"))
        );

        var foreign = Issue(CertificateAuthority.Create("Elsewhere"), "stranger");
        var anonymous = new TikvTlsOptions();
        anonymous.CaFile = trusted.CaFile;
        foreach (var tls in new[] { foreign, anonymous, null })
            await Assert.ThrowsAsync<ConnectionFailedException>(() =>
                TikvClient.ConnectAsync(endpoint, new() { Tls = tls })
            );
        await host.StopAsync();
    }

    /// <summary>
    /// The second member has no store, so its messages to the entity and its requests to the store cross the network.
    /// </summary>
    [Fact]
    public async Task Members_exchange_Hyperion_messages_with_an_entity()
    {
        var shards = new PlacementShards(prefixBytes: 8);
        var port = 2551 + _application.PortOffset;
        IHost Member(string name, Action<TikvNodeOptions> place) =>
            _application.Build(services =>
                services.AddAkka("tikv", akka => akka.AddHocon("akka.loglevel = ERROR", HoconAddMode.Append)
                        .WithTikv(
                            node =>
                            {
                                place(node);
                                node.Settings = TlsOfNode(name, "127.0.0.1");
                                node.Setups.Add(TikvHyperion.Allow(typeof(AddItem), typeof(Added)));
                                node.WithActors(
                                    (system, client) =>
                                        TikvSharding
                                            .Get(system)
                                            .StartAsync(
                                                "cart",
                                                _ => Props.Create(() => new Cart(client)),
                                                new PlacementExtractor(shards)
                                            )
                                );
                            },
                            shareActorSystem: true
                        ))
            );
        using var first = Member("first", _application.Place);
        using var second = Member("second", node =>
        {
            node.Roles = [TikvRoles.Client];
            node.Port = 0;
            node.Join = [$"127.0.0.1:{port}"];
        });
        await first.StartAsync();
        await second.StartAsync();
        var system = second.Services.GetRequiredService<ActorSystem>();
        await system.GetTikv().ReadyAsync().WaitAsync(TestApplication.Timeout);

        var id = shards.EntityId(KeyMode.Raw, "ada", "ada");
        var added = await ClusterSharding
            .Get(system)
            .ShardRegion("cart")
            .Ask<Added>(new ShardingEnvelope(id, new AddItem("pear")), TestApplication.Timeout);
        Assert.Equal(("pear", $"akka.ssl.tcp://tikv@127.0.0.1:{port}"), (added.Name, $"{added.Cart.Path.Address}"));
        Assert.Equal("pear", await system.GetTikv().Client.Raw.GetStringAsync("ada"));
        await second.StopAsync();
        await first.StopAsync();
    }

    /// <summary>It takes two members with stores to confuse their coordinator.</summary>
    [Fact]
    public async Task Entities_run_again_after_TLS_is_switched_on_or_off()
    {
        var shards = new PlacementShards(prefixBytes: 8);
        var envelope = new ShardingEnvelope(shards.EntityId(KeyMode.Raw, "ada", "ada"), new AddItem("pear"));
        using var other = new TestApplication();
        foreach (var settings in new[] { "", TlsOfNode("node", "127.0.0.1"), "" })
        {
            var regions = new ConcurrentQueue<IActorRef>();
            using var first = Member(_application, settings, regions);
            using var second = Member(other, settings, regions);
            await first.StartAsync();
            await second.StartAsync();
            await Eventually.TrueAsync(() => regions.Count == 2, "both members have started the entity type");

            foreach (var region in regions)
                Assert.Equal("pear", (await region.Ask<Added>(envelope, TestApplication.Timeout)).Name);
            await second.StopAsync();
            await first.StopAsync();
        }

        IHost Member(TestApplication application, string settings, ConcurrentQueue<IActorRef> regions) =>
            application.Build(services =>
                services.AddTikvNode(node =>
                {
                    application.Place(node);
                    node.Join = [$"127.0.0.1:{2551 + _application.PortOffset}", $"127.0.0.1:{2551 + other.PortOffset}"];
                    node.Roles = application == other ? [TikvRoles.Store] : node.Roles;
                    node.Settings = settings;
                    node.Setups.Add(TikvHyperion.Allow(typeof(AddItem), typeof(Added)));
                    node.WithActors(async (system, client) => regions.Enqueue(await StartCartsAsync(system, client)));
                })
            );

        Task<IActorRef> StartCartsAsync(ActorSystem system, ITikvClient client) =>
            TikvSharding
                .Get(system)
                .StartAsync("cart", _ => Props.Create(() => new Cart(client)), new PlacementExtractor(shards));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public Task Later_certificate_for_remoting_is_refused(bool suppressesValidation) =>
        RefusedAsync("replaces tikv.tls", akka =>
            akka.WithRemoting(
                new RemoteOptions
                {
                    EnableSsl = true,
                    Ssl =
                    {
                        X509Certificate = _authority.Certificate("other", ["127.0.0.1"]),
                        SuppressValidation = suppressesValidation,
                    },
                }
            )
        );

    [Theory]
    [InlineData("akka.remote.dot-netty.tcp.enable-ssl", "off")]
    [InlineData("akka.remote.dot-netty.tcp.applied-adapters", "[trttl]")]
    [InlineData("akka.remote.helios.tcp", "{ enable-ssl = off }")]
    [InlineData("akka.remote.enabled-transports", "[akka.remote.dot-netty.tcp, other], other.hostname = localhost")]
    [InlineData("akka.actor.serialization-settings.akka-misc.manifests", "[\"*\"]")]
    [InlineData("tikv.tls.ca-file", "other.pem")]
    [InlineData("tikv.grpc.host", "localhost")]
    public Task Later_setting_that_bypasses_the_checked_ones_is_refused(string name, string value) =>
        RefusedAsync(name, akka => akka.AddHocon($"{name} = {value}", HoconAddMode.Prepend));

    private async Task RefusedAsync(string named, Action<AkkaConfigurationBuilder> later)
    {
        using var host = _application.Build(services => services.AddAkka("tikv", akka => later(
                    akka.WithTikv(
                        node =>
                        {
                            _application.Place(node);
                            node.Settings = TlsOfNode("node", "127.0.0.1");
                        },
                        shareActorSystem: true
                    )
                )));
        var refusal = await Assert.ThrowsAnyAsync<Exception>(() => host.StartAsync());
        Assert.Contains(named, refusal.GetBaseException().Message, StringComparison.Ordinal);
    }

    private string TlsOfNode(string name, string host)
    {
        var tls = Issue(_authority, name, host);
        return $$"""
            tikv.tls.certificate-file = "{{tls.CertificateFile!.Replace('\\', '/')}}"
            tikv.tls.key-file = "{{tls.KeyFile!.Replace('\\', '/')}}"
            tikv.tls.ca-file = "{{tls.CaFile!.Replace('\\', '/')}}"
            """;
    }

    /// <summary>Writes a certificate and its key. Whoever has signed it, its owner trusts the cluster's CA.</summary>
    private TikvTlsOptions Issue(CertificateAuthority signer, string name, params string[] hosts)
    {
        using var certificate = signer.Certificate(name, hosts);
        using var key = certificate.GetECDsaPrivateKey()!;
        return new TikvTlsOptions
        {
            CaFile = Write($"{name}-authority.pem", _authority.Pem),
            CertificateFile = Write($"{name}.pem", certificate.ExportCertificatePem()),
            KeyFile = Write($"{name}.key", key.ExportPkcs8PrivateKeyPem()),
        };
    }

    private string Write(string name, string text)
    {
        File.WriteAllText(_files.File(name), text);
        return _files.File(name);
    }

    private sealed record AddItem(string Name);

    private sealed record Added(string Name, IActorRef Cart);

    private sealed class Cart : ReceiveActor
    {
        public Cart(ITikvClient client) =>
            ReceiveAsync<AddItem>(async item =>
            {
                await client.Raw.PutAsync("ada", item.Name);
                Sender.Tell(new Added(item.Name, Self));
            });
    }
}
