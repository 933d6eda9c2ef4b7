using TiKvActors.Placement.Operators;
using TiKvActors.Placement.Rules;
using TiKvActors.Placement.Tables;
using TiKvActors.Protocol.Metapb;

namespace TiKvActors.Placement.Checkers;

/// <summary>
/// Determines whether a region needs a repair: a voter or learner is missing, a peer is on a store that is down, being
/// removed, or not allowed by the region's placement rule, a replica is unhealthy, there is a voter or learner too
/// many, or the replicas could be better isolated. Compare PD's pkg/schedule/checker/rule_checker.go.
/// </summary>
internal sealed class ReplicaChecker(ClusterView view)
{
    public const string ReplaceRemoved = "replace-removed-replica";
    public const string ReplaceDown = "replace-down-replica";
    public const string ReplaceMisplaced = "replace-misplaced-replica";
    public const string ReplaceFull = "replace-full-replica";
    public const string AddReplica = "add-replica";
    public const string RemoveExtra = "remove-extra-replica";
    public const string ImproveLocation = "improve-location";

    /// <returns>The target of the repair; null if the region needs none.</returns>
    public OperatorGoal? Check(TrackedRegion info)
    {
        var region = info.Region;
        var rules = view.RulesOf(region);
        var unhealthy = view.Health.UnhealthyOf(region);
        if ((unhealthy.Count == 0 && IsHealthy(region, rules) && FindFullVoter(info) is null) || region.IsJoint())
            return null;
        var learners = view.WantedLearners(info);
        var voters = region.Peers.Where(p => p.Role == PeerRole.Voter).Select(p => p.StoreId).Order().ToList();
        var goal = CheckVoters(info, view.VoterFit(region), voters, learners);
        if (goal is not null && unhealthy.Count > 0)
            goal = new UnhealthyReplicaRepair(view).Complete(info, goal, unhealthy);
        return goal is { Learners.Count: 0 } ? goal with { Learners = [.. learners.Except(goal.Stores)] } : goal;
    }

    /// <summary>
    /// Returns whether isolation-level would leave no store that can take the region's voter from this one. Stores that
    /// are unresponsive or full count, because they may recover.
    /// </summary>
    public bool IsolationNeeds(TrackedRegion info, ulong storeId)
    {
        var fit = view.VoterFit(info.Region);
        var voters = info.Voters.ToList();
        if (!voters.Contains(storeId))
            return false;
        var needed = fit.Wanted > 0 ? Math.Min(fit.Wanted, voters.Count) : voters.Count;
        var others = view
            .Stores.All.Where(s => s.State == StoreState.Up && s.Id != storeId && fit.HasRoom(s.Id, []))
            .Select(s => s.Id)
            .ToList();
        var chosen = voters.Intersect(others).ToList();
        foreach (var id in others.Except(voters))
        {
            if (chosen.Count < needed && fit.Takes(id, chosen))
                chosen.Add(id);
        }

        return chosen.Count < needed && others.Count >= needed;
    }

    private OperatorGoal? CheckVoters(TrackedRegion info, RuleFit fit, List<ulong> voters, List<ulong> learners)
    {
        var region = info.Region;
        var staying = fit.Keep(
            voters
                .Except(view.Health.UnhealthyOf(region).Select(p => p.StoreId))
                .Where(id => !MustEvacuate(id))
                .OrderBy(id => !view.IsUp(id) || IsPending(info, id))
        );
        staying.Sort();
        var needed = fit.Wanted > 0 ? fit.Wanted : voters.Count;
        if (staying.Count < needed)
            return AddVoters(info, fit, voters, staying, needed, learners);
        if (staying.Count < voters.Count)
            return Goal(region, KindOf(voters), "enough other stores have a voter", staying) with { IsUrgent = true };
        if (
            region.Peers.Any(p =>
                p.Role == PeerRole.Learner
                && !learners.Contains(p.StoreId)
                && (view.Config.RemoveExtraReplica || MustEvacuate(p.StoreId) || view.Health.IsUnhealthy(p))
            )
        )
        {
            return Goal(region, RemoveExtra, "the region does not need its learner", staying);
        }

        if (staying.Count > needed && view.Config.RemoveExtraReplica)
            return RemoveVoter(info, fit, staying, needed);
        if (LeaveFullStore(info, fit, staying) is { } move)
            return move;
        if (learners.Count < view.LearnerFit(region).Wanted)
            return AddLearner(info, staying, learners);
        return staying.Count == needed && fit.Locations.Count > 0 ? Spread(info, fit, staying) : null;
    }

    /// <summary>
    /// Recognizes most regions that need no repair. This is cheap, because it runs for each heartbeat.
    /// </summary>
    private bool IsHealthy(Region region, RegionRules rules)
    {
        if (
            !rules.AreDefault
            || (view.Config.MaxReplicas != 0 && view.Config.MaxReplicas != region.Peers.Count)
            || view.Config.LocationLabels.Count > 0
        )
            return false;
        foreach (var peer in region.Peers)
        {
            if (peer.Role != PeerRole.Voter || MustEvacuate(peer.StoreId))
                return false;
        }

        return true;
    }

