using TiKvActors.Placement.Operators;
using TiKvActors.Placement.Tables;

namespace TiKvActors.Placement.Schedulers;

/// <summary>
/// Spreads regions that were created together, as after the split of a new table, evenly over all stores. Other regions
/// don't count. It remembers what it has placed until no request came for a while. Compare PD's pkg/schedule/scatter.
/// </summary>
internal sealed class Scatterer
{
    public const string Kind = "scatter-region";

    private static readonly TimeSpan _memory = TimeSpan.FromMinutes(3);

    private readonly Dictionary<ulong, int> _peers = [];
    private readonly Dictionary<ulong, int> _leaders = [];
    private TimeSpan _lastAt;

    public OperatorGoal Place(ClusterView view, TrackedRegion info, string kind, ScheduleLimitKind limit)
    {
        if (view.Now - _lastAt > _memory)
        {
            _peers.Clear();
            _leaders.Clear();
        }

        _lastAt = view.Now;
        var before = info.Voters.ToList();
        var rules = view.RulesOf(info.Region);
        var fit = view.VoterFit(info.Region);
        var chosen = new List<ulong>();
        while (chosen.Count < before.Count)
        {
            var next = view
                .UpStores.Where(id =>
                    !chosen.Contains(id)
                    && fit.Takes(id, chosen)
                    && (before.Contains(id) || view.CheckCanAddPeer(id, info.Region, info.BalancedSize).Length == 0)
                )
                .Select(id => (ulong?)id)
                .MinBy(id =>
                    (
                        -fit.Distance(id!.Value, chosen),
                        !chosen.Exists(other => view.Copysets.ArePartners(id.Value, other)),
                        _peers.GetValueOrDefault(id.Value),
                        !before.Contains(id.Value),
                        id.Value
                    )
                );
            chosen.Add(next ?? before.Except(chosen).MaxBy(id => fit.HasRoom(id, chosen)));
        }

        var leader = chosen
            .Where(id => view.IsUp(id) && !view.Rules.Evicted.ContainsKey(id))
            .DefaultIfEmpty(info.Leader!.StoreId)
            .MinBy(id =>
                (view.LeaderRank(id, rules), _leaders.GetValueOrDefault(id), _peers.GetValueOrDefault(id), id)
            );
        foreach (var id in chosen)
            _peers[id] = _peers.GetValueOrDefault(id) + 1;
        _leaders[leader] = _leaders.GetValueOrDefault(leader) + 1;
        return new OperatorGoal(info.Id, kind, "regions are scattered", limit)
        {
            Stores = chosen,
            OriginalStores = before,
            Leader = leader,
        };
    }
}

/// <summary>
/// Spreads the peers and leaders of a key range evenly over all stores. Compare PD's
/// pkg/schedule/schedulers/scatter_range.go.
/// </summary>
internal sealed class ScatterRange(Google.Protobuf.ByteString startKey, Google.Protobuf.ByteString endKey) : IScheduler
{
    public const string Name = "scatter-range";

    /// <summary>The maximum number of regions of the range that are looked at.</summary>
    private const int MaxRegions = 2000;

    public ScheduleLimitKind Limit => ScheduleLimitKind.Region;

    public SchedulerProposal Next(ClusterView view, Random random)
    {
        var regions = view.Regions.Scan(startKey, endKey, MaxRegions);
        if (view.Operators.Running.Any(o => o.Goal.Kind == Name))
            return SchedulerProposal.Nothing("a region of the range is moving");
        var peers = regions.SelectMany(r => r.Region.Peers).CountBy(p => p.StoreId).ToDictionary();
        var leaders = regions.Where(r => r.Leader is not null).CountBy(r => r.Leader!.StoreId).ToDictionary();
        var fewest = view.UpStores.Select(id => peers.GetValueOrDefault(id)).DefaultIfEmpty().Min();
        foreach (var info in regions.Where(view.IsLeaderMovable))
        {
            // Once the range is scattered, this leaves nothing to compare.
            foreach (var source in info.Region.StoreIds().Where(id => peers[id] >= fewest + 2 && view.IsMovable(info)))
            {
                var target = view
                    .UpStores.Where(id => BalanceRegion.CheckCanMove(view, info, source, id).Length == 0)
                    .Select(id => (ulong?)id)
                    .MinBy(id => peers.GetValueOrDefault(id!.Value));
                if (target is { } to && peers[source] >= peers.GetValueOrDefault(to) + 2)
                    return new SchedulerProposal(
                        this.MoveGoal(Name, info, source, to, "the range is scattered"),
                        "peers of the range are moving"
                    );
            }

            // The leaders of a store with grant-leader would come back immediately.
            if (view.Rules.Granted.Contains(info.Leader!.StoreId))
                continue;
            var leader = info
                .Region.StoreIds()
                .Where(id => view.CheckCanLead(id, info).Length == 0)
                .Select(id => (ulong?)id)
                .MinBy(id => leaders.GetValueOrDefault(id!.Value));
            if (leader is { } next && leaders[info.Leader.StoreId] >= leaders.GetValueOrDefault(next) + 2)
                return new SchedulerProposal(
                    this.TransferGoal(Name, info, next, "the range is scattered"),
                    "leaders of the range are moving"
                );
        }

        if (regions.FindAll(r => !view.IsMovable(r)) is [var first, ..] stuck)
        {
            return SchedulerProposal.Nothing(
                $"{stuck.Count} of the {regions.Count} regions of the range cannot move now. "
                    + $"Region {first.Region.Id}: {view.CheckMovable(first)}"
            );
        }

        return SchedulerProposal.Nothing(
            regions.Count < MaxRegions
                ? $"the {regions.Count} regions of the range are scattered"
                : $"the first {MaxRegions} regions of the range are scattered, and no others are checked: "
                    + "add the rest as a range of its own"
        );
    }
}
