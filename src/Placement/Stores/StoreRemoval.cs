using TiKvActors.Placement.Checkers;
using TiKvActors.Placement.Identity;
using TiKvActors.Placement.Members;
using TiKvActors.Placement.Requests;
using TiKvActors.Placement.Rules;
using TiKvActors.Placement.Scheduling;
using TiKvActors.Placement.Settings;
using TiKvActors.Placement.Tables;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Metapb;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Placement.Stores;

/// <summary>
/// Begins and cancels the removal of stores, tracks its progress, and turns a store into a tombstone once it is empty.
/// </summary>
internal sealed class StoreRemoval(
    ClusterInfo cluster,
    PdMemberUrls members,
    StoreTable stores,
    RegionTable regions,
    MaxReplicasSetting replicas,
    PlacementRuleService rules,
    ClusterViewFactory views,
    OperatorController controller,
    MemberService memberChanges
)
{
    /// <summary>The number of regions that are examined to explain why a removal has to wait.</summary>
    private const int MaxExamined = 100;

    /// <summary>
    /// When tracking of each removal started, and the store's region count at that time. Not durable.
    /// </summary>
    private readonly Dictionary<ulong, (int Regions, TimeSpan At)> _began = [];

    /// <summary>
    /// Whether a region has not reported since it was created by a split. It may have a peer on any store.
    /// </summary>
    private bool AreRegionsMissing => cluster.IsBootstrapped && !regions.CoversAllKeys;

    public void Remove(RemoveStoreRequest request, PdCall<RemoveStoreResponse> call)
    {
        if (stores.Find(request.StoreId) is not { } store)
            call.FailNoStore(request.StoreId);
        else if (CheckCanRemove(store, request.PhysicallyDestroyed, call.Now) is { } reason)
            call.FailInvalid(reason);
        else if (request.CheckOnly)
            call.Response.Obstacles.AddRange(FindObstacles(store, call.Now));
        else
            Begin(store, request.PhysicallyDestroyed, call);
    }

    /// <summary>Removes a store as destroyed, because a new one has its address, unless that is unsafe.</summary>
    /// <returns>Null if it is removed; otherwise why not.</returns>
    public string? TryRemoveLost(Store store, PdCall call)
    {
        if (stores.IsAlive(store.Id, call.Now))
            return $"PD replaces it once it has been unresponsive for {stores.DisconnectTime.TotalSeconds:0} s";
        if (CheckCanRemove(store, isDestroyed: true, call.Now) is { } reason)
            return reason;
        Begin(store, isDestroyed: true, call);
        return null;
    }

    private static void Begin(Store store, bool isDestroyed, PdCall call)
    {
        var removed = new Store(store) { State = StoreState.Offline, NodeState = NodeState.Removing };
        removed.PhysicallyDestroyed |= isDestroyed;
        if (!removed.Equals(store))
            call.Events.Add(new StoreTableChanged { Store = removed });
    }

    public void Cancel(CancelStoreRemovalRequest request, PdCall<CancelStoreRemovalResponse> call)
    {
        if (stores.Find(request.StoreId) is not { } store)
        {
            call.FailNoStore(request.StoreId);
            return;
        }

        if (StoreTable.IsGone(store))
        {
            call.FailInvalid(
                $"store {store.Id} cannot come back: "
                    + $"it has been removed{(store.State == StoreState.Tombstone ? "" : " with --force")}"
            );
            return;
        }

        var kept = new Store(store) { State = StoreState.Up, NodeState = NodeState.Serving };
        if (!kept.Equals(store))
            call.Events.Add(new StoreTableChanged { Store = kept });
    }

    /// <summary>
    /// Returns events that turn removed stores into tombstones once they have no peers. Their nodes may then stop.
    /// </summary>
    public IEnumerable<StoreTableChanged> NewTombstones()
    {
        var empty = stores
            .All.Where(s => s.State == StoreState.Offline && regions.PeersOn(s.Id) == 0 && MetaMemberOn(s) is null)
            .Where(s => !AwaitsAdmission(s))
            .ToList();
        if (empty.Count == 0 || AreRegionsMissing)
            yield break;
        foreach (var store in empty)
        {
            var tombstone = new Store(store) { State = StoreState.Tombstone, NodeState = NodeState.Removed };
            yield return new StoreTableChanged { Store = tombstone };
        }
    }

    /// <summary>Starts tracking new removals, and drops finished ones.</summary>
    public void Watch(TimeSpan now)
    {
        foreach (var id in _began.Keys.Where(id => stores.Find(id) is not { State: StoreState.Offline }))
            _began.Remove(id);
        foreach (var store in stores.All.Where(s => s.State == StoreState.Offline))
            _began.TryAdd(store.Id, (regions.PeersOn(store.Id), now));
    }

    /// <summary>Estimates the remaining time from the rate so far; zero if unknown.</summary>
    public TimeSpan RemainingTime(ulong storeId, TimeSpan now)
    {
        var left = regions.PeersOn(storeId);
        return _began.TryGetValue(storeId, out var began) && began.Regions > left
            ? (now - began.At) / (began.Regions - left) * left
            : TimeSpan.Zero;
    }

    /// <summary>Returns why the store's removal has to wait, such as a blocked region; empty if it doesn't.</summary>
    public string WaitReason(Store store, TimeSpan now)
    {
        foreach (var info in regions.On(store.Id).Peers.All.Take(MaxExamined).Select(id => regions.Find(id)!))
        {
            if (controller.RepairWaitReason(info, now) is { Length: > 0 } waits)
                return waits;
        }

        if (regions.PeersOn(store.Id) > 0)
            return "";
        if (AreRegionsMissing)
            return "some regions have not reported since they were split, and may have a peer on this store";
        return MetaMemberOn(store) is { } member
            ? $"its node is member {member} of the meta group: {memberChanges.NextStep(now).Progress}"
            : "";
    }

    /// <returns>Null if the store can be removed.</returns>
    private string? CheckCanRemove(Store store, bool isDestroyed, TimeSpan now)
    {
        if (store.State == StoreState.Tombstone)
            return $"store {store.Id} has already been removed";
        var others = stores.All.Count(s => s.Id != store.Id && s.State == StoreState.Up);
        if (others == 0)
            return $"store {store.Id} cannot be removed: no other store would be left that its regions could move to";
        var isAlive = stores.IsAlive(store.Id, now);
        if (isAlive && isDestroyed)
        {
            return $"store {store.Id} is alive: its last heartbeat came "
                + $"{stores.SilenceOf(store.Id, now).TotalSeconds:0.#} s ago. "
                + "If it has just died, wait until it is disconnected. "
                + "Else stop it first, or remove it without --force, so that its regions move to other stores";
        }

        if (isAlive && cluster.IsBootstrapped && others < replicas.Current)
        {
            return $"store {store.Id} cannot be removed: {MaxReplicasSetting.Describe(replicas.Current)} need as many "
                + $"stores, and only {others} would be left. Add one first";
        }

        if (isAlive && rules.CheckRulesWithout(store.Id) is { } needed)
            return $"store {store.Id} cannot be removed: without it, {needed}";
        if (isAlive && CheckIsolationWithout(store.Id, now) is { } isolated)
            return $"store {store.Id} cannot be removed: {isolated}";
        if (isDestroyed && FindRegionLosingMajority(store.Id) is { } region)
        {
            return $"without store {store.Id}, region {region.Id} would lose the majority of its voters permanently. "
                + $"If the store is only unreachable, start it again. If it is destroyed, too, use "
                + $"tkv ctl unsafe recover {store.Id}";
        }

        return null;
    }

    /// <summary>Returns why a removal that PD accepts would not finish with the stores as they are now.</summary>
    private IEnumerable<string> FindObstacles(Store store, TimeSpan now)
    {
        var view = views.Cached(now);
        var takers = view.UpStores.Where(id => id != store.Id && !view.IsFull(id)).ToList();
        var examined = regions.On(store.Id).Peers.All.Take(MaxExamined).Select(id => regions.Find(id)!);
        if (examined.FirstOrDefault(info => info.Voters.Contains(store.Id) && !CanMove(info)) is { } stuck)
            yield return $"no store can take its replica of region {stuck.Id}: "
                + "the others have one, or are unavailable, full or ruled out. Start or add a store";
        if (MetaMemberOn(store) is { } member && memberChanges.CheckCanLeave(member, now) is { } reason)
            yield return $"its node is member {member} of the meta group: {reason}";

        bool CanMove(TrackedRegion info)
        {
            var (fit, others) = view.RoleOf(info, store.Id);
            return takers.Except(info.Voters).Any(id => fit.Takes(id, others));
        }
    }

    /// <returns>Null if isolation-level lets every replica of the store move to another one.</returns>
    private string? CheckIsolationWithout(ulong storeId, TimeSpan now)
    {
        var view = views.Cached(now);
        if (view.Config.IsolationLevel is not { Length: > 0 } level)
            return null;
        var checker = new ReplicaChecker(view);
        var stuck = regions
            .On(storeId)
            .Peers.All.FirstOrDefault(id => checker.IsolationNeeds(regions.Find(id)!, storeId));
        return stuck != 0
            ? $"every store that could take its replica of region {stuck} "
                + $"{view.VoterFit(regions.Find(stuck)!.Region).IsolationConflict}. "
                + $"First start a store in the same {level} as store {storeId}, or in a new one"
            : null;
    }

    /// <summary>
    /// Returns a region that would lose its majority permanently if the store were destroyed; null if none. Only stores
    /// that may come back count towards the majority.
    /// </summary>
    private Region? FindRegionLosingMajority(ulong storeId) =>
        regions
            .On(storeId)
            .Peers.All.Select(id => regions.Find(id)!.Region)
            .FirstOrDefault(r =>
                r.Peers.Any(p => p.StoreId == storeId && p.Role != PeerRole.Learner)
                && !r.IsMajority(p => p.StoreId != storeId && stores.Find(p.StoreId) is { } s && !StoreTable.IsGone(s))
            );

    /// <summary>
    /// Returns the id of the meta group's member on the store's node; null if none. Such a store must not become a
    /// tombstone: its node would stop, and the member's directory would be deleted with the store's. After a few such
    /// losses PD would never have a majority again. The store's state also tells PD that the member has to leave.
    /// </summary>
    private ulong? MetaMemberOn(Store store) =>
        stores.At(store.Address)?.Id == store.Id ? members.IdAt(store.Address) : null;

    /// <summary>PD withdraws such a member first. If the node stopped now, it would wait for the member for ever.</summary>
    private bool AwaitsAdmission(Store store) =>
        stores.At(store.Address)?.Id == store.Id && memberChanges.HasMemberAt(store.Address);
}
