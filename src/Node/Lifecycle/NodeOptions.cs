using System.Globalization;
using System.Text;
using Akka.Actor.Setup;
using Akka.Configuration;
using TiKvActors.Actors.Configuration;
using TiKvActors.Node.Grpc;
using TiKvActors.Node.Sessions;
using TiKvActors.Protocol;

namespace TiKvActors.Node.Lifecycle;

/// <summary>
/// Turns the flags of <c>tkv server</c>, or an application's <c>TikvNodeOptions</c>, into HOCON. That class documents
/// the properties. A property that is null leaves its setting as it is.
/// </summary>
internal sealed record NodeOptions
{
    public const string DefaultHost = "127.0.0.1";
    public const int DefaultPort = 2551;

    private const string RolesKey = "akka.cluster.roles";
    private const string InitialStoresKey = "tikv.pd.initial-stores";
    private const string LabelsKey = "tikv.store.labels";
    private const string SitePrefix = $"{Sites.Label}=";

    private static readonly Lazy<Config> _defaults = new(() => new NodeOptions().ToConfig());

    /// <summary>All settings of a node, with their default values.</summary>
    public static Config Defaults => _defaults.Value;

    public IReadOnlyCollection<string> Roles { get; init; } = [NodeRoles.Pd, NodeRoles.Store];
    public string? DataDirectory { get; init; }
    public string Host { get; init; } = DefaultHost;
    public int Port { get; init; } = DefaultPort;
    public int? PublicPort { get; init; }
    public IReadOnlyList<string> Join { get; init; } = [];
    public string? JoinService { get; init; }
    public string? Site { get; init; }
    public string? ApiMode { get; init; }
    public int? InitialStores { get; init; }
    public bool? ServesClients { get; init; }
    public int ClientPortOffset { get; init; }
    public string? AdvertisedHost { get; init; }
    public string? Settings { get; init; }
    public IList<Setup> Setups { get; } = [];

    /// <summary>
    /// Whether <see cref="Host"/> and <see cref="Port"/> were left unset, so that this is a <see cref="PrivateNode"/>
    /// unless another option or its directory needs the network.
    /// </summary>
    public bool MayBePrivate { get; init; }

    /// <summary>Settings that are parsed already. <see cref="Settings"/> overrides them.</summary>
    public Config? Config { get; init; }

    /// <summary>Settings with absolute paths, which replace the relative ones that were given.</summary>
    public IReadOnlyDictionary<string, string> ResolvedPaths { get; init; } = new Dictionary<string, string>();

    /// <summary>Returns the complete configuration of the node's actor system.</summary>
    /// <exception cref="ArgumentException">The combination of roles is not allowed.</exception>
    /// <exception cref="FormatException"><see cref="Settings"/> is malformed, or has an unknown name.</exception>
    public Config ToConfig()
    {
        var given = Given();
        return ConfigurationFactory
            .ParseString(ToHocon(given))
            .WithFallback(given)
            .WithFallback(SessionSettings.Reference)
            .WithFallback(ClientPortSettings.Reference)
            .WithFallback(TikvSettings.Reference());
    }

    /// <summary>Returns the site in the store's labels; null if none.</summary>
    public static string? SiteIn(Config config) =>
        config
            .GetStringList(LabelsKey, [])
            .FirstOrDefault(label => label.StartsWith(SitePrefix, StringComparison.Ordinal))
            ?[SitePrefix.Length..];

    /// <summary>Returns the settings of the user and of the roles.</summary>
    private Config Given()
    {
        var role = ConfigurationFactory.FromResource(
            $"TiKvActors.Node.{NodeRoles.FileOf(Roles)}",
            typeof(NodeOptions).Assembly
        );
        var given = Config is null ? role : Config.WithFallback(role);
        return string.IsNullOrWhiteSpace(Settings)
            ? given
            : StrictHocon.WithKnownRoots(StrictHocon.Parse(Settings, Defaults)).WithFallback(given);
    }

    private string ToHocon(Config given)
    {
        var text = new StringBuilder();
        void Set(string key, string value) => text.Append(key).Append(" = ").Append(value).Append('\n');

        Set("akka.remote.dot-netty.tcp.hostname", Quote(Host));
        Set("akka.remote.dot-netty.tcp.port", Number(Port));
        if (PublicPort is { } publicPort)
            Set("akka.remote.dot-netty.tcp.public-port", Number(publicPort));
        // TikvNode terminates the actor system itself, and the process exits after that.
        Set("akka.coordinated-shutdown { exit-clr", "off, run-by-clr-shutdown-hook = off }");
        if (Join.Count > 0)
            Set(JoinConfig.ListPath, List(Join));
        if (JoinService is not null)
            Set(JoinConfig.ServicePath, Quote(JoinService));
        if (DataDirectory is not null)
            Set("tikv.data-directory", Quote(DataDirectory));
        if ((Site ?? SiteIn(given)) is { } site)
        {
            var labels = given
                .GetStringList(LabelsKey, [])
                .Where(label => !label.StartsWith(SitePrefix, StringComparison.Ordinal));
            Set(LabelsKey, List(labels.Prepend(SitePrefix + site)));
            var roles = given.GetStringList(RolesKey, []);
            if (roles.Contains(NodeRoles.Pd))
                Set(RolesKey, List(roles.Append(Sites.PdRole(site))));
        }

        if (ApiMode is not null)
            Set("tikv.pd.api-version", Quote(ApiMode));
        if (InitialStores is { } initialStores)
            Set(InitialStoresKey, Number(initialStores));
        if (ServesClients is { } servesClients)
            Set("tikv.grpc.enabled", servesClients ? "on" : "off");
        foreach (var key in new[] { "tikv.grpc.port", "tikv.grpc.pd-port", "tikv.grpc.status-port" })
            Set(key, Number(ClientPort(given, key)));
        if (AdvertisedHost is not null)
            Set("tikv.grpc.advertised-host", Quote(AdvertisedHost));
        foreach (
            var key in new[]
            {
                "tikv.grpc.advertised-port",
                "tikv.grpc.advertised-pd-port",
                "tikv.grpc.advertised-status-port",
            }
        )
        {
            var port = given.GetInt(key, 0);
            if (port > 0)
                Set(key, Number(port + ClientPortOffset));
        }

        foreach (var (key, path) in ResolvedPaths)
            Set(key, Quote(path));
        if (MayBePrivate && !NeedsNetwork(given))
            Set(PrivateNode.AllowedPath, "on");
        return text.ToString();
    }

    private bool NeedsNetwork(Config given) =>
        this is not { Join.Count: 0, JoinService: null, PublicPort: null, AdvertisedHost: null, ClientPortOffset: 0 }
        || PrivateNode.NeedsNetwork(given);

    private int ClientPort(Config given, string key) =>
        Port == 0 && !given.HasPath(key)
            ? 0
            : given.WithFallback(ClientPortSettings.Reference).GetInt(key) + ClientPortOffset;

    private static string Number(int number) => number.ToString(CultureInfo.InvariantCulture);

    private static string List(IEnumerable<string> items) => $"[{string.Join(", ", items.Select(Quote))}]";

    private static string Quote(string text) =>
        $"\"{text.Replace("\\", "\\\\", StringComparison.Ordinal).Replace("\"", "\\\"", StringComparison.Ordinal)}\"";
}
