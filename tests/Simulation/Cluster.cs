using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Raft;

namespace TiKvActors.Simulation;

/// <summary>
/// The peers of one Raft group, their network, the clients, and the settings that were drawn from the seed.
/// </summary>
internal sealed class Cluster
{
    /// <summary>
    /// The log position that every group starts with (TiKV's RAFT_INIT_LOG_INDEX and RAFT_INIT_LOG_TERM).
    /// </summary>
    private const ulong BootstrapIndex = 5,
        BootstrapTerm = 5;

    private readonly SortedDictionary<ulong, SimNode> _nodes = [];
    private readonly List<SimNode> _nodeList = [];
    private ulong _lastPeerId;
    private long _lastOperationId;

    public Cluster(World world, SimProfile profile)
    {
        World = world;
        Profile = profile;
        Settings = DrawSettings();
        ThinkTime = world.Pick([0.2, 1, 4]);
        Network = new Network(world, profile, Settings.ElectionTimeout);
        Checker = new Checker(world, BootstrapIndex);
        var voters = Enumerable
            .Range(1, world.Random.Next(profile.MinNodes, profile.MaxNodes + 1))
            .Select(i => (ulong)i)
            .ToArray();
        var initial = new StateMachine(
            BootstrapIndex,
            BootstrapTerm,
            0,
            new long[StateMachine.RegisterCount],
            new ConfState { Voters = { voters } }
        );
        foreach (var id in voters)
            Add(new SimNode(this, id, new Disk(initial))).Start();
        _lastPeerId = voters[^1];
        Clients = [.. Enumerable.Range(0, 4).Select(_ => new Client(this))];
        foreach (var client in Clients)
            client.Start();
    }

    public World World { get; }
    public SimProfile Profile { get; }
    public RaftConfig Settings { get; }
    public Network Network { get; }
    public Checker Checker { get; }
    public IReadOnlyList<Client> Clients { get; }

    /// <summary>The longest pause between two operations of a client, in election timeouts.</summary>
    public double ThinkTime { get; }

    public bool ClientsAreDone { get; set; }

    /// <summary>All peers, including the destroyed ones.</summary>
    public IReadOnlyList<SimNode> Nodes => _nodeList;

    public IEnumerable<SimNode> LiveNodes => _nodeList.Where(n => n.IsUp);

    /// <summary>Returns the leader with the highest term; null if none.</summary>
    public SimNode? Leader => LiveNodes.Where(n => n.Raft!.IsLeader).MaxBy(n => n.Raft!.Term);

    public SimNode? Node(ulong id) => _nodes.GetValueOrDefault(id);

    /// <summary>For each peer, the log index of the latest configuration change after which it was a member.</summary>
    public Dictionary<ulong, ulong> MemberSince { get; } = [];

    public ulong NewPeerId() => ++_lastPeerId;

    public long NextOperationId() => ++_lastOperationId;

    /// <summary>Returns a value that a register may contain, for compare-and-swap.</summary>
    public long RecentValue() => Math.Max(0, _lastOperationId - World.Random.Next(12));

    /// <summary>
    /// Returns the receiver of a message. The first message to a new peer creates the peer, uninitialised.
    /// </summary>
    public SimNode NodeOrNew(ulong id)
    {
        if (!_nodes.ContainsKey(id))
            Add(new SimNode(this, id, new Disk(null))).Start();
        return _nodes[id];
    }

    public void Deliver(Message message) => NodeOrNew(message.To).Deliver(message);

    private SimNode Add(SimNode node)
    {
        _nodes.Add(node.Id, node);
        _nodeList.Add(node);
        return node;
    }

    /// <summary>
    /// Draws the settings of the run. Many limits are small, so that every queue and window is sometimes full.
    /// </summary>
    private RaftConfig DrawSettings()
    {
        var random = World.Random;
        var heartbeat = random.Next(1, 4);
        return new RaftConfig
        {
            Id = 1,
            TickInterval = TimeSpan.FromMilliseconds(20),
            HeartbeatTicks = heartbeat,
            ElectionTimeoutTicks = heartbeat * 3 + random.Next(1, 6),
            ClockDriftBound = World.Pick([0.02, 0.1, 0.25]),
            MaxMessageBytes = Profile.SmallMessages ? 1 : World.Pick([1, 200, 1000, 1 << 20]),
            MaxInflightMessages = World.Pick([1, 2, 8, 256]),
            MaxInflightBytes = World.Pick([200L, 1000, 1 << 20]),
            MaxCachedLogBytes = World.Pick([0L, 300, 1 << 20]),
            MaxPendingBytes = World.Pick([150L, 1000, 1 << 20]),
            MaxApplyingBytes = World.Pick([1L, 300, 1 << 20]),
            MaxPendingReads = World.Pick([1, 3, 1000]),
            PreVote = !World.Chance(0.1),
            MaxDeferredBytes = World.Pick([0L, 200, 1 << 20, 1 << 20]),
        };
    }
}
