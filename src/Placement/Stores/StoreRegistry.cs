using Google.Protobuf;
using TiKvActors.Placement.Identity;
using TiKvActors.Placement.Requests;
using TiKvActors.Placement.Tables;
using TiKvActors.Placement.Verification;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.Pdpb;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Placement.Stores;

/// <summary>
/// Registers stores, handles their heartbeats, and creates the first region once the initial stores have registered.
/// </summary>
internal sealed class StoreRegistry(
    ClusterInfo cluster,
    IdAllocator ids,
    StoreTable stores,
    StoreRemoval removal,
    ReplicaReplacement replacement
)
{
    /// <summary>
    /// How long a store that was started at a new address has to wait for a liveness signal from its old address.
    /// </summary>
    private static readonly TimeSpan _moveTime = TimeSpan.FromSeconds(3);

    private readonly DuplicateStoreDetector _processes = new(_moveTime);

    /// <summary>
    /// Stores that have left their registered address but can't register at their new one yet. Other stores may take
    /// the old address, so two stores can exchange their addresses.
    /// </summary>
    private readonly HashSet<ulong> _moving = [];

    public void Get(GetStoreRequest request, PdCall<GetStoreResponse> call)
    {
        if (stores.Find(request.StoreId) is { } store)
        {
            call.Response.Store = Describe(store);
            call.Response.Stats = stores.StatsOf(store.Id);
        }
        else
            FailUnknown(call, request.StoreId);
    }

    public void GetAll(GetAllStoresRequest request, PdCall<GetAllStoresResponse> call) =>
        call.Response.Stores.AddRange(
            stores.All.Where(s => !request.ExcludeTombstoneStores || s.State != StoreState.Tombstone).Select(Describe)
        );

    public void Put(PutStoreRequest request, PdCall<PutStoreResponse> call)
    {
        var store = request.Store;
        if (store is null || store.Id == 0)
        {
            call.FailInvalid("a store needs an id other than 0");
            return;
        }

        if (NetworkAddress.Split(store.Address) is null)
        {
            call.FailInvalid($"the address of store {store.Id} must be HOST:PORT, not \"{store.Address}\"");
            return;
        }

        var known = stores.Find(store.Id);
        if (known is not null && StoreTable.IsGone(known))
            FailRemoved(call, known);
        else if (IsOnlyProcess(store, known, request.Incarnation, call) && IsAddressFree(store, known, call))
            Register(store, known, call);
    }

    public void Heartbeat(StoreHeartbeatRequest request, PdCall<StoreHeartbeatResponse> call)
    {
        var id = request.Stats?.StoreId ?? 0;
        if (stores.Find(id) is not { } store)
        {
            FailUnknown(call, id);
        }
        else if (StoreTable.IsGone(store))
        {
            FailRemoved(call, store);
            // Tells the store that its removal has gone as planned.
            if (!store.PhysicallyDestroyed)
                call.Response.State = NodeState.Removed;
        }
        else if (request.Address.Length > 0 && request.Address != store.Address)
        {
            call.Fail(
                ErrorType.DuplicatedEntry,
                $"store {id} is registered at {store.Address}, not at {request.Address}: it must register again"
            );
        }
        else
        {
            stores.NoteHeartbeat(request.Stats!, call.Now, request.IsStopping);
            replacement.NoteDamage(request.Stats!, call);
            call.Response.State = store.NodeState;
            call.Response.MajoritySeconds = stores.MajoritySeconds();
            call.Events.AddRange(removal.NewTombstones());
        }
    }

    /// <summary>
    /// Records that a store has answered PD's probe from this address. Ignored unless the store is registered there. A
    /// store of another cluster can have the same id.
    /// </summary>
    public void StoreResponded(StoreStatistics response, string address, TimeSpan now)
    {
        var isForeign = response.ClusterId != 0 && response.ClusterId != cluster.Id;
        if (!isForeign && stores.Find(response.StoreId)?.Address == address)
            stores.NoteAlive(response.StoreId, now);
    }

    /// <summary>Returns whether no other process can be serving the store. Otherwise fails the call.</summary>
    private bool IsOnlyProcess(Store store, Store? known, ulong incarnation, PdCall<PutStoreResponse> call)
    {
        var isSilent = !stores.IsAlive(store.Id, call.Now);
        var claim = _processes.Claim(
            known,
            store.Id,
            store.Address,
            incarnation,
            stores.LastSeenAt(store.Id),
            isSilent,
            call.Now
        );
        if (claim == DuplicateStoreVerdict.Accepted)
            return true;
        var registeredAt = known!.Address;
        if (claim == DuplicateStoreVerdict.Refused)
        {
            _moving.Remove(store.Id);
            call.Fail(
                ErrorType.DuplicatedEntry,
                $"store {store.Id} of cluster {cluster.Id} is served by another process, at {registeredAt}"
            );
            call.Response.ServedAt = registeredAt;
            return false;
        }

        // If the store has left its old address, another store may already be there.
        _moving.Add(store.Id);
        call.Fail(
            ErrorType.NotBootstrapped,
            $"store {store.Id} is registered at {registeredAt}: before PD registers it at {store.Address}, "
                + "it checks that the store no longer runs at the old address"
        );
        call.StoreToProbe = registeredAt;
        return false;
    }

    /// <summary>Returns whether no other store has the store's address. Otherwise fails the call.</summary>
    private bool IsAddressFree(Store store, Store? known, PdCall call)
    {
        var other = stores.All.FirstOrDefault(s =>
            s.Id != store.Id && s.Address == store.Address && !StoreTable.IsGone(s) && !_moving.Contains(s.Id)
        );
        if (other is null)
            return true;
        var remedy = known is null
            ? removal.TryRemoveLost(other, call)
            : "start one of the two at another address, or remove the other store if it is destroyed: "
                + $"tkv ctl store remove {other.Id} --force";
        if (remedy is null)
            return true;
        if (known is not null && known.Address != store.Address)
            _moving.Add(store.Id);
        call.Fail(
            ErrorType.DuplicatedEntry,
            $"duplicated store address {store.Address}: it belongs to store {other.Id}, this is store {store.Id}; "
                + remedy
        );
        return false;
    }

    private void Register(Store store, Store? known, PdCall call)
    {
        _moving.Remove(store.Id);
        // A store can't change its own state: keep what PD has decided.
        var registered = store.Clone();
        (registered.State, registered.NodeState) = known is null
            ? (StoreState.Up, NodeState.Serving)
            : (known.State, known.NodeState);
        registered.PhysicallyDestroyed = false;
        if (!registered.Equals(known))
            call.Events.Add(new StoreTableChanged { Store = registered });
        var up = stores
            .All.Where(s => s.Id != store.Id)
            .Append(registered)
            .Where(s => s.State == StoreState.Up)
            .ToList();
        if (!cluster.IsBootstrapped && up.Count >= cluster.InitialStores)
            call.Events.Add(new ClusterBootstrapped { FirstRegion = NewFirstRegion(up, call.Events) });
        stores.NoteAlive(store.Id, call.Now, isNew: known is null);
    }

    private Region NewFirstRegion(List<Store> up, List<IMessage> events)
    {
        var chosen = up.OrderBy(s => s.Id).Take(cluster.InitialStores).ToList();
        var regionId = ids.Take(1 + (uint)chosen.Count, events);
        var region = new Region
        {
            Id = regionId,
            RegionEpoch = new RegionEpoch { ConfVer = 1, Version = 1 },
        };
        region.Peers.AddRange(
            chosen.Select((store, i) => new Peer { Id = regionId + 1 + (ulong)i, StoreId = store.Id })
        );
        return region;
    }

    // Clients match this text.
    private static void FailUnknown(PdCall call, ulong id) =>
        call.Fail(ErrorType.Unknown, $"invalid store ID {id}, not found");

    private void FailRemoved(PdCall call, Store store) =>
        call.Fail(
            ErrorType.StoreTombstone,
            $"store {store.Id} at {store.Address} has been removed from cluster {cluster.Id} and cannot return"
        );

    private Store Describe(Store store) =>
        new(stores.WithLabels(store)) { StartTimestamp = stores.StatsOf(store.Id)?.StartTime ?? 0 };
}
