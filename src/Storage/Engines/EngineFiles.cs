using System.Globalization;
using RocksDbSharp;

namespace TiKvActors.Storage.Engines;

/// <summary>
/// The files of one engine: how large they are, and the flushes and compactions that make them smaller. All members
/// block on disk I/O. Thread-safe, but only one compaction may run at a time.
/// </summary>
internal sealed class EngineFiles(
    RocksDb db,
    EngineRefCount gate,
    string path,
    IReadOnlyList<ColumnFamilyHandle> families
)
{
    /// <summary>
    /// RocksDB's <c>kForceOptimized</c>: rewrites the lowest level, too, except for files that the same call has made.
    /// </summary>
    private const byte RewriteBottommostLevel = 3;

    private static readonly TimeSpan _stopCheckInterval = TimeSpan.FromMilliseconds(20);

    /// <summary>The size of the SST files, in bytes.</summary>
    public long TableBytes => families.Sum(TableBytesOf);

    /// <summary>The size of the WALs, in bytes.</summary>
    /// <exception cref="IOException">The directory can't be read.</exception>
    public long LogBytes => new DirectoryInfo(path).EnumerateFiles("*.log").Sum(log => log.Exists ? log.Length : 0);

    /// <summary>The size of the write buffers, in bytes. A flush writes at most about this much.</summary>
    public long BufferedBytes => families.Sum(family => Number("rocksdb.cur-size-all-mem-tables", family));

    private long BackgroundErrors => Number("rocksdb.background-errors", families[0]);

    /// <summary>Writes all write buffers to SST files, so that RocksDB deletes the WALs.</summary>
    /// <exception cref="RocksDbException">The disk failed. So will the engine's next write.</exception>
    public void Flush()
    {
        var options = new FlushOptions();
        gate.Enter();
        try
        {
            foreach (var family in families)
                Native.Instance.rocksdb_flush_cf(db.Handle, options.Handle, family.Handle);
        }
        finally
        {
            gate.Exit();
            GC.KeepAlive(options);
        }
    }

    internal long TableBytesOf(ColumnFamilyHandle family) => Number("rocksdb.total-sst-files-size", family);

    /// <summary>Returns a numeric property of RocksDB; 0 if it has no value.</summary>
    internal long Number(string property, ColumnFamilyHandle family)
    {
        using var scope = gate.EnterScope();
        return long.Parse(db.GetProperty(property, family) ?? "0", CultureInfo.InvariantCulture);
    }

    /// <inheritdoc cref="RocksDbExtensions.ApproximateSize"/>
    internal long SizeOf(ColumnFamilyHandle family, byte[] start, byte[] end, SizeApproximationFlags include)
    {
        using var scope = gate.EnterScope();
        return (long)db.ApproximateSize(family, start, end, include);
    }

    /// <summary>
    /// Rewrites the SST files that have keys between two bounds, without the rows that are deleted or overwritten. The
    /// new files are written before the old ones are deleted. Rows that a snapshot can see stay.
    /// </summary>
    /// <param name="mustStop">Called on the caller's thread, many times per second. True ends the compaction.</param>
    /// <returns>False if the compaction was stopped.</returns>
    /// <exception cref="StorageException">The compaction failed.</exception>
    internal bool Compact(ColumnFamilyHandle family, byte[] start, byte[] end, Func<bool> mustStop)
    {
        // The call in RocksDB's C API reports no errors.
        var errors = BackgroundErrors;
        if (!CompactOnThread(family, start, end, mustStop))
            return false;
        if (BackgroundErrors > errors)
            throw new StorageException(
                $"a compaction in {path} failed: the disk is full or fails, or an SST file is damaged"
            );
        return true;
    }

    /// <summary>Stops RocksDB's flushes, compactions and deletions of files. Never close it afterwards.</summary>
    public void Abandon()
    {
        if (!gate.TryEnter())
            return;
        try
        {
            Native.Instance.rocksdb_cancel_all_background_work(db.Handle, wait: 0);
            Native.Instance.rocksdb_disable_file_deletions(db.Handle);
        }
        finally
        {
            gate.Exit();
        }
    }

    private bool CompactOnThread(ColumnFamilyHandle family, byte[] start, byte[] end, Func<bool> mustStop)
    {
        var native = Native.Instance;
        gate.Enter();
        var options = native.rocksdb_compactoptions_create();
        native.rocksdb_compactoptions_set_bottommost_level_compaction(options, RewriteBottommostLevel);
        var call = new Thread(() =>
            native.rocksdb_compact_range_cf_opt(
                db.Handle,
                family.Handle,
                options,
                start,
                (nuint)start.Length,
                end,
                (nuint)end.Length
            )
        )
        {
            IsBackground = true,
            Name = "compaction",
        };
        try
        {
            call.Start();
            while (!call.Join(_stopCheckInterval))
            {
                if (mustStop())
                    return false;
            }

            return true;
        }
        finally
        {
            if (call.IsAlive)
            {
                native.rocksdb_disable_manual_compaction(db.Handle);
                call.Join();
                native.rocksdb_enable_manual_compaction(db.Handle);
            }

            native.rocksdb_compactoptions_destroy(options);
            gate.Exit();
        }
    }
}
