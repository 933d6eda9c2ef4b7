using Google.Protobuf;
using TiKvActors.Placement.Checkers;
using TiKvActors.Placement.Operators;
using TiKvActors.Placement.Schedulers;
using TiKvActors.Placement.Tables;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Placement;

/// <summary>The part of PD that lists, begins and cancels operators, and explains its decisions about a region.</summary>
internal sealed partial class PdState
{
    /// <param name="wall">Milliseconds since 1970 UTC.</param>
    /// <returns>Null if the message is none of these requests.</returns>
    private PdDecision? ProcessScheduling(object command, TimeSpan now, long wall) => command switch
    {
        ListOperatorsRequest request => WhenBootstrapped<ListOperatorsResponse>(request, (a, _) => a.Operators.AddRange(
            _operators.Running.OrderByDescending(o => o.Began).Concat(request.WithEnded ? _operators.Ended : [])
                .Where(o => request.RegionId == 0 || o.Goal.RegionId == request.RegionId).Select(o => o.Describe(now)))),
        AddOperatorRequest request => WhenBootstrapped<AddOperatorResponse>(request, (a, e) => Decide(request, a, e, now)),
        CancelOperatorRequest request => WhenBootstrapped<CancelOperatorResponse>(request, (a, _) => Decide(request, a, now)),
        GetOperatorRequest request => WhenBootstrapped<GetOperatorResponse>(request, (a, _) => Find(request, a)),
        ScatterRegionRequest request => WhenBootstrapped<ScatterRegionResponse>(request, (a, e) => Scatter(request, a, e, now)),
        ListRegionsRequest request => WhenBootstrapped(request.Header) is { } e1
            ? PdDecision.Reply(new ListRegionsResponse { Header = e1 })
            : List(request, now),
        CheckRegionsRequest request => WhenBootstrapped(request.Header) is { } e2
            ? PdDecision.Reply(new CheckRegionsResponse { Header = e2 })
            : Check(now),
        ExplainRegionRequest request => WhenBootstrapped<ExplainRegionResponse>(request, (a, _) => Explain(request, a, now)),
        ListSchedulersRequest request => WhenBootstrapped<ListSchedulersResponse>(request, (a, _) => Show(a, wall)),
        ChangeSchedulerRequest request => WhenBootstrapped<ChangeSchedulerResponse>(request, (a, e) => Decide(request, a, e, wall)),
        GetSettingsRequest request => WhenBootstrapped<GetSettingsResponse>(request, (a, _) => Show(request, a)),
        ChangeSettingRequest request => WhenBootstrapped<ChangeSettingResponse>(request, (a, e) => Decide(request, a, e, now)),
        ListPlacementRulesRequest request => WhenBootstrapped<ListPlacementRulesResponse>(request, (a, _) => Show(a)),
        ChangePlacementRuleRequest request => WhenBootstrapped<ChangePlacementRuleResponse>(request, (a, e) => Decide(request, a, e)),
        _ => null,
    };

    private ResponseHeader NoRegion(ulong id) => Fail(ErrorType.RegionNotFound, $"region {id} not found");

    // ---- Operators

    private void Decide(AddOperatorRequest request, AddOperatorResponse answer, List<IMessage> events, TimeSpan now)
    {
        if (Regions.Find(request.RegionId) is not { } info)
        {
            answer.Header = NoRegion(request.RegionId);
            return;
        }

        var view = View(now);
        if ((WhyNot(request, info, view) ?? WhyNoMerge(request, info, view)) is { } why)
        {
            answer.Header = Fail(ErrorType.InvalidValue, why);
            return;
        }

        var stores = info.Voters.ToList();
        var goal = new RegionGoal(request.RegionId, RegionGoal.Admin, "an administrator wants it", OperatorLimit.None)
        {
            Leader = request.LeaderStoreId,
            MergeInto = request.MergeIntoRegionId,
            // A merge also moves the learners.
            Origin = request.MergeIntoRegionId != 0 ? [.. info.Region.Peers.Select(p => p.StoreId)] : stores,
        };
        if (request.Scatter)
            goal = _scatterer.Place(view, info, RegionGoal.Admin, OperatorLimit.None);
        else if (request.ToStoreId != 0)
            goal = goal with { Stores = [.. stores.Where(id => id != request.FromStoreId), request.ToStoreId] };
        var begun = Begin(goal, events, now);
        if (begun.Status is OperatorStatus.Running or OperatorStatus.Success)
            answer.Operator = begun.Describe(now);
        else
            answer.Header = Fail(ErrorType.InvalidValue, $"region {request.RegionId} cannot change now: {begun.Detail}");
    }

