using Google.Protobuf;
using TiKvActors.Placement.Checkers;
using TiKvActors.Placement.Operators;
using TiKvActors.Placement.Schedulers;
using TiKvActors.Placement.Tables;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Placement;

/// <summary>Steps for regions whose leaders are on the same store. They are sent without waiting for a heartbeat.</summary>
/// <param name="Address">The host:port of the store.</param>
internal sealed record PdPush(string Address, RegionHeartbeatsResponse Steps);

/// <summary>
/// The part of PD that moves peers and leaders. Checkers and schedulers set goals for regions, and the planner derives the steps. A region's next step is
/// decided whenever its leader reports. <see cref="Schedule"/> begins new operators, and sends the first step at once.
/// </summary>
internal sealed partial class PdState
{
    /// <summary>The number of regions that the patrol checks in one run.</summary>
    private const int PatrolSize = 1024;

    /// <summary>The maximum number of operators that a scheduler begins in one run.</summary>
    private const int MaxBegun = 64;

    /// <summary>The patrol begins a new round at most this often. Regions with a heartbeat are checked then, too.</summary>
    private static readonly TimeSpan _patrolInterval = TimeSpan.FromSeconds(10);

    /// <summary>The part of the regions whose leaders must have reported before schedulers run, and how long they wait for that.</summary>
    private const double MinLed = 0.8;

    private static readonly TimeSpan _longestPreparation = TimeSpan.FromMinutes(5);

    /// <summary>PD schedules several times a second. After a pause of this length, its process was suspended.</summary>
    private static readonly TimeSpan _suspended = TimeSpan.FromSeconds(5);

    private TimeSpan? _scheduledAt;

    private readonly OperatorTable _operators = new();
    private readonly StoreLimits _limits = new();
    private readonly Scatterer _scatterer = new();
    private readonly SchedulerTable _schedulers = new(config.Schedulers);
    private LeaderRules _rules = new();

    /// <summary>Steps that wait until the events of their decision are durable.</summary>
    private readonly List<(ulong StoreId, RegionHeartbeatResponse Step)> _steps = [];

    /// <summary>See <see cref="ClusterView.WellPlaced"/>. Found anew in each round of the patrol.</summary>
    private readonly HashSet<string> _wellPlaced = [];

    private ByteString _patrolledTo = ByteString.Empty;
    private TimeSpan? _patrolBegan;

    /// <summary>The last region without enough replicas that the patrol has found; 0 if there was none.</summary>
    private ulong _incompleteRegion;

    /// <summary>The number of regions without enough replicas, as of the patrol's last complete round.</summary>
    private int _incompleteRegions;
    private int _incompleteInRound;

    private RegionPlanner Planner => new(_stores, Scheduling.RemoveExtraReplica, id => !_rules.Evicted.ContainsKey(id));

    /// <summary>What the running operators will change, as of the last <see cref="Schedule"/>. It would take too long to find it out for each heartbeat.</summary>
    private ExpectedChanges? _expected;

    private ClusterView View(TimeSpan now, ExpectedChanges? expected = null) =>
        new(_stores, Regions, _operators, _limits, Scheduling, _placement, SplitsKeyspaces ? _keyspaces : null, _rules, _wellPlaced, now, expected);

    // ---- Every region's next step

    private void Plan(RegionInfo info, RegionHeartbeatResponse answer, List<IMessage> events, TimeSpan now)
    {
        var step = Advance(info, events, now);
        (answer.TransferLeader, answer.ChangePeerV2, answer.Merge) = (step.Transfer, step.Change, step.Merge);
        if (!HasStep(answer) && BordersIn(info.Region) is { Count: > 0 } bounds)
            answer.SplitRegion = new SplitRegion { Policy = CheckPolicy.Usekey, Keys = { bounds } };
    }

    private static bool HasStep(RegionHeartbeatResponse answer) =>
        answer.TransferLeader is not null || answer.ChangePeerV2 is not null || answer.SplitRegion is not null || answer.Merge is not null;

