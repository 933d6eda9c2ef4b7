using Google.Protobuf;
using TiKvActors.Placement.Tables;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.Pdpb;
using Peer = TiKvActors.Protocol.Metapb.Peer;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Placement;

/// <summary>The part of PD that registers and removes stores, and handles heartbeats.</summary>
internal sealed partial class PdState
{
    /// <summary>How long a store that was started at a new address has to wait for a sign of life from its old address.</summary>
    private static readonly TimeSpan _moveTime = TimeSpan.FromSeconds(3);

    /// <summary>
    /// Stores that have left their registered address but can't register at their new one yet. Other stores may take the old address, so two stores
    /// can exchange their addresses.
    /// </summary>
    private readonly HashSet<ulong> _hasMoved = [];

    /// <summary>The number of regions that are examined to explain why a removal has to wait.</summary>
    private const int MaxExamined = 100;

    private readonly StoreProcesses _processes = new(_moveTime);

    // ---- Registration and heartbeats

    private PdDecision Put(PutStoreRequest request, TimeSpan now)
    {
        var store = request.Store;
        if (store is null || store.Id == 0)
            return PdDecision.Reply(new PutStoreResponse { Header = Fail(ErrorType.InvalidValue, "a store needs an id other than 0") });
        var known = _stores.Find(store.Id);
        if (known is not null && StoreTable.IsGone(known))
            return PdDecision.Reply(new PutStoreResponse { Header = Gone(known) });
        var claim = _processes.Claim(
            known, store.Id, store.Address, request.Incarnation, _stores.HeardAt(store.Id), !_stores.IsHeard(store.Id, now), now);
        if (claim != StoreClaim.Accepted)
            return WhyNotHere(known!, store.Address, claim);
        var sameAddress = _stores.All.FirstOrDefault(
            s => s.Id != store.Id && s.Address == store.Address && !StoreTable.IsGone(s) && !_hasMoved.Contains(s.Id));
        if (sameAddress is not null)
        {
            if (known is not null && known.Address != store.Address)
                _hasMoved.Add(store.Id);
            return PdDecision.Reply(new PutStoreResponse { Header = Duplicated(store, sameAddress) });
        }

        _hasMoved.Remove(store.Id);

        // A store can't change its own state: keep what PD has decided.
        var registered = store.Clone();
        (registered.State, registered.NodeState) = known is null
            ? (StoreState.Up, NodeState.Serving)
            : (known.State, known.NodeState);
        registered.PhysicallyDestroyed = false;
        var events = new List<IMessage>();
        if (!registered.Equals(known))
            events.Add(new StoreTableChanged { Store = registered });
        var up = _stores.All.Where(s => s.Id != store.Id).Append(registered).Where(s => s.State == StoreState.Up).ToList();
        if (_firstRegion is null && up.Count >= config.InitialStores)
            events.Add(new ClusterBootstrapped { FirstRegion = FirstRegionOn(up, events) });
        _stores.Heard(store.Id, now);
        return new PdDecision(new PutStoreResponse { Header = Ok() }, events);
    }

    private PdDecision WhyNotHere(Store registered, string address, StoreClaim claim)
    {
        if (claim == StoreClaim.Refused)
        {
            _hasMoved.Remove(registered.Id);
            var why = $"store {registered.Id} of cluster {ClusterId} is served by another process, at {registered.Address}";
            return PdDecision.Reply(new PutStoreResponse { Header = Fail(ErrorType.DuplicatedEntry, why), ServedAt = registered.Address });
        }

        // If the store has left its old address, another store may already be there.
        _hasMoved.Add(registered.Id);
        var wait = $"store {registered.Id} is registered at {registered.Address}: before PD registers it at {address}, "
            + "it checks that the store no longer runs at the old address";
        return new PdDecision(new PutStoreResponse { Header = Fail(ErrorType.NotBootstrapped, wait) }, [])
        {
            StoreToAsk = registered.Address,
        };
    }

    /// <summary>Records that a store has answered PD's question from this address. Ignored unless the store is registered there.</summary>
    public void StoreAnswered(ulong storeId, string address, TimeSpan now)
    {
        if (_stores.Find(storeId)?.Address == address)
            _stores.Heard(storeId, now);
    }

    private ResponseHeader Gone(Store store) => Fail(
        ErrorType.StoreTombstone, $"store {store.Id} at {store.Address} has been removed from cluster {ClusterId} and cannot return");

    private ResponseHeader Duplicated(Store store, Store other) => Fail(
        ErrorType.DuplicatedEntry,
        $"duplicated store address {store.Address}: it belongs to store {other.Id}, this is store {store.Id}. "
            + $"If the node's data directory was emptied or replaced, remove the old store: "
            + $"AdminApi.RemoveStoreAsync({other.Id}, physicallyDestroyed: true)");

