namespace TiKvActors.Regions;

/// <summary>Counters of a store's work since it was opened.</summary>
internal sealed class StoreCounters
{
    private int _damagedReplicas;

    /// <summary>The number of keys whose write was acknowledged.</summary>
    public Tally AcknowledgedWrites { get; } = new();

    /// <summary>The number of snapshot chunks that were pulled from other stores and staged here.</summary>
    public Tally ReceivedSnapshotChunks { get; } = new();

    /// <summary>
    /// The number of old versions and other transaction records that were removed from regions led here.
    /// </summary>
    public Tally CollectedRecords { get; } = new();

    /// <summary>The size of the rows that were written to all regions, on their leaders and followers.</summary>
    public Tally WrittenBytes { get; } = new();

    public Tally WrittenRows { get; } = new();

    /// <summary>The size of the responses to reads.</summary>
    public Tally ReadBytes { get; } = new();

    public Tally ReadRows { get; } = new();

    /// <summary>The number of regions that are led here now.</summary>
    public int Leaders => Leaderships.Count;

    public Leaderships Leaderships { get; } = new();

    /// <summary>The peers that know no leader now.</summary>
    public Tally Leaderless { get; } = new();

    /// <summary>The number of tick messages that peers have received.</summary>
    public Tally Ticks { get; } = new();

    public Tally ElectionsWon { get; } = new();

    public Tally Splits { get; } = new();

    public Tally Merges { get; } = new();

    public Tally SnapshotsMade { get; } = new();

    public Tally SnapshotsNotReceived { get; } = new();

    public Tally SnapshotsInstalled { get; } = new();

    /// <summary>The requests that wait for a lock now.</summary>
    public Tally LockWaiters { get; } = new();

    /// <summary>
    /// The waits that have started. A request waits again if another transaction gets the lock first.
    /// </summary>
    public Tally LockWaits { get; } = new();

    public Tally Deadlocks { get; } = new();

    /// <summary>The expired locks whose transactions the store has checked without being asked.</summary>
    public Tally ExpiredLocks { get; } = new();

    public RegionChanges Changes { get; } = new();

    /// <summary>The number of replicas here that have encountered a damaged file, and are not replaced yet.</summary>
    public int DamagedReplicas
    {
        get => Volatile.Read(ref _damagedReplicas);
        set => Volatile.Write(ref _damagedReplicas, value);
    }

    /// <summary>How often the disk has failed reads for clients or for snapshots.</summary>
    public Tally FailedReads { get; } = new();
}
