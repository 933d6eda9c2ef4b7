using System.Collections.Concurrent;
using TiKvActors.Raft;
using TiKvActors.Regions.Links;
using TiKvActors.Storage.Mvcc;
using TiKvActors.Storage.Resources;

namespace TiKvActors.Regions;

/// <summary>The quotas and tables that all peers of a store share. Each of them is thread-safe.</summary>
internal sealed record SharedPeerResources(WriteTimestampCache ProposedWrites)
{
    public StoreTopology Topology { get; init; } = new(0, TimeSpan.MaxValue);

    /// <summary>The links to other stores, by store id.</summary>
    public ConcurrentDictionary<ulong, LinkFlowControl> Links { get; init; } = new();

    public StoreWritePressure Pressure { get; init; } = new();

    public Func<StoreSpace> Space { get; init; } = () => StoreSpace.Unlimited;

    public RaftLogSpace RaftLogSpace { get; init; } = new(() => long.MaxValue);

    public EntryCacheBudget CachedLog { get; init; } = new(long.MaxValue);

    /// <summary>The memory for in-memory pessimistic locks.</summary>
    public MemoryQuota LockMemory { get; init; } = new(100L << 20);

    /// <summary>Returns Raft settings whose timeouts follow the topology, and whose log cache is shared.</summary>
    public RaftConfig Bind(RaftConfig raft) =>
        raft with
        {
            ExtraTicks = () => Topology.ExtraTicks,
            EntryCacheBudget = CachedLog,
        };
}
