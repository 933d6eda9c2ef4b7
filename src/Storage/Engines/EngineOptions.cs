using System.Diagnostics.CodeAnalysis;
using System.Text;
using RocksDbSharp;
using TiKvActors.Protocol.Common;

namespace TiKvActors.Storage.Engines;

/// <summary>The RocksDB options of the two engines. Directories written by RocksDB 7.8 must stay readable.</summary>
internal static class EngineOptions
{
    public const int BlockBytes = 16 << 10;

    /// <summary>Gives about 1 % false positives.</summary>
    private const int BloomBitsPerKey = 10;

    // Where RocksDB begins to stall writes. That also delays commits and Raft, so these are above RocksDB's defaults,
    // and the store slows new data down well before (CompactionBacklog).
    public const int StallLevel0Files = 36;
    public const long StallPendingBytes = 256L << 30;

    /// <summary>RocksDB's default.</summary>
    private const int Level0FilesPerCompaction = 4;

    private const int TableFormatVersion = 5;
    private const int BytesPerSync = 1 << 20;

    /// <summary>RocksDB's <c>kExceptHistogramOrTimers</c>, a level of statistics.</summary>
    private const int ExceptHistogramOrTimers = 1;

    // With dynamic level sizes, only a very large database reaches the last entry.
    private static readonly Compression[] _compressionPerLevel =
    [
        Compression.Lz4,
        Compression.Lz4,
        Compression.Lz4,
        Compression.Lz4,
        Compression.Lz4,
        Compression.Lz4,
        Compression.Zstd,
    ];

    /// <summary>Makes a write return only when it is durable.</summary>
    public static WriteOptions SyncedWrite { get; } = new WriteOptions().SetSync(true);

    /// <summary>
    /// Makes the database take a hard link to an ingested file, or else a copy. The file may be deleted afterwards, but
    /// never changed.
    /// </summary>
    public static IngestExternalFileOptions IngestByLink { get; } = NewIngestByLink();

    public static DbOptions Database(EngineSettings settings) =>
        new DbOptions()
            .TrackClosedWals()
            .CountTickers()
            .SetCreateIfMissing()
            .SetCreateMissingColumnFamilies()
            .SetMaxBackgroundCompactions(settings.MaxBackgroundCompactions)
            .SetMaxBackgroundFlushes(settings.MaxBackgroundFlushes)
            .SetMaxOpenFiles(settings.MaxOpenFiles)
            // RocksDB rounds the limit up for each shard. With its 64 shards, it would keep far more files open than a
            // low limit allows.
            .SetTableCacheNumShardbits(settings.MaxOpenFiles is > 0 and < 1024 ? 2 : 6)
            .SetMaxTotalWalSize((ulong)settings.MaxWalBytes)
            .SetBytesPerSync(BytesPerSync)
            .SetKeepLogFileNum(4)
            .SetMaxLogFileSize(8 << 20)
            // Errors go to our own log. If a RocksDB built with assertions has failed to write a log line because the
            // disk was full, it terminates the process at the next one.
            .SetInfoLogLevel(InfoLogLevel.Fatal)
            .SkipStatsUpdateOnOpen(true);

    /// <summary>
    /// Returns how many SST files stay open. RocksDB raises a limit to 20, and keeps 10 for other files.
    /// </summary>
    public static int MaxOpenSstFiles(EngineSettings settings) =>
        settings.MaxOpenFiles < 0 ? int.MaxValue : Math.Max(settings.MaxOpenFiles, 20) - 10;

    public static ColumnFamilyOptions Family(
        EngineSettings settings,
        SharedBlockCache cache,
        ColumnFamily family = ColumnFamily.Default
    ) =>
        SstOptions(family, Table().SetBlockCache(cache.Cache))
            .SetTargetFileSizeBase((ulong)settings.SstFileBytes)
            .SetWriteBufferSize((ulong)settings.WriteBufferBytes)
            .SetMaxWriteBufferNumber(EngineSettings.MaxWriteBuffers)
            .SetLevel0SlowdownWritesTrigger(StallLevel0Files)
            .SetLevel0StopWritesTrigger(2 * StallLevel0Files)
            .SetSoftPendingCompactionBytesLimit(StallPendingBytes)
            .SetHardPendingCompactionBytesLimit(4 * StallPendingBytes)
            .SetLevelCompactionDynamicLevelBytes(true)
            .SetCompressionPerLevel(_compressionPerLevel, (ulong)_compressionPerLevel.Length);