    private PdDecision Heartbeat(StoreHeartbeatRequest request, TimeSpan now)
    {
        var id = request.Stats?.StoreId ?? 0;
        if (_stores.Find(id) is not { } store)
        {
            return PdDecision.Reply(
                new StoreHeartbeatResponse { Header = Fail(ErrorType.Unknown, $"invalid store ID {id}, not found") });
        }

        if (StoreTable.IsGone(store))
            return PdDecision.Reply(new StoreHeartbeatResponse { Header = Gone(store) });
        if (request.Address.Length > 0 && request.Address != store.Address)
        {
            var why = $"store {id} is registered at {store.Address}, not at {request.Address}: it must register again";
            return PdDecision.Reply(new StoreHeartbeatResponse { Header = Fail(ErrorType.DuplicatedEntry, why) });
        }

        _stores.Heard(request.Stats!, now, request.IsStopping);
        return new PdDecision(new StoreHeartbeatResponse { Header = Ok(), State = store.NodeState }, [.. Left()]);
    }

    // ---- Removal

    private PdDecision Remove(RemoveStoreRequest request, TimeSpan now)
    {
        if (_stores.Find(request.StoreId) is not { } store)
            return Refuse(ErrorType.EntryNotFound, $"there is no store {request.StoreId}");
        if (store.State == StoreState.Tombstone)
            return Refuse(ErrorType.InvalidValue, $"store {store.Id} has been removed already");
        if (_stores.All.All(s => s.Id == store.Id || s.State != StoreState.Up))
        {
            return Refuse(
                ErrorType.InvalidValue, $"store {store.Id} cannot be removed: no other store would be left that its regions could move to");
        }

        if (request.PhysicallyDestroyed && _stores.IsHeard(store.Id, now))
        {
            return Refuse(
                ErrorType.InvalidValue,
                $"store {store.Id} is alive: its last heartbeat came {_stores.SilenceOf(store.Id, now).TotalSeconds:0.#} s ago. "
                    + "Stop it first, or remove it without physicallyDestroyed, so that its regions move to other stores");
        }

        var left = _stores.All.Count(s => s.Id != store.Id && s.State == StoreState.Up);
        if (IsBootstrapped && left < Replicas && _stores.IsHeard(store.Id, now))
        {
            return Refuse(
                ErrorType.InvalidValue,
                $"store {store.Id} cannot be removed: {Text(Replicas)} need as many stores, and only {left} would be left. Add one first");
        }

        var impossible = _placement.All.Where(r => WhyImpossible(r) is null)
            .Select(r => WhyImpossible(r, leaving: store.Id)).FirstOrDefault(why => why is not null);
        if (impossible is not null && _stores.IsHeard(store.Id, now))
            return Refuse(ErrorType.InvalidValue, $"store {store.Id} cannot be removed: without it, {impossible}");

        if (request.PhysicallyDestroyed && EndedWithout(store.Id) is { } region)
        {
            return Refuse(
                ErrorType.InvalidValue,
                $"without store {store.Id}, region {region.Id} would lose the majority of its voters for good. "
                    + $"If the store is only unreachable, start it again. If it is destroyed, too, use "
                    + $"AdminApi.RecoverRegionsAsync([{store.Id}], isConfirmed: true)");
        }

        var removed = store.Clone();
        (removed.State, removed.NodeState) = (StoreState.Offline, NodeState.Removing);
        removed.PhysicallyDestroyed |= request.PhysicallyDestroyed;
        return new PdDecision(
            new RemoveStoreResponse { Header = Ok() },
            removed.Equals(store) ? [] : [new StoreTableChanged { Store = removed }]);

        PdDecision Refuse(ErrorType type, string why) => PdDecision.Reply(new RemoveStoreResponse { Header = Fail(type, why) });
    }

    /// <summary>
    /// Returns a region that would lose its majority for good if the store were destroyed; null if there is none. Only stores that may come back
    /// count towards the majority.
    /// </summary>
    private Region? EndedWithout(ulong storeId) => Regions.On(storeId).Peers.All.Select(id => Regions.Find(id)!.Region).FirstOrDefault(r =>
        r.Peers.Any(p => p.StoreId == storeId && p.Role != PeerRole.Learner)
        && !r.IsMajority(p => p.StoreId != storeId && _stores.Find(p.StoreId) is { } s && !StoreTable.IsGone(s)));

    private PdDecision CancelRemoval(CancelStoreRemovalRequest request)
    {
        if (_stores.Find(request.StoreId) is not { } store)
            return Refuse(ErrorType.EntryNotFound, $"there is no store {request.StoreId}");
        if (StoreTable.IsGone(store))
        {
            return Refuse(
                ErrorType.InvalidValue,
                $"store {store.Id} cannot come back: it has been removed{(store.State == StoreState.Tombstone ? "" : " with physicallyDestroyed")}");
        }

        var kept = store.Clone();
        (kept.State, kept.NodeState) = (StoreState.Up, NodeState.Serving);
        return new PdDecision(
            new CancelStoreRemovalResponse { Header = Ok() }, kept.Equals(store) ? [] : [new StoreTableChanged { Store = kept }]);

        PdDecision Refuse(ErrorType type, string why) =>
            PdDecision.Reply(new CancelStoreRemovalResponse { Header = Fail(type, why) });
    }

