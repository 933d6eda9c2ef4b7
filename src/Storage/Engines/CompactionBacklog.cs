namespace TiKvActors.Storage.Engines;

/// <summary>Reports the flush and compaction backlog of one engine. May block on disk I/O.</summary>
internal sealed class CompactionBacklog(string path, EngineCounters counters)
{
    /// <summary>From 0 with one full write buffer to 1 when all are full.</summary>
    public double OfFlushes => Between(1, EngineSettings.MaxWriteBuffers, "rocksdb.num-immutable-mem-table");

    /// <summary>From 0 while compactions keep up to 1 where RocksDB begins to stall writes.</summary>
    public double OfCompactions =>
        Math.Max(
            Between(EngineOptions.StallLevel0Files / 2, EngineOptions.StallLevel0Files, "rocksdb.num-files-at-level0"),
            Between(
                EngineOptions.StallPendingBytes / 4,
                EngineOptions.StallPendingBytes,
                "rocksdb.estimate-pending-compaction-bytes"
            )
        );

    /// <summary>Whether RocksDB delays or stops writes.</summary>
    public bool IsStalled =>
        Highest("rocksdb.is-write-stopped") > 0 || Highest("rocksdb.actual-delayed-write-rate") > 0;

    /// <summary>
    /// Returns a number that changes while flushes and compactions advance. RocksDB's counters alone won't do: with
    /// large values they change only when a job ends.
    /// </summary>
    /// <exception cref="IOException">The directory can't be read.</exception>
    public long ReadProgress() =>
        counters.ReadTickers("rocksdb.compact.read.bytes")[0]
        + new DirectoryInfo(path).EnumerateFiles("*.sst").Sum(file => file.Exists ? file.Length : 0);

    private double Between(double low, double high, string property) =>
        Math.Clamp((Highest(property) - low) / (high - low), 0, 1);

    private double Highest(string property) =>
        counters.ReadProperty(property).Select(family => family.Value).DefaultIfEmpty().Max();
}
