using Google.Protobuf;

namespace TiKvActors.Regions.Splits;

/// <summary>A region key that separates two neighbouring keys.</summary>
/// <param name="SharedBytes">
/// The length of the prefix that the two keys share. It is short where a table, a partition or a directory ends.
/// </param>
internal readonly record struct SplitKey(ByteString Key, int SharedBytes)
{
    /// <summary>An encoded key consists of groups of eight bytes, each with a marker behind it.</summary>
    private const int GroupBytes = 9;

    /// <summary>
    /// Returns the upper key with zeros after its first distinct byte, so that lower keys of its table that are written
    /// later belong to the same region. The key keeps its length and its markers, so it can still be decoded.
    /// </summary>
    public static SplitKey Between(ReadOnlySpan<byte> lower, ReadOnlySpan<byte> upper)
    {
        var shared = lower.CommonPrefixLength(upper);
        var key = upper.ToArray();
        for (var i = shared + 1; i < key.Length; i++)
        {
            if (i % GroupBytes != GroupBytes - 1)
                key[i] = 0;
        }

        return new SplitKey(UnsafeByteOperations.UnsafeWrap(key), shared);
    }
}
