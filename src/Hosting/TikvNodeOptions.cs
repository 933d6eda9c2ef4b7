using System.Net;
using Akka.Actor;
using Akka.Actor.Setup;
using Akka.Configuration;
using Microsoft.Extensions.Configuration;
using TiKvActors.Actors.Configuration;
using TiKvActors.Client;
using TiKvActors.Client.Configuration;
using TiKvActors.Node.Grpc;
using TiKvActors.Node.Lifecycle;

namespace TiKvActors.Hosting;

/// <summary>
/// The options of a node. They are checked when the application starts, and later changes have no effect. Not
/// thread-safe.
/// </summary>
/// <remarks>
/// A node that is given no address, port, peers or certificate is private, unless its directory has other members. It
/// opens no TCP port, and only its own user can reach it, with <c>tkv --data</c>.
/// </remarks>
public sealed record TikvNodeOptions : IBindableOptions
{
    private const int UnsetPort = -1;

    /// <summary>
    /// An instance that no caller has. A flag in the setter would not do, because .NET's configuration binder sets
    /// every property to its current value.
    /// </summary>
    private static readonly string _unsetHost = new(NodeOptions.DefaultHost);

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
    /// address needs no brackets. The node waits until a name resolves to an address of this machine. The
    /// default is 127.0.0.1, but a private node doesn't listen there.
    /// </summary>
    public string Host { get; set; } = _unsetHost;

    /// <summary>
    /// The port of the actor protocol, which nodes use among themselves. -1 (the default): 2551, unless the node is
    /// private. 0: any free port; allowed only for the role client, because the cluster records the addresses of PD
    /// nodes and stores. For tests, see <see cref="TikvTestServices"/>.
    /// </summary>
    public int Port { get; set; } = UnsetPort;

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
    /// number of PD nodes, but at most three. With <see cref="JoinService"/>, at least this many discovered nodes
    /// bootstrap a cluster if all of them are new.
    /// </summary>
    public int? InitialStores { get; set; }

    /// <summary>
    /// A number that is added to the client ports (<c>tikv.grpc</c>), so that nodes on one machine have different
    /// ports. If <see cref="Port"/> is 0, the node also chooses free client ports, unless <see cref="Settings"/> sets
    /// them.
    /// </summary>
    public int ClientPortOffset { get; set; }

    /// <summary>
    /// The name or address that clients use to reach this node, if it differs from <see cref="Host"/>
    /// (<c>tikv.grpc.advertised-host</c>).
    /// </summary>
    public string? AdvertisedHost { get; set; }

    /// <summary>
    /// The longest time for which the node of a stopping application keeps serving, until every region and PD keep a
    /// majority without it. The wait always ends five seconds before the host's <c>ShutdownTimeout</c>. Null: only that
    /// limit applies. Zero: the node stops immediately.
    /// </summary>
    public TimeSpan? StopWait { get; set; }

    /// <summary>
    /// Whether the shard regions of the application's own actor system wait until the node serves, so that the instance
    /// gets no entities that it can't load. Turn it off if they must run without the database.
    /// </summary>
    public bool DelaysShards { get; set; } = true;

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

    /// <summary>Settings that override all others.</summary>
    internal Config? Overrides { get; init; }

    /// <summary>Settings with absolute paths, which replace the relative ones that were given.</summary>
    internal IReadOnlyDictionary<string, string> ResolvedPaths { get; init; } = new Dictionary<string, string>();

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
                StrictOptionsBinder.Bind(options, configuration);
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
            Config = StrictHocon.WithKnownNames(config, NodeOptions.Defaults);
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
            var config = ToNodeOptions().ToConfig();
            config = Overrides?.WithFallback(config) ?? config;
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

    private NodeOptions ToNodeOptions() =>
        new()
        {
            Roles = Roles,
            DataDirectory = DataDirectory,
            Host = Host,
            Port = Port == UnsetPort ? NodeOptions.DefaultPort : Port,
            MayBePrivate = Port == UnsetPort && ReferenceEquals(Host, _unsetHost),
            PublicPort = PublicPort,
            Join = Join,
            JoinService = JoinService,
            Site = Site,
            ApiMode = ApiMode,
            InitialStores = InitialStores,
            ClientPortOffset = ClientPortOffset,
            AdvertisedHost = AdvertisedHost,
            Settings = Settings,
            Config = Config,
            ResolvedPaths = ResolvedPaths,
        };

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
        if (Port is < UnsetPort or > IPEndPoint.MaxPort || (Port == 0 && !isClient))
            return $"{nameof(Port)} = {Port} is not allowed: "
                + "it must be 1 to 65535, or 0 on a node with the role client. "
                + "In a test, services.UseTikvTestNode() chooses free ports";
        if (PublicPort is < 1 or > IPEndPoint.MaxPort)
            return $"{nameof(PublicPort)} = {PublicPort} is not allowed: it must be 1 to 65535";
        if (JoinConfig.Read(config) is { IsStandalone: true, MayRunPd: false })
            return $"{nameof(Join)} is empty: a node without the role pd needs the nodes of its cluster, as host:port";
        if (StopWait < TimeSpan.Zero)
            return $"{nameof(StopWait)} = {StopWait} is not allowed: it must not be negative";
        if (!string.IsNullOrEmpty(Client.Endpoints))
            return $"{nameof(Client)}.{nameof(Client.Endpoints)} must be empty: "
                + "the node's client finds PD through the node";
        _ = ClientPortSettings.From(config);
        _ = TikvSettings.From(config);
        return null;
    }
}
