using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;

namespace TiKvActors.Cluster.Heat;

/// <summary>
/// Records the load and size of the regions that one store leads, in about 4 MiB at most. Records end at multiples of
/// <see cref="IntervalMillis"/> of the wall clock, so those of all stores line up. Single-threaded.
/// </summary>
internal sealed class HeatRecorder
{
    public const long IntervalMillis = 10_000;

    /// <summary>
    /// Longer boundaries are truncated, so that a record has space for some ranges whatever the keys are.
    /// </summary>
    public const int MaxKeyBytes = 256;

    private const int MaxBoundariesBytes = 128 << 10;

    /// <summary>A timer may fire a little before the wall clock reaches the end of an interval.</summary>
    private const long EarlyMillis = 500;

    private readonly Dictionary<HeatMetric, HeatSeries> _series = Enum.GetValues<HeatMetric>()
        .ToDictionary(m => m, _ => new HeatSeries());
    private ByteString _boundaries = ByteString.Empty;
    private ByteString _sizes = ByteString.Empty;
    private int _layoutHash;
    private long _recordedUntil;

    public static TimeSpan UntilNextRecord(long nowMillis) =>
        TimeSpan.FromMilliseconds(EndAt(nowMillis) + IntervalMillis - nowMillis);

    /// <param name="readings">In any order. Ranges overlap if a region has split or merged since the last call.</param>
    public void Record(long nowMillis, IReadOnlyList<RegionLoadSample> readings)
    {
        var to = EndAt(nowMillis);
        var from = _recordedUntil > 0 && _recordedUntil < to ? _recordedUntil : to - IntervalMillis;
        _recordedUntil = to;
        // An idle store sorts nothing, however many regions it leads.
        var layout = new Lazy<Layout>(() => new Layout(readings));
        var hash = HashLayout(readings);
        if (hash != _layoutHash)
        {
            _layoutHash = hash;
            _boundaries = layout.Value.Boundaries.EncodeWithin(MaxBoundariesBytes);
            _sizes = layout.Value.Encode(HeatMetric.StoredBytes, 1);
        }

        foreach (var (metric, series) in _series)
        {
            ByteString ranges;
            if (metric == HeatMetric.StoredBytes)
                ranges = _sizes;
            else if (readings.Any(r => r[metric] > 0))
                ranges = layout.Value.Encode(metric, 1000.0 / (to - from));
            else
                ranges = ByteString.Empty;
            series.Add(from, to, ranges, () => layout.Value.Boundaries);
        }
    }

    public HeatRecordsResponse Respond(HeatRecordsRequest request) =>
        new()
        {
            Records =
            {
                _series
                    .GetValueOrDefault(request.Metric)
                    ?.Records.Where(r =>
                        r.ToMillis > request.FromMillis && (request.ToMillis == 0 || r.FromMillis < request.ToMillis)
                    )
                    ?? [],
            },
            Boundaries = _boundaries,
            RecordedUntilMillis = _recordedUntil,
        };

    private static long EndAt(long nowMillis) => (nowMillis + EarlyMillis) / IntervalMillis * IntervalMillis;

    private static int HashLayout(IReadOnlyList<RegionLoadSample> readings)
    {
        var hash = new HashCode();
        foreach (var reading in readings)
        {
            hash.Add(reading.StoredBytes);
            hash.AddBytes(Shorten(reading.StartKey).Span);
            hash.AddBytes(Shorten(reading.EndKey).Span);
        }

        return hash.ToHashCode();
    }

    private static ByteString Shorten(ByteString key) =>
        key.Length <= MaxKeyBytes ? key : UnsafeByteOperations.UnsafeWrap(key.Memory[..MaxKeyBytes]);

    /// <summary>The boundaries of some readings, and the place of each reading among them.</summary>
    private sealed class Layout
    {
        private readonly IReadOnlyList<RegionLoadSample> _readings;
        private readonly (int From, int To)[] _places;

        public Layout(IReadOnlyList<RegionLoadSample> readings)
        {
            _readings = readings;
            var ranges = readings.Select(RangeOf).ToList();
            Boundaries = KeyBoundaries.Of(ranges.Select(r => r.Start).Concat(ranges.Select(r => r.End)));
            _places = [.. ranges.Select(r => (Boundaries.IndexOf(r.Start), Boundaries.IndexAfter(r.End)))];
        }

        public KeyBoundaries Boundaries { get; }

        public ByteString Encode(HeatMetric metric, double weight)
        {
            var sums = new RangeSums(Boundaries.Count);
            sums.Add(
                _places.Select((p, i) => new RangeTotal(p.From, p.To, _readings[i][metric])).Where(r => r.Value > 0),
                weight
            );
            return new KeyRangeHistogram(Boundaries, sums.TakeInto(new double[Boundaries.Count])).EncodeWithin(
                HeatSeries.MaxRecordBytes
            );
        }

        private static (ByteString Start, ByteString End) RangeOf(RegionLoadSample reading)
        {
            var start = Shorten(reading.StartKey);
            var end = Shorten(reading.EndKey);
            return start == end
                ? (start, UnsafeByteOperations.UnsafeWrap(KeyRanges.EndOfPrefix(start.Span)))
                : (start, end);
        }
    }
}
