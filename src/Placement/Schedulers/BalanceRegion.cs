using TiKvActors.Placement.Operators;
using TiKvActors.Placement.Tables;

namespace TiKvActors.Placement.Schedulers;

/// <summary>
/// Gives each store the same amount of data, in proportion to its weight and capacity. A peer moves only if its old
/// store still has at least as much data as the new one afterwards, and if the difference exceeds a tolerance:
/// otherwise growing regions would move back and forth. Compare PD's pkg/schedule/schedulers/balance_region.go.
/// </summary>
internal sealed class BalanceRegion : IScheduler
{
    public const string Name = "balance-region";

    /// <summary>The tolerance, as a fraction of the mean score.</summary>
    private const double Tolerance = 0.02;

    public ScheduleLimitKind Limit => ScheduleLimitKind.Region;

    public SchedulerProposal Next(ClusterView view, Random random)
    {
        var stores = view
            .UpStores.Select(id => (Id: id, Score: view.RegionScore(id)))
            .OrderByDescending(s => s.Score)
            .ToList();
        if (stores.Count < 2)
            return SchedulerProposal.Nothing("fewer than two stores are up");
        var tolerance = ToleranceOf(view);
        var highest = stores[0];
        var lowest = stores[^1];
        var targets = stores.Where(s => view.CheckAcceptsPeers(s.Id).Length == 0).OrderBy(s => s.Score).ToList();
        if (targets.Count > 0 && ReturnStray(view, targets[0].Id, random) is { } returning)
            return new SchedulerProposal(returning, returning.Reason);
        // Most stores may have reached their limits, which are the same for all regions of the same cost.
        var open = new Dictionary<double, List<(ulong Id, double Score)>>();
        foreach (var (source, score) in stores.TakeWhile(s => s.Score > lowest.Score + tolerance))
        {
            // Stray voters have to move anyway. Moving a follower doesn't interrupt service.
            var picked = view.Pick(view.Regions.On(source).Peers, random)
                .OrderBy(r =>
                    (r.Voters.Count(id => view.Copysets.ArePartners(source, id)), r.Leader!.StoreId == source)
                );
            foreach (var info in picked)
            {
                var cost = StoreLimits.CostOf(info.BalancedSize);
                if (!open.TryGetValue(cost, out var lower))
                    open[cost] = lower = UnthrottledTargets(view, targets, info.BalancedSize);
                var emptier = lower.TakeWhile(s => score > s.Score + tolerance).Select(s => s.Id);
                var partners = emptier.Where(id => view.Copysets.ArePartners(source, id));
                var goal = Propose(view, info, source, emptier) ?? Propose(view, info, source, partners);
                if (goal is not null)
                    return new SchedulerProposal(goal, goal.Reason);
            }
        }

        // A store with the weight 0 is meant to be empty.
        lowest = stores.LastOrDefault(s => view.Stores.PolicyOf(s.Id).RegionWeight > 0, lowest);
        var scores =
            $"store {highest.Id} has the highest score, {highest.Score:0}, and store {lowest.Id} the lowest, "
            + $"{lowest.Score:0}";
        return SchedulerProposal.Nothing(
            FindBlocker(view, highest.Id, lowest.Id, tolerance) is { } blocker
                ? $"not balanced: {scores}. {blocker}"
                : $"balanced: {scores}"
        );
    }

    /// <summary>
    /// Fills the emptiest store with the voters that its partners' regions have outside their copyset, as after the
    /// replacement of a store. Any other region would bring data to the partners, too, which have enough.
    /// </summary>
    private OperatorGoal? ReturnStray(ClusterView view, ulong target, Random random)
    {
        if (view.Copysets.Of(target) is not { } copyset)
            return null;
        var partner = copyset.StoreIds.MaxBy(id => view.RegionScore(id));
        foreach (var info in view.Pick(view.Regions.On(partner).Peers, random))
        {
            var strays = info.Voters.Except(copyset.StoreIds).ToList();
            if (strays is [var source] && Propose(view, info, source, [target]) is { } goal)
                return goal;
        }

        return null;
    }

    /// <summary>Proposes a move to the first of the stores that can take the peer; null if it isn't worth it.</summary>
    private OperatorGoal? Propose(ClusterView view, TrackedRegion info, ulong source, IEnumerable<ulong> targets)
    {
        var target = targets.FirstOrDefault(id =>
            CheckCanMove(view, info, source, id).Length == 0
            && HotRegionScheduler.CheckTargetLoad(view, info, source, id, movesLeader: false).Length == 0
        );
        if (target == 0 || !IsWorthIt(view, info, source, target, ToleranceOf(view)))
            return null;
        if (PlanCopysetMove(view, info, source, target) is { } move)
            return move.IsThrottled ? null : move.ToGoal(Name, Reason());
        return StaysForCopyset(view, info, source, target) ? null : this.MoveGoal(Name, info, source, target, Reason());

        string Reason() =>
            $"store {source} has the score {view.RegionScore(source):0}, "
            + $"and store {target} has {view.RegionScore(target):0}";
    }

