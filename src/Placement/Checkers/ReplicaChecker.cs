using TiKvActors.Placement.Operators;
using TiKvActors.Placement.Tables;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Metapb;

namespace TiKvActors.Placement.Checkers;

/// <summary>
/// Finds out whether a region needs a repair: a voter or learner is missing, a peer is on a store that is down, being removed, or not
/// allowed by the region's placement rule, a replica is unfit, there is a voter or learner too many, or the replicas could be
/// farther apart.
/// </summary>
internal sealed class ReplicaChecker(ClusterView view)
{
    public const string ReplaceRemoved = "replace-removed-replica";
    public const string ReplaceDown = "replace-down-replica";
    public const string ReplaceMisplaced = "replace-misplaced-replica";
    public const string AddReplica = "add-replica";
    public const string RemoveExtra = "remove-extra-replica";
    public const string ImproveLocation = "improve-location";

    /// <returns>The goal of the repair; null if the region needs none.</returns>
    public RegionGoal? Check(RegionInfo info)
    {
        var region = info.Region;
        var rules = view.RulesOf(region);
        var unfit = view.Health.UnfitOf(region);
        if ((unfit.Count == 0 && IsHealthy(region, rules))
            || region.Peers.Any(p => p.Role is PeerRole.IncomingVoter or PeerRole.DemotingVoter))
            return null;
        var learners = view.WantedLearners(info);
        var voters = region.Peers.Where(p => p.Role == PeerRole.Voter).Select(p => p.StoreId).Order().ToList();
        var goal = CheckVoters(info, rules, voters, learners);
        if (goal is not null && unfit.Count > 0)
            goal = new UnfitReplicas(view).Complete(info, goal, unfit);
        return goal is { Learners.Count: 0 } ? goal with { Learners = [.. learners.Except(goal.Stores)] } : goal;
    }

    /// <summary>
    /// Returns whether isolation-level would leave no store that can take the region's voter from this one. Stores that are silent or full
    /// count, because they may recover.
    /// </summary>
    public bool IsolationNeeds(RegionInfo info, ulong storeId)
    {
        var (rules, voters) = (view.RulesOf(info.Region), info.Voters.ToList());
        if (!voters.Contains(storeId))
            return false;
        var needed = view.WantedVoters(rules) is > 0 and var wanted ? Math.Min(wanted, voters.Count) : voters.Count;
        var others = view.Stores.All.Where(s => s.State == StoreState.Up && s.Id != storeId && view.Stores.Satisfies(s.Id, rules.Voters))
            .Select(s => s.Id).ToList();
        var chosen = voters.Intersect(others).ToList();
        foreach (var id in others.Except(voters))
        {
            if (chosen.Count < needed && !view.SharesIsolation(id, chosen))
                chosen.Add(id);
        }

        return chosen.Count < needed && others.Count >= needed;
    }

    private RegionGoal? CheckVoters(RegionInfo info, RegionRules rules, List<ulong> voters, List<ulong> learners)
    {
        var region = info.Region;
        var staying = voters.Except(view.Health.UnfitOf(region).Select(p => p.StoreId))
            .Where(id => !MustEvacuate(id) && view.Stores.Satisfies(id, rules.Voters)).ToList();
        var needed = view.WantedVoters(rules) is > 0 and var wanted ? wanted : voters.Count;
        if (staying.Count < needed)
            return AddVoters(info, rules.Voters, voters, staying, needed, learners);
        if (staying.Count < voters.Count)
            return Goal(region, KindOf(voters), "enough other stores have a voter", staying) with { IsUrgent = true };
        if (region.Peers.Any(p => p.Role == PeerRole.Learner && !learners.Contains(p.StoreId)
            && (view.Config.RemoveExtraReplica || MustEvacuate(p.StoreId) || view.Health.IsUnfit(p))))
        {
            return Goal(region, RemoveExtra, "the region does not need its learner", staying);
        }

        if (staying.Count > needed && view.Config.RemoveExtraReplica)
            return RemoveVoter(info, staying, needed);
        if (learners.Count < ClusterView.WantedLearners(rules))
            return AddLearner(info, rules, staying, learners);
        return staying.Count == needed && view.Config.LocationLabels.Count > 0 ? Spread(info, rules.Voters, staying) : null;
    }

