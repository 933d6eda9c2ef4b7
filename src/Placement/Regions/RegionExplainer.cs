using TiKvActors.Placement.Checkers;
using TiKvActors.Placement.Operators;
using TiKvActors.Placement.Requests;
using TiKvActors.Placement.Rules;
using TiKvActors.Placement.Schedulers;
using TiKvActors.Placement.Scheduling;
using TiKvActors.Placement.Tables;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Metapb;

namespace TiKvActors.Placement.Regions;

/// <summary>
/// Tells an administrator what the checkers and the balancing schedulers would do with a region, and why.
/// </summary>
internal sealed class RegionExplainer(
    ClusterViewFactory views,
    RegionInspector inspector,
    PlacementRuleService rules,
    OperatorController controller,
    MergeChecker merges,
    SchedulerTable schedulers
)
{
    public void Explain(ExplainRegionRequest request, PdCall<ExplainRegionResponse> call)
    {
        var view = views.Exact(call.Now);
        if (view.Regions.Find(request.RegionId) is not { } info)
        {
            call.FailNoRegion(request.RegionId);
            return;
        }

        var response = call.Response;
        response.Region = inspector.Describe(info, call.Now);
        response.Findings.Add(ExplainRepair(info, view));
        if (rules.Of(info.Region).PreferLeaders && info.Leader is { } leader)
            response.Findings.Add(
                new RegionFinding { Kind = "leader", Conclusion = ExplainLeader(info, leader.StoreId, view) }
            );
        if (view.Health.FindingOf(info.Id) is { } found)
            response.Findings.Add(new RegionFinding { Kind = "verify", Conclusion = ReplicaHealth.Describe(found) });
        response.Findings.Add(
            new RegionFinding { Kind = MergeChecker.Name, Conclusion = merges.Check(info, view).Finding }
        );
        response.Findings.AddRange(
            schedulers
                .All.Where(s => s.Algorithm is BalanceLeader or BalanceRegion)
                .Select(s => ExplainBalance(info, view, movesLeader: s.Algorithm is BalanceLeader))
        );
    }

    private RegionFinding ExplainRepair(TrackedRegion info, ClusterView view)
    {
        var conclusion = "the region has the replicas that it needs";
        if (new ReplicaChecker(view).Check(info) is { } goal)
        {
            var waits = controller.RepairWaitReason(info, view.Now);
            conclusion = $"{goal.Kind}, because {goal.Reason}{(waits.Length > 0 ? $". It waits: {waits}" : "")}";
        }

        var texts = rules
            .Of(info.Region)
            .All.Where(r => !r.IsDefault)
            .Select(r => $"placement rule {r.Name}: {rules.Describe(r)}");
        return new RegionFinding { Kind = "replicas", Conclusion = string.Join(". By ", texts.Prepend(conclusion)) };
    }

    private static string ExplainLeader(TrackedRegion info, ulong leader, ClusterView view)
    {
        var applied = view.RulesOf(info.Region);
        var rank = view.LeaderRank(leader, applied);
        var better = info
            .Voters.Where(id => view.LeaderRank(id, applied) < rank)
            .Select(id =>
                $"store {id}: {(view.CheckCanLead(id, info) is { Length: > 0 } reason ? reason : "it can take over")}"
            )
            .DefaultIfEmpty("none of them has a voter yet");
        return rank == 0
            ? $"store {leader} leads, as the placement rules require"
            : $"store {leader} leads, but the placement rules prefer others ({string.Join("; ", better)})";
    }

    private static RegionFinding ExplainBalance(TrackedRegion info, ClusterView view, bool movesLeader)
    {
        var finding = new RegionFinding { Kind = movesLeader ? BalanceLeader.Name : BalanceRegion.Name };
        if ((movesLeader ? view.CheckLeaderMovable(info) : view.CheckMovable(info)) is { Length: > 0 } reason)
        {
            finding.Conclusion = $"the region stays where it is: {reason}";
            return finding;
        }

        var source = movesLeader ? info.Leader!.StoreId : info.Voters.MaxBy(id => view.RegionScore(id));
        var tolerance = BalanceRegion.ToleranceOf(view);
        finding.Candidates.AddRange(
            view.Stores.All.Where(s => s.State != StoreState.Tombstone)
                .Select(s => new StoreCandidate
                {
                    StoreId = s.Id,
                    Score = movesLeader ? view.LeaderScore(s.Id) : view.RegionScore(s.Id),
                    Blocker = BlockerOf(s.Id),
                })
        );
        var able = finding.Candidates.Where(c => c.Blocker.Length == 0).ToList();
        finding.Conclusion =
            able.Count == 0
                ? "no store is better than the current ones"
                : $"it could move from store {source} to store {able.MinBy(c => c.Score)!.StoreId}, "
                    + "if no other region is chosen first";
        return finding;

        string BlockerOf(ulong target)
        {
            if (target == source)
                return $"it has the {(movesLeader ? "leader" : "peer")} that would move";
            var blocker = movesLeader
                ? view.CheckCanLead(target, info)
                : BalanceRegion.CheckCanMove(view, info, source, target);
            if (blocker.Length > 0)
                return blocker;
            if (
                HotRegionScheduler.CheckTargetLoad(view, info, source, target, movesLeader: movesLeader) is
                { Length: > 0 } busy
            )
                return busy;
            var isWorthIt = movesLeader
                ? BalanceLeader.IsWorthIt(view, source, target)
                : BalanceRegion.IsWorthIt(view, info, source, target, tolerance);
            if (isWorthIt && !movesLeader && BalanceRegion.StaysForCopyset(view, info, source, target))
                return "it is in another copyset, to which only all voters together would move";
            return isWorthIt ? "" : $"a move from store {source} would not improve the balance";
        }
    }
}
