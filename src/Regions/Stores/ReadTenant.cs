using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;

namespace TiKvActors.Regions.Stores;

/// <summary>
/// The owner of a share of the readers. Garbage collection visits all keyspaces, so it must not wait in the queue of
/// any. Its requests come from a node, or from a TiDB without a keyspace, which uses API V1.
/// </summary>
internal readonly record struct ReadTenant(KeyspaceId? Keyspace, bool IsNode)
{
    public static ReadTenant Of(Context context, Region region, bool isLockScan = false)
    {
        var isNode = context.Sender == RequestSender.Node;
        // Any tenant can claim API V1, but such a lock scan reads nothing in its keyspace.
        var isTidbGc = isLockScan && context.ApiVersion == APIVersion.V1;
        return new ReadTenant(isNode || isTidbGc ? null : KeyspaceKeys.IdOfRegionKey(region.StartKey.Span), isNode);
    }
}
