using TiKvActors.Placement.Operators;
using TiKvActors.Placement.Tables;

namespace TiKvActors.Placement.Schedulers;

/// <summary>
/// Balances the cluster in one respect, one region at a time. The decision depends only on the view and on random
/// numbers.
/// </summary>
internal interface IScheduler
{
    ScheduleLimitKind Limit { get; }

    SchedulerProposal Next(ClusterView view, Random random);
}

internal static class SchedulerExtensions
{
    /// <summary>The number of a store's regions that one run samples.</summary>
    public const int Samples = 16;

    /// <summary>Returns some regions that can be moved now, in random order.</summary>
    public static IEnumerable<TrackedRegion> Pick(this ClusterView view, RandomIdSet regions, Random random) =>
        regions.Pick(random, Samples).Select(id => view.Regions.Find(id)!).Where(view.IsMovable);

    /// <summary>Returns some regions whose leaders can move now, in random order.</summary>
    public static IEnumerable<TrackedRegion> PickLeaders(
        this ClusterView view,
        RandomIdSet regions,
        Random random,
        int samples = Samples
    ) => regions.Pick(random, samples).Select(id => view.Regions.Find(id)!).Where(view.IsLeaderMovable);

    /// <summary>Explains why one of the store's regions keeps its leader; empty if the store leads none.</summary>
    /// <param name="otherwise">The reason why a store that could lead the region is blocked.</param>
    public static string ExplainLeader(this ClusterView view, ulong storeId, string otherwise)
    {
        if (view.Regions.On(storeId).Leaders.All.Select(view.Regions.Find).FirstOrDefault() is not { } info)
            return "";
        var blockers = info
            .Region.StoreIds()
            .Where(id => id != storeId)
            .Select(id =>
                $"store {id}: {(view.CheckCanLead(id, info) is { Length: > 0 } blocker ? blocker : otherwise)}"
            )
            .DefaultIfEmpty("it has no other replica");
        return $"Region {info.Id}: "
            + $"{(view.CheckLeaderMovable(info) is { Length: > 0 } error ? error : string.Join("; ", blockers))}";
    }

    /// <summary>Returns the store with the fewest leaders that can take over the region; null if none.</summary>
    public static ulong? BestLeader(this ClusterView view, TrackedRegion info) =>
        info
            .Region.Peers.Select(p => (ulong?)p.StoreId)
            .Where(id => id != info.Leader!.StoreId && view.CheckCanLead(id!.Value, info).Length == 0)
            .MinBy(id => view.LeaderScore(id!.Value));

    public static OperatorGoal TransferGoal(
        this IScheduler scheduler,
        string kind,
        TrackedRegion info,
        ulong storeId,
        string reason
    ) => new(info.Id, kind, reason, scheduler.Limit) { Leader = storeId };

    public static OperatorGoal MoveGoal(
        this IScheduler scheduler,
        string kind,
        TrackedRegion info,
        ulong from,
        ulong to,
        string reason
    ) => new OperatorGoal(info.Id, kind, reason, scheduler.Limit).Moving(info, from, to);
}