    /// <returns>Null if the operator can begin.</returns>
    private static string? WhyNot(AddOperatorRequest request, RegionInfo info, ClusterView view)
    {
        var isMove = request.FromStoreId != 0 || request.ToStoreId != 0;
        if ((request.LeaderStoreId != 0 ? 1 : 0) + (isMove ? 1 : 0) + (request.Scatter ? 1 : 0) + (request.MergeIntoRegionId != 0 ? 1 : 0) != 1)
            return "say what to do: transfer the leader, move a peer, scatter the region, or merge it";
        var id = info.Region.Id;
        if (info.Leader is null)
            return $"no leader of region {id} has reported since PD started";
        if (request.LeaderStoreId != 0)
        {
            return view.WhyNoLeader(request.LeaderStoreId, info) is { Length: > 0 } why
                ? $"store {request.LeaderStoreId} cannot lead region {id}: {why}"
                : null;
        }

        if (!isMove)
            return null;
        return !info.Voters.Contains(request.FromStoreId)
            ? $"region {id} has no peer on store {request.FromStoreId}, or one that is only a learner"
            : info.Region.Peers.Any(p => p.StoreId == request.ToStoreId) ? $"region {id} already has a peer on store {request.ToStoreId}"
            : !view.IsUp(request.ToStoreId) ? $"store {request.ToStoreId} is not up"
            : view.WhyNoSpace(info.Region, [request.ToStoreId]) is { Length: > 0 } full ? full
            : view.WhyForbidden(request.ToStoreId, view.RulesOf(info.Region).Voters) is { Length: > 0 } forbidden ? forbidden
            : null;
    }

    /// <returns>Null if the region can merge into the other one, or if the request isn't about a merge.</returns>
    private string? WhyNoMerge(AddOperatorRequest request, RegionInfo info, ClusterView view)
    {
        if (request.MergeIntoRegionId == 0)
            return null;
        var names = $"region {info.Region.Id} cannot merge into region {request.MergeIntoRegionId}";
        if (Regions.Find(request.MergeIntoRegionId) is not { } other)
            return $"{names}, which doesn't exist";
        if (WhyApart(info.Region, other.Region, view) is { } apart)
            return $"{names}: {apart}";
        if (view.WhyNoSpace(info.Region, other.Region) is { Length: > 0 } full)
            return $"{names}: {full}";
        return view.WhyNotMovable(other) is { Length: > 0 } why ? $"{names} while that region is not ready: {why}" : null;
    }

    private void Decide(CancelOperatorRequest request, CancelOperatorResponse answer, TimeSpan now)
    {
        if (_operators.End(request.RegionId, OperatorStatus.Cancel, "an administrator has cancelled it", now) is { } ended)
            answer.Operator = ended.Describe(now);
        else
            answer.Header = Fail(ErrorType.EntryNotFound, $"region {request.RegionId} has no running operator");
    }

    private void Find(GetOperatorRequest request, GetOperatorResponse answer)
    {
        var found = _operators.Find(request.RegionId) ?? _operators.Ended.FirstOrDefault(o => o.Goal.RegionId == request.RegionId);
        if (found is null)
        {
            answer.Header = Fail(ErrorType.RegionNotFound, $"PD has no operator for region {request.RegionId}");
            return;
        }

        answer.RegionId = request.RegionId;
        answer.Desc = ByteString.CopyFromUtf8(found.Goal.Kind);
        answer.Kind = ByteString.CopyFromUtf8(found.Goal.Stores.Count > 0 ? "region" : "leader");
        answer.Status = found.Status;
    }

    /// <summary>Begins to spread the regions over the stores. Clients ask for the operators' states with <see cref="GetOperatorRequest"/>.</summary>
    private void Scatter(ScatterRegionRequest request, ScatterRegionResponse answer, List<IMessage> events, TimeSpan now)
    {
#pragma warning disable CS0612 // Old clients name one region here.
        IReadOnlyList<ulong> ids = request.RegionsId.Count > 0 ? request.RegionsId : [request.RegionId];
#pragma warning restore CS0612
        foreach (var id in ids)
        {
            if (Regions.Find(id) is not { } info)
            {
                answer.FailedRegionsId.Add(id);
                continue;
            }

            // A region that is changing already, or whose leader is unknown, stays where it is.
            if (View(now) is var view && view.IsMovable(info))
                Begin(_scatterer.Place(view, info, Scatterer.Kind, OperatorLimit.Region), events, now);
        }

        if (answer.FailedRegionsId.Count == ids.Count)
            answer.Header = NoRegion(ids[0]);
        answer.FinishedPercentage = (ulong)(100 * (ids.Count - answer.FailedRegionsId.Count) / ids.Count);
    }

