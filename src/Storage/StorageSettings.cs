namespace TiKvActors.Storage;

/// <summary>
/// The settings under <c>tikv.storage</c>. The reference.conf in Actors/Journal explains their effects. A node
/// derives the sizes of caches and buffers from its memory, instead of using the defaults here.
/// </summary>
internal sealed record StorageSettings
{
    public static StorageSettings Default { get; } = new();

    public long BlockCacheBytes { get; init; } = 256 << 20;

    /// <summary>The part of the block cache's memory that the record cache may take. Null: half.</summary>
    public long? RecordCacheBytes { get; init; }

    public EngineSettings Data { get; init; } =
        new()
        {
            MaxWalBytes = 256 << 20,
            MaxBackgroundCompactions = 2,
            MaxBackgroundFlushes = 1,
            MaxOpenFiles = 1024,
        };

    public EngineSettings Raft { get; init; } =
        new()
        {
            MaxWalBytes = 128 << 20,
            MaxBackgroundCompactions = 1,
            MaxBackgroundFlushes = 1,
            MaxOpenFiles = 256,
        };

    public TimeSpan JournalWriteTimeout { get; init; } = TimeSpan.FromSeconds(10);

    public TimeSpan DataWriteTimeout { get; init; } = TimeSpan.FromSeconds(10);

    /// <summary>The number of events that a recovering actor reads at a time.</summary>
    public int ReplayChunkEvents { get; init; } = 256;

    public int SnapshotChunkBytes { get; init; } = 256 << 10;

    public TimeSpan CloseTimeout { get; init; } = TimeSpan.FromSeconds(30);
}

/// <summary>The settings of one RocksDB instance.</summary>
internal sealed record EngineSettings
{
    /// <summary>The number of write buffers of a column family. If all are full, writes wait for disk I/O.</summary>
    public const int MaxWriteBuffers = 4;

    public long WriteBufferBytes { get; init; } = 32 << 20;

    public required long MaxWalBytes { get; init; }

    public required int MaxBackgroundCompactions { get; init; }

    public required int MaxBackgroundFlushes { get; init; }

    public required int MaxOpenFiles { get; init; }

    public long SstFileBytes { get; init; } = 64 << 20;
}
