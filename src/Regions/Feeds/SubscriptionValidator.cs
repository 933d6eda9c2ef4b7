using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Cdcpb;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;

namespace TiKvActors.Regions.Feeds;

/// <summary>Checks the keys that a client subscribes to.</summary>
internal static class SubscriptionValidator
{
    /// <returns>Why a cluster with only one kind of keys refuses a subscription; null if it doesn't.</returns>
    public static string? CheckKind(bool isRaw, KeyKind ofCluster) =>
        (isRaw, ofCluster) switch
        {
            (true, KeyKind.Transactional) => "this cluster has only transactional keys",
            (false, KeyKind.Raw) => "this cluster has only raw keys",
            _ => null,
        };

    /// <summary>
    /// Returns the part of the request's range that is in the region and has keys of the right kind; null if none.
    /// </summary>
    public static (ByteString Start, ByteString End)? Clip(ChangeDataRequest request, Region region, APIVersion mode)
    {
        var isRaw = request.KvApi == ChangeDataRequest.Types.KvAPI.RawKv;
        var start = region.StartKey;
        var end = region.EndKey;
        // A subscription whose bounds can't be decoded covers the whole region, as in TiKV.
        if ((isRaw && mode != APIVersion.V2) || (IsEncoded(request.StartKey) && IsEncoded(request.EndKey)))
        {
            start = KeyRanges.MaxStart(start, request.StartKey);
            end = KeyRanges.MinEnd(end, request.EndKey);
        }
        if (isRaw && mode == APIVersion.V2)
        {
            start = KeyRanges.MaxStart(start, RegionKeys.FromTxnKey(KeyspaceKeys.Raw.Start));
            end = KeyRanges.MinEnd(end, RegionKeys.FromTxnKey(KeyspaceKeys.Raw.End));
        }
        return end.IsEmpty || KeyRanges.Compare(start, end) < 0 ? (start, end) : null;
    }

    private static bool IsEncoded(ByteString bound)
    {
        try
        {
            return RegionKeys.FromTxnKey(RegionKeys.ToTxnKey(bound)) == bound;
        }
        catch (FormatException)
        {
            return false;
        }
    }
}