    /// <summary>Recognizes most regions that need no repair. This is cheap, because it runs for each heartbeat.</summary>
    private bool IsHealthy(Region region, RegionRules rules)
    {
        if (!rules.AreDefault || (view.Config.MaxReplicas != 0 && view.Config.MaxReplicas != region.Peers.Count)
            || view.Config.LocationLabels.Count > 0)
            return false;
        foreach (var peer in region.Peers)
        {
            if (peer.Role != PeerRole.Voter || MustEvacuate(peer.StoreId))
                return false;
        }

        return true;
    }

    private bool MustEvacuate(ulong storeId) => view.Stores.MustEvacuate(storeId, view.Now);

    private string KindOf(List<ulong> leaving) =>
        leaving.Exists(view.Stores.IsRemoved) ? ReplaceRemoved : leaving.Exists(MustEvacuate) ? ReplaceDown : ReplaceMisplaced;

    private static RegionGoal Goal(Region region, string kind, string reason, IReadOnlyList<ulong> stores) =>
        new(region.Id, kind, reason, OperatorLimit.Replica) { Stores = stores, IsRepair = true };

    private RegionGoal AddVoters(
        RegionInfo info, PlacementRule? rule, List<ulong> voters, List<ulong> staying, int needed, List<ulong> wantedLearners)
    {
        var region = info.Region;
        var chosen = new List<ulong>(staying);
        var learners = region.Peers
            .Where(p => p.Role == PeerRole.Learner && !wantedLearners.Contains(p.StoreId))
            .Where(p => !MustEvacuate(p.StoreId) && !view.Health.IsUnfit(p) && view.Stores.Satisfies(p.StoreId, rule))
            .OrderBy(p => !view.IsUp(p.StoreId)).ThenBy(p => info.Pending.Any(q => q.Id == p.Id)).Select(p => p.StoreId).ToList();
        chosen.AddRange(learners.Where(view.IsUp).Take(needed - chosen.Count));
        while (chosen.Count < needed && BestStore(info, chosen, rule) is { } best)
            chosen.Add(best);
        // A learner on a silent store is still better than nothing.
        chosen.AddRange(learners.Where(id => !chosen.Contains(id)).Take(needed - chosen.Count));
        // A voter matters more than a learner that a rule wants. Another store gets a learner afterwards, if there is one.
        chosen.AddRange(wantedLearners.Where(id => view.IsUp(id) && view.Stores.Satisfies(id, rule) && !view.SharesIsolation(id, chosen))
            .Take(needed - chosen.Count));
        var waits = chosen.Count > staying.Count ? "" : WhyNoStore(region, rule, staying);
        var leaving = voters.Except(staying).ToList();
        // Voters that can't be replaced yet stay, at first those that are alive.
        chosen.AddRange(leaving.OrderBy(id => !view.Stores.IsAlive(id, view.Now)).Take(needed - chosen.Count));
        var goal = leaving.Count == 0
            ? Goal(region, AddReplica, $"it has {staying.Count} of {needed} voters", chosen)
            : Goal(region, KindOf(leaving), WhyLeave(leaving.Find(MustEvacuate) is not 0 and var lost ? lost : leaving[0], rule), chosen);
        // A voter on a store that its rule doesn't allow is as good as any other until it has moved.
        return voters.Count < needed || leaving.Exists(MustEvacuate)
            ? goal with { IsUrgent = true, WaitReason = waits }
            : goal with { IsRepair = false, OriginalStores = voters, WaitReason = waits };
    }

    /// <summary>Returns why no store can take a new peer of the region, and the way out.</summary>
    /// <param name="others">The stores of the other peers with the same role.</param>
    private string WhyNoStore(Region region, PlacementRule? rule, List<ulong> others)
    {
        var free = view.UpStores.Where(id => view.Stores.Satisfies(id, rule) && region.Peers.All(p => p.StoreId != id)).ToList();
        if (free.Count == 0)
            return $"every store that is up {Allowed(rule)}already has a peer of the region: start another store";
        return view.WhyNoSpace(region, free.Where(id => !view.SharesIsolation(id, others))) is { Length: > 0 } full
            ? full
            : $"every store that is up {Allowed(rule)}{view.IsolationConflict}: "
                + $"start a store in a {view.Config.IsolationLevel} that has none";
    }

    private static string Allowed(PlacementRule? rule) =>
        rule is { Constraints.Count: > 0 } ? $"and that placement rule {rule.Id} allows " : "";

    private string WhyLeave(ulong storeId, PlacementRule? rule) =>
        view.Stores.IsRemoved(storeId) ? $"store {storeId} is being removed"
        : MustEvacuate(storeId) ? $"store {storeId} is down"
        : $"it has a replica on store {storeId}, but {view.WhyForbidden(storeId, rule)}";

