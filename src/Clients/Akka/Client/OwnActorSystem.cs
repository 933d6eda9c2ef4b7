using System.Net;
using System.Net.Sockets;
using System.Security.Authentication;
using System.Security.Cryptography.X509Certificates;
using Akka.Actor;
using Akka.Actor.Setup;
using Akka.Configuration;
using Akka.Remote.Transport;
using TiKvActors.ActorProtocol.Serialization;
using TiKvActors.ActorProtocol.Tls;
using TiKvActors.ActorProtocol.Workarounds;
using TiKvActors.Client.Transport;
using TiKvActors.Protocol;

namespace TiKvActors.Client;

/// <summary>
/// The actor system of a client that can't use the application's. Its port has the serializers and the TLS of a node.
/// It logs nothing: the client's exceptions say what has failed.
/// </summary>
internal sealed class OwnActorSystem : IAsyncDisposable
{
    private const string Name = "tikv-client";

    private static readonly X509ChainPolicy _machineTrust = new() { RevocationMode = X509RevocationMode.NoCheck };

    private readonly ClientCertificates? _certificates;

    /// <param name="host">Null: the address of this machine that leads to the first endpoint.</param>
    /// <param name="port">0: any free port.</param>
    /// <exception cref="AuthenticationException">Nodes would refuse the client's certificate.</exception>
    public OwnActorSystem(TikvClientOptions options, string? host, int port)
    {
        host ??= FindLocalHost(options.ParseEndpoints());
        var setup = ActorSystemSetup.Empty;
        var config = ConfigFor(host, port).WithFallback(GuardedRemoting.Reference());
        if (options.Tls is not null)
        {
            _certificates = new ClientCertificates(options.Tls);
            var tls = new ActorTls(ReadCertificates);
            var own = tls.Current.Own.TargetCertificate;
            if (
                CertificateDefects.Of(own, [host], needsUsages: false, DateTimeOffset.UtcNow).FirstOrDefault() is
                { } defect
            )
                throw NeedsNodeCertificate($"the client's certificate {defect}");
            setup = setup.And(tls).And(tls.ForAkka);
            config = TlsConfig().WithFallback(config);
        }

        System = ActorSystem.Create(Name, setup.And(BootstrapSetup.Create().WithConfig(config)));
    }

    public ActorSystem System { get; }

    /// <exception cref="InvalidRequestException">The text is not HOST[:PORT].</exception>
    public static DnsEndPoint ParseAddress(string text)
    {
        var address = Endpoint.Parse(text, defaultPort: 1);
        return new DnsEndPoint(address.Host, NetworkAddress.Split(text) is null ? 0 : address.Port);
    }

    public async ValueTask DisposeAsync()
    {
        await System.Terminate().ConfigureAwait(false);
        _certificates?.Dispose();
    }

    /// <summary>Asks the operating system for its route. That sends nothing.</summary>
    private static string FindLocalHost(IReadOnlyList<Endpoint> nodes)
    {
        for (var i = 0; ; i++)
        {
            try
            {
                using var socket = new Socket(SocketType.Dgram, ProtocolType.Udp);
                socket.Connect(nodes[i].Host.Trim('[', ']'), nodes[i].Port);
                var local = ((IPEndPoint)socket.LocalEndPoint!).Address;
                return NetworkAddress.NormalizeHost($"{(local.IsIPv4MappedToIPv6 ? local.MapToIPv4() : local)}");
            }
            catch (SocketException) when (i < nodes.Count - 1)
            {
                // The name of a node that is down may not resolve.
            }
        }
    }

    private static Config ConfigFor(string host, int port) =>
        FormattableString.Invariant(
            $$"""
            akka {
              loglevel = OFF
              stdout-loglevel = OFF
              actor.provider = remote
              coordinated-shutdown.run-by-clr-shutdown-hook = off
              remote {
                retry-gate-closed-for = 500ms
                transport-failure-detector.acceptable-heartbeat-pause = 20s
                dot-netty.tcp { hostname = "{{host}}", port = {{port}}, batching.enabled = off }
              }
            }
            """
        );

    private static Config TlsConfig() =>
        $$"""
            akka.remote {
              adapters.tikv-tls = "{{typeof(TlsAdapter).FullName}},TiKvActors.Akka"
              dot-netty.tcp { enable-ssl = on, applied-adapters = [tikv-tls] }
            }
            """;

    private static AuthenticationException NeedsNodeCertificate(string problem) =>
        new($"{problem}. Actor messages need a node's certificate for the client's host; users connect by gRPC");

    private NodeCertificates ReadCertificates()
    {
        var files = _certificates!.ForHandshake();
        return new NodeCertificates(
            files.ClientCertificateContext ?? throw NeedsNodeCertificate("the client has no certificate"),
            files.CertificateChainPolicy ?? _machineTrust
        );
    }

    internal sealed class TlsAdapter : ITransportAdapterProvider
    {
        /// <summary>The exception fails the handshake, and so reaches the caller.</summary>
        public Akka.Remote.Transport.Transport Create(
            Akka.Remote.Transport.Transport wrappedTransport,
            ExtendedActorSystem system
        ) =>
            new GuardedTransport(wrappedTransport, (_, reason) =>
                throw new AuthenticationException($"the node is refused, because {reason}")
            );
    }
}
