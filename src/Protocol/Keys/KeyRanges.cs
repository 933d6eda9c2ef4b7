using Google.Protobuf;
using TiKvActors.Protocol.Metapb;

namespace TiKvActors.Protocol.Keys;

/// <summary>Helpers for key ranges: start inclusive, end exclusive, an empty end is unbounded.</summary>
internal static class KeyRanges
{
    public static int Compare(ByteString left, ByteString right) => left.Span.SequenceCompareTo(right.Span);

    /// <summary>Returns the index of the first key that is not below a key; their count if there is none.</summary>
    public static int LowerBound(IReadOnlyList<ByteString> sortedKeys, ReadOnlySpan<byte> key)
    {
        var low = 0;
        var high = sortedKeys.Count;
        while (low < high)
        {
            var middle = (low + high) / 2;
            if (sortedKeys[middle].Span.SequenceCompareTo(key) < 0)
                low = middle + 1;
            else
                high = middle;
        }

        return low;
    }

    /// <summary>Returns the smallest key after a key, which is the exclusive end of its range.</summary>
    public static ByteString After(ByteString key) => UnsafeByteOperations.UnsafeWrap((byte[])[.. key.Span, 0]);

    /// <summary>Returns whether a range of request keys has exactly one key.</summary>
    public static bool IsOneKey(ByteString start, ByteString end) =>
        !start.IsEmpty && end.Span is [.. var head, 0] && head.SequenceEqual(start.Span);

    /// <summary>Returns whether a range with this exclusive end has only keys below a key.</summary>
    public static bool IsBelow(ByteString end, ByteString key) => !end.IsEmpty && Compare(end, key) <= 0;

    public static bool Contains(Region region, ByteString key) =>
        Compare(key, region.StartKey) >= 0 && (region.EndKey.IsEmpty || Compare(key, region.EndKey) < 0);

    /// <summary>Whether <paramref name="key"/> can be the exclusive end of a range inside the region.</summary>
    public static bool ContainsAsEnd(Region region, ByteString key) =>
        key.IsEmpty
            ? region.EndKey.IsEmpty
            : Compare(key, region.StartKey) > 0 && (region.EndKey.IsEmpty || Compare(key, region.EndKey) <= 0);

    public static bool Overlaps(ByteString startA, ByteString endA, ByteString startB, ByteString endB) =>
        (endB.IsEmpty || Compare(startA, endB) < 0) && (endA.IsEmpty || Compare(startB, endA) < 0);

    /// <summary>The smaller of two exclusive ends.</summary>
    public static ByteString MinEnd(ByteString left, ByteString right)
    {
        if (left.IsEmpty)
            return right;
        return right.IsEmpty || Compare(left, right) <= 0 ? left : right;
    }

    public static ByteString MaxStart(ByteString left, ByteString right) => Compare(left, right) >= 0 ? left : right;

    /// <summary>Returns the first key after all keys with a prefix; empty if none.</summary>
    public static byte[] EndOfPrefix(ReadOnlySpan<byte> prefix)
    {
        var end = prefix.TrimEnd(byte.MaxValue).ToArray();
        if (end.Length > 0)
            end[^1]++;
        return end;
    }

    /// <summary>Formats a region's range for messages, for example <c>[6162, +inf)</c>.</summary>
    public static string Describe(Region region) =>
        $"[{(region.StartKey.IsEmpty ? "-inf" : Convert.ToHexString(region.StartKey.Span))}, "
        + $"{(region.EndKey.IsEmpty ? "+inf" : Convert.ToHexString(region.EndKey.Span))})";
}
