namespace TiKvActors.Regions;

/// <summary>Counters of a store's work since it was opened.</summary>
public sealed class StoreCounters
{
    private long _acknowledgedWrites;
    private long _receivedSnapshotChunks;
    private long _collectedRecords;
    private long _writtenBytes;
    private long _writtenRows;
    private long _readBytes;
    private long _readRows;
    private int _damagedReplicas;
    private long _failedReads;

    /// <summary>The number of keys whose write was acknowledged.</summary>
    public long AcknowledgedWrites => Volatile.Read(ref _acknowledgedWrites);

    /// <summary>The number of snapshot chunks that were pulled from other stores and staged here.</summary>
    public long ReceivedSnapshotChunks => Volatile.Read(ref _receivedSnapshotChunks);

    /// <summary>
    /// The number of old versions and other transaction records that were removed from regions led here.
    /// </summary>
    public long CollectedRecords => Volatile.Read(ref _collectedRecords);

    /// <summary>The size of the rows that were written to all regions, on their leaders and followers.</summary>
    public long WrittenBytes => Volatile.Read(ref _writtenBytes);

    public long WrittenRows => Volatile.Read(ref _writtenRows);

    /// <summary>The size of the responses to reads.</summary>
    public long ReadBytes => Volatile.Read(ref _readBytes);

    public long ReadRows => Volatile.Read(ref _readRows);

    /// <summary>The number of regions that are led here now.</summary>
    public int Leaders => Leaderships.Count;

    public Leaderships Leaderships { get; } = new();

    public RaftCounters Raft { get; } = new();

    public LockCounters Locks { get; } = new();

    public RegionChanges Changes { get; } = new();

    /// <summary>The number of replicas here that have met a damaged file, and are not replaced yet.</summary>
    public int DamagedReplicas
    {
        get => Volatile.Read(ref _damagedReplicas);
        set => Volatile.Write(ref _damagedReplicas, value);
    }

    /// <summary>How often the disk has failed reads for clients or for snapshots.</summary>
    public long FailedReads => Volatile.Read(ref _failedReads);

    internal void AddFailedRead() => Interlocked.Increment(ref _failedReads);

    internal void AddAcknowledgedWrites(int count) => Interlocked.Add(ref _acknowledgedWrites, count);

    public void AddCollectedRecords(ulong count) => Interlocked.Add(ref _collectedRecords, (long)count);

    internal void AddWritten(long bytes, long rows)
    {
        Interlocked.Add(ref _writtenBytes, bytes);
        Interlocked.Add(ref _writtenRows, rows);
    }

    internal void AddRead(long bytes, long rows)
    {
        Interlocked.Add(ref _readBytes, bytes);
        Interlocked.Add(ref _readRows, rows);
    }

    public void AddReceivedSnapshotChunk() => Interlocked.Increment(ref _receivedSnapshotChunks);
}