    /// <summary>
    /// Returns the options of one of the data engine's column families. Most bytes are values, so the default CF gets
    /// the buffer space that locks and region states don't need. Compare the sections rocksdb.*cf of TiKV's settings.
    /// </summary>
    public static ColumnFamilyOptions DataFamily(ColumnFamily family, EngineSettings settings, SharedBlockCache cache)
    {
        var share = family switch
        {
            ColumnFamily.Default => 2.5,
            ColumnFamily.Write => 1,
            _ => 0.25,
        };
        var bufferBytes = (ulong)(share * settings.WriteBufferBytes);
        // Scans pass the tombstones of locks until a compaction drops them, and there are few locks to rewrite.
        var level0Files = family == ColumnFamily.Lock ? 1 : Level0FilesPerCompaction;
        return Family(settings, cache, family)
            .SetLevel0FileNumCompactionTrigger(level0Files)
            .SetWriteBufferSize(bufferBytes)
            // Each compaction of level 0 rewrites the whole base level, so that should be no larger than level 0.
            .SetMaxBytesForLevelBase(Level0FilesPerCompaction * bufferBytes)
            .FilterWriteBuffers(byWholeKeys: family != ColumnFamily.Write);
    }

    /// <summary>
    /// Makes each log record the length of the previous one. Without that, recovery doesn't notice if an older log has
    /// lost whole records at its end, and continues with the newer log.
    /// </summary>
    public static DbOptions TrackAndVerifyWals(this DbOptions options)
    {
        Native.Instance.rocksdb_options_set_track_and_verify_wals(options.Handle, 1);
        return options;
    }

    /// <summary>
    /// Keeps RocksDB from reserving space for a file in advance. It would reserve more than a write buffer for each
    /// log, and 70 MiB for the output of each compaction, which takes the last space of a full disk.
    /// </summary>
    public static DbOptions WithoutPreallocation(this DbOptions options)
    {
        Native.Instance.rocksdb_options_set_allow_fallocate(options.Handle, 0);
        return options;
    }

    /// <summary>
    /// Makes the MANIFEST record the size of each log that is complete and synced, so that RocksDB refuses to open
    /// without it. <see cref="SyncWatermark"/> covers only the end of the logs.
    /// </summary>
    private static DbOptions TrackClosedWals(this DbOptions options)
    {
        Native.Instance.rocksdb_options_set_track_and_verify_wals_in_manifest(options.Handle, 1);
        return options;
    }

    /// <summary>
    /// Makes RocksDB count for <see cref="EngineCounters"/>, but without histograms and timers, which cost much more.
    /// </summary>
    private static DbOptions CountTickers(this DbOptions options)
    {
        Native.Instance.rocksdb_options_set_statistics_level(
            options.EnableStatistics().Handle,
            ExceptHistogramOrTimers
        );
        return options;
    }

    /// <summary>
    /// Makes write buffers remember the last insertion for each prefix of this length, and search for the next one's
    /// place from there.
    /// </summary>
    public static ColumnFamilyOptions SetInsertHintPrefix(this ColumnFamilyOptions options, int bytes) =>
        options.Set($"memtable_insert_with_hint_prefix_extractor=rocksdb.FixedPrefix.{bytes}");

    /// <summary>
    /// Gives each write buffer a Bloom filter, so that a get doesn't search the buffers for a key in an SST file.
    /// </summary>
    private static ColumnFamilyOptions FilterWriteBuffers(this ColumnFamilyOptions options, bool byWholeKeys) =>
        options.Set($"memtable_whole_key_filtering={(byWholeKeys ? 1 : 0)};memtable_prefix_bloom_size_ratio=0.01");