    private RegionStep Advance(RegionInfo info, List<IMessage> events, TimeSpan now)
    {
        var region = info.Region;
        var running = _operators.Find(region.Id);
        running?.SeenAt = now;
        if (info.Leader is not { } leader || region.Peers.Any(p => p.Role is PeerRole.IncomingVoter or PeerRole.DemotingVoter))
            return RegionStep.None;
        var view = View(now, _expected);
        var repair = new ReplicaChecker(view).Check(info);
        if (running is not null && WhyEnded(running, repair, region, view) is var (status, why))
        {
            _operators.End(region.Id, status, why, now);
            running = null;
        }

        if (running is { Goal.IsRepair: true })
            running.Goal = repair!.IsUrgent ? repair : repair with { Kind = running.Goal.Kind, Reason = running.Goal.Reason };
        if ((running?.Goal ?? repair) is not { } goal)
            return RegionStep.None;
        var target = Regions.Find(goal.MergeInto)?.Region;
        if (target is not null)
        {
            var byRole = target.Peers.ToLookup(RegionTable.Votes, p => p.StoreId);
            goal = goal with { Stores = [.. byRole[true]], Learners = [.. byRole[false]] };
        }
        else if (!goal.IsRepair)
        {
            goal = goal with { Learners = [.. goal.Learners.Union(view.WantedLearners(info))] };
        }

        // Improvements of locations leave half of the limit to regions that lack a replica.
        var limit = goal.IsUrgent ? Scheduling.ReplicaScheduleLimit : (int)((Scheduling.ReplicaScheduleLimit + 1L) / 2);
        var mayBegin = running is not null || _operators.Count(OperatorLimit.Replica) < limit;
        var step = Planner.Next(
            region, leader, info.Pending, goal,
            id => !mayBegin ? "other regions come first" : running?.CountedStore == id ? "" : view.WhyNotNow(id, info.BalancedSize),
            () => TakeIds(1, events), now);
        // The operator ends when the region is gone.
        if (step.IsDone && running is not null && target is not null)
            step = MergeStep(running, region, target);
        Follow(info, running, goal, step, view);
        return step;
    }

    private RegionStep MergeStep(RegionOperator merge, Protocol.Metapb.Region region, Protocol.Metapb.Region target)
    {
        // The region would stop serving, only to wait for this replica.
        if (merge.MergedFrom == 0 && Regions.Find(target.Id) is { Pending: [var pending, ..] })
            return RegionStep.Wait($"the replica of region {target.Id} on store {pending.StoreId} has not caught up");
        if (merge.MergedFrom == 0)
            merge.MergedFrom = region.RegionEpoch.Version;
        return new RegionStep(Merge: new Merge { Target = target });
    }

    /// <summary>Returns whether a running operator has to end before its region's next step, and why.</summary>
    private (OperatorStatus Status, string Why)? WhyEnded(RegionOperator running, RegionGoal? repair, Protocol.Metapb.Region region, ClusterView view)
    {
        var (goal, now) = (running.Goal, view.Now);
        // What is left to do may have a goal that doesn't change with each step. It gets an operator and a deadline of its own.
        if (goal.IsRepair)
            return repair is not { IsRepair: true } ? (OperatorStatus.Success, "") : null;
        if (goal.MergeInto != 0)
        {
            if (Regions.Find(goal.MergeInto) is not { } target)
                return (OperatorStatus.Cancel, $"region {goal.MergeInto} no longer exists");
            // Otherwise the region would give up a replica to be on the same stores.
            if (RegionTable.VotersOf(target.Region) < RegionTable.VotersOf(region))
                return (OperatorStatus.Cancel, $"region {goal.MergeInto} has fewer replicas");
            if (WhyApart(region, target.Region, view) is { } why)
                return (OperatorStatus.Cancel, why);
            if (view.WhyNoSpace(region, target.Region) is { Length: > 0 } noSpace)
                return (OperatorStatus.Cancel, noSpace);
            // A merge raises the version when it begins, and again when it is rolled back. Trying again at once would interrupt the service again.
            if (running.MergedFrom != 0 && region.RegionEpoch.Version > running.MergedFrom + 1)
            {
                _splitAt[region.Id] = now;
                return (OperatorStatus.Cancel, "the merge was not possible, and the region serves again");
            }
        }

        // A transfer of the leader takes a moment and touches no peers. A repair that no store can take must not keep administrators from other moves.
        var movesPeers = goal.Stores.Count > 0 || goal.MergeInto != 0;
        if (movesPeers && repair is { IsUrgent: true, Waits: "" })
            return (OperatorStatus.Replace, $"{repair.Kind} comes first");
        // The disk may have filled up since the operator began.
        if (view.WhyNoSpace(region, goal.Stores.Concat(goal.Learners)) is { Length: > 0 } full)
            return (OperatorStatus.Cancel, full);
        var silent = goal.Stores.Where(id => region.Peers.All(p => p.StoreId != id || p.Role == PeerRole.Learner)).Append(goal.Leader)
            .FirstOrDefault(id => id != 0 && !_stores.IsUp(id, now));
        return silent != 0 ? (OperatorStatus.Cancel, $"store {silent} is not up") : null;
    }

