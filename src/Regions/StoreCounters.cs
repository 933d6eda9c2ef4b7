using TiKvActors.Protocol.Common;

namespace TiKvActors.Regions;

/// <summary>Counters of a store's work since it was opened.</summary>
internal sealed class StoreCounters
{
    private int _damagedReplicas;

    /// <summary>The number of keys whose write was acknowledged.</summary>
    public AtomicCounter AcknowledgedWrites { get; } = new();

    /// <summary>The number of snapshot chunks that were pulled from other stores and staged here.</summary>
    public AtomicCounter ReceivedSnapshotChunks { get; } = new();

    /// <summary>
    /// The number of old versions and other transaction records that were removed from regions led here.
    /// </summary>
    public AtomicCounter CollectedRecords { get; } = new();

    /// <summary>The size of the rows that were written to all regions, on their leaders and followers.</summary>
    public AtomicCounter WrittenBytes { get; } = new();

    public AtomicCounter WrittenRows { get; } = new();

    /// <summary>The size of the responses to reads.</summary>
    public AtomicCounter ReadBytes { get; } = new();

    public AtomicCounter ReadRows { get; } = new();

    /// <summary>The number of regions that are led here now.</summary>
    public int Leaders => Leaderships.Count;

    public LeadershipTable Leaderships { get; } = new();

    /// <summary>The peers that know no leader now.</summary>
    public AtomicCounter Leaderless { get; } = new();

    /// <summary>The number of tick messages that peers have received.</summary>
    public AtomicCounter Ticks { get; } = new();

    public AtomicCounter ElectionsWon { get; } = new();

    public AtomicCounter Splits { get; } = new();

    public AtomicCounter Merges { get; } = new();

    public AtomicCounter SnapshotsMade { get; } = new();

    public AtomicCounter SnapshotsNotReceived { get; } = new();

    public AtomicCounter SnapshotsInstalled { get; } = new();

    /// <summary>The requests that wait for a lock now.</summary>
    public AtomicCounter LockWaiters { get; } = new();

    /// <summary>
    /// The waits that have started. A request waits again if another transaction gets the lock first.
    /// </summary>
    public AtomicCounter LockWaits { get; } = new();

    public AtomicCounter Deadlocks { get; } = new();

    /// <summary>The expired locks whose transactions the store has checked without being asked.</summary>
    public AtomicCounter ExpiredLocks { get; } = new();

    public RegionWriteTracker Changes { get; } = new();

    /// <summary>The number of replicas here that have encountered a damaged file, and are not replaced yet.</summary>
    public int DamagedReplicas
    {
        get => Volatile.Read(ref _damagedReplicas);
        set => Volatile.Write(ref _damagedReplicas, value);
    }

    /// <summary>How often the disk has failed reads for clients or for snapshots.</summary>
    public AtomicCounter FailedReads { get; } = new();
}
