using TiKvActors.Placement.Operators;
using TiKvActors.Placement.Tables;

namespace TiKvActors.Placement.Schedulers;

/// <summary>
/// Gives each store the same number of leaders, in proportion to its weight. A leader moves only if its old store still
/// has at least as many as the new one afterwards, and if the difference exceeds a tolerance. Otherwise leaders would
/// move between old stores while new ones get their peers. Compare PD's pkg/schedule/schedulers/balance_leader.go.
/// </summary>
internal sealed class BalanceLeader : IScheduler
{
    public const string Name = "balance-leader";

    /// <summary>The tolerance, as a fraction of the mean score.</summary>
    private const double Tolerance = 0.02;

    /// <summary>The number of stores that are tried in one run, at each end of the order.</summary>
    private const int MaxStores = 16;

    public ScheduleLimitKind Limit => ScheduleLimitKind.Leader;

    public SchedulerProposal Next(ClusterView view, Random random)
    {
        // A store with the weight 0 that leads nothing would seem to lack leaders.
        var stores = view
            .UpStores.Where(id => !view.Rules.Granted.Contains(id) && !view.Rules.Evicted.ContainsKey(id))
            .Where(id => view.Stores.PolicyOf(id).LeaderWeight > 0 || view.LeaderScore(id) > 0)
            .OrderByDescending(id => view.LeaderScore(id))
            .ToList();
        if (stores.Count < 2)
            return SchedulerProposal.Nothing("fewer than two stores can lead regions");
        for (var i = 0; i < Math.Min(stores.Count, MaxStores); i++)
        {
            // The leaders of the first stores may have to stay there. So in a large cluster, half of the attempts are
            // for random stores.
            var place = stores.Count > MaxStores && i >= MaxStores / 2 ? random.Next(i, stores.Count) : i;
            var source = stores[place];
            var target = stores[^(place + 1)];
            var givesLeaders = IsWorthIt(view, source, stores[^1]);
            var getsLeaders = IsWorthIt(view, stores[0], target);
            // A region of the one store may have no peer on a store that lacks leaders, so try both sides.
            var move = (givesLeaders ? MoveLeaderFrom(view, source, random) : null)
                ?? (getsLeaders ? MoveLeaderTo(view, target, random) : null);
            if (move is { } goal)
                return new SchedulerProposal(goal, goal.Reason);
        }

        var scores =
            $"store {stores[0]} has the highest score, {view.LeaderScore(stores[0]):0.#}, "
            + $"and store {stores[^1]} the lowest, {view.LeaderScore(stores[^1]):0.#}";
        return SchedulerProposal.Nothing(
            IsWorthIt(view, stores[0], stores[^1])
                ? $"not balanced: {scores}. {view.ExplainLeader(stores[0], "it has enough leaders or load")}"
                : $"balanced: {scores}"
        );
    }

    private OperatorGoal? MoveLeaderFrom(ClusterView view, ulong source, Random random) =>
        view.PickLeaders(view.Regions.On(source).Leaders, random)
            .Select(info => view.BestLeader(info) is { } target ? Propose(view, info, source, target) : null)
            .FirstOrDefault(g => g is not null);

    private OperatorGoal? MoveLeaderTo(ClusterView view, ulong target, Random random) =>
        view.PickLeaders(view.Regions.On(target).Peers, random)
            .Where(info => info.Leader!.StoreId != target && view.CheckCanLead(target, info).Length == 0)
            .Select(info => Propose(view, info, info.Leader!.StoreId, target))
            .FirstOrDefault(g => g is not null);

    /// <summary>Returns whether a leader should move. A store with weight 0 is drained.</summary>
    public static bool IsWorthIt(ClusterView view, ulong source, ulong target) =>
        view.LeaderScore(source) >= ClusterView.HighestScore
        || (
            view.LeaderScore(source, -1) >= view.LeaderScore(target, 1)
            && view.LeaderScore(source) > view.LeaderScore(target) + Tolerance * view.MeanLeaderScore
        );

    private OperatorGoal? Propose(ClusterView view, TrackedRegion info, ulong source, ulong target) =>
        view.Rules.Granted.Contains(source)
        || view.Rules.Granted.Contains(target)
        || !IsWorthIt(view, source, target)
        || HotRegionScheduler.CheckTargetLoad(view, info, source, target, movesLeader: true).Length > 0
            ? null
            : this.TransferGoal(
                Name,
                info,
                target,
                $"store {source} has the score {view.LeaderScore(source):0.#}, "
                    + $"and store {target} has {view.LeaderScore(target):0.#}"
            );
}
