using Google.Protobuf;
using TiKvActors.Protocol;

namespace TiKvActors.Cluster.Heat;

/// <summary>
/// The records of one metric. The older they are, the more time each of them covers. Single-threaded.
/// </summary>
internal sealed class HeatSeries
{
    public const int MaxRecords = 200;
    public const int MaxRecordBytes = 4096;
    public const long RetentionMillis = 12 * 3600_000;

    /// <summary>Oldest first. A record is replaced, never changed, because a response may still refer to it.</summary>
    private readonly List<HeatRecord> _records = [];

    public IReadOnlyList<HeatRecord> Records => _records;

    /// <param name="regions">
    /// Returns the boundaries of the store's regions. Merged records are divided along them.
    /// </param>
    public void Add(long from, long to, ByteString ranges, Func<KeyBoundaries> regions)
    {
        // Records end after the start of the new one if the clock moved backwards.
        _records.RemoveAll(r => r.FromMillis >= from || r.ToMillis <= to - RetentionMillis);
        if (_records is [.., var last] && last.ToMillis >= from)
        {
            // An idle store only extends its last record.
            if (last.Ranges == ranges)
            {
                _records[^1] = new HeatRecord(last) { ToMillis = to };
                return;
            }

            _records[^1] = new HeatRecord(last) { ToMillis = from };
        }

        _records.Add(
            new HeatRecord
            {
                FromMillis = from,
                ToMillis = to,
                Ranges = ranges,
            }
        );
        if (_records.Count > MaxRecords)
            Thin(to, regions());
    }

    /// <summary>Merges the two neighbours that cover the least time for their age.</summary>
    private void Thin(long now, KeyBoundaries regions)
    {
        var index = Enumerable
            .Range(0, _records.Count - 2)
            .MinBy(i => (double)(_records[i + 1].ToMillis - _records[i].FromMillis) / (now - _records[i + 1].ToMillis));
        _records[index] = Merge(_records[index], _records[index + 1], regions);
        _records.RemoveAt(index + 1);
    }

    private static HeatRecord Merge(HeatRecord older, HeatRecord newer, KeyBoundaries regions)
    {
        var first = KeyRangeHistogram.Decode(older.Ranges);
        var second = KeyRangeHistogram.Decode(newer.Ranges);
        var boundaries = KeyBoundaries.Of([.. regions.Starts, .. first.Boundaries.Starts, .. second.Boundaries.Starts]);
        var sums = new RangeSums(boundaries.Count);
        var millis = (double)(newer.ToMillis - older.FromMillis);
        sums.Add(first.Locate(boundaries), (older.ToMillis - older.FromMillis) / millis);
        sums.Add(second.Locate(boundaries), (newer.ToMillis - newer.FromMillis) / millis);
        return new HeatRecord
        {
            FromMillis = older.FromMillis,
            ToMillis = newer.ToMillis,
            Ranges = new KeyRangeHistogram(boundaries, sums.TakeInto(new double[boundaries.Count])).EncodeWithin(
                MaxRecordBytes
            ),
        };
    }
}
