using Google.Protobuf;
using RocksDbSharp;
using TiKvActors.Storage.Engines;
using TiKvActors.Storage.Raw;

namespace TiKvActors.Storage.Data;

/// <summary>A range of region keys that was deleted as a whole.</summary>
/// <param name="End">Exclusive; empty: no upper bound.</param>
/// <param name="Bytes">The estimated size that the range had in SST files and write buffers.</param>
internal readonly record struct DeletedRange(ByteString Start, ByteString End, long Bytes);

/// <summary>
/// Finds and removes the garbage in the data engine's SST files: rows that are deleted, overwritten or expired. Ranges
/// are [start, end) in region keys, and an empty end means no upper bound. The methods block on disk I/O. Thread-safe.
/// </summary>
internal sealed class SstGarbageScanner(DataEngine engine, ExpiryFilter filter)
{
    /// <summary>
    /// The maximum overhead of a row in an uncompressed SST file besides its key and value, including filter and index.
    /// </summary>
    private const int RowOverheadBytes = 16;

    /// <summary>
    /// The maximum number of ranges kept for <see cref="TakeDeletedRanges"/>. A full list becomes one range that covers
    /// all keys.
    /// </summary>
    private const int MaxDeletedRanges = 1 << 15;

    private readonly Lock _deletedGate = new();
    private List<DeletedRange> _deleted = [];

    /// <summary>
    /// The expired values that compactions drop, and that size scans count as garbage. At first there are none.
    /// </summary>
    public ExpiryRule Expiry
    {
        get => filter.Rule;
        set => filter.Rule = value;
    }

    /// <summary>Returns the ranges that were deleted since the last call.</summary>
    public IReadOnlyList<DeletedRange> TakeDeletedRanges()
    {
        lock (_deletedGate)
        {
            var taken = _deleted;
            _deleted = [];
            return taken;
        }
    }

    /// <summary>Estimates the bytes that a range takes in SST files, without reading its rows.</summary>
    public long FileBytes(ByteString start, ByteString end) =>
        ColumnFamilies.OfData.Sum(family => SizeOf(family, start, end, SizeApproximationFlags.IncludeFiles));

    /// <summary>Reads all rows of a range.</summary>
    /// <param name="expectsCompression">
    /// True to assume that the rows compress as well as the engine's rows on average. That finds more garbage, but also
    /// some that doesn't exist. Otherwise only the space that the rows wouldn't need without compression counts.
    /// </param>
    /// <exception cref="RocksDbException">The disk failed, or a file is damaged.</exception>
    /// <exception cref="OperationCanceledException"/>
    public SizeScanResult SizeScan(
        ByteString start,
        ByteString end,
        bool expectsCompression,
        CancellationToken cancellationToken
    )
    {
        var live = new LiveRowHistogram();
        var rule = Expiry;
        long fileBytes = 0,
            garbage = 0;
        using var snapshot = engine.NewSnapshot();
        var sequence = engine.Db.GetLatestSequenceNumber();
        foreach (var family in ColumnFamilies.OfData)
        {
            var stored = SizeOf(family, start, end, SizeApproximationFlags.IncludeFiles);
            var before = live.Size;
            long expired = 0;
            using var cursor = snapshot.OpenCursor(family, start.Span, end.Span, fillCache: false);
            for (cursor.SeekToFirst(); cursor.Valid; cursor.Next())
            {
                cancellationToken.ThrowIfCancellationRequested();
                var value = cursor.Value;
                var bytes = cursor.Key.Length + value.Length;
                var validUntil = rule.ValidUntil(cursor.Key, value);
                if (validUntil < rule.Before)
                    expired += bytes;
                else
                    live.Add(bytes, validUntil);
            }

            var expansion = expectsCompression || expired > 0 ? Math.Max(1, engine.ExpansionOf(family)) : 1;
            var needed = live.Size.Bytes - before.Bytes + ((live.Size.Rows - before.Rows) * RowOverheadBytes);
            // Rows that are compressed, or still in a write buffer, need less. That must not hide the garbage of other
            // families and ranges.
            var least = expired > 0 ? expired / expansion : -EngineOptions.BlockBytes;
            garbage += (long)Math.Max(least, stored - (needed / expansion));
            fileBytes += stored;
        }

        return live.ToScanResult() with
        {
            FileBytes = fileBytes,
            GarbageBytes = garbage,
            Sequence = sequence,
        };
    }

