using System.Globalization;
using System.Net;
using System.Text;
using Akka.Actor;
using Akka.Actor.Setup;
using Akka.Configuration;
using Microsoft.Extensions.Configuration;
using TiKvActors.Actors;
using TiKvActors.Client;
using TiKvActors.Hosting.Grpc;
using TiKvActors.Hosting.Nodes;
using TiKvActors.Hosting.Sessions;
using TiKvActors.Protocol;

namespace TiKvActors.Hosting;

/// <summary>
/// The options of a node. They are checked when the application starts, and later changes have no effect. Not
/// thread-safe.
/// </summary>
public sealed record TikvNodeOptions : IBindableOptions
{
    private const string RolesKey = "akka.cluster.roles";
    private const string InitialStoresKey = "tikv.pd.initial-stores";
    private const string LabelsKey = "tikv.store.labels";
    private const string SitePrefix = $"{Sites.Label}=";

    internal static readonly TimeSpan MaxStopWait = TimeSpan.FromDays(1);

    private static readonly Lazy<Config> _known = new(() => new TikvNodeOptions().ToConfig());

    /// <summary>
    /// The node's <see cref="TikvRoles"/>: pd and store together (the default), only one of them, or client.
    /// </summary>
    public IReadOnlyCollection<string> Roles { get; set; } = [TikvRoles.Pd, TikvRoles.Store];

    /// <summary>
    /// The directory of the node's data. Required except for clients. It is created if it doesn't exist. A relative
    /// path starts at the host's content root, as do those in <see cref="Settings"/> and <see cref="Client"/>.
    /// </summary>
    public string? DataDirectory { get; set; }

    /// <summary>
    /// The name or address under which other nodes and clients reach this node, and on which it listens. An IPv6
    /// address needs no brackets. The node waits until a name resolves to an address of this machine.
    /// </summary>
    public string Host { get; set; } = "127.0.0.1";

    /// <summary>
    /// The port of the actor protocol, which nodes use among themselves. 0: any free port; allowed only for the role
    /// client.
    /// </summary>
    public int Port { get; set; } = 2551;

    /// <summary>
    /// The port that other nodes connect to, if it differs from <see cref="Port"/>, for example behind a port mapping.
    /// </summary>
    public int? PublicPort { get; set; }

    /// <summary>
    /// The <c>host:port</c> of the nodes through which this one finds its cluster, spelled as they spell themselves.
    /// Give all nodes the same list, usually of three. If all listed nodes are new, they bootstrap a cluster, and
    /// become its PD nodes. Later nodes become PD nodes up to <c>tikv.pd.max-replicas</c>, and a node that has lost its
    /// directory takes its own place again. Empty: a new node bootstraps a cluster alone, which can't grow until the
    /// node is restarted with a list.
    /// </summary>
    public IReadOnlyList<string> Join { get; set; } = [];

    /// <summary>
    /// Like <see cref="Join"/>, with the nodes that Akka.Discovery finds for this service and the port name
    /// <c>tikv</c>. Choose its method in <see cref="Settings"/>. The nodes bootstrap a cluster only if
    /// <see cref="InitialStores"/> is set.
    /// </summary>
    public string? JoinService { get; set; }

    /// <summary>
    /// The site of the node and of its client, such as a data centre: letters, digits and -_./. It becomes the label
    /// zone in <c>tikv.store.labels</c>. Null: that label says, if there is one.
    /// </summary>
    public string? Site { get; set; }

    /// <summary>
    /// The API mode of the cluster: v2, v1 or v1ttl. Null: the mode of the existing cluster, or v2 for a new one.
    /// </summary>
    public string? ApiMode { get; set; }

    /// <summary>
    /// The number of stores with which a new cluster starts. Each of them gets a replica of the first region. Null: the
    /// number of PD nodes, but at most three. With <see cref="JoinService"/>, at least so many
    /// discovered nodes bootstrap a cluster if all of them are new.
    /// </summary>
    public int? InitialStores { get; set; }

    /// <summary>
    /// Whether the node opens ports for clients. Only the command line sets this: the node of an application always
    /// needs them, so it is neither public nor read from a configuration. Null: as <c>tikv.grpc.enabled</c> says.
    /// </summary>
    internal bool? ServesClients { get; set; }

    /// <summary>
    /// A number that is added to the ports for clients (<c>tikv.grpc</c>), so that nodes on one machine have different
    /// ports. If <see cref="Port"/> is 0, the node also chooses free ports for clients, unless <see cref="Settings"/>
    /// sets them.
    /// </summary>
    public int ClientPortOffset { get; set; }

    /// <summary>
    /// The name or address that clients use to reach this node, if it differs from <see cref="Host"/>
    /// (<c>tikv.grpc.advertised-host</c>).
    /// </summary>
    public string? AdvertisedHost { get; set; }

