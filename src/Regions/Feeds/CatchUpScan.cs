using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Storage;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Mvcc;
using Row = TiKvActors.Protocol.Cdcpb.Event.Types.Row;

namespace TiKvActors.Regions.Feeds;

/// <summary>
/// The incremental scan: reads, in slices, the changes since a subscription's checkpoint, or the current values of its
/// raw keys. Owns its snapshot. Compare TiKV's components/cdc/src/initializer.rs.
/// </summary>
/// <param name="region">The region in the snapshot.</param>
/// <param name="findRecent">
/// Returns the keys of the write CF in a range that are above the checkpoint; null if only a scan can find them.
/// </param>
internal sealed class CatchUpScan(
    Subscription subscription,
    IDataSnapshot snapshot,
    Region region,
    APIVersion mode,
    FeedSettings settings,
    Func<(byte[] Start, byte[] End), List<byte[]>?> findRecent
) : IDisposable
{
    private static readonly Comparer<byte[]> _keyOrder = Comparer<byte[]>.Create(
        (a, b) => a.AsSpan().SequenceCompareTo(b)
    );

    /// <summary>The commit timestamps of the rows that were ingested since the checkpoint.</summary>
    private readonly ulong[] _ingested =
    [
        .. region.RangeDeletions.Where(e => subscription.Wants(e.Ts)).Select(e => e.IngestedTs),
    ];

    private byte[] _start = subscription.Start.ToByteArray();
    private byte[] _end = subscription.End.ToByteArray();

    /// <summary>The keys that are left to read, the last one first; null while the range is scanned.</summary>
    private Queue<byte[]>? _listed;

    /// <summary>The number of versions that the scan has passed because they are older than the checkpoint.</summary>
    public long SkippedVersions { get; private set; }

    /// <summary>Passes the rows of the next slice to <paramref name="emit"/>, which returns their size.</summary>
    /// <returns>False if the scan has ended.</returns>
    public bool ReadSlice(Func<Row, int> emit, long unixMilliseconds)
    {
        using var reader = new EventRowReader(snapshot, mode);
        // The range of an import was empty, and its rows may still be discarded.
        if (subscription.IsRaw)
            return !region.IsImporting && ReadValues(reader, emit, unixMilliseconds);
        return _listed is null ? ReadVersions(reader, emit) : ReadListed(_listed, reader, emit);
    }

    public void Dispose() => snapshot.Dispose();

    /// <summary>Reads backwards, because a key's versions are stored with the newest one first.</summary>
    private bool ReadVersions(EventRowReader reader, Func<Row, int> emit)
    {
        using var cursor = snapshot.OpenCursor(ColumnFamily.Write, _start, _end, fillCache: false);
        var records = 0;
        var bytes = 0;
        for (cursor.SeekToLast(); cursor.Valid; cursor.Prev())
        {
            var commitTs = MvccKeys.TimestampOf(cursor.Key);
            if (_ingested.Contains(commitTs) || subscription.Wants(commitTs))
                bytes += ReadVersion(cursor, commitTs, reader, emit);
            else
                SkippedVersions++;
            records++;
            if (records < settings.SliceRecords && bytes < settings.BatchBytes)
                continue;
            _end = cursor.Key.ToArray();
            // Most ranges end within one slice, which is cheaper than a search of the whole store's commits.
            if (_ingested.Length == 0 && findRecent((_start, _end)) is { } keys)
                _listed = new(keys.OrderDescending(_keyOrder));
            return true;
        }

        return false;
    }

    private bool ReadListed(Queue<byte[]> keys, EventRowReader reader, Func<Row, int> emit)
    {
        using var cursor = snapshot.OpenCursor(ColumnFamily.Write, _start, _end, fillCache: false);
        var bytes = 0;
        for (var records = 0; records < settings.SliceRecords && bytes < settings.BatchBytes; records++)
        {
            if (!keys.TryDequeue(out var key))
                return false;
            // A record that was written again is listed twice.
            if (keys.TryPeek(out var next) && next.AsSpan().SequenceEqual(key))
                continue;
            cursor.Seek(key);
            if (cursor.Valid && cursor.Key.SequenceEqual(key))
                bytes += ReadVersion(cursor, MvccKeys.TimestampOf(key), reader, emit);
        }

        return true;
    }

    /// <returns>The size of the rows that were forwarded.</returns>
    private int ReadVersion(IRangeCursor cursor, ulong commitTs, EventRowReader reader, Func<Row, int> emit)
    {
        var record = WriteRecord.Decode(cursor.Key, cursor.Value);
        if (!record.ChangesData || (region.IsImporting && record.StartTs == region.ImportId))
            return 0;
        var key = MvccKeys.RegionKeyOf(cursor.Key);
        var isIngested = record.StartTs == commitTs;
        if (!isIngested)
            return subscription.Wants(commitTs)
                ? emit(reader.Committed(key, commitTs, record, subscription.RowOptions))
                : 0;

        // The row was ingested after its commit timestamp. So it counts as committed when it was ingested, unless a
        // newer version hid it then.
        var bytes = 0;
        foreach (
            var ingestedAt in RangeDeletionHistory
                .IngestionsOf(region, key.ToArray(), commitTs)
                .Where(subscription.Wants)
        )
        {
            if (!reader.IsValueAt(key, commitTs, ingestedAt))
                continue;
            var row = reader.Committed(key, commitTs, record, subscription.RowOptions);
            row.CommitTs = ingestedAt;
            bytes += emit(row);
        }

        return bytes;
    }

    private bool ReadValues(EventRowReader reader, Func<Row, int> emit, long unixMilliseconds)
    {
        using var cursor = snapshot.OpenCursor(ColumnFamily.Default, _start, _end, fillCache: false);
        var records = 0;
        var bytes = 0;
        for (cursor.SeekToFirst(); cursor.Valid; cursor.Next())
        {
            if (records == settings.SliceRecords || bytes >= settings.BatchBytes)
            {
                _start = cursor.Key.ToArray();
                return true;
            }
            records++;

            var value = reader.DecodeRaw(cursor.Key, cursor.Value);
            if (!value.IsExpiredAt(unixMilliseconds))
                bytes += emit(reader.RawPut(cursor.Key, value, subscription.RowOptions));
        }

        return false;
    }
}
