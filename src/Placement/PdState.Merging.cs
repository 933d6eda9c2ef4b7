using TiKvActors.Placement.Checkers;
using TiKvActors.Placement.Operators;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Metapb;

namespace TiKvActors.Placement;

/// <summary>The part of PD that knows which regions must not merge: those that were split a short time ago, and those with a border between them.</summary>
internal sealed partial class PdState
{
    /// <summary>When PD last gave ids for a split of the region, or for the split that created it, or when its merge was rolled back. Not durable.</summary>
    private readonly Dictionary<ulong, TimeSpan> _splitAt = [];

    private MergeChecker Merger(ClusterView view) => new(view, config.SplitBytes, config.SplitRows, _splitAt);

    /// <summary>Returns why the two regions can't become one; null if they can.</summary>
    private static string? WhyApart(Region source, Region target, ClusterView view)
    {
        var (left, right) = KeyRanges.Compare(source.StartKey, target.StartKey) < 0 ? (source, target) : (target, source);
        return left.EndKey.IsEmpty || !left.EndKey.Equals(right.StartKey) ? "they are not adjacent"
            : view.IsBorder(left.EndKey) ? "their keys belong to different keyspaces, are of different kinds, or have different placement rules"
            : null;
    }

    private void ForgetSplits(TimeSpan now)
    {
        foreach (var (id, at) in _splitAt)
        {
            if (now - at >= Scheduling.SplitMergeInterval)
                _splitAt.Remove(id);
        }
    }
}