    /// <summary>
    /// The longest time for which the node of a stopping application serves on, until every region and PD keep a
    /// majority without it. The wait always ends five seconds before the host's <c>ShutdownTimeout</c>. Null: only
    /// that limit applies. Zero: the node stops at once.
    /// </summary>
    public TimeSpan? StopWait { get; set; }

    /// <summary>
    /// Further settings in HOCON, for example <c>tikv.resources.share = 0.25</c>. They override the defaults, and the
    /// other properties of this class override them. Every name must begin with <c>tikv</c> or <c>akka</c>. An unknown
    /// name under <c>tikv</c> is an error.
    /// </summary>
    public string? Settings { get; set; }

    /// <summary>
    /// The options of the client that comes with the node. Leave its endpoints empty: it finds PD through the node.
    /// Unless they are set, it uses the node's certificates and the application's loggers.
    /// </summary>
    public TikvClientOptions Client { get; set; } = new();

    /// <summary>
    /// Further setups of the node's actor system, for example serializers for the messages of entities.
    /// </summary>
    public IList<Setup> Setups { get; } = [];

    /// <summary>Settings that are parsed already. <see cref="Settings"/> overrides them.</summary>
    internal Config? Config { get; set; }

    /// <summary>Settings with absolute paths, which replace the relative ones that were given.</summary>
    internal IReadOnlyDictionary<string, string> ResolvedPaths { get; init; } = new Dictionary<string, string>();

    /// <summary>The configuration of a node whose options are all left as they are.</summary>
    internal static Config Defaults => _known.Value;

    internal List<Func<ActorSystem, ITikvClient, Task>> ActorStarters { get; } = [];

    /// <summary>
    /// Starts actors of the application in the node's actor system, for example entities that live with their data.
    /// </summary>
    /// <param name="start">
    /// Gets the node's actor system and its client. Runs on the thread pool when the node starts, and again whenever
    /// the node has replaced its actor system. The node may not have joined its cluster yet. An exception stops the
    /// application.
    /// </param>
    /// <returns>These options.</returns>
    public TikvNodeOptions WithActors(Func<ActorSystem, ITikvClient, Task> start)
    {
        ArgumentNullException.ThrowIfNull(start);
        ActorStarters.Add(start);
        return this;
    }

    /// <summary>
    /// Returns an action that reads a section, and then calls <paramref name="configure"/>. It throws a
    /// <see cref="ConfigurationException"/> if a key is unknown, or a value is malformed.
    /// </summary>
    internal static Action<TikvNodeOptions> Reading(IConfiguration configuration, Action<TikvNodeOptions>? configure)
    {
        ArgumentNullException.ThrowIfNull(configuration);
        return options =>
        {
            try
            {
                StrictSettings.Bind(options, configuration);
            }
            catch (InvalidRequestException e)
            {
                throw new ConfigurationException(e.Message, e);
            }

            configure?.Invoke(options);
        };
    }

    /// <summary>Sets <see cref="Config"/> to settings that the application has written.</summary>
    /// <exception cref="ConfigurationException">A name under <c>tikv</c> is unknown.</exception>
    internal void UseConfig(Config config)
    {
        try
        {
            Config = StrictHocon.WithKnownNames(config, _known.Value);
        }
        catch (FormatException e)
        {
            throw new ConfigurationException(e.Message, e);
        }
    }

    /// <summary>
    /// Checks the options of a node in an application, and returns the configuration of its actor system.
    /// </summary>
    /// <exception cref="ConfigurationException">
    /// An option is missing, malformed or out of range; the message names it.
    /// </exception>
    internal Config ToCheckedConfig()
    {
        try
        {
            var config = ToConfig();
            return FindProblem(config) is { } problem
                ? throw new ConfigurationException($"{nameof(TikvNodeOptions)}.{problem}")
                : config;
        }
        catch (ArgumentException e)
        {
            throw new ConfigurationException($"{nameof(TikvNodeOptions)}: {e.Message}", e);
        }
        catch (FormatException e)
        {
            throw new ConfigurationException($"{nameof(TikvNodeOptions)}.{nameof(Settings)}: {e.Message}", e);
        }
    }

    /// <summary>Returns the complete configuration of the node's actor system.</summary>
    /// <exception cref="ArgumentException">The combination of roles is not allowed.</exception>
    /// <exception cref="FormatException"><see cref="Settings"/> is malformed, or has an unknown name.</exception>
    internal Config ToConfig()
    {
        var given = Given();
        return ConfigurationFactory
            .ParseString(ToHocon(given))
            .WithFallback(given)
            .WithFallback(SessionSettings.Reference)
            .WithFallback(GrpcNodeSettings.Reference)
            .WithFallback(TikvSettings.Reference());
    }

