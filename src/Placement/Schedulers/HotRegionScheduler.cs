using TiKvActors.Placement.Operators;
using TiKvActors.Placement.Tables;

namespace TiKvActors.Placement.Schedulers;

/// <summary>
/// Moves hot regions away from the store with the highest load. A leader serves the reads and evaluates the writes, so
/// hot-read moves leaders by both. Writes also cost every store with a peer, so hot-write moves peers. Compare PD's
/// pkg/schedule/schedulers/hot_region.go.
/// </summary>
internal sealed class HotRegionScheduler(bool movesLeader) : IScheduler
{
    public const string Reads = "hot-read";
    public const string Writes = "hot-write";

    /// <summary>Stores whose loads differ by less than this fraction of the higher one are balanced.</summary>
    private const double Tolerance = 0.2;

    public ScheduleLimitKind Limit => ScheduleLimitKind.Hot;

    private string Kind => movesLeader ? Reads : Writes;

    public SchedulerProposal Next(ClusterView view, Random random)
    {
        // The leaders of a store with grant-leader would come back immediately.
        var stores = view
            .UpStores.Where(id => !movesLeader || !view.Rules.Granted.Contains(id))
            .OrderByDescending(id => LoadOf(view, id))
            .ToList();
        if (stores.Count < 2)
            return SchedulerProposal.Nothing("fewer than two stores are up");
        // The effect of a move shows only in later heartbeats.
        if (view.Operators.Running.Any(o => o.Goal.Kind == Kind))
            return SchedulerProposal.Nothing("a busy region is moving");
        if (!view.Regions.Busy.Any())
            return SchedulerProposal.Nothing("no region is busy");
        var source = stores[0];
        foreach (
            var (info, load) in view
                .Regions.Busy.Select(r => (Info: r, Load: movesLeader ? r.LeaderLoad : r.WriteLoad))
                .Where(r => r.Load >= RegionTable.SmallestLoad && IsOn(r.Info, source))
                .OrderByDescending(r => r.Load)
        )
        {
            var isMovable = movesLeader ? view.IsLeaderMovable(info) : view.IsMovable(info);
            if (!isMovable || TargetOf(view, info, source, stores) is not { } target)
                continue;
            // After the move, the new store must not have more load than the old one had.
            var difference = LoadOf(view, source) - LoadOf(view, target);
            if (difference < Tolerance * LoadOf(view, source) || load > difference * (1 - Tolerance))
                continue;
            var reason =
                $"store {source} has {LoadOf(view, source) / 1024:0} KiB/s of {(movesLeader ? "requests" : "writes")}, "
                + $"and store {target} has {LoadOf(view, target) / 1024:0}";
            var goal = movesLeader
                ? this.TransferGoal(Kind, info, target, reason)
                : this.MoveGoal(Kind, info, source, target, reason);
            return new SchedulerProposal(goal, reason);
        }

        return SchedulerProposal.Nothing(
            $"store {source} has the highest load, "
                + "but none of its busy regions can move to a store where the load would be lower"
        );
    }

    /// <summary>
    /// Returns why other schedulers should leave a hot region on its store; empty if they can move it. If the new store
    /// became busier than the old one, the region would soon return.
    /// </summary>
    /// <param name="movesLeader">Whether the leader would move. Otherwise a peer would.</param>
    public static string CheckTargetLoad(
        ClusterView view,
        TrackedRegion info,
        ulong source,
        ulong target,
        bool movesLeader
    )
    {
        var load = movesLeader ? info.LeaderLoad : info.WriteLoad;
        var mustLeave = (movesLeader ? view.LeaderScore(source) : view.RegionScore(source)) >= ClusterView.HighestScore;
        return
            !mustLeave
            && load >= RegionTable.SmallestLoad
            && LoadOf(view, target, movesLeader) + load > LoadOf(view, source, movesLeader)
            ? $"the region has many {(movesLeader ? "requests" : "writes")}, "
                + $"and the store would be busier than store {source}"
            : "";
    }

    /// <summary>
    /// Returns whether hot-write would not reverse the move of a peer: it evens out the load, or leaves both stores
    /// close to the mean.
    /// </summary>
    public static bool ToleratesMove(ClusterView view, TrackedRegion info, ulong source, ulong target) =>
        CheckTargetLoad(view, info, source, target, movesLeader: false).Length == 0
        || (
            view.ExpectedWrites(target) + info.WriteLoad <= (1 + Tolerance / 2) * view.MeanWrites
            && view.ExpectedWrites(source) - info.WriteLoad >= (1 - Tolerance / 2) * view.MeanWrites
        );

    /// <summary>
    /// Returns a store's load. By its current writes, a store that is being filled would get so many hot regions that
    /// some would have to return.
    /// </summary>
    private static double LoadOf(ClusterView view, ulong storeId, bool movesLeader) =>
        movesLeader ? view.Regions.On(storeId).LeaderLoad : view.ExpectedWrites(storeId);

    private double LoadOf(ClusterView view, ulong storeId) => LoadOf(view, storeId, movesLeader);

    private bool IsOn(TrackedRegion info, ulong storeId) =>
        movesLeader ? info.Leader?.StoreId == storeId : info.Region.HasPeerOn(storeId);

    private ulong? TargetOf(ClusterView view, TrackedRegion info, ulong source, List<ulong> stores) =>
        stores
            .Where(id =>
                id != source
                && (
                    movesLeader ? view.CheckCanLead(id, info) : BalanceRegion.CheckCanMove(view, info, source, id)
                ).Length == 0
            )
            .Select(id => (ulong?)id)
            .MinBy(id => LoadOf(view, id!.Value));
}
