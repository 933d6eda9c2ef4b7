using System.Net.Security;
using System.Net.Sockets;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using Akka.Actor;
using Akka.Configuration;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Options;
using TiKvActors.ActorProtocol;
using TiKvActors.Client;
using TiKvActors.Hosting;

namespace TiKvActors.Repository.Tests.Examples;

/// <summary>
/// Reads the settings that docs/coding/dotnet.md and docs/coding/applications.md show. No cluster runs.
/// </summary>
public sealed class ConfigurationExampleTests : IDisposable
{
    private readonly TemporaryDirectory _directory = new();

    public void Dispose() => _directory.Dispose();

    [Fact]
    public async Task Connection_strings_add_two_clients_and_their_health_checks()
    {
        var builder = new HostApplicationBuilder(new HostApplicationBuilderSettings { DisableDefaults = true });
        // begin
        builder.Services.AddTikvClient("pd1:2379,pd2:2379,keyspace=shop,callTimeout=5s");
        builder.Services.AddKeyedTikvClient("archive", "pd9:2379");
        // end
        await using var services = builder.Services.BuildServiceProvider();
        var options = services.GetRequiredService<IOptions<TikvClientOptions>>().Value;
        Assert.Equal(
            ("pd1:2379,pd2:2379", "shop", TimeSpan.FromSeconds(5)),
            (options.Endpoints, options.Keyspace, options.CallTimeout)
        );
        Assert.NotSame(
            services.GetRequiredService<ITikvClient>(),
            services.GetRequiredKeyedService<ITikvClient>("archive")
        );
        var checks = services.GetRequiredService<IOptions<HealthCheckServiceOptions>>().Value.Registrations;
        Assert.Equal(["tikv", "tikv-archive"], checks.Select(check => check.Name));
    }

    [Fact]
    public async Task Section_configures_a_client()
    {
        var authority = _directory.File("ca.pem");
        await File.WriteAllTextAsync(authority, CertificateAuthority.Create("Cluster").Pem);
        var builder = BuilderWith(
            """
            // begin
            { "Tikv": { "Endpoints": "pd1:2379,pd2:2379", "Keyspace": "shop", "Tls": { "CaFile": "ca.pem" } } }
            // end
            """.Replace("ca.pem", authority)
        );
        // begin
        builder.Services.AddTikvClient(builder.Configuration.GetSection("Tikv"));
        // end
        await using var services = builder.Services.BuildServiceProvider();
        var options = services.GetRequiredService<IOptions<TikvClientOptions>>().Value;
        Assert.Equal(
            ("pd1:2379,pd2:2379", "shop", authority),
            (options.Endpoints, options.Keyspace, options.Tls?.CaFile)
        );
    }

    [Fact]
    public async Task Section_configures_the_first_of_three_nodes()
    {
        var builder = BuilderWith(
            """
            // begin
            {
              "Tikv": {
                "DataDirectory": "/var/lib/shop",
                "Host": "shop-1",
                "Join": [ "shop-1:2551", "shop-2:2551", "shop-3:2551" ],
                "Settings": "tikv.allow-plaintext = on",
                "Client": { "CallTimeout": "00:00:05" }
              }
            }
            // end
            """
        );
        await using var services = builder
            .Services.AddTikvNode(builder.Configuration.GetSection("Tikv"))
            .BuildServiceProvider();
        var options = services.GetRequiredService<IOptions<TikvNodeOptions>>().Value;
        Assert.Equal(
            ("shop-1", 3, TimeSpan.FromSeconds(5)),
            (options.Host, options.Join.Count, options.Client.CallTimeout)
        );
        Assert.True(options.ToCheckedConfig().GetBoolean("tikv.allow-plaintext"));
    }

    [Fact]
    public async Task Actor_system_outside_of_the_cluster_shows_its_certificate()
    {
        var certificate = CertificateAuthority.Create("Cluster").Certificate("application", ["127.0.0.1"]);
        await File.WriteAllBytesAsync(
            _directory.File("application.pfx"),
            certificate.Export(X509ContentType.Pkcs12, "changeit")
        );
        var config = ConfigurationFactory.ParseString(
            """
            // begin
            akka.remote.dot-netty.tcp {
              enable-ssl = true
              # PKCS #12: the certificate and its private key.
              ssl.certificate { path = "application.pfx", password = "changeit" }
            }
            // end
            akka { loglevel = OFF, actor.provider = remote, remote.dot-netty.tcp { hostname = "127.0.0.1", port = 0 } }
            """.Replace("application.pfx", _directory.File("application.pfx"))
        );
        // begin
        var system = ActorSystem.Create("shop", config.WithFallback(TikvActorProtocol.Config));
        // end
        try
        {
            using var socket = new TcpClient(
                "127.0.0.1",
                ((ExtendedActorSystem)system).Provider.DefaultAddress.Port!.Value
            );
            string? shown = null;
            await using var tls = new SslStream(socket.GetStream(), false, (_, remote, _, _) =>
                (shown = remote?.Subject) is not null
            );
            // The system doesn't trust this CA, so it may end the handshake after it has shown its certificate.
            await tls.AuthenticateAsClientAsync("127.0.0.1")
                .ConfigureAwait(
                    ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext
                );
            Assert.Equal(certificate.Subject, shown);
        }
        finally
        {
            await system.Terminate();
        }
    }

    private static HostApplicationBuilder BuilderWith(string json)
    {
        var builder = new HostApplicationBuilder(new HostApplicationBuilderSettings { DisableDefaults = true });
        builder.Configuration.AddJsonStream(new MemoryStream(Encoding.UTF8.GetBytes(json)));
        return builder;
    }
}