    /// <summary>Returns the node's site; null if it has none.</summary>
    internal string? SiteIn(Config config) =>
        Site
        ?? config
            .GetStringList(LabelsKey, [])
            .FirstOrDefault(label => label.StartsWith(SitePrefix, StringComparison.Ordinal))
            ?[SitePrefix.Length..];

    /// <summary>Returns the settings of the user and of the roles.</summary>
    private Config Given()
    {
        var role = ConfigurationFactory.FromResource(
            $"TiKvActors.Hosting.{TikvRoles.FileOf(Roles)}",
            typeof(TikvNodeOptions).Assembly
        );
        var given = Config is null ? role : Config.WithFallback(role);
        return string.IsNullOrWhiteSpace(Settings)
            ? given
            : StrictHocon.WithKnownRoots(StrictHocon.Parse(Settings, _known.Value)).WithFallback(given);
    }

    private string? FindProblem(Config config)
    {
        var isClient = Roles.Contains(TikvRoles.Client);
        var hasDirectory = !string.IsNullOrWhiteSpace(config.GetString("tikv.data-directory"));
        if (!isClient && !hasDirectory)
            return $"{nameof(DataDirectory)} is not set: "
                + "a node with the role pd or store needs a directory for its data";
        if (isClient && hasDirectory)
            return $"{nameof(DataDirectory)} is set, but a node with the role client keeps no data";
        if (string.IsNullOrWhiteSpace(Host))
            return $"{nameof(Host)} is empty: it must be the name or address under which other nodes reach this one";
        if (Port < (isClient ? 0 : 1) || Port > IPEndPoint.MaxPort)
            return $"{nameof(Port)} = {Port} is not allowed: "
                + "it must be 1 to 65535, or 0 on a node with the role client";
        if (PublicPort is < 1 or > IPEndPoint.MaxPort)
            return $"{nameof(PublicPort)} = {PublicPort} is not allowed: it must be 1 to 65535";
        if (JoinConfig.Read(config) is { IsStandalone: true, MayRunPd: false })
            return $"{nameof(Join)} is empty: a node without the role pd needs the nodes of its cluster, as host:port";
        if (StopWait < TimeSpan.Zero)
            return $"{nameof(StopWait)} = {StopWait} is not allowed: it must not be negative";
        if (!string.IsNullOrEmpty(Client.Endpoints))
            return $"{nameof(Client)}.{nameof(Client.Endpoints)} must be empty: "
                + "the node's client finds PD through the node";
        if (!GrpcNodeSettings.From(config).Enabled)
            return $"{nameof(Settings)}: tikv.grpc.enabled must be on, "
                + "because the node's client reaches PD through these ports";
        _ = TikvSettings.From(config);
        return null;
    }

    private string ToHocon(Config given)
    {
        var text = new StringBuilder();
        void Set(string key, string value) => text.Append(key).Append(" = ").Append(value).Append('\n');

        Set("akka.remote.dot-netty.tcp.hostname", Quote(Host));
        Set("akka.remote.dot-netty.tcp.port", Number(Port));
        if (PublicPort is { } publicPort)
            Set("akka.remote.dot-netty.tcp.public-port", Number(publicPort));
        // TikvHost terminates the actor system itself, and the process ends after that.
        Set("akka.coordinated-shutdown { exit-clr", "off, run-by-clr-shutdown-hook = off }");
        if (Join.Count > 0)
            Set(JoinConfig.ListPath, List(Join));
        if (JoinService is not null)
            Set(JoinConfig.ServicePath, Quote(JoinService));
        if (DataDirectory is not null)
            Set("tikv.data-directory", Quote(DataDirectory));
        if (SiteIn(given) is { } site)
        {
            var labels = given
                .GetStringList(LabelsKey, [])
                .Where(label => !label.StartsWith(SitePrefix, StringComparison.Ordinal));
            Set(LabelsKey, List(labels.Prepend(SitePrefix + site)));
            var roles = given.GetStringList(RolesKey, []);
            if (roles.Contains(TikvRoles.Pd))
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
        return text.ToString();
    }

    private int ClientPort(Config given, string key) =>
        Port == 0 && !given.HasPath(key)
            ? 0
            : given.WithFallback(GrpcNodeSettings.Reference).GetInt(key) + ClientPortOffset;

    private static string Number(int number) => number.ToString(CultureInfo.InvariantCulture);

    private static string List(IEnumerable<string> items) => $"[{string.Join(", ", items.Select(Quote))}]";

    private static string Quote(string text) =>
        $"\"{text.Replace("\\", "\\\\", StringComparison.Ordinal).Replace("\"", "\\\"", StringComparison.Ordinal)}\"";
}