    // ---- Regions

    private const int MaxListed = 10_000;
    private const int MaxSamples = 10;

    /// <summary>The number of regions that PD examines at once for an answer. It takes a few milliseconds.</summary>
    private const int SliceSize = 4096;

    private IEnumerable<RegionProblem> ProblemsOf(RegionInfo info, TimeSpan now)
    {
        var rules = _placement.Of(info.Region);
        var (voters, wanted) = (RegionTable.VotersOf(info.Region), CountOf(rules.Voters));
        var (learners, wantedLearners) = (info.Region.Peers.Count(p => p.Role == PeerRole.Learner), rules.Learners is null ? 0 : CountOf(rules.Learners));
        if (voters < wanted || learners < wantedLearners)
            yield return RegionProblem.MissingPeer;
        if (voters > wanted)
            yield return RegionProblem.ExtraPeer;
        if (info.Region.Peers.Any(p => !_stores.IsHeard(p.StoreId, now)))
            yield return RegionProblem.DownPeer;
        if (info.Pending.Count > 0)
            yield return RegionProblem.PendingPeer;
        if (learners > wantedLearners)
            yield return RegionProblem.LearnerPeer;
        if (!rules.AreDefault && info.Region.Peers.Any(p => !_stores.Satisfies(p.StoreId, p.Role == PeerRole.Learner ? rules.Learners : rules.Voters)))
            yield return RegionProblem.MisplacedPeer;
        if (info.Region.Peers.Any(p => _stores.IsRemoved(p.StoreId)))
            yield return RegionProblem.RemovingPeer;
        if (info.Leader is null || !_stores.IsHeard(info.Leader.StoreId, now))
            yield return RegionProblem.NoLeader;
        if (info.Statistics.ApproximateSize < RegionTable.SmallestSize)
            yield return RegionProblem.EmptyRegion;
    }

    private RegionStatus Describe(RegionInfo info, TimeSpan now) => new()
    {
        Region = info.Region,
        Leader = LeaderInRegion(info),
        Statistics = info.Statistics,
        PendingPeerIds = { info.Pending.Select(p => p.Id) },
        Problems = { ProblemsOf(info, now) },
        Operator = _operators.Find(info.Region.Id)?.Describe(now),
    };

    /// <summary>
    /// Examines the regions of a key range for one answer. If there are many, the decision contains only the beginning: PD issues timestamps in between.
    /// </summary>
    /// <param name="visit">Returns whether the answer needs further regions.</param>
    /// <param name="end">Completes the answer.</param>
    /// <param name="last">The last region that was examined before. If another one has merged into it since, it comes again.</param>
    private PdDecision Examine(
        ByteString startKey, ByteString endKey, Func<RegionInfo, TimeSpan, bool> visit, Func<TimeSpan, IMessage> end, TimeSpan now, ulong last = 0)
    {
        var slice = Regions.Scan(startKey, endKey, SliceSize);
        return slice.TrueForAll(info => info.Region.Id == last || visit(info, now))
            && slice.Count == SliceSize && slice[^1].Region is { EndKey: { IsEmpty: false } next } region
            ? PdDecision.Continue(later => Examine(next, endKey, visit, end, later, region.Id))
            : PdDecision.Reply(end(now));
    }

    private PdDecision List(ListRegionsRequest request, TimeSpan now)
    {
        var limit = request.Limit is 0 or > MaxListed ? MaxListed : (int)request.Limit;
        Func<RegionInfo, double>? order = request.Order switch
        {
            RegionOrder.BySize => r => r.Statistics.ApproximateSize,
            RegionOrder.ByKeys => r => r.Statistics.ApproximateKeys,
            RegionOrder.ByWrites => r => r.WriteLoad,
            RegionOrder.ByReads => r => r.ReadLoad,
            _ => null,
        };
        var found = new List<RegionInfo>();
        return Examine(request.StartKey, request.EndKey, Visit, End, now);

        bool Visit(RegionInfo info, TimeSpan at)
        {
            if ((request.StoreId != 0 && info.Region.Peers.All(p => p.StoreId != request.StoreId))
                || (request.Problem != RegionProblem.NoProblem && !ProblemsOf(info, at).Contains(request.Problem)))
            {
                return true;
            }

            found.Add(info);
            if (order is not null && found.Count > limit + SliceSize)
                found = [.. found.OrderByDescending(order).Take(limit + 1)];
            return order is not null || found.Count <= limit;
        }

        ListRegionsResponse End(TimeSpan at) => new()
        {
            Header = Ok(),
            HasMore = found.Count > limit,
            // Regions that have merged since they were examined are left out.
            Regions =
            {
                (order is null ? found.AsEnumerable() : found.OrderByDescending(order)).Take(limit)
                    .Where(r => Regions.Find(r.Region.Id) == (object)r).Select(r => Describe(r, at)),
            },
        };
    }

