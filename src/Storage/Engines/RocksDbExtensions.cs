using System.Runtime.CompilerServices;
using RocksDbSharp;

namespace TiKvActors.Storage.Engines;

/// <summary>Adds to RocksDbSharp's classes what the engines need and the classes lack.</summary>
internal static class RocksDbExtensions
{
    /// <summary>Returns an iterator over the keys in [start, end).</summary>
    /// <remarks>
    /// Only a field of the iterator keeps the options and their bounds alive. If this method were inlined, the JIT
    /// could allocate the iterator on the stack and drop that field.
    /// </remarks>
    [MethodImpl(MethodImplOptions.NoInlining)]
    public static Iterator NewRangeIterator(
        this RocksDb db,
        byte[] start,
        byte[] end,
        ColumnFamilyHandle? family = null
    ) =>
        db.NewIterator(
            family,
            new ReadOptions().SetTotalOrderSeek(true).SetIterateLowerBound(start).SetIterateUpperBound(end)
        );

    /// <summary>
    /// Returns true if the iterator is at a key. Use it instead of <see cref="Iterator.Valid"/>, which mistakes a
    /// failed read for the end of the range.
    /// </summary>
    /// <exception cref="RocksDbException">The last move failed.</exception>
    public static bool ValidOrThrow(this Iterator iterator)
    {
        if (iterator.Valid())
            return true;
        Native.Instance.rocksdb_iter_get_error(iterator.Handle);
        return false;
    }

    /// <summary>Deletes the keys in [start, end).</summary>
    public static void DeleteRange(
        this WriteBatch batch,
        byte[] start,
        byte[] end,
        ColumnFamilyHandle? family = null
    ) => batch.DeleteRange(start, (ulong)start.Length, end, (ulong)end.Length, family);

    /// <summary>Makes everything written so far durable, by syncing the WAL.</summary>
    /// <exception cref="RocksDbException"/>
    public static void SyncWal(this RocksDb db) => Native.Instance.rocksdb_flush_wal(db.Handle, sync: 1);

    /// <summary>
    /// Estimates the size of the rows in [start, end) from the indexes of the SST files, or from samples of the
    /// memtables. Doesn't read the rows.
    /// </summary>
    /// <returns>The size in bytes. SST files count as they are on disk, which means compressed.</returns>
    /// <exception cref="RocksDbException"/>
    public static unsafe ulong ApproximateSize(
        this RocksDb db,
        ColumnFamilyHandle family,
        byte[] start,
        byte[] end,
        SizeApproximationFlags include
    )
    {
        ulong size = 0;
        var startLength = (nuint)start.Length;
        var endLength = (nuint)end.Length;
        fixed (
            byte* pinnedStart = start,
                pinnedEnd = end
        )
        {
            // RocksDB takes arrays of ranges and of sizes. Each variable represents an array with one element.
            byte* startKey = pinnedStart,
                endKey = pinnedEnd;
            Native.Instance.rocksdb_approximate_sizes_cf_with_flags(
                db.Handle,
                family.Handle,
                num_ranges: 1,
                (nint)(&startKey),
                (nint)(&startLength),
                (nint)(&endKey),
                (nint)(&endLength),
                (byte)include,
                (nint)(&size)
            );
        }
        return size;
    }
}
