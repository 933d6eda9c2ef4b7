using System.Collections.Immutable;
using TiKvActors.Cluster.Membership;
using TiKvActors.Protocol;

namespace TiKvActors.Simulation.Operators;

/// <summary>A data directory. It is immutable, so keeping a reference is taking a copy.</summary>
internal sealed record Volume
{
    public ulong ClusterId { get; init; }

    public ulong StoreId { get; init; }

    public MetaMembership? Membership { get; init; }

    public MetaMemberList MemberList { get; init; } = new();

    /// <summary>The replicas whose data is here, including that of the meta group.</summary>
    public ImmutableHashSet<(ulong Group, ulong Region, ulong Peer)> Replicas { get; init; } = [];

    /// <summary>The number of writes that other nodes have seen it acknowledge.</summary>
    public long Writes { get; init; }

    public bool IsAdmitted => Membership is { Added: true } or { First.Count: > 0 };
}

internal enum DiskSpace
{
    Ample,

    /// <summary>New writes fit, but not what a lagging replica lacks.</summary>
    Short,

    /// <summary>Nothing fits but deletions and the meta group's entries.</summary>
    Full,
}

/// <summary>What an operator controls: the settings of a node's next start, its directory, and its process.</summary>
internal sealed class Machine(Fleet fleet, JoinSettings settings)
{
    public JoinSettings Settings { get; set; } = settings;

    public Volume Volume { get; set; } = new();

    public DiskSpace Disk { get; set; }

    public NodeProcess? Process { get; private set; }

    /// <summary>Why the last process has exited on its own; null if it has not.</summary>
    public string? ExitReason { get; private set; }

    /// <summary>Machines reach each other if they are on the same side.</summary>
    public int Side { get; set; }

    /// <summary>The label <c>zone</c> of its store; empty if it has none.</summary>
    public string Site { get; init; } = "";

    /// <summary>Whether the operator has told the node to bootstrap its own cluster.</summary>
    public bool IsStray { get; set; }

    public string Address => Settings.Self;

    public bool IsReady => Process?.IsReady() == true;

    public void Start()
    {
        fleet.World.Trace($"{Address} starts with [{string.Join(',', Settings.Addresses)}]{Settings.Service}");
        ExitReason = null;
        Process = new NodeProcess(fleet, this);
    }

    public void Kill(string? exitReason = null)
    {
        fleet.World.Trace($"{Address} ends: {exitReason ?? "killed"}");
        ExitReason = exitReason;
        Process = null;
    }

    public override string ToString() => $"{Address}: {Process?.ToString() ?? ExitReason ?? "stopped"}";
}

/// <summary>All machines, and all clusters that they have bootstrapped.</summary>
internal sealed class Fleet(World world)
{
    private static readonly TimeSpan _patience = TimeSpan.FromMinutes(5);

    public World World => world;

    public List<Machine> Machines { get; } = [];

    public List<SimCluster> Clusters { get; } = [];

    /// <summary>The first cluster that has served; null until one does.</summary>
    public SimCluster? Production { get; set; }

    /// <summary>Whether clients write in every tick, so that a replica that misses one falls behind.</summary>
    public bool HasLoad { get; set; }

    /// <summary>Called with each change of members that PD decides, before the meta group gets it.</summary>
    public Action<MetaMembersRequest> OnPdChange { get; set; } = _ => { };

    public IEnumerable<NodeProcess> Processes => Machines.Select(m => m.Process).OfType<NodeProcess>();

    public NodeProcess? Reach(NodeProcess from, string address) =>
        Processes.FirstOrDefault(process => process.Address == address && process.Reaches(from));

    public void Pause(double maxSeconds)
    {
        var isOver = false;
        world.After(world.Between(TimeSpan.Zero, TimeSpan.FromSeconds(maxSeconds)), () => isOver = true);
        while (!isOver)
            world.Step();
    }

    public void WaitUntil(string what, Func<bool> condition)
    {
        var deadline = world.Now + _patience;
        while (!condition())
        {
            World.Check(world.Now < deadline, () => $"waited in vain until {what}: {this}");
            Pause(maxSeconds: 1);
        }
    }

    public override string ToString() =>
        string.Join("; ", [.. Machines, .. Production?.Groups ?? [], Production?.MemberStep.Progress]);
}