    /// <summary>
    /// Returns whether a snapshot is open that is older than a <see cref="SizeScanResult.Sequence"/>.
    /// </summary>
    public bool HasSnapshotBefore(ulong sequence)
    {
        var oldest = engine.Files.Number("rocksdb.oldest-snapshot-sequence", engine.Handle(ColumnFamily.Default));
        return oldest > 0 && (ulong)oldest < sequence;
    }

    /// <summary>Compacts the rows of regions in a range, in steps that each need free space only for their rows.</summary>
    /// <param name="stepBytes">The size of the live rows in a step.</param>
    /// <inheritdoc cref="EngineFiles.Compact"/>
    public bool Compact(ByteString start, ByteString end, long stepBytes, Func<bool> mustStop)
    {
        foreach (var family in ColumnFamilies.OfData)
        {
            for (var from = start; from is not null; )
            {
                var next = FindEndOfStep(family, from, end, stepBytes);
                if (
                    !Compact(
                        family,
                        Keys.Data(family, from.Span),
                        Keys.DataRangeEnd(family, (next ?? end).Span),
                        mustStop
                    )
                )
                    return false;
                from = next;
            }
        }

        return true;
    }

    /// <summary>Compacts the store's local keys: the states of the regions, and the meta group's rows.</summary>
    /// <inheritdoc cref="EngineFiles.Compact"/>
    public bool CompactLocal(Func<bool> mustStop) =>
        ((ColumnFamily[])[ColumnFamily.Raft, ColumnFamily.Default]).All(family =>
            Compact(family, Keys.LocalStart, Keys.LocalEnd, mustStop)
        );

    /// <summary>
    /// Returns a range with its size. Call it before the deletion: RocksDB may remove the rows at any time afterwards.
    /// </summary>
    internal DeletedRange Measure(ColumnFamily family, ByteString start, ByteString end) =>
        new(
            start,
            end,
            SizeOf(family, start, end, SizeApproximationFlags.IncludeFiles | SizeApproximationFlags.IncludeMemtable)
        );

    internal void NoteDeleted(DeletedRange range)
    {
        lock (_deletedGate)
        {
            if (_deleted.Count == MaxDeletedRanges)
                _deleted = [new DeletedRange(ByteString.Empty, ByteString.Empty, _deleted.Sum(r => r.Bytes))];
            _deleted.Add(range);
        }
    }

    /// <returns>Null if the rest of the range fits into one step.</returns>
    private ByteString? FindEndOfStep(ColumnFamily family, ByteString start, ByteString end, long stepBytes)
    {
        if (SizeOf(family, start, end, SizeApproximationFlags.IncludeFiles) <= stepBytes)
            return null;
        using var snapshot = engine.NewSnapshot();
        using var cursor = snapshot.OpenCursor(family, start.Span, end.Span, fillCache: false);
        var bytes = 0L;
        for (cursor.SeekToFirst(); cursor.Valid && bytes < stepBytes; cursor.Next())
            bytes += cursor.Key.Length + cursor.Value.Length;
        return cursor.Valid ? ByteString.CopyFrom(cursor.Key) : null;
    }

    private bool Compact(ColumnFamily family, byte[] start, byte[] end, Func<bool> mustStop) =>
        engine.Damage is { } damage
            ? throw new StorageException(
                $"the store has stopped compacting, because it has a damaged file and must be replaced: {damage}"
            )
            : engine.Files.Compact(engine.Handle(family), start, end, mustStop);

    private long SizeOf(ColumnFamily family, ByteString start, ByteString end, SizeApproximationFlags include) =>
        engine.Files.SizeOf(
            engine.Handle(family),
            Keys.Data(family, start.Span),
            Keys.DataRangeEnd(family, end.Span),
            include
        );
}
