using System.Net;
using Akka.Configuration;
using TiKvActors.Actors.Journal;
using TiKvActors.Actors.Network;
using TiKvActors.Node.Web;
using TiKvActors.Protocol;
using TiKvActors.Storage.Resources;

namespace TiKvActors.Node.Grpc;

/// <summary>The settings under <c>tikv.grpc</c>; reference.conf explains each.</summary>
/// <param name="Common">The settings that all ports share.</param>
internal sealed record ClientPortSettings(
    bool Enabled,
    int PdPort,
    int StorePort,
    int StatusPort,
    uint MaxResponseBytes,
    GrpcSettings Common
)
{
    private const string Tcp = "akka.remote.dot-netty.tcp";

    /// <summary>Leaves PD several chances to confirm the grants.</summary>
    private static readonly TimeSpan _minStaleness = TimeSpan.FromSeconds(10);

    public static Config Reference { get; } =
        ConfigurationFactory.FromResource("TiKvActors.Node.Grpc.reference.conf", typeof(ClientPortSettings).Assembly);

    public string PdAddress => NetworkAddress.Join(Common.Host, PdPort);

    public string StoreAddress => NetworkAddress.Join(Common.Host, StorePort);

    /// <summary>The addresses at which clients reach the ports.</summary>
    public ClientAddresses Advertised =>
        new(
            NetworkAddress.Join(AdvertisedHost, AdvertisedPdPort ?? PdPort),
            NetworkAddress.Join(AdvertisedHost, AdvertisedStorePort ?? StorePort),
            NetworkAddress.Join(AdvertisedHost, AdvertisedStatusPort ?? StatusPort),
            Tls is not null
        );

    /// <summary>Whether a <see cref="PrivateSocket"/> replaces the ports, which are then only names.</summary>
    public bool IsPrivate { get; init; }

    /// <summary>The value of <c>tikv.tls</c>; null without TLS.</summary>
    public TlsSettings? Tls { get; private init; }

    /// <summary>The names by which other nodes and clients reach the node.</summary>
    public IReadOnlyList<string> PublicHosts => [ActorHost, AdvertisedHost];

    /// <summary>The value of <c>tikv.access.max-staleness</c>.</summary>
    public TimeSpan MaxGrantStaleness { get; private init; }

    /// <summary>The value of <c>tikv.grpc.max-receiving-size</c>.</summary>
    public long ReceivingBytes { get; private init; }

    private string ActorHost { get; init; } = "";

    private string AdvertisedHost { get; init; } = "";

    private int? AdvertisedPdPort { get; init; }

    private int? AdvertisedStorePort { get; init; }

    private int? AdvertisedStatusPort { get; init; }

    /// <param name="system">
    /// The configuration of an actor system; what it does not set comes from reference.conf.
    /// </param>
    /// <exception cref="ConfigurationException">A value is out of its range; the message names the key.</exception>
    public static ClientPortSettings From(Config system)
    {
        var config = new SettingsSection(system.WithFallback(Reference), "tikv.grpc");
        // Read the host names as Akka.Remote does.
        var actorHost = system.GetString($"{Tcp}.hostname", "") is { Length: > 0 } name
            ? name
            : IPAddress.Any.ToString();
        var publicHost = system.GetString($"{Tcp}.public-hostname", "") is { Length: > 0 } publicName
            ? publicName
            : actorHost;
        var host = config.Text("host");
        var budget = ResourceBudget.From(system);
        var receiving = config.Size("max-receiving-size", auto: budget.ReceivingBytes);
        var access = new SettingsSection(system.WithFallback(Reference), "tikv.access");
        var staleness = access.Time("max-staleness");
        if (staleness < _minStaleness)
            throw access.Invalid("max-staleness", "at least 10s");
        return new ClientPortSettings(
            config.Switch("enabled"),
            config.WholeNumber("pd-port"),
            config.WholeNumber("port"),
            config.WholeNumber("status-port"),
            (uint)Math.Min(config.Size("max-response-size"), int.MaxValue),
            new GrpcSettings(host.Length > 0 ? host : actorHost, 0)
            {
                MaxReceiveBytes = (int)Math.Min(receiving, int.MaxValue),
                CompressesResponses = config.Switch("compress-responses"),
                Browsers = CrossSiteGuard.Of(system),
            }
        )
        {
            AdvertisedHost = config.Text("advertised-host") switch
            {
                { Length: > 0 } advertised => advertised,
                _ when host.Length == 0 || WebServer.IsAnyAddress(host) || Path.IsPathRooted(host) => publicHost,
                _ => host,
            },
            Tls = TlsSettings.From(system),
            ActorHost = publicHost,
            MaxGrantStaleness = staleness,
            ReceivingBytes = receiving,
            AdvertisedPdPort = Port("advertised-pd-port"),
            AdvertisedStorePort = Port("advertised-port"),
            AdvertisedStatusPort = Port("advertised-status-port"),
        };

        int? Port(string key) =>
            config.WholeNumber(key) switch
            {
                0 => null,
                > 0 and <= IPEndPoint.MaxPort and var port => port,
                _ => throw config.Invalid(key, "a port, or 0"),
            };
    }

    public ClientPortSettings Shifted(int by) =>
        this with
        {
            PdPort = PdPort + by,
            StorePort = StorePort + by,
            StatusPort = StatusPort + by,
        };
}