    /// <summary>Updates the region's operator after a step. A repair becomes an operator when it changes the region's peers.</summary>
    private void Follow(RegionInfo info, RegionOperator? running, RegionGoal goal, RegionStep step, ClusterView view)
    {
        var region = info.Region;
        if (step.IsDone)
        {
            if (running is not null)
                _operators.End(region.Id, goal.Waits.Length > 0 ? OperatorStatus.Cancel : OperatorStatus.Success, goal.Waits, view.Now);
            return;
        }

        // PD may have restarted after a repair had added its learner.
        var isUnderWay = goal.IsRepair && step.Waits.Length > 0 && region.Peers.Any(p => p.Role == PeerRole.Learner && goal.Stores.Contains(p.StoreId));
        if (running is null && (step.Change is not null || isUnderWay))
        {
            running = _operators.Begin(goal, view.Now);
            _expected?.Add(goal, info);
        }

        if (running is null)
            return;
        running.Detail = step.Waits;
        var added = step.Change?.Changes.FirstOrDefault(c => region.Peers.All(p => p.Id != c.Peer.Id))?.Peer.StoreId ?? 0;
        if (added == 0 || running.CountedStore == added)
            return;
        view.CountNewPeer(added, info.BalancedSize);
        running.CountedStore = added;
    }

    // ---- New operators

    /// <summary>Checks some regions, and runs the schedulers that are due.</summary>
    /// <param name="wall">Milliseconds since 1970 UTC.</param>
    /// <returns>The events to persist before the steps from <see cref="TakePushes"/> are sent.</returns>
    public IReadOnlyList<IMessage> Schedule(TimeSpan now, long wall, Random random)
    {
        if (!IsServing || !IsBootstrapped)
            return [];
        NoteTime(now);
        _scheduledAt = now;
        var events = new List<IMessage>();
        _operators.Expire(Regions, now);
        NoteRemovals(now);
        _expected = new ExpectedChanges(_operators, Regions);
        Patrol(events, now);
        _rules = _schedulers.Rules(_stores, _rules.SlowStore ?? 0, now, wall);
        foreach (var scheduler in KnowsLeaders(now) ? _schedulers.All.Where(s => s.PausedUntil <= wall && s.DueAt <= now) : [])
            Run(scheduler, events, now, random);
        return events;
    }

    /// <summary>Detects that PD's process was suspended. This time doesn't count as silence of the stores, because PD could not receive heartbeats.</summary>
    private void NoteTime(TimeSpan now)
    {
        _stores.Begin(now);
        if (now - _scheduledAt is not { } gap || gap < _suspended)
            return;
        _stores.Ignore(gap);
        _operators.Ignore(gap);
        _scheduledAt = now;
    }

    /// <summary>
    /// Returns whether enough leaders have reported since PD started. Before that, a store whose leaders haven't reported would seem to have none.
    /// </summary>
    private bool KnowsLeaders(TimeSpan now) => Regions.Led >= MinLed * Regions.Count || _stores.TimeSinceBegin(now) > _longestPreparation;

    private void Run(ActiveScheduler scheduler, List<IMessage> events, TimeSpan now, Random random)
    {
        var begun = 0;
        var finding = "";
        for (; begun < MaxBegun; begun++)
        {
            var limit = LimitOf(scheduler.Rules.Limit);
            if (_operators.Count(scheduler.Rules.Limit) >= limit)
            {
                finding = $"the maximum of {limit} operators is running";
                break;
            }

            var proposal = scheduler.Rules.Next(View(now, _expected), random);
            finding = proposal.Finding;
            if (proposal.Goal is not { } goal)
                break;
            Begin(goal, events, now);
        }

        scheduler.Ran(finding, begun > 0, now);
    }

    private int LimitOf(OperatorLimit limit) => limit switch
    {
        OperatorLimit.Leader => Scheduling.LeaderScheduleLimit,
        OperatorLimit.Region => Scheduling.RegionScheduleLimit,
        OperatorLimit.Replica => Scheduling.ReplicaScheduleLimit,
        OperatorLimit.Hot => Scheduling.HotRegionScheduleLimit,
        OperatorLimit.Merge => Scheduling.MergeScheduleLimit,
        _ => int.MaxValue,
    };

