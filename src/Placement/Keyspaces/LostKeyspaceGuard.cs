using Google.Protobuf;
using TiKvActors.Placement.Access;
using TiKvActors.Placement.Identity;
using TiKvActors.Placement.Recovery;
using TiKvActors.Placement.Requests;
using TiKvActors.Placement.Tables;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Placement.Keyspaces;

/// <summary>Keeps a new keyspace from getting the data of one that PD has forgotten in a reset.</summary>
internal sealed class LostKeyspaceGuard(IdAllocator ids, RegionTable regions, AccessTable access, bool splitsKeyspaces)
{
    private const string Remedy = "give the id with tkv ctl keyspace create NAME --id ID";

    /// <summary>Fails the call if the name must not get the id.</summary>
    /// <param name="isChosen">Whether the caller has named the id. Otherwise it follows the highest known one.</param>
    public void Check(string name, uint id, bool isChosen, PdCall call)
    {
        if (!PdStateRecovery.WasReset(ids))
            return;
        var grant = access.Saved?.Grants.FirstOrDefault(g => g.Keyspace == name);
        if (grant is not null && (!isChosen || grant.KeyspaceId != id))
            call.FailInvalid($"keyspace {name} had id {grant.KeyspaceId} before PD was reset: {Remedy}");
        else if (!isChosen)
            CheckUnused(id, call);
    }

    private void CheckUnused(uint id, PdCall call)
    {
        if (!splitsKeyspaces)
        {
            call.FailInvalid($"PD was reset, and cannot tell which keyspace ids have data: {Remedy}");
            return;
        }

        List<TrackedRegion> later =
        [
            .. RegionsFrom(new RawKeySpace(APIVersion.V2, new(id)), KeyspaceKeys.Raw.End),
            .. RegionsFrom(new TxnKeySpace(APIVersion.V2, new(id)), KeyspaceKeys.Transactional.End),
        ];
        if (!regions.CoversAllKeys || later.Exists(region => region.Leader is null))
        {
            // Clients retry after this type of error.
            call.Fail(
                ErrorType.NotBootstrapped,
                $"PD was reset, and cannot tell which keyspace ids have data until all regions have reported: {Remedy}"
            );
            return;
        }

        var unused = later.Max(region => FirstIdFrom(region.Region.StartKey));
        if (unused > id)
            call.FailInvalid(
                $"PD was reset, and the keyspace ids up to {unused - 1} may have data: {Remedy}. "
                    + $"Use the keyspace's former id, or {unused} for a new keyspace"
            );
    }

    private List<TrackedRegion> RegionsFrom(KeySpace first, ByteString end) =>
        regions.Scan(first.ToRegionKey(first.ToRequestStart([])), first.ToRegionKey(end), limit: 0);

    /// <summary>Returns the first keyspace that begins at or after a region key; 0 outside keyspaces.</summary>
    private static uint FirstIdFrom(ByteString key)
    {
        if (KeyspaceKeys.IdOfRegionKey(key.Span) is not { } id)
            return 0;
        return KeyspaceTable.IsBound(key) ? id.Value : id.Value + 1;
    }
}
