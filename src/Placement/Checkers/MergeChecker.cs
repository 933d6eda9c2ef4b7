using Google.Protobuf;
using TiKvActors.Placement.Operators;
using TiKvActors.Placement.Tables;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Metapb;

namespace TiKvActors.Placement.Checkers;

/// <summary>
/// Determines whether a quiet region can merge into a neighbour. The region serves no requests briefly then, so it must
/// be worth it: the merged region must not be split again soon. Compare PD's pkg/schedule/checker/merge_checker.go.
/// </summary>
internal sealed class MergeChecker
{
    public const string Name = "merge-region";

    /// <summary>The merged region's maximum size, as a fraction of <see cref="SplitPolicy.MergeLimits"/>.</summary>
    private const double MaxPart = 0.75;

    /// <summary>
    /// When each region was last split, created by a split or busy, or had its merge rolled back. Not durable.
    /// </summary>
    private readonly Dictionary<ulong, TimeSpan> _postponedAt = [];

    /// <summary>Keeps the region from merging for split-merge-interval.</summary>
    public void Postpone(ulong regionId, TimeSpan now) => _postponedAt[regionId] = now;

    internal void ForgetExpired(ClusterView view)
    {
        foreach (var (id, at) in _postponedAt)
        {
            if (view.Now - at >= view.Config.SplitMergeInterval)
                _postponedAt.Remove(id);
        }
    }

    /// <summary>Returns why the two regions can't merge, whatever their sizes; null if they can.</summary>
    internal static string? CheckCompatible(Region source, Region target, ClusterView view)
    {
        var (left, right) =
            KeyRanges.Compare(source.StartKey, target.StartKey) < 0 ? (source, target) : (target, source);
        if (left.EndKey.IsEmpty || !left.EndKey.Equals(right.StartKey))
            return "they are not adjacent";
        return view.IsBoundary(left.EndKey)
            ? "their keys belong to different keyspaces, are of different kinds, or have different placement rules"
            : null;
    }

    internal SchedulerProposal Check(TrackedRegion info, ClusterView view)
    {
        if (CheckMergeSource(info, view) is { Length: > 0 } reason)
            return SchedulerProposal.Nothing(reason);
        var left = view.Regions.FindPrevious(info.Region.StartKey);
        var right = info.Region.EndKey.IsEmpty ? null : view.Regions.FindByKey(info.Region.EndKey);
        var notLeft = CheckMergeTarget(info, left, info.Region.StartKey, view);
        var notRight = CheckMergeTarget(info, right, info.Region.EndKey, view);
        var prefersLeft = notLeft.Length == 0 && (notRight.Length > 0 || SizeOf(left!) <= SizeOf(right!));
        var target = prefersLeft ? left : right;
        if (notLeft.Length > 0 && notRight.Length > 0)
            return SchedulerProposal.Nothing(
                $"the region cannot merge. To the left: {notLeft}. To the right: {notRight}"
            );
        var goal = new OperatorGoal(
            info.Id,
            Name,
            $"it has only {SizeOf(info) >> 20} MiB, and region {target!.Id} {SizeOf(target) >> 20} MiB",
            ScheduleLimitKind.Merge
        )
        {
            MergeInto = target.Id,
            OriginalStores = [.. info.Region.StoreIds()],
        };
        return new SchedulerProposal(
            goal,
            $"the region merges into region {target.Id}, if no other regions have priority"
        );
    }

    private static ulong SizeOf(TrackedRegion info) => info.Statistics.ApproximateSize;

    /// <summary>Returns why the region doesn't merge into any other; empty if it may.</summary>
    private string CheckMergeSource(TrackedRegion info, ClusterView view)
    {
        var config = view.Config;
        if (
            info.IsSizeKnown
            && (
                SizeOf(info) > (ulong)config.MaxMergeRegionSize
                || info.Statistics.ApproximateKeys > (ulong)config.MaxMergeRegionKeys
            )
        )
            return "the region has more than max-merge-region-size or max-merge-region-keys";
        if (config.MergeScheduleLimit == 0)
            return "PD merges no regions, because merge-schedule-limit is 0";
        if (view.Stores.Uptime(view.Now) < config.SplitMergeInterval)
            return "PD merges no regions until it has run for split-merge-interval, "
                + "because it does not know earlier splits";
        if (CheckReady(info, view) is { Length: > 0 } reason)
            return $"the region does not merge: {reason}";
        if (new ReplicaChecker(view).Check(info) is { } repair)
            return $"the region does not merge: {repair.Reason}";
        return "";
    }

    /// <summary>Returns why the region can't take part in a merge now; empty if it can.</summary>
    private string CheckReady(TrackedRegion info, ClusterView view)
    {
        if (view.CheckMovable(info) is { Length: > 0 } reason)
            return reason;
        if (info.Region.IsImporting)
            return "an import has closed it";
        if (!info.IsSizeKnown)
            return "its size is not known yet";
        if (info.IsBusy)
            return "it is busy";
        if (_postponedAt.TryGetValue(info.Id, out var at) && view.Now - at < view.Config.SplitMergeInterval)
            return "it was split or busy, or could not merge, less than split-merge-interval ago";
        if (info.Region.Peers.FirstOrDefault(p => !view.IsUp(p.StoreId)) is { } silent)
            return $"store {silent.StoreId} is not up";
        return "";
    }

    /// <param name="boundary">The region key at which the two regions meet.</param>
    private string CheckMergeTarget(TrackedRegion info, TrackedRegion? target, ByteString boundary, ClusterView view)
    {
        if (target is null)
            return "there is no region";
        if (view.IsBoundary(boundary))
            return $"the keys of region {target.Id} belong to another keyspace, are of another kind, "
                + "or have another placement rule";
        var split = view.Splits.MergeLimits;
        if (
            SizeOf(info) + SizeOf(target) > MaxPart * split.Bytes
            || info.Statistics.ApproximateKeys + target.Statistics.ApproximateKeys > MaxPart * split.Rows
        )
            return $"with region {target.Id} it would soon be split again";
        if (
            SizeOf(info) > SizeOf(target)
            && !info.Region.StoreIds().Order().SequenceEqual(target.Region.StoreIds().Order())
        )
            return $"region {target.Id} is on other stores, and costs less to move";
        if (CheckReady(target, view) is { Length: > 0 } reason)
            return $"region {target.Id} is not ready: {reason}";
        if (view.CheckDiskSpace(info.Region, target.Region) is { Length: > 0 } full)
            return full;
        if (view.CheckNewVoters(info.Region, target.Voters) is { Length: > 0 } degraded)
            return degraded;
        if (new ReplicaChecker(view).Check(target) is { } repair)
            return $"region {target.Id} is not ready: {repair.Reason}";
        return "";
    }
}