    private bool MustEvacuate(ulong storeId) => view.Stores.MustEvacuate(storeId, view.Now);

    private string KindOf(List<ulong> leaving)
    {
        if (leaving.Exists(view.Stores.IsRemoved))
            return ReplaceRemoved;
        if (leaving.Exists(MustEvacuate))
            return ReplaceDown;
        return ReplaceMisplaced;
    }

    private static OperatorGoal Goal(Region region, string kind, string reason, IReadOnlyList<ulong> stores) =>
        new(region.Id, kind, reason, ScheduleLimitKind.Replica) { Stores = stores, IsRepair = true };

    private OperatorGoal AddVoters(
        TrackedRegion info,
        RuleFit fit,
        List<ulong> voters,
        List<ulong> staying,
        int needed,
        List<ulong> wantedLearners
    )
    {
        var region = info.Region;
        var chosen = new List<ulong>(staying);
        var learners = region
            .Peers.Where(p => p.Role == PeerRole.Learner && !wantedLearners.Contains(p.StoreId))
            .Where(p => !MustEvacuate(p.StoreId) && !view.Health.IsUnhealthy(p))
            .OrderBy(p => !view.IsUp(p.StoreId))
            .ThenBy(info.IsPending)
            .Select(p => p.StoreId)
            .ToList();
        Fill(id => !view.Stores.IsDegraded(id));
        Fill(_ => true);
        // A learner on an unresponsive store is still better than nothing.
        Promote(learners);
        // A voter matters more than a learner that a rule wants. Another store gets a learner afterwards, if there is
        // one.
        Promote(wantedLearners.Where(view.IsUp));
        var waits = chosen.Count > staying.Count ? "" : NoStoreReason(region, fit, staying);
        var leaving = voters.Except(staying).ToList();
        // Keep the voters that can't be replaced yet, preferring live ones.
        chosen.AddRange(leaving.OrderBy(id => !view.Stores.IsAlive(id, view.Now)).Take(needed - chosen.Count));
        var goal =
            leaving.Count == 0
                ? Goal(region, AddReplica, $"it has {staying.Count} of {needed} voters", chosen)
                : Goal(region, KindOf(leaving), RemovalReason(leaving.MaxBy(MustEvacuate), fit, staying), chosen);
        // A voter on a store that its rule doesn't allow is as good as any other until it has moved.
        return voters.Count < needed || leaving.Exists(MustEvacuate)
            ? goal with
            {
                IsUrgent = true,
                WaitReason = waits,
            }
            : goal with
            {
                IsRepair = false,
                OriginalStores = voters,
                WaitReason = waits,
            };

        void Fill(Func<ulong, bool> accepts)
        {
            Promote(learners.Where(view.IsUp).Where(accepts));
            while (chosen.Count < needed && BestStore(info, chosen, fit) is { } best && accepts(best))
                chosen.Add(best);
        }

        void Promote(IEnumerable<ulong> storeIds)
        {
            foreach (
                var id in storeIds.Where(id => chosen.Count < needed && !chosen.Contains(id) && fit.Takes(id, chosen))
            )
                chosen.Add(id);
        }
    }

    /// <summary>Returns why no store can take a new peer of the region, and how to fix it.</summary>
    /// <param name="others">The stores of the other peers with the same role.</param>
    private string NoStoreReason(Region region, RuleFit fit, List<ulong> others)
    {
        var free = view.UpStores.Where(id => fit.HasRoom(id, others) && !region.HasPeerOn(id)).ToList();
        if (free.Count == 0)
            return $"every store that is up {Allowed(fit)}already has a peer of the region: start another store";
        return view.CheckDiskSpace(region, free.Where(id => fit.Takes(id, others))) is { Length: > 0 } full
            ? full
            : $"every store that is up {Allowed(fit)}{fit.IsolationConflict}: "
                + $"start a store in a {fit.IsolationLevel} that has none";
    }

    private static string Allowed(RuleFit fit) => fit.HasConstraints ? $"and that matches {fit.Names} " : "";

    private string RemovalReason(ulong storeId, RuleFit fit, List<ulong> staying)
    {
        if (view.Stores.IsRemoved(storeId))
            return $"store {storeId} is being removed";
        if (MustEvacuate(storeId))
            return $"store {storeId} is down";
        return $"it has a replica on store {storeId}, but {fit.CheckFits(storeId, staying)}";
    }

    /// <summary>
    /// Returns the target with one more learner. If only stores with a voter may have the learner, one voter moves to
    /// another store and leaves a learner behind.
    /// </summary>
    private OperatorGoal AddLearner(TrackedRegion info, List<ulong> staying, List<ulong> learners)
    {
        var fit = view.LearnerFit(info.Region);
        var goal = Goal(
            info.Region,
            AddReplica,
            $"it has {learners.Count} of {fit.Wanted} learners by {fit.Names}",
            staying
        );
        if (BestStore(info, learners, fit) is { } best)
            return goal with { Learners = [.. learners, best] };
        foreach (var id in staying.Where(id => fit.Takes(id, learners)))
        {
            var others = staying.Where(s => s != id).ToList();
            // This target must not be determined again for each step: once the other store has a learner, BestStore no
            // longer returns it.
            if (BestStore(info, others, view.VoterFit(info.Region)) is { } other)
                return goal with
                {
                    Stores = [.. others, other],
                    Learners = [.. learners, id],
                    OriginalStores = staying,
                    IsRepair = false,
                };
        }

        return goal with
        {
            WaitReason = NoStoreReason(info.Region, fit, learners),
        };
    }

