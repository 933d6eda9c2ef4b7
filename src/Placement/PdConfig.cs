using TiKvActors.Placement.SafePoints;
using TiKvActors.Placement.Tables;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Placement;

/// <param name="InitialStores">
/// The number of stores that have to register before the first region is created. The region gets one voter on each of
/// them.
/// </param>
/// <param name="ApiVersion">Null: the cluster's existing API mode, or v2 for a new cluster.</param>
/// <param name="IdWindow">The number of ids that one journal event reserves.</param>
/// <param name="Address">The host:port of the node on which this PD runs.</param>
internal sealed record PdConfig(int InitialStores, APIVersion? ApiVersion, uint IdWindow = 1000, string Address = "")
{
    /// <summary>The number of replicas that regions get as stores arrive; 0 if they keep theirs.</summary>
    public uint MaxReplicas { get; init; }

    /// <summary>The URL of this node's PD client port; empty if it has none.</summary>
    public string ClientUrl { get; init; } = "";

    /// <summary>A store without a heartbeat for this long gets no new peers or leaders.</summary>
    public TimeSpan StoreDisconnectTime { get; init; } = TimeSpan.FromSeconds(20);

    /// <summary>The initial settings. An administrator can change them at run time.</summary>
    public SchedulingConfig Scheduling { get; init; } = new();

    /// <summary>The size at which stores split a region by themselves.</summary>
    public RegionLimits SplitLimits { get; init; } = RegionLimits.Largest;

    /// <summary>Whether PD has regions split at a smaller size if the cluster needs that.</summary>
    public bool ChoosesSplitSize { get; init; } = true;

    /// <summary>
    /// The schedulers of a new cluster. If there are none, PD only moves regions to repair or merge them.
    /// </summary>
    public IReadOnlyList<string> Schedulers { get; init; } = [];

    /// <summary>Whether the raw keys and the transactional keys of each keyspace get regions of their own.</summary>
    public bool SplitsKeyspaces { get; init; }

    /// <summary>The GC policy. Null: PD collects nothing, and an external tool has to advance the safe point.</summary>
    public GcPolicy? Gc { get; init; }
}