    /// <summary>
    /// Returns the goal with one more learner. If only stores with a voter may have the learner, one voter moves to another store and
    /// leaves a learner behind.
    /// </summary>
    private RegionGoal AddLearner(RegionInfo info, RegionRules rules, List<ulong> staying, List<ulong> learners)
    {
        var rule = rules.Learners!;
        var goal = Goal(
            info.Region, AddReplica, $"it has {learners.Count} of {ClusterView.WantedLearners(rules)} learners by placement rule {rule.Id}",
            staying);
        if (BestStore(info, learners, rule) is { } best)
            return goal with { Learners = [.. learners, best] };
        foreach (var id in staying.Where(id => view.Stores.Satisfies(id, rule)))
        {
            var others = staying.Where(s => s != id).ToList();
            // This goal must not be determined anew for each step: once the other store has a learner, BestStore no longer returns it.
            if (BestStore(info, others, rules.Voters) is { } other)
                return goal with { Stores = [.. others, other], Learners = [.. learners, id], OriginalStores = staying, IsRepair = false };
        }

        return goal with { WaitReason = WhyNoStore(info.Region, rule, learners) };
    }

    /// <summary>
    /// Orders the stores for a new peer. One that balance would soon take the peer away from, or that has little space left,
    /// is a last resort.
    /// </summary>
    private (double, bool, bool, bool, double, ulong) BySuitability(RegionInfo info, List<ulong> others, ulong storeId)
    {
        var isPlanned = view.Operators.Find(info.Region.Id)?.Goal.Stores.Contains(storeId) == true;
        return (
            -view.Distance(storeId, others), !isPlanned, view.WhyTakesNoPeers(storeId).Length > 0,
            view.WhyThrottled(storeId, info.BalancedSize).Length > 0, isPlanned ? 0 : view.RegionScore(storeId), storeId);
    }

    /// <summary>Returns the best store for a new peer that its rule allows; null if there is none.</summary>
    /// <param name="others">The stores of the other peers with the same role.</param>
    private ulong? BestStore(RegionInfo info, List<ulong> others, PlacementRule? rule)
    {
        var candidates = view.UpStores
            .Where(id =>
                info.Region.Peers.All(p => p.StoreId != id) && !others.Contains(id) && !view.IsFull(id) && !view.SharesIsolation(id, others)
                    && view.Stores.Satisfies(id, rule))
            .ToList();
        return candidates.Count == 0 ? null : candidates.MinBy(id => BySuitability(info, others, id));
    }

    /// <summary>
    /// Returns the goal without one voter. A voter that doesn't respond or has not caught up goes first. If all are healthy, it is the one
    /// closest to the others, and among equals the one on the fullest store.
    /// </summary>
    private RegionGoal RemoveVoter(RegionInfo info, List<ulong> staying, int needed)
    {
        var dropped = staying.Where(id => id != info.Leader?.StoreId)
            .MinBy(
                id => (view.IsUp(id) && !IsPending(info, id), view.Distance(id, staying.Where(s => s != id)), -view.RegionScore(id), id));
        return Goal(
            info.Region, RemoveExtra, $"it has {staying.Count} voters instead of {needed}", [.. staying.Where(id => id != dropped)]);
    }

    private static bool IsPending(RegionInfo info, ulong storeId) => info.Pending.Any(p => p.StoreId == storeId);

    private RegionGoal? Spread(RegionInfo info, PlacementRule? rule, List<ulong> staying)
    {
        var group = string.Join(' ', staying.Select(id => $"{id}").Append(rule?.Id));
        if (view.WellPlaced.Contains(group) || staying.TrueForAll(id => view.IsFarthest(id, staying)))
            return null;
        foreach (var id in staying.OrderBy(id => view.Distance(id, staying.Where(s => s != id))))
        {
            var others = staying.Where(s => s != id).ToList();
            if (BestStore(info, others, rule) is { } better && view.Distance(better, others) > view.Distance(id, others)
                && view.WhyTakesNoPeers(better).Length == 0)
            {
                // This goal must not be determined anew for each step: once the better store has a learner, BestStore no longer returns it.
                var goal = Goal(
                    info.Region, ImproveLocation, $"store {better} is farther from its other stores than store {id}", [.. others, better]);
                return goal with { IsRepair = false, OriginalStores = staying };
            }
        }

        // A store with a learner of this region may still be better for others.
        if (info.Region.Peers.Count == staying.Count)
            view.WellPlaced.Add(group);
        return null;
    }
}