    private PdDecision Check(TimeSpan now)
    {
        var counts = new SortedDictionary<RegionProblem, RegionProblemCount>();
        return Examine(
            ByteString.Empty, ByteString.Empty, Visit,
            _ => new CheckRegionsResponse
            {
                Header = Ok(),
                Regions = (ulong)Regions.Count,
                CoversAllKeys = Regions.CoversAllKeys,
                Problems = { counts.Values },
            },
            now);

        bool Visit(RegionInfo info, TimeSpan at)
        {
            foreach (var problem in ProblemsOf(info, at))
            {
                if (!counts.TryGetValue(problem, out var count))
                    counts[problem] = count = new RegionProblemCount { Problem = problem };
                count.Regions++;
                if (count.SampleRegionIds.Count < MaxSamples)
                    count.SampleRegionIds.Add(info.Region.Id);
            }

            return true;
        }
    }

    // ---- Why

    private void Explain(ExplainRegionRequest request, ExplainRegionResponse answer, TimeSpan now)
    {
        if (Regions.Find(request.RegionId) is not { } info)
        {
            answer.Header = NoRegion(request.RegionId);
            return;
        }

        var view = View(now);
        answer.Region = Describe(info, now);
        answer.Findings.Add(ExplainRepair(info, view));
        answer.Findings.Add(new RegionFinding { Kind = MergeChecker.Name, Conclusion = Merger(view).Check(info).Finding });
        answer.Findings.AddRange(_schedulers.All.Where(s => s.Rules is BalanceLeader or BalanceRegion).Select(s => Explain(s.Rules, info, view)));
    }

    private RegionFinding ExplainRepair(RegionInfo info, ClusterView view)
    {
        var goal = new ReplicaChecker(view).Check(info);
        var conclusion = goal is null ? "the region has the replicas that it needs"
            : $"{goal.Kind}, because {goal.Reason}{(WhyItWaits(info, view.Now) is { Length: > 0 } waits ? $". It waits: {waits}" : "")}";
        var rules = _placement.Of(info.Region);
        var texts = new[] { rules.Voters, rules.Learners }.OfType<PlacementRule>().Select(r => $"placement rule {r.Id}: {Describe(r)}");
        return new RegionFinding { Kind = "replicas", Conclusion = string.Join(". By ", texts.Prepend(conclusion)) };
    }

    private static RegionFinding Explain(IScheduler scheduler, RegionInfo info, ClusterView view)
    {
        var isOfLeaders = scheduler is BalanceLeader;
        var finding = new RegionFinding { Kind = isOfLeaders ? BalanceLeader.Name : BalanceRegion.Name };
        if (view.WhyNotMovable(info) is { Length: > 0 } why)
        {
            finding.Conclusion = $"the region stays where it is: {why}";
            return finding;
        }

        var source = isOfLeaders ? info.Leader!.StoreId : info.Voters.MaxBy(id => view.RegionScore(id));
        var tolerance = BalanceRegion.ToleranceOf(view);
        finding.Candidates.AddRange(view.Stores.All.Where(s => s.State != StoreState.Tombstone).Select(s => new StoreCandidate
        {
            StoreId = s.Id,
            Score = isOfLeaders ? view.LeaderScore(s.Id) : view.RegionScore(s.Id),
            Obstacle = s.Id == source ? $"it has the {(isOfLeaders ? "leader" : "peer")} that would move"
                : (isOfLeaders ? view.WhyNoLeader(s.Id, info) : BalanceRegion.WhyNotTo(view, info, source, s.Id)) is { Length: > 0 } obstacle ? obstacle
                : HotRegions.WhyTooBusy(view, info, source, s.Id, isOfLeaders) is { Length: > 0 } busy ? busy
                : (isOfLeaders ? BalanceLeader.IsWorthIt(view, source, s.Id) : BalanceRegion.IsWorthIt(view, info, source, s.Id, tolerance)) ? ""
                : $"a move from store {source} would not improve the balance",
        }));
        var able = finding.Candidates.Where(c => c.Obstacle.Length == 0).ToList();
        finding.Conclusion = able.Count == 0
            ? "no store is better than the current ones"
            : $"it could move from store {source} to store {able.MinBy(c => c.Score)!.StoreId}, if no other region is chosen first";
        return finding;
    }
}
