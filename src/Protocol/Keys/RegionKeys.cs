using Google.Protobuf;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Protocol.Keys;

/// <summary>
/// Converts between request keys and region keys (see <see cref="KeySpace"/>), and compares keys with a region's range.
/// </summary>
internal static class RegionKeys
{
    /// <summary>
    /// Returns the region key of a raw request key. An empty key stays empty, because an empty boundary means no bound.
    /// </summary>
    public static ByteString FromRawRequestKey(APIVersion apiVersion, ByteString requestKey) =>
        apiVersion == APIVersion.V2 ? FromTxnKey(requestKey) : requestKey;

    /// <exception cref="FormatException">The API mode is V2, but the key is not memcomparable.</exception>
    public static ByteString ToRawRequestKey(APIVersion apiVersion, ByteString regionKey) =>
        apiVersion == APIVersion.V2 ? ToTxnKey(regionKey) : regionKey;

    /// <summary>
    /// Returns the region key of a transactional request key, which is the same in every API mode. An empty key stays
    /// empty.
    /// </summary>
    public static ByteString FromTxnKey(ByteString requestKey) =>
        requestKey.IsEmpty ? requestKey : UnsafeByteOperations.UnsafeWrap(Memcomparable.Encode(requestKey.Span));

    /// <exception cref="FormatException">The key is not memcomparable.</exception>
    public static ByteString ToTxnKey(ByteString regionKey) =>
        regionKey.IsEmpty ? regionKey : UnsafeByteOperations.UnsafeWrap(Memcomparable.Decode(regionKey.Span));

    /// <summary>Returns whether <paramref name="key"/> is in [start, end). An empty end means no upper bound.</summary>
    public static bool Contains(ReadOnlySpan<byte> start, ReadOnlySpan<byte> end, ReadOnlySpan<byte> key) =>
        key.SequenceCompareTo(start) >= 0 && (end.IsEmpty || key.SequenceCompareTo(end) < 0);

    /// <summary>Compares two exclusive ends of ranges. An empty end is greater than all others.</summary>
    public static int CompareEnds(ReadOnlySpan<byte> left, ReadOnlySpan<byte> right) =>
        left.IsEmpty || right.IsEmpty ? left.IsEmpty.CompareTo(right.IsEmpty) : left.SequenceCompareTo(right);
}
