using TiKvActors.Placement.Checkers;
using TiKvActors.Placement.Operators;
using TiKvActors.Placement.Tables;

namespace TiKvActors.Placement.Schedulers;

/// <summary>
/// Merges random regions into a neighbour. For tests. Unlike <see cref="MergeChecker"/>, it asks only whether a merge
/// is safe, not whether it is worth it: the regions may be large, busy or just split.
/// </summary>
internal sealed class RandomMerge : IScheduler
{
    public const string Name = "random-merge";

    public ScheduleLimitKind Limit => ScheduleLimitKind.Merge;

    public SchedulerProposal Next(ClusterView view, Random random)
    {
        var stores = view.UpStores.ToArray();
        random.Shuffle(stores);
        foreach (
            var source in stores
                .SelectMany(id => view.Pick(view.Regions.On(id).Leaders, random))
                .Where(info => IsHealthy(view, info))
        )
        {
            var region = source.Region;
            var targets = Neighbours(view, source)
                .Where(t => IsHealthy(view, t) && view.CheckDiskSpace(region, t.Region).Length == 0)
                .ToList();
            if (targets.Count == 0)
                continue;
            var goal = new OperatorGoal(region.Id, Name, "chance", Limit)
            {
                MergeInto = targets[random.Next(targets.Count)].Region.Id,
                OriginalStores = [.. region.StoreIds()],
            };
            return new SchedulerProposal(goal, "it merges regions at random");
        }

        return SchedulerProposal.Nothing("no region can merge now");
    }

    /// <summary>Returns the adjacent regions that no boundary separates from this one.</summary>
    private static IEnumerable<TrackedRegion> Neighbours(ClusterView view, TrackedRegion info)
    {
        var start = info.Region.StartKey;
        var end = info.Region.EndKey;
        if (!view.IsBoundary(start) && view.Regions.FindPrevious(start) is { } left)
            yield return left;
        if (!end.IsEmpty && !view.IsBoundary(end) && view.Regions.FindByKey(end) is { } right)
            yield return right;
    }

    private static bool IsHealthy(ClusterView view, TrackedRegion info) =>
        view.IsMovable(info)
        && info.Region.Peers.All(p => view.IsUp(p.StoreId))
        && new ReplicaChecker(view).Check(info) is null;
}