    /// <summary>Sets options by name. RocksDB's C API doesn't have a function for each one.</summary>
    private static unsafe ColumnFamilyOptions Set(this ColumnFamilyOptions options, string assignments)
    {
        fixed (byte* text = Encoding.UTF8.GetBytes(assignments + '\0'))
            Native.Instance.rocksdb_get_options_from_string(options.Handle, (nint)text, options.Handle);
        return options;
    }

    /// <param name="familyOptions">The options of the column family "default".</param>
    /// <param name="families">The other column families.</param>
    /// <exception cref="RocksDbException">The disk failed, or RocksDB found damage.</exception>
    /// <exception cref="CorruptionException">There is damage that RocksDB doesn't detect.</exception>
    [SuppressMessage("Usage", "CA1816", Justification = "The finalizer of RocksDb must never run.")]
    public static RocksDb Open(
        DbOptions options,
        string path,
        ColumnFamilyOptions familyOptions,
        params IEnumerable<(string Name, ColumnFamilyOptions Options)> families
    )
    {
        // RocksDB would create the directory readable for all users, as it does with its files.
        DurableFile.CreatePrivateDirectory(path);
        WalVerifier.CheckManifest(path);
        ManifestTruncationDetector.Check(path);
        SyncWatermark.Check(options, path, familyOptions);
        var descriptors = new RocksDbSharp.ColumnFamilies(familyOptions);
        foreach (var family in families)
            descriptors.Add(family.Name, family.Options);
        var db = RocksDb.Open(options, path, descriptors);
        // An engine that is never closed stays open. The finalizer would close it in spite of its snapshots and
        // cursors, and crash.
        GC.SuppressFinalize(db);
        return db;
    }

    /// <summary>Returns a writer of an SST file that is written outside an engine and then ingested.</summary>
    public static SstFileWriter NewSstWriter(ColumnFamily family)
    {
        var environment = new EnvOptions();
        // Hand the file to disk chunk by chunk. One large sync at the end would delay the journal's syncs.
        Native.Instance.rocksdb_envoptions_set_bytes_per_sync(environment.Handle, BytesPerSync);
        return new SstFileWriter(environment, SstOptions(family, Table()).SetCompression(Compression.Lz4));
    }

    /// <summary>
    /// Write records are found by seeks, for which a filter of whole keys is useless. So their filters hold prefixes.
    /// </summary>
    private static ColumnFamilyOptions SstOptions(ColumnFamily family, BlockBasedTableOptions table) =>
        family == ColumnFamily.Write
            ? new ColumnFamilyOptions()
                .SetBlockBasedTableFactory(table.SetWholeKeyFiltering(false))
                .SetPrefixExtractor(VersionPrefix.NewExtractor())
            : new ColumnFamilyOptions().SetBlockBasedTableFactory(table);

    /// <summary>
    /// Indexes and filters are more than a hundredth of the data, so they belong in the block cache. They are
    /// partitioned, so that a miss reads a few KiB instead of a file's whole index.
    /// </summary>
    private static BlockBasedTableOptions Table()
    {
        var table = new BlockBasedTableOptions()
            .SetBlockSize(BlockBytes)
            .SetFormatVersion(TableFormatVersion)
            .SetFilterPolicy(BloomFilterPolicy.Create(BloomBitsPerKey, use_block_based_builder: false))
            .SetIndexType(BlockBasedTableIndexType.TwoLevelIndex)
            .SetCacheIndexAndFilterBlocks(true)
            .SetPinL0FilterAndIndexBlocksInCache(true);
        Native.Instance.rocksdb_block_based_options_set_partition_filters(table.Handle, 1);
        return table;
    }

    private static IngestExternalFileOptions NewIngestByLink()
    {
        var options = new IngestExternalFileOptions();
        Native.Instance.rocksdb_ingestexternalfileoptions_set_link_files(options.Handle, 1);
        Native.Instance.rocksdb_ingestexternalfileoptions_set_verify_checksums_before_ingest(options.Handle, 1);
        Native.Instance.rocksdb_ingestexternalfileoptions_set_fill_cache(options.Handle, 0);
        return options;
    }
}
