namespace TiKvActors.Storage.Resources;

/// <summary>
/// Divides a node's memory and file descriptors among its caches and queues: see "Memory" in
/// docs/operating/configuration.md. The properties are the values of settings that say <c>auto</c>.
/// </summary>
/// <remarks>
/// The shares of the heap add up to 90 %. With their minimums, those of a node in a container of 1 GiB exceed that, but
/// leave a sixth of .NET's heap limit there.
/// </remarks>
/// <param name="MemoryBytes">All memory of the node. RocksDB gets about 30 % of it.</param>
/// <param name="HeapBytes">The part of it for .NET's heap.</param>
/// <param name="SstFiles">The number of SST files that both engines together may keep open.</param>
internal sealed record ResourceBudget(long MemoryBytes, long HeapBytes, long SstFiles)
{
    private const long MiB = 1 << 20;

    /// <summary>Four column families and the journal have up to four write buffers each.</summary>
    private const int WriteBuffers = 20;

    private const long MaxWriteBufferBytes = 32 * MiB;

    /// <summary>The estimated memory of an open SST file, with the top levels of its index and its filter.</summary>
    private const long OpenFileBytes = 8 << 10;

    /// <summary>RocksDB accepts no lower limit.</summary>
    private const int MinOpenFiles = 20;

    public long BlockCacheBytes =>
        Math.Max((MemoryBytes / 4) - Math.Min(MemoryBytes / 8, WriteBuffers * MaxWriteBufferBytes), 8 * MiB);

    public long WriteBufferBytes => Math.Clamp(MemoryBytes / 8 / WriteBuffers, MiB, MaxWriteBufferBytes);

    public int OpenDataFiles =>
        (int)Math.Max(Math.Min(SstFiles - OpenJournalFiles, MemoryBytes / 32 / OpenFileBytes), MinOpenFiles);

    public int OpenJournalFiles => (int)Math.Clamp(SstFiles / 5, MinOpenFiles, 256);

    /// <summary>The memory for partly received requests. The connections of tenants get as much.</summary>
    public long ReceivingBytes => Math.Max(HeapBytes / 8, 32 * MiB);

    /// <summary>
    /// The memory for requests in progress. A write is copied several times on its way to the journal and the
    /// followers.
    /// </summary>
    public long RequestBytes => Math.Min(HeapBytes / 16, 256 * MiB);

    /// <summary>The memory for unsent responses. Each is copied once more when it is sent.</summary>
    public long ResponseBytes => Math.Max(HeapBytes / 6, 32 * MiB);

    /// <summary>The memory for the rows that coprocessor plans are computing. One row gets at most a third.</summary>
    public long ComputedRowBytes => 3 * Math.Max(HeapBytes / 32, 32 * MiB);

    /// <summary>The memory for events that wait for watchers.</summary>
    public long FeedBytes => Math.Clamp(HeapBytes / 32, 32 * MiB, 256 * MiB);

    /// <summary>The memory for log entries that leaders keep for followers that are behind.</summary>
    public long CachedLogBytes => HeapBytes / 32;

    /// <summary>
    /// The memory for leaders' log entries that wait for the journal or an applier. Followers get twice as much.
    /// </summary>
    public long BacklogBytes => Math.Clamp(HeapBytes / 32, 32 * MiB, 256 * MiB);

    /// <summary>The memory for messages that wait for other stores. Partly received ones get as much.</summary>
    public long LinkBytes => Math.Max(HeapBytes / 32, 48 * MiB);

    /// <summary>The memory for in-memory pessimistic locks.</summary>
    public long LockBytes => Math.Min(HeapBytes / 64, 100 * MiB);

    /// <summary>The memory for writes of open transaction sessions.</summary>
    public long SessionBytes => Math.Clamp(HeapBytes / 32, 32 * MiB, 512 * MiB);

    /// <summary>The memory that all backups and restores share.</summary>
    public long BackupBytes => HeapBytes / 16;

    /// <summary>Returns the budget of a node in a process.</summary>
    /// <param name="share">The fraction of the process's resources that belongs to the node.</param>
    /// <param name="memoryBytes">The node's memory; null for its share of the process's memory.</param>
    public static ResourceBudget Of(ProcessLimits process, double share, long? memoryBytes = null)
    {
        var memory = memoryBytes ?? (long)(process.MemoryBytes * share);
        return new ResourceBudget(
            memory,
            Math.Min(memory / 2, (long)(process.HeapBytes * share)),
            (long)(FileDescriptors.ForSstFiles(process.Descriptors) * share)
        );
    }
}
