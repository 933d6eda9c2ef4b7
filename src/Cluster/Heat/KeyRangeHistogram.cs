using Google.Protobuf;
using TiKvActors.Protocol;

namespace TiKvActors.Cluster.Heat;

/// <summary>A value for each range of keys: the load or the size of that range. Immutable.</summary>
internal sealed class KeyRangeHistogram(KeyBoundaries boundaries, double[] values)
{
    public KeyBoundaries Boundaries => boundaries;

    public IReadOnlyList<double> Values => values;

    public static KeyRangeHistogram Decode(ByteString encoded)
    {
        var ranges = HeatRanges.Parser.ParseFrom(encoded);
        return new KeyRangeHistogram(
            KeyBoundaries.Decode(ranges),
            encoded.IsEmpty ? [0] : [.. ranges.Values.Select(v => (double)v)]
        );
    }

    /// <summary>Returns the ranges that have a value, as indexes of finer boundaries.</summary>
    /// <param name="finer">Includes all boundaries of this histogram.</param>
    public RangeTotal[] Locate(KeyBoundaries finer) =>
        [
            .. Enumerable
                .Range(0, boundaries.Count)
                .Where(i => values[i] > 0)
                .Select(i => new RangeTotal(
                    finer.IndexOf(boundaries.Starts[i]),
                    finer.IndexAfter(boundaries.EndOf(i)),
                    values[i]
                )),
        ];

    /// <summary>
    /// Encodes the histogram, and merges ranges as far as needed to fit it into a size. The total stays the same. The
    /// result is empty if all values are 0.
    /// </summary>
    public ByteString EncodeWithin(int maxBytes)
    {
        if (!values.Any(v => v > 0))
            return ByteString.Empty;
        for (var rows = boundaries.Count; ; )
        {
            var ranges = Encode(HeatRowGrouping.Choose(values, rows));
            var size = ranges.CalculateSize();
            if (size <= maxBytes)
                return ranges.ToByteString();
            rows = Math.Max(1, (int)(0.95 * rows * maxBytes / size));
        }
    }

    private HeatRanges Encode(List<int> rowStarts)
    {
        var kept = new List<int>();
        var totals = new List<float>();
        for (var row = 0; row < rowStarts.Count; row++)
        {
            var total = 0.0;
            foreach (
                var value in values.AsSpan(
                    rowStarts[row]..(row + 1 < rowStarts.Count ? rowStarts[row + 1] : values.Length)
                )
            )
                total += value;
            // Neighbours without a value need no boundary between them.
            if (total == 0 && totals is [.., 0])
                continue;
            kept.Add(rowStarts[row]);
            totals.Add((float)total);
        }

        var ranges = boundaries.Keep(kept).Encode();
        ranges.Values.Add(totals);
        return ranges;
    }
}