    /// <summary>Returns events that turn removed stores into tombstones once no region has a peer there. Their nodes may then stop.</summary>
    private IEnumerable<StoreTableChanged> Left()
    {
        var leaving = _stores.All
            .Where(s => s.State == StoreState.Offline && Regions.PeersOn(s.Id) == 0 && MemberBeside(s) is null).ToList();
        // A region that has not reported since it was created by a split may have a peer on any store.
        if (leaving.Count == 0 || (IsBootstrapped && !Regions.CoversAllKeys))
            yield break;
        foreach (var store in leaving)
        {
            var buried = store.Clone();
            (buried.State, buried.NodeState) = (StoreState.Tombstone, NodeState.Removed);
            yield return new StoreTableChanged { Store = buried };
        }
    }

    /// <summary>
    /// Returns the id of the meta group's member on the store's node; null if there is none. Such a store must not become a tombstone: its node would
    /// stop, and the member's directory would be deleted with the store's. After a few such losses PD would never have a majority again. A store that
    /// is already destroyed has nothing left to lose.
    /// </summary>
    private ulong? MemberBeside(Store store) => store.PhysicallyDestroyed ? null : MetaMembers().FirstOrDefault(m => m.Address == store.Address)?.Id;

    // ---- Steps

    /// <summary>Handles short heartbeats of regions that haven't changed. Asks for a full heartbeat if a region doesn't match what PD knows.</summary>
    private PdDecision Heartbeat(RegionHeartbeatsRequest request, TimeSpan now)
    {
        var answer = new RegionHeartbeatsResponse { Header = Ok() };
        var events = new List<IMessage>();
        foreach (var heartbeat in request.Heartbeats)
        {
            if (Regions.Find(heartbeat.RegionId) is { Leader: { } leader } known && leader.Id == heartbeat.LeaderId && known.Term == heartbeat.Term
                && known.Region.RegionEpoch.Equals(heartbeat.Epoch))
            {
                var step = AnswerTo(known.Region, leader);
                IReadOnlyList<Peer> pending = heartbeat.PendingPeerIds.Count == 0
                    ? []
                    : [.. known.Region.Peers.Where(p => heartbeat.PendingPeerIds.Contains(p.Id))];
                Regions.Report(known.Region.Id, leader, known.Term, heartbeat.Statistics, pending);
                Plan(known, step, events, now);
                if (HasStep(step))
                    answer.Steps.Add(step);
            }
            else
            {
                answer.Wanted.Add(heartbeat.RegionId);
            }
        }

        return new PdDecision(answer, events);
    }

    private RegionHeartbeatResponse AnswerTo(Region region, Peer leader) => new()
    {
        Header = Ok(),
        RegionId = region.Id,
        RegionEpoch = region.RegionEpoch,
        TargetPeer = leader,
    };

    // ---- Status

    private GetStoreStatusResponse StatusOf(GetStoreStatusRequest request, TimeSpan now)
    {
        var response = new GetStoreStatusResponse { Header = Ok(), Replication = ReplicationAt(now) };
        var view = View(now);
        foreach (var store in _stores.All.Where(s => request.StoreId == 0 || s.Id == request.StoreId))
        {
            response.Stores.Add(new StoreStatus
            {
                Store = _stores.WithLabels(store),
                Condition = _stores.ConditionOf(store, now),
                SilentMillis = (ulong)Math.Max(0, _stores.SilenceOf(store.Id, now).TotalMilliseconds),
                Regions = (uint)Regions.PeersOn(store.Id),
                Leaders = (uint)Regions.On(store.Id).Leaders.Count,
                WaitsFor = store.State == StoreState.Offline ? WhyNotLeft(store, now) : "",
                RemainingMillis = (ulong)RemainingOf(store.Id, now).TotalMilliseconds,
                LeaderScore = store.State == StoreState.Up ? view.LeaderScore(store.Id) : 0,
                RegionScore = store.State == StoreState.Up ? view.RegionScore(store.Id) : 0,
                RegionsSize = (ulong)Regions.On(store.Id).Size,
            });
        }

        return response;
    }

    /// <summary>Returns why the store's removal has to wait: the first obstacle of some of its regions.</summary>
    private string WhyNotLeft(Store store, TimeSpan now)
    {
        foreach (var info in Regions.On(store.Id).Peers.All.Take(MaxExamined).Select(id => Regions.Find(id)!))
        {
            if (WhyItWaits(info, now) is { Length: > 0 } waits)
                return waits;
        }

        if (Regions.PeersOn(store.Id) > 0)
            return "";
        if (IsBootstrapped && !Regions.CoversAllKeys)
            return "some regions have not reported since they were split, and may have a peer on this store";
        return MemberBeside(store) is { } member
            ? $"its node is member {member} of the meta group: first use "
                + $"AdminApi.ReplaceMemberAsync({member}, NEW-ID, HOST:PORT), or AdminApi.RemoveMemberAsync({member})"
            : "";
    }
}