    /// <summary>
    /// Orders the stores for a new peer. A degraded one is the last resort. Among equally isolated ones, so is one
    /// that balancing would soon move the peer away from, or that has little space left.
    /// </summary>
    private (bool, double, bool, bool, bool, double, ulong) BySuitability(
        TrackedRegion info,
        RuleFit fit,
        List<ulong> others,
        ulong storeId
    )
    {
        var isPlanned = view.Operators.Find(info.Id)?.Goal.Stores.Contains(storeId) == true;
        return (
            view.Stores.IsDegraded(storeId),
            -fit.Distance(storeId, others),
            !isPlanned,
            view.CheckAcceptsPeers(storeId).Length > 0,
            view.CheckStoreLimit(storeId, info.BalancedSize).Length > 0,
            isPlanned ? 0 : view.RegionScore(storeId),
            storeId
        );
    }

    /// <summary>Returns the best store for a new peer that its rule allows; null if none.</summary>
    /// <param name="others">The stores of the other peers with the same role.</param>
    private ulong? BestStore(TrackedRegion info, List<ulong> others, RuleFit fit)
    {
        var candidates = view
            .UpStores.Where(id =>
                !info.Region.HasPeerOn(id) && !others.Contains(id) && !view.IsFull(id) && fit.Takes(id, others)
            )
            .ToList();
        return candidates.Count == 0 ? null : candidates.MinBy(id => BySuitability(info, fit, others, id));
    }

    /// <summary>
    /// Returns the target without one voter. A voter that doesn't respond or has not caught up goes first. If all are
    /// healthy, it is the one closest to the others, and among equals the one on the fullest store.
    /// </summary>
    private OperatorGoal RemoveVoter(TrackedRegion info, RuleFit fit, List<ulong> staying, int needed)
    {
        var dropped = staying
            .Where(id => id != info.Leader?.StoreId)
            .MinBy(id =>
                (
                    view.IsUp(id) && !IsPending(info, id),
                    fit.Distance(id, staying.Where(s => s != id)),
                    -view.RegionScore(id),
                    id
                )
            );
        return Goal(
            info.Region,
            RemoveExtra,
            $"it has {staying.Count} voters instead of {needed}",
            [.. staying.Where(id => id != dropped)]
        );
    }

    private static bool IsPending(TrackedRegion info, ulong storeId) => info.Pending.Any(p => p.StoreId == storeId);

    /// <summary>Returns the store of a voter that has no room to catch up. Balancers skip such a region.</summary>
    private ulong? FindFullVoter(TrackedRegion info) =>
        info.Pending.FirstOrDefault(p => p.Role == PeerRole.Voter && view.IsFull(p.StoreId))?.StoreId;

    private OperatorGoal? LeaveFullStore(TrackedRegion info, RuleFit fit, List<ulong> staying)
    {
        if (FindFullVoter(info) is not { } full)
            return null;
        var others = staying.FindAll(id => id != full);
        if (BestStore(info, others, fit) is not { } target)
            return null;
        var goal = Goal(info.Region, ReplaceFull, $"store {full} has no room to catch up", [.. others, target]);
        return goal with { IsRepair = false, OriginalStores = staying };
    }

    private OperatorGoal? Spread(TrackedRegion info, RuleFit fit, List<ulong> staying)
    {
        var group = string.Join(' ', staying.Select(id => $"{id}").Append(fit.Names));
        if (view.WellPlaced.Contains(group))
            return null;
        var isolated = fit.CountIsolated(staying);
        if (isolated == staying.Count && staying.TrueForAll(id => fit.IsFarthest(id, staying)))
            return null;
        foreach (var id in staying.OrderBy(id => fit.Distance(id, staying.Where(s => s != id))))
        {
            var others = staying.Where(s => s != id).ToList();
            if (
                BestStore(info, others, fit) is { } better
                && view.CheckAcceptsPeers(better).Length == 0
                && (
                    fit.Distance(better, others) > fit.Distance(id, others)
                    || fit.CountIsolated([.. others, better]) > isolated
                )
            )
            {
                // This target must not be determined again for each step: once the better store has a learner,
                // BestStore no longer returns it.
                var goal = Goal(
                    info.Region,
                    ImproveLocation,
                    $"store {better} is farther from its other stores than store {id}",
                    [.. others, better]
                );
                return goal with { IsRepair = false, OriginalStores = staying };
            }
        }

        // A store with a learner of this region may still be better for others.
        if (info.Region.Peers.Count == staying.Count)
            view.WellPlaced.Add(group);
        return null;
    }
}
