using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;

namespace TiKvActors.Cluster.Heat;

/// <summary>Merges the records of all stores into a <see cref="HeatMap"/>.</summary>
internal static class HeatMapBuilder
{
    public const int MaxRows = 200;
    public const int MaxColumns = 120;

    private const long Interval = HeatRecorder.IntervalMillis;

    private sealed record Located(long From, long To, RangeTotal[] Values);

    /// <returns>Null if the request is valid.</returns>
    public static string? Validate(HeatMapRequest request) =>
        request switch
        {
            _ when !Enum.IsDefined(request.Metric) => $"there is no metric {request.Metric}",
            { FromMillis: < 0 } or { ToMillis: < 0 } => "from_millis and to_millis must not be negative",
            { ToMillis: > 0 } when request.FromMillis >= request.ToMillis => "from_millis must be before to_millis",
            { EndKey.IsEmpty: false } when KeyRanges.Compare(request.StartKey, request.EndKey) >= 0 =>
                "start_key must be before end_key",
            _ => null,
        };

    /// <param name="request">
    /// A valid request. The grid is widened to the boundaries of the ranges and intervals in which it ends.
    /// </param>
    public static HeatMap Join(HeatMapRequest request, IReadOnlyList<HeatRecordsResponse> stores)
    {
        var times = ChooseTimes(request, stores);
        if (times.Count == 0)
            return new HeatMap();
        var records = stores
            .SelectMany(s => s.Records)
            .Select(r => (Record: r, Histogram: KeyRangeHistogram.Decode(r.Ranges)))
            .ToList();
        // A store may have recorded several regions as one range. Their boundaries let the grid give each region an
        // equal share.
        var boundaries = KeyBoundaries.Of(
            stores
                .SelectMany(s => KeyBoundaries.Decode(HeatRanges.Parser.ParseFrom(s.Boundaries)).Starts)
                .Concat(records.SelectMany(r => r.Histogram.Boundaries.Starts))
        );
        var located = records.ConvertAll(r => new Located(
            r.Record.FromMillis,
            r.Record.ToMillis,
            r.Histogram.Locate(boundaries)
        ));
        var first = boundaries.IndexOf(request.StartKey);
        var end = boundaries.IndexAfter(request.EndKey);

        var peaks = new double[end - first];
        foreach (var column in Columns(times, located, boundaries.Count))
        {
            for (var i = 0; i < peaks.Length; i++)
                peaks[i] = Math.Max(peaks[i], column[first + i]);
        }

        List<int> rows = [.. HeatRowGrouping.Choose(peaks, MaxRows).Select(i => first + i), end];
        var values = new float[(rows.Count - 1) * (times.Count - 1)];
        foreach (var (index, column) in Columns(times, located, boundaries.Count).Index())
        {
            for (var row = 0; row < rows.Count - 1; row++)
                values[row * (times.Count - 1) + index] = (float)
                    new ArraySegment<double>(column)[rows[row]..rows[row + 1]].Sum();
        }

        return new HeatMap
        {
            Keys = { rows.SkipLast(1).Select(i => boundaries.Starts[i]), boundaries.EndOf(end - 1) },
            TimesMillis = { times },
            Values = { values },
        };
    }

    /// <summary>Returns the value of each range, for one column after the other. All columns share one array.</summary>
    private static IEnumerable<double[]> Columns(List<long> times, List<Located> records, int ranges)
    {
        var sums = new RangeSums(ranges);
        var column = new double[ranges];
        foreach (var (from, to) in times.Zip(times.Skip(1)))
        {
            foreach (var record in records)
            {
                var overlap = Math.Min(to, record.To) - Math.Max(from, record.From);
                if (overlap > 0)
                    sums.Add(record.Values, (double)overlap / (to - from));
            }

            yield return sums.TakeInto(column);
        }
    }

    /// <returns>The boundaries of the columns; empty if nothing was recorded in the time.</returns>
    private static List<long> ChooseTimes(HeatMapRequest request, IReadOnlyList<HeatRecordsResponse> stores)
    {
        var records = stores.SelectMany(s => s.Records).ToList();
        if (records.Count == 0)
            return [];
        // The newest column waits for a store that is about to record it, but not for one whose clock is far behind.
        var newest = stores.Max(s => s.RecordedUntilMillis);
        var to = stores.Select(s => s.RecordedUntilMillis).Where(until => until >= newest - Interval).Min();
        if (request.ToMillis > 0 && request.ToMillis < to)
            to = RoundUp(request.ToMillis, Interval);
        var from =
            Math.Max(Math.Max(request.FromMillis, records.Min(r => r.FromMillis)), to - HeatSeries.RetentionMillis)
            / Interval
            * Interval;
        if (from >= to)
            return [];
        // Inner boundaries are multiples of the step, so that the columns stay the same from one request to the next.
        var step = Interval;
        while (RoundUp(to, step) / step - from / step > MaxColumns)
            step += Interval;
        var times = new List<long> { from };
        while (times[^1] < to)
            times.Add(Math.Min(to, RoundUp(times[^1] + 1, step)));
        return times;
    }

    private static long RoundUp(long time, long step) => (time + step - 1) / step * step;
}
