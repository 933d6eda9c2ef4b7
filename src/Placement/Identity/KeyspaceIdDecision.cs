using TiKvActors.Placement.Requests;
using TiKvActors.Placement.Tables;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Placement.Identity;

/// <summary>
/// Decides the width of keyspace ids in a cluster of an earlier build, which allowed wide ones. They stay wide if a
/// store has keys with such an id, and become narrow once all stores have said that they have none. An undecided store
/// accepts no such key, so what it has said stays true.
/// </summary>
internal sealed class KeyspaceIdDecision(ClusterInfo cluster, StoreTable stores)
{
    /// <summary>Not durable: these stores register again and again until the width is decided.</summary>
    private readonly HashSet<ulong> _undecidedStores = [];

    /// <summary>Takes note of a store that registers, and tells it the cluster's width.</summary>
    /// <returns>False if the store has another width. The call has then failed.</returns>
    public bool Admit(PutStoreRequest request, PdCall<PutStoreResponse> call)
    {
        var ofStore = request.KeyspaceIdWidth;
        var width = cluster.Keyspaces.Width;
        if (width == KeyspaceIdWidth.Undecided)
        {
            width = ofStore == KeyspaceIdWidth.Undecided ? NoteUndecided(request.Store.Id) : ofStore;
            if (width != KeyspaceIdWidth.Undecided)
                call.Events.Add(new ClusterIdentityDecided(cluster.Identity!) { KeyspaceIdWidth = width });
        }

        call.Response.KeyspaceIdWidth = width;
        if (ofStore == width || ofStore == KeyspaceIdWidth.Undecided)
            return true;
        call.Fail(
            ErrorType.InvalidValue,
            $"store {request.Store.Id} has {NameOf(ofStore)} keyspace ids, but the cluster has {NameOf(width)} ones"
        );
        return false;
    }

    private KeyspaceIdWidth NoteUndecided(ulong storeId)
    {
        _undecidedStores.Add(storeId);
        return stores.All.All(store => StoreTable.IsGone(store) || _undecidedStores.Contains(store.Id))
            ? KeyspaceIdWidth.Narrow
            : KeyspaceIdWidth.Undecided;
    }

    private static string NameOf(KeyspaceIdWidth width) => width.ToString().ToLowerInvariant();
}
