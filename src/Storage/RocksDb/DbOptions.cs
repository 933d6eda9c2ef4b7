namespace TiKvActors.Storage.RocksDb;

/// <summary>What RocksDB takes for the end of a write-ahead log when it opens a database.</summary>
internal enum Recovery
{
    /// <summary>Only the end of the file: it refuses a log that has anything else.</summary>
    AbsoluteConsistency = 1,

    /// <summary>The first record that can't be read.</summary>
    PointInTime = 2,
}

internal enum InfoLogLevel
{
    Fatal = 4,
}

/// <summary>
/// Options of a database; see RocksDB's <c>DBOptions</c>. They can be disposed once the database is open. Otherwise the garbage collector
/// releases them: the statistics can be read even after the database was closed.
/// </summary>
internal sealed unsafe class DbOptions() : NativeObject(Native.rocksdb_options_create())
{
    ~DbOptions() => Dispose();

    public DbOptions SetCreateIfMissing()
    {
        Native.rocksdb_options_set_create_if_missing(Handle, 1);
        return this;
    }

    public DbOptions SetCreateMissingColumnFamilies()
    {
        Native.rocksdb_options_set_create_missing_column_families(Handle, 1);
        return this;
    }

    public DbOptions SetMaxBackgroundCompactions(int value)
    {
        Native.rocksdb_options_set_max_background_compactions(Handle, value);
        return this;
    }

    public DbOptions SetMaxBackgroundFlushes(int value)
    {
        Native.rocksdb_options_set_max_background_flushes(Handle, value);
        return this;
    }

    public DbOptions SetMaxOpenFiles(int value)
    {
        Native.rocksdb_options_set_max_open_files(Handle, value);
        return this;
    }

    public DbOptions SetMaxTotalWalSize(long bytes)
    {
        Native.rocksdb_options_set_max_total_wal_size(Handle, (ulong)bytes);
        return this;
    }

    public DbOptions SetBytesPerSync(long bytes)
    {
        Native.rocksdb_options_set_bytes_per_sync(Handle, (ulong)bytes);
        return this;
    }

    public DbOptions SetKeepLogFileNum(int files)
    {
        Native.rocksdb_options_set_keep_log_file_num(Handle, (nuint)files);
        return this;
    }

    public DbOptions SetMaxLogFileSize(long bytes)
    {
        Native.rocksdb_options_set_max_log_file_size(Handle, (nuint)bytes);
        return this;
    }

    public DbOptions SetInfoLogLevel(InfoLogLevel level)
    {
        Native.rocksdb_options_set_info_log_level(Handle, (int)level);
        return this;
    }

    public DbOptions SkipStatsUpdateOnOpen()
    {
        Native.rocksdb_options_set_skip_stats_update_on_db_open(Handle, 1);
        return this;
    }

    public DbOptions SetWalRecoveryMode(Recovery mode)
    {
        Native.rocksdb_options_set_wal_recovery_mode(Handle, (int)mode);
        return this;
    }

    /// <summary>
    /// Makes each log record the length of the previous one. Without that, recovery doesn't notice if an older log has lost whole records
    /// at its end, and goes on with the newer log.
    /// </summary>
    public DbOptions TrackAndVerifyWals()
    {
        Native.rocksdb_options_set_track_and_verify_wals(Handle, 1);
        return this;
    }

    public DbOptions EnableStatistics()
    {
        Native.rocksdb_options_enable_statistics(Handle);
        return this;
    }

    /// <summary>Returns the statistics of the database that was opened with these options; null if they are not enabled.</summary>
    public string? GetStatisticsString()
    {
        var statistics = RocksDbException.TakeString(Native.rocksdb_options_statistics_get_string(Handle));
        GC.KeepAlive(this);
        return statistics;
    }

    protected override void Release(nint handle) => Native.rocksdb_options_destroy(handle);
}