    private RegionOperator Begin(RegionGoal goal, List<IMessage> events, TimeSpan now)
    {
        var (begun, info) = (_operators.Begin(goal, now), Regions.Find(goal.RegionId)!);
        _expected?.Add(goal, info);
        Send(info, events, now);
        return begun;
    }

    /// <summary>Decides a region's next step now, and sends it to its leader.</summary>
    private void Send(RegionInfo info, List<IMessage> events, TimeSpan now)
    {
        var leader = info.Leader!;
        var answer = AnswerTo(info.Region, leader);
        var running = _operators.Find(info.Region.Id);
        var seenAt = running?.SeenAt;
        Plan(info, answer, events, now);
        // Only heartbeats show that the region's leader is alive.
        if (seenAt is { } seen)
            running!.SeenAt = seen;
        if (HasStep(answer))
            _steps.Add((leader.StoreId, answer));
    }

    /// <summary>Finds regions that need a repair without waiting for their heartbeats, and small regions that can merge.</summary>
    private void Patrol(List<IMessage> events, TimeSpan now)
    {
        if (_patrolledTo.IsEmpty)
        {
            if (now - _patrolBegan < _patrolInterval)
                return;
            _patrolBegan = now;
            _incompleteInRound = 0;
            _wellPlaced.Clear();
            ForgetSplits(now);
        }

        var slice = Regions.Scan(_patrolledTo, ByteString.Empty, PatrolSize);
        _patrolledTo = slice.Count < PatrolSize ? ByteString.Empty : slice[^1].Region.EndKey;
        var view = View(now, _expected);
        var (checker, merger) = (new ReplicaChecker(view), Merger(view));
        foreach (var info in slice)
        {
            if (LacksVoters(info))
            {
                _incompleteRegion = info.Region.Id;
                _incompleteInRound++;
            }

            if (info.Leader is not { } leader || !_stores.IsHeard(leader.StoreId, now) || _operators.Find(info.Region.Id) is not null)
                continue;
            if (checker.Check(info) is not null)
                Send(info, events, now);
            else if (_operators.Count(OperatorLimit.Merge) < Scheduling.MergeScheduleLimit && merger.Check(info).Goal is { } goal)
                Begin(goal, events, now);
        }

        if (_patrolledTo.IsEmpty)
            _incompleteRegions = _incompleteInRound;
    }

    /// <summary>Makes the patrol begin a new round, because stores or settings have changed.</summary>
    private void RestartPatrol()
    {
        (_patrolledTo, _patrolBegan) = (ByteString.Empty, null);
        _wellPlaced.Clear();
    }

    /// <summary>Returns the steps to send to stores. Called after the events of the last decision are applied.</summary>
    public IReadOnlyList<PdPush> TakePushes()
    {
        if (_steps.Count == 0)
            return [];
        var pushes = _steps.GroupBy(s => s.StoreId, s => s.Step).Where(g => _stores.Find(g.Key) is not null)
            .Select(g => new PdPush(_stores.Find(g.Key)!.Address, new RegionHeartbeatsResponse { Header = Ok(), Steps = { g } })).ToList();
        _steps.Clear();
        return pushes;
    }

    /// <inheritdoc cref="OperatorTable.TakeEnded"/>
    public IReadOnlyList<RegionOperator> TakeEndedOperators() => _operators.TakeEnded();

    // ---- Progress of removals

    /// <summary>When each removal began to be watched, and how many regions the store had then. Not durable.</summary>
    private readonly Dictionary<ulong, (int Regions, TimeSpan At)> _removals = [];

    private void NoteRemovals(TimeSpan now)
    {
        foreach (var id in _removals.Keys.Where(id => _stores.Find(id) is not { State: StoreState.Offline }))
            _removals.Remove(id);
        foreach (var store in _stores.All.Where(s => s.State == StoreState.Offline))
            _removals.TryAdd(store.Id, (Regions.PeersOn(store.Id), now));
    }

    /// <summary>Returns an estimate from the speed until now; zero if there is none.</summary>
    private TimeSpan RemainingOf(ulong storeId, TimeSpan now)
    {
        var left = Regions.PeersOn(storeId);
        return _removals.TryGetValue(storeId, out var began) && began.Regions > left ? (now - began.At) / (began.Regions - left) * left : TimeSpan.Zero;
    }
}
