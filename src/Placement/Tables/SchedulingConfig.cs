namespace TiKvActors.Placement.Tables;

/// <summary>
/// The limits and rules by which PD moves peers and leaders. docs/operating/scheduling.md and
/// docs/operating/replicas.md explain them.
/// </summary>
internal sealed record SchedulingConfig
{
    /// <summary>
    /// The number of voters that each region should have. 0: each region keeps the number that it has.
    /// </summary>
    public uint MaxReplicas { get; init; }

    /// <summary>Whether regions have too few replicas for lack of stores. They then stay together.</summary>
    public bool AwaitsStores { get; init; }

    public int LeaderScheduleLimit { get; init; } = 4;

    public int RegionScheduleLimit { get; init; } = 2048;

    public int ReplicaScheduleLimit { get; init; } = 64;

    public int HotRegionScheduleLimit { get; init; } = 4;

    /// <summary>The maximum number of merges that PD has started on its own. 0: it begins none.</summary>
    public int MergeScheduleLimit { get; init; } = 8;

    /// <summary>
    /// A region with at most this size in bytes, and at most <see cref="MaxMergeRegionKeys"/> keys, merges into a
    /// neighbour.
    /// </summary>
    public long MaxMergeRegionSize { get; init; } = 1L << 30;

    public int MaxMergeRegionKeys { get; init; } = 10_000_000;

    /// <summary>
    /// How long regions may not merge after a split. PD doesn't remember splits when it restarts, so no region merges
    /// for this long then.
    /// </summary>
    public TimeSpan SplitMergeInterval { get; init; } = TimeSpan.FromHours(1);

    /// <summary>
    /// How many new peers a store gets in a minute. Empty regions don't count, and small ones count less.
    /// </summary>
    public double StoreLimit { get; init; } = 1000;

    /// <summary>Regions get new peers in place of those on a store without a heartbeat for this long.</summary>
    public TimeSpan MaxStoreDownTime { get; init; } = TimeSpan.FromMinutes(30);

    /// <summary>The store labels that describe topology, from the top level down, for example zone and host.</summary>
    public IReadOnlyList<string> LocationLabels { get; init; } = [];

    /// <summary>
    /// The location label in which the replicas of a region must differ. Empty: they may share a location if there is
    /// no other.
    /// </summary>
    public string IsolationLevel { get; init; } = "";

    /// <summary>
    /// The used fraction of a store's disk above which PD moves no peers to the store to balance the cluster.
    /// </summary>
    public double LowSpaceRatio { get; init; } = 0.8;

    public bool RemoveExtraReplica { get; init; } = true;

    /// <summary>
    /// How often PD compares the replicas of each region on its own. Zero: it compares only suspect regions.
    /// </summary>
    public TimeSpan VerifyInterval { get; init; } = TimeSpan.FromDays(1);

    /// <summary>The average bytes per second that a store may read for consistency checks.</summary>
    public long VerifyRate { get; init; } = 8 << 20;
}
