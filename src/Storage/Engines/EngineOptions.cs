using TiKvActors.Storage.RocksDb;

namespace TiKvActors.Storage.Engines;

/// <summary>The RocksDB options of the two engines. Directories written by RocksDB 7.8 must stay readable.</summary>
internal static class EngineOptions
{
    private const int TableFormatVersion = 5;
    private const int BlockBytes = 16 << 10;

    public static DbOptions Database(EngineSettings settings) => new DbOptions()
        .SetCreateIfMissing()
        .SetCreateMissingColumnFamilies()
        .SetMaxBackgroundCompactions(settings.MaxBackgroundCompactions)
        .SetMaxBackgroundFlushes(settings.MaxBackgroundFlushes)
        .SetMaxOpenFiles(settings.MaxOpenFiles)
        .SetMaxTotalWalSize(settings.MaxWalBytes)
        .SetBytesPerSync(1 << 20)
        .SetKeepLogFileNum(4)
        .SetMaxLogFileSize(8 << 20)
        // Errors go to our own log. If a RocksDB built with assertions has failed to write a log line because the disk was full, it ends
        // the process at the next one.
        .SetInfoLogLevel(InfoLogLevel.Fatal)
        .SkipStatsUpdateOnOpen();

    /// <exception cref="RocksDbException">The disk failed, or RocksDB found damage.</exception>
    /// <exception cref="CorruptionException">There is damage that RocksDB doesn't detect.</exception>
    public static Database Open(DbOptions options, string path, ColumnFamilyOptions familyOptions, params string[] families)
    {
        // RocksDB would create the directory readable for all users, as it does with its files.
        DurableFile.CreatePrivateDirectory(path);
        WriteAheadLog.CheckManifest(path);
        return RocksDb.Database.Open(options, path, familyOptions, families);
    }

    /// <summary>Returns a writer of a table file that is written outside of an engine and then ingested.</summary>
    public static SstFileWriter NewTableWriter()
    {
        using var table = new BlockBasedTableOptions().SetBlockSize(BlockBytes).SetFormatVersion(TableFormatVersion);
        using var options = new ColumnFamilyOptions().SetBlockBasedTableFactory(table).SetCompression(Compression.Lz4);
        return new SstFileWriter(options);
    }

    public static ColumnFamilyOptions Family(EngineSettings settings, SharedBlockCache cache)
    {
        using var table = new BlockBasedTableOptions()
            .SetBlockCache(cache.Cache)
            .SetBloomFilter(settings.BloomBitsPerKey)
            .SetBlockSize(BlockBytes)
            .SetFormatVersion(TableFormatVersion);
        // The upper two levels are rewritten soon, so compressing them isn't worth the time.
        return new ColumnFamilyOptions()
            .SetBlockBasedTableFactory(table)
            .SetWriteBufferSize(settings.WriteBufferBytes)
            .SetMaxWriteBufferNumber(settings.MaxWriteBuffers)
            .SetLevelCompactionDynamicLevelBytes(true)
            .SetCompressionPerLevel(
                Compression.No, Compression.No, Compression.Lz4, Compression.Lz4, Compression.Lz4, Compression.Lz4, Compression.Zstd);
    }
}