    /// <summary>Plans to move the whole region to the target's copyset; null unless that improves balance.</summary>
    private static CopysetMove? PlanCopysetMove(ClusterView view, TrackedRegion info, ulong source, ulong target)
    {
        if (view.Copysets.Of(source) is null || view.Copysets.Of(target) is not { } copyset)
            return null;
        if (view.Copysets.ArePartners(source, target) || !info.Voters.Contains(source))
            return null;
        var move = CopysetMove.Plan(view, info, copyset);
        return move is { Overfills: false } && move.Gain > ToleranceOf(view) ? move : null;
    }

    /// <summary>Returns whether the peer would become a stray voter, for too small a gain in balance.</summary>
    public static bool StaysForCopyset(ClusterView view, TrackedRegion info, ulong source, ulong target)
    {
        var before = view.Copysets.CountStrays([.. info.Voters]);
        var after = view.Copysets.CountStrays([.. info.Voters.Select(id => id == source ? target : id)]);
        return after > before
            && CopysetMove.GainOf(view, info, source, target) <= CopysetMove.PenaltyOf(view, info) + ToleranceOf(view);
    }

    /// <summary>Explains why a region that should move between the stores is blocked; null if none is found.</summary>
    private static string? FindBlocker(ClusterView view, ulong source, ulong target, double tolerance) =>
        view
            .Regions.On(source)
            .Peers.All.Take(SchedulerExtensions.Samples)
            .Select(id => view.Regions.Find(id)!)
            .Where(info => !info.Region.HasPeerOn(target) && IsWorthIt(view, info, source, target, tolerance))
            .Select(info =>
            {
                if (view.CheckMovable(info) is { Length: > 0 } stays)
                    return $"Region {info.Id}: {stays}";
                if (CheckCanMove(view, info, source, target) is { Length: > 0 } reason)
                    return $"Store {target} cannot take region {info.Id}: {reason}";
                if (
                    HotRegionScheduler.CheckTargetLoad(view, info, source, target, movesLeader: false) is
                    { Length: > 0 } busy
                )
                    return $"Store {target} cannot take region {info.Id}: {busy}";
                return null;
            })
            .FirstOrDefault(blocker => blocker is not null);

    /// <summary>Returns the stores that can get a peer of this size now.</summary>
    private static List<(ulong Id, double Score)> UnthrottledTargets(
        ClusterView view,
        List<(ulong Id, double Score)> targets,
        ulong size
    )
    {
        var open = new List<(ulong Id, double Score)>();
        var waits = false;
        foreach (var target in targets)
        {
            if (view.CheckStoreLimit(target.Id, size, isBalancing: true).Length == 0)
                open.Add(target);
            else
                waits |= target.Score < view.MeanRegionScore;
        }

        // While underloaded stores are only throttled, a peer moved to a store above the mean would soon move again.
        if (waits)
            open.RemoveAll(s => s.Score >= view.MeanRegionScore);
        return open;
    }

    public static double ToleranceOf(ClusterView view) => Tolerance * view.MeanRegionScore;

    /// <summary>Returns whether a peer should move. A store with weight 0 is drained.</summary>
    public static bool IsWorthIt(ClusterView view, TrackedRegion info, ulong source, ulong target, double tolerance) =>
        view.RegionScore(source) >= ClusterView.HighestScore
        || (
            view.RegionScore(source, -(double)info.BalancedSize) >= view.RegionScore(target, info.BalancedSize)
            && view.RegionScore(source) > view.RegionScore(target) + tolerance
            && (!IsSmall(view, info) || view.PeerScore(source, -1) >= view.PeerScore(target, 1))
        );

    /// <summary>
    /// A small region moves only to a store with fewer peers. Otherwise PD would move dozens of small regions to
    /// balance one large region, and move them back when they have grown, as during an import.
    /// </summary>
    private static bool IsSmall(ClusterView view, TrackedRegion info) => info.BalancedSize < view.MeanPeerSize / 2;

    /// <summary>Returns why the region's peer can't move from one store to another; empty if it can.</summary>
    public static string CheckCanMove(ClusterView view, TrackedRegion info, ulong source, ulong target)
    {
        if (view.CheckCanAddPeer(target, info.Region, info.BalancedSize, isBalancing: true) is { Length: > 0 } reason)
            return reason;
        var (fit, others) = view.RoleOf(info, source);
        if (fit.CheckFits(target, others) is { Length: > 0 } forbidden)
            return forbidden;
        // The operator would be replaced immediately.
        if (info.Voters.Count() < view.VoterFit(info.Region).Wanted)
            return "the region lacks a replica, which has priority";
        return fit.CanReplace(source, target, others) ? "" : "it is closer to the region's other stores";
    }
}
