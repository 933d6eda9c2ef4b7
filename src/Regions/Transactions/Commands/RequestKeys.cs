using Google.Protobuf;
using Google.Protobuf.Collections;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Regions.Transactions.Commands;

/// <summary>Converts the keys of a request to region keys.</summary>
internal static class RequestKeys
{
    public static ByteString[] SortedOf(RepeatedField<ByteString> userKeys)
    {
        var keys = new ByteString[userKeys.Count];
        for (var i = 0; i < keys.Length; i++)
            keys[i] = RegionKeys.FromTxnKey(userKeys[i]);
        return Sorted(keys);
    }

    public static (ByteString Start, ByteString End) RangeOf(ByteString start, ByteString end) =>
        (RegionKeys.FromTxnKey(start), RegionKeys.FromTxnKey(end));

    /// <summary>
    /// Returns the keys in ascending order without duplicates. Clients usually send them so: then it is the same array.
    /// </summary>
    public static ByteString[] Sorted(ByteString[] keys)
    {
        var isSorted = true;
        for (var i = 1; isSorted && i < keys.Length; i++)
            isSorted = KeyRanges.Compare(keys[i - 1], keys[i]) < 0;
        return isSorted ? keys : [.. keys.Distinct(SeededHashComparer.Instance).Order(ByteStringComparer.Instance)];
    }
}
