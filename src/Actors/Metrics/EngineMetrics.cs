using System.Globalization;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Storage.Engines;
using TiKvActors.Storage.Stores;

namespace TiKvActors.Actors.Metrics;

/// <summary>
/// The metrics of both RocksDB engines. As in TiKV, the label <c>db</c> is <c>kv</c> for the data and <c>raft</c> for
/// the journal. There are no values while the engines are closed, and counters restart at 0 when they are reopened.
/// </summary>
/// <param name="engines">Returns null while the engines are closed.</param>
internal sealed class EngineMetrics(Func<StoreEngines?> engines)
{
    private const int Levels = 7;

    private IEnumerable<(string Db, EngineCounters Counters)> Open =>
        engines() is { } open ? [("kv", open.Data.Counters), ("raft", open.Journal.Counters)] : [];

    public void Publish(NodeInstruments metrics)
    {
        metrics.Gauge("tikv.engine.size_bytes", "SST files and write buffers; type is the column family", () =>
            from engine in Open
            from family in engine.Counters.ReadSizes()
            select new MetricSample(family.Value, ("db", engine.Db), ("type", family.Name))
        );
        metrics.Gauge(
            "tikv.engine.memory_bytes",
            "Memory of write buffers (mem-tables), and of indexes and filters (readers-mem)",
            () =>
                Property("rocksdb.cur-size-all-mem-tables", ("type", "mem-tables"))
                    .Concat(Property("rocksdb.estimate-table-readers-mem", ("type", "readers-mem")))
        );
        metrics.Gauge("tikv.engine.estimate_num_keys", "Estimated rows of a column family", () =>
            Property("rocksdb.estimate-num-keys")
        );
        metrics.Gauge("tikv.engine.pending_compaction_bytes", "Bytes that compactions have yet to rewrite", () =>
            Property("rocksdb.estimate-pending-compaction-bytes")
        );
        metrics.Gauge(
            "tikv.engine.num_files_at_level",
            "SST files. The store slows writes down above 18 files in level 0",
            () =>
                Enumerable
                    .Range(0, Levels)
                    .Select(level => level.ToString(CultureInfo.InvariantCulture))
                    .SelectMany(level => Property($"rocksdb.num-files-at-level{level}", ("level", level)))
        );
        metrics.Gauge(
            "tikv.engine.block_cache_size_bytes",
            "Memory in use in the block cache, which both engines share",
            () =>
                from family in engines()?.Data.Counters.ReadProperty("rocksdb.block-cache-usage").Take(1) ?? []
                select new MetricSample(family.Value, ("db", "kv"), ("cf", "all"))
        );
        metrics.Gauge(
            "tikv.engine.record_cache_size_bytes",
            "Memory of the cached values of transactional keys, which the block cache has given up",
            () => engines() is { } open ? [new MetricSample(open.Data.Records.UsedBytes, ("db", "kv"))] : []
        );
        metrics.CounterWithoutSuffix(
            "tikv.engine.cache_efficiency",
            "Reads of the caches: block_cache_hit, block_cache_miss, record_cache_hit and record_cache_miss",
            () =>
                Tickers(
                        ("block_cache_hit", "rocksdb.block.cache.hit"),
                        ("block_cache_miss", "rocksdb.block.cache.miss")
                    )
                    .Concat(RecordCacheReads())
        );
        metrics.CounterWithoutSuffix(
            "tikv.engine.flow_bytes",
            "Bytes written to the write-ahead log (wal_file_bytes), and by flushes (flush_write_bytes)",
            () => Tickers(("wal_file_bytes", "rocksdb.wal.bytes"), ("flush_write_bytes", "rocksdb.flush.write.bytes"))
        );
        metrics.CounterWithoutSuffix(
            "tikv.engine.compaction_flow_bytes",
            "The bytes_read and bytes_written by compactions",
            () =>
                Tickers(("bytes_read", "rocksdb.compact.read.bytes"), ("bytes_written", "rocksdb.compact.write.bytes"))
        );
        metrics.CounterWithoutSuffix(
            "tikv.engine.stall_micro_seconds",
            "Time that writes have waited for flushes and compactions",
            () => Ticker("rocksdb.stall.micros")
        );
        metrics.CounterWithoutSuffix("tikv.engine.wal_file_synced", "Syncs of the write-ahead log", () =>
            Ticker("rocksdb.wal.synced")
        );
        metrics.Counter("tikv.journal.events", "Events written to the journal", () =>
            engines()?.Journal.Statistics.Events ?? 0
        );
        metrics.Counter("tikv.journal.batches", "Synced writes of events to the journal", () =>
            engines()?.Journal.Statistics.Batches ?? 0
        );
    }

    private IEnumerable<MetricSample> RecordCacheReads() =>
        engines()?.Data.Records is { } records
            ?
            [
                new(records.Hits, ("db", "kv"), ("type", "record_cache_hit")),
                new(records.Misses, ("db", "kv"), ("type", "record_cache_miss")),
            ]
            : [];

    private IEnumerable<MetricSample> Property(string property, params (string, string)[] labels) =>
        from engine in Open
        from family in engine.Counters.ReadProperty(property)
        select new MetricSample(family.Value, [("db", engine.Db), ("cf", family.Name), .. labels]);

    private IEnumerable<MetricSample> Ticker(string ticker) =>
        Open.Select(engine => new MetricSample(engine.Counters.ReadTickers(ticker)[0], ("db", engine.Db)));

    private IEnumerable<MetricSample> Tickers(params (string Type, string Name)[] tickers) =>
        from engine in Open
        from read in tickers.Zip(engine.Counters.ReadTickers([.. tickers.Select(ticker => ticker.Name)]))
        select new MetricSample(read.Second, ("db", engine.Db), ("type", read.First.Type));
}
