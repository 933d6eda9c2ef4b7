using Google.Protobuf;
using TiKvActors.Placement.Checkers;
using TiKvActors.Placement.Identity;
using TiKvActors.Placement.Operators;
using TiKvActors.Placement.Rules;
using TiKvActors.Placement.Tables;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.Pdpb;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Placement.Scheduling;

/// <summary>
/// Steps for regions whose leaders are on the same store. They are sent without waiting for a heartbeat.
/// </summary>
/// <param name="Address">The host:port of the store.</param>
internal sealed record OperatorStepBatch(string Address, RegionHeartbeatsResponse Steps);

/// <summary>
/// Drives each region towards its operator's target. A region's next step is decided whenever its leader reports, and
/// the first step of a new operator is sent immediately. The step may also begin a repair, or end an operator. Compare
/// PD's pkg/schedule/operator/operator_controller.go.
/// </summary>
internal sealed class OperatorController(
    ClusterInfo cluster,
    IdAllocator ids,
    StoreTable stores,
    RegionTable regions,
    OperatorTable operators,
    ClusterViewFactory views,
    RequiredSplitKeys boundaries,
    MergeChecker merges
)
{
    /// <summary>Steps that wait until the events of their decision are durable.</summary>
    private readonly List<(ulong StoreId, RegionHeartbeatResponse Step)> _unsent = [];
    private readonly LeaderChecker _leaders = new();

    /// <summary>Starts an operator, and sends its first step.</summary>
    public RegionOperator Begin(OperatorGoal goal, List<IMessage> events, TimeSpan now)
    {
        var begun = operators.Begin(goal, now);
        var info = regions.Find(goal.RegionId)!;
        views.Expect(goal, info);
        PushNextStep(info, events, now);
        return begun;
    }

    /// <summary>Returns whether the region is not as it should be, even if its next step has to wait.</summary>
    internal bool NeedsStep(TrackedRegion info, ClusterView view) =>
        operators.Find(info.Id) is not null
        || new ReplicaChecker(view).Check(info) is not null
        || LeaderChecker.FindBetter(info, view).Count > 0
        || boundaries.In(info.Region).Count > 0
        || view.Splits.Check(info, view) is not null;

    /// <summary>Decides a region's next step, and writes it into the response to its leader's heartbeat.</summary>
    internal void WriteNextStep(
        TrackedRegion info,
        RegionHeartbeatResponse response,
        List<IMessage> events,
        TimeSpan now
    )
    {
        var view = views.Cached(now);
        var step = Advance(info, view, events);
        response.TransferLeader = step.Transfer;
        response.ChangePeerV2 = step.Change;
        response.Merge = step.Merge;
        if (!HasStep(response) && boundaries.In(info.Region) is { Count: > 0 } keys)
            response.SplitRegion = new SplitRegion { Policy = CheckPolicy.Usekey, Keys = { keys } };
        if (!HasStep(response))
            response.EarlySplit = view.Splits.Check(info, view);
    }

    /// <summary>Decides the next step of a region with a known leader.</summary>
    /// <returns>The message for the leader; null if there is no step.</returns>
    internal RegionHeartbeatResponse? NextStep(TrackedRegion info, List<IMessage> events, TimeSpan now)
    {
        var response = new RegionHeartbeatResponse
        {
            Header = cluster.OkHeader(),
            RegionId = info.Id,
            RegionEpoch = info.Region.RegionEpoch,
            TargetPeer = info.Leader,
        };
        WriteNextStep(info, response, events, now);
        return HasStep(response) ? response : null;
    }

    /// <summary>
    /// Decides a region's next step without waiting for a heartbeat. <see cref="TakePushes"/> returns it.
    /// </summary>
    /// <returns>False if there is no step now.</returns>
    internal bool PushNextStep(TrackedRegion info, List<IMessage> events, TimeSpan now)
    {
        var running = operators.Find(info.Id);
        var seenAt = running?.SeenAt;
        // The step may get lost, or have to wait.
        regions.Unsettle(info);
        var step = NextStep(info, events, now);
        // Only heartbeats show that the region's leader is alive.
        if (seenAt is { } seen)
            running!.SeenAt = seen;
        if (step is not null)
            _unsent.Add((info.Leader!.StoreId, step));
        return step is not null;
    }

    /// <summary>
    /// Returns the steps to send to stores. Called after the events of the last decision are applied.
    /// </summary>
    public IReadOnlyList<OperatorStepBatch> TakePushes()
    {
        if (_unsent.Count == 0)
            return [];
        var pushes = _unsent
            .GroupBy(s => s.StoreId, s => s.Step)
            .Where(g => stores.Find(g.Key) is not null)
            .Select(g => new OperatorStepBatch(
                stores.Find(g.Key)!.Address,
                new RegionHeartbeatsResponse { Header = cluster.OkHeader(), Steps = { g } }
            ))
            .ToList();
        _unsent.Clear();
        return pushes;
    }

    /// <summary>
    /// Returns why the next step of the region's repair has to wait; empty if it doesn't, or if there is no repair.
    /// </summary>
    internal string RepairWaitReason(TrackedRegion info, TimeSpan now)
    {
        if (!info.Region.IsMajority(p => stores.IsAlive(p.StoreId, now)))
        {
            var silent = info.Region.StoreIds().Where(id => !stores.IsAlive(id, now)).Order().ToList();
            return $"region {info.Id}: it has no majority while "
                + (
                    silent is [var only]
                        ? $"store {only} is unresponsive"
                        : $"stores {string.Join(", ", silent)} are unresponsive"
                );
        }

        if (info.Leader is not { } leader)
            return $"region {info.Id}: its leader has not reported since PD started";
        var view = views.Cached(now);
        if (new ReplicaChecker(view).Check(info) is not { } goal)
            return "";
        var running = operators.Find(info.Id);
        var step = PlannerFor(info, view)
            .Next(
                info.Region,
                leader,
                info.Pending,
                goal,
                id =>
                    running is null && view.Config.ReplicaScheduleLimit == 0
                        ? "PD repairs no regions, because replica-schedule-limit is 0"
                        : CheckStoreLimit(id, info, running, view),
                () => 0,
                now
            );
        var waits = step.IsDone ? goal.WaitReason : step.WaitReason;
        return waits.Length > 0 ? $"region {info.Id}: {waits}" : "";
    }

    private static string CheckStoreLimit(
        ulong storeId,
        TrackedRegion info,
        RegionOperator? running,
        ClusterView view
    ) => running?.CountedStore == storeId ? "" : view.CheckStoreLimit(storeId, info.BalancedSize);

    private static bool HasStep(RegionHeartbeatResponse response) =>
        response.TransferLeader is not null
        || response.ChangePeerV2 is not null
        || response.SplitRegion is not null
        || response.EarlySplit is not null
        || response.Merge is not null;

    private OperatorStepPlanner PlannerFor(TrackedRegion info, ClusterView view) =>
        new(stores, view.Config.RemoveExtraReplica, id =>
            view.Rules.Evicted.ContainsKey(id) ? RegionRules.NoRank + 1 : view.LeaderRank(id, view.RulesOf(info.Region))
        );

    private OperatorStep Advance(TrackedRegion info, ClusterView view, List<IMessage> events)
    {
        var now = view.Now;
        var region = info.Region;
        var running = operators.Find(region.Id);
        running?.SeenAt = now;
        if (info.Leader is not { } leader || region.IsJoint())
            return OperatorStep.None;
        var repair = new ReplicaChecker(view).Check(info);
        if (running is not null && CancelReason(running, repair, region, view) is { } end)
        {
            operators.End(region.Id, end.Status, end.Reason, now);
            running = null;
        }

        if (running is { Goal.IsRepair: true })
            running.Goal = repair!.IsUrgent
                ? repair
                : repair with
                {
                    Kind = running.Goal.Kind,
                    Reason = running.Goal.Reason,
                };
        if ((running?.Goal ?? repair) is not { } goal)
            return _leaders.Next(info, null, view) ?? OperatorStep.None;
        var target = regions.Find(goal.MergeInto)?.Region;
        if (target is not null)
        {
            var byRole = target.Peers.ToLookup(RegionTable.Votes, p => p.StoreId);
            goal = goal with { Stores = [.. byRole[true]], Learners = [.. byRole[false]] };
        }
        else if (!goal.IsRepair)
        {
            goal = goal with { Learners = [.. goal.Learners.Union(view.WantedLearners(info))] };
        }

        // Moves that improve isolation use at most half of the limit. The rest is for regions that lack a replica.
        var limit = goal.IsUrgent
            ? view.Config.ReplicaScheduleLimit
            : (int)((view.Config.ReplicaScheduleLimit + 1L) / 2);
        var mayBegin = running is not null || operators.Count(ScheduleLimitKind.Replica) < limit;
        var step = PlannerFor(info, view)
            .Next(
                region,
                leader,
                info.Pending,
                goal,
                id => !mayBegin ? "other regions have priority" : CheckStoreLimit(id, info, running, view),
                () => ids.Take(1, events),
                now
            );
        if (running is null && limit == 0 && step.Change is not null)
            step = OperatorStep.Wait("replica-schedule-limit is 0");
        // A replica in the same site might be the wrong one.
        if (step.Change is { Changes: [{ Peer: var added }] } && !region.Peers.Contains(added))
            added.CopiesLeader = goal.Unhealthy.Count > 0 || view.Health.FindingOf(region.Id) is not null;
        // The operator ends when the region is gone.
        if (step.IsDone && running is not null && target is not null)
            step = MergeStep(running, region, target);
        UpdateOperator(info, running, goal, step, view);
        // The repair begins before a scheduler can move the leader again.
        if (step.IsDone && running is not null && goal.Stores.Count == 0 && repair is not null)
            return Advance(info, views.Cached(now), events);
        // A move of peers can wait for long, and evict-leader can't begin an operator for the region until it has
        // ended.
        var isEvicted = view.Rules.Evicted.ContainsKey(leader.StoreId) && goal.Leader != leader.StoreId;
        if (running is not null && step.WaitReason.Length > 0 && isEvicted)
            return PlannerFor(info, view).HandOver(region, leader, info.Pending, goal, now) ?? step;
        return step.IsDone || step.WaitReason.Length > 0 ? _leaders.Next(info, goal, view) ?? step : step;
    }

    private OperatorStep MergeStep(RegionOperator merge, Region region, Region target)
    {
        // The region would stop serving, only to wait for this replica.
        if (merge.MergeStartVersion == 0 && regions.Find(target.Id) is { Pending: [var pending, ..] })
            return OperatorStep.Wait($"the replica of region {target.Id} on store {pending.StoreId} has not caught up");
        if (merge.MergeStartVersion == 0)
            merge.MergeStartVersion = region.RegionEpoch.Version;
        return new OperatorStep(Merge: new Merge { Target = target });
    }

    /// <summary>
    /// Returns why a running operator has to end before its region's next step; null if it continues.
    /// </summary>
    private (OperatorStatus Status, string Reason)? CancelReason(
        RegionOperator running,
        OperatorGoal? repair,
        Region region,
        ClusterView view
    )
    {
        var goal = running.Goal;
        // The remaining work may have a stable target. It then gets its own operator and deadline.
        if (goal.IsRepair)
            return repair is not { IsRepair: true } ? (OperatorStatus.Success, "") : null;
        if (goal.MergeInto != 0 && MergeCancelReason(running, region, view) is { } reason)
            return (OperatorStatus.Cancel, reason);
        // A leader transfer takes a moment and touches no peers. A repair that no store can take must not keep
        // administrators from other moves.
        var movesPeers = goal.Stores.Count > 0 || goal.MergeInto != 0;
        if (movesPeers && repair is { IsUrgent: true, WaitReason: "" })
            return (OperatorStatus.Replace, $"{repair.Kind} has priority");
        // The disk may have filled up since the operator began.
        if (view.CheckDiskSpace(region, goal.Stores.Concat(goal.Learners)) is { Length: > 0 } full)
            return (OperatorStatus.Cancel, full);
        // A new store gets its first peers before it has compared itself with others.
        var isOptional =
            goal.Limit is ScheduleLimitKind.Region or ScheduleLimitKind.Hot
            || goal.Kind == ReplicaChecker.ImproveLocation;
        if (isOptional && view.CheckNewVoters(region, goal.Stores) is { Length: > 0 } degraded)
            return (OperatorStatus.Cancel, degraded);
        var silent = goal
            .Stores.Where(id => region.Peers.All(p => p.StoreId != id || p.Role == PeerRole.Learner))
            .Append(goal.Leader)
            .Concat(goal.MovesLearner ? goal.Learners : [])
            .FirstOrDefault(id => id != 0 && !view.IsUp(id));
        return silent != 0 ? (OperatorStatus.Cancel, $"store {silent} is not up") : null;
    }

    private string? MergeCancelReason(RegionOperator merge, Region region, ClusterView view)
    {
        if (regions.Find(merge.Goal.MergeInto)?.Region is not { } target)
            return $"region {merge.Goal.MergeInto} no longer exists";
        // Otherwise the region would drop a replica to be on the same stores.
        if (RegionTable.VotersOf(target) < RegionTable.VotersOf(region))
            return $"region {target.Id} has fewer replicas";
        if (MergeChecker.CheckCompatible(region, target, view) is { } reason)
            return reason;
        if (view.CheckDiskSpace(region, target) is { Length: > 0 } noSpace)
            return noSpace;
        // A merge raises the version when it begins, and again when it is rolled back.
        if (merge.MergeStartVersion == 0 || region.RegionEpoch.Version <= merge.MergeStartVersion + 1)
            return null;
        // Trying again immediately would interrupt the service again.
        merges.Postpone(region.Id, view.Now);
        return "the merge was not possible, and the region serves again";
    }

    /// <summary>
    /// Updates the region's operator after a step. A repair becomes an operator when it changes the region's peers.
    /// </summary>
    private void UpdateOperator(
        TrackedRegion info,
        RegionOperator? running,
        OperatorGoal goal,
        OperatorStep step,
        ClusterView view
    )
    {
        var region = info.Region;
        if (step.IsDone)
        {
            var status = goal.WaitReason.Length > 0 ? OperatorStatus.Cancel : OperatorStatus.Success;
            if (running is not null)
                operators.End(region.Id, status, goal.WaitReason, view.Now);
            return;
        }

        // PD may have restarted after a repair had added its learner.
        var isInProgress =
            goal.IsRepair
            && step.WaitReason.Length > 0
            && region.Peers.Any(p => p.Role == PeerRole.Learner && goal.Stores.Contains(p.StoreId));
        if (running is null && (step.Change is not null || isInProgress))
        {
            running = operators.Begin(goal, view.Now);
            views.Expect(goal, info);
        }

        if (running is null)
            return;
        running.Detail = step.WaitReason;
        var added = step.Change?.Changes.FirstOrDefault(c => region.Peers.All(p => p.Id != c.Peer.Id))?.Peer.StoreId
            ?? 0;
        if (added == 0 || running.CountedStore == added)
            return;
        running.CountedStore = added;
        view.CountNewPeer(running, info.BalancedSize);
    }
}
