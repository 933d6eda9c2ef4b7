using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;

namespace TiKvActors.Cluster.Heat;

/// <summary>
/// Divides all keys into ranges. The first range starts at the empty key, and each ends where the next one starts.
/// Immutable.
/// </summary>
internal sealed class KeyBoundaries
{
    private readonly ByteString[] _starts;

    private KeyBoundaries(ByteString[] starts) => _starts = starts;

    /// <summary>The number of ranges; at least 1.</summary>
    public int Count => _starts.Length;

    public IReadOnlyList<ByteString> Starts => _starts;

    /// <param name="keys">The boundaries, in any order and with repetitions.</param>
    public static KeyBoundaries Of(IEnumerable<ByteString> keys)
    {
        var starts = keys.Append(ByteString.Empty).Distinct().ToArray();
        Array.Sort(starts, KeyRanges.Compare);
        return new KeyBoundaries(starts);
    }

    public static KeyBoundaries Decode(HeatRanges ranges)
    {
        var starts = new ByteString[Math.Max(1, ranges.Suffixes.Count)];
        starts[0] = ByteString.Empty;
        for (var i = 1; i < starts.Length; i++)
        {
            byte[] key = [.. starts[i - 1].Span[..(int)ranges.SharedLengths[i]], .. ranges.Suffixes[i].Span];
            starts[i] = UnsafeByteOperations.UnsafeWrap(key);
        }

        return new KeyBoundaries(starts);
    }

    /// <summary>Returns the end of a range; empty for the last one.</summary>
    public ByteString EndOf(int index) => index + 1 < Count ? _starts[index + 1] : ByteString.Empty;

    /// <summary>Returns the index of the range that contains a key.</summary>
    public int IndexOf(ByteString key)
    {
        var found = _starts.AsSpan().BinarySearch(new Sought(key));
        return found >= 0 ? found : ~found - 1;
    }

    /// <summary>
    /// Returns the index after the last range with keys before an exclusive end. An empty end is the end of all keys.
    /// </summary>
    public int IndexAfter(ByteString end)
    {
        if (end.IsEmpty)
            return Count;
        var index = IndexOf(end);
        return _starts[index] == end ? index : index + 1;
    }

    /// <summary>Keeps only some of the boundaries.</summary>
    /// <param name="indexes">Ascending, and beginning with 0.</param>
    public KeyBoundaries Keep(IEnumerable<int> indexes) => new([.. indexes.Select(i => _starts[i])]);

    public HeatRanges Encode()
    {
        var ranges = new HeatRanges();
        var previous = ByteString.Empty;
        foreach (var start in _starts)
        {
            var shared = start.Span.CommonPrefixLength(previous.Span);
            ranges.SharedLengths.Add((uint)shared);
            ranges.Suffixes.Add(UnsafeByteOperations.UnsafeWrap(start.Memory[shared..]));
            previous = start;
        }

        return ranges;
    }

    /// <summary>
    /// Encodes all boundaries if they fit into a size, and otherwise an evenly spaced sample of them.
    /// </summary>
    public ByteString EncodeWithin(int maxBytes)
    {
        for (var step = 1; ; step *= 2)
        {
            var ranges = Keep(Enumerable.Range(0, Count).Where(i => i % step == 0)).Encode();
            if (ranges.CalculateSize() <= maxBytes)
                return ranges.ToByteString();
        }
    }

    private readonly struct Sought(ByteString key) : IComparable<ByteString>
    {
        public int CompareTo(ByteString? other) => KeyRanges.Compare(key, other!);
    }
}
