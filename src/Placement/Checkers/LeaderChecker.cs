using TiKvActors.Placement.Operators;
using TiKvActors.Placement.Tables;

namespace TiKvActors.Placement.Checkers;

/// <summary>
/// Moves leaders to the stores that their placement rules prefer. That needs no operator, and has no limit: after an
/// outage, all leaders of a site return within one round of the patrol.
/// </summary>
internal sealed class LeaderChecker
{
    /// <summary>
    /// A transfer that fails keeps the region from writing for an election timeout, so it is not repeated sooner.
    /// </summary>
    private static readonly TimeSpan _retryInterval = TimeSpan.FromSeconds(8);

    private readonly HashSet<(ulong RegionId, ulong StoreId)> _recent = [];
    private readonly Queue<(ulong RegionId, ulong StoreId, TimeSpan At)> _byAge = [];

    /// <summary>Returns the stores that can lead the region now, and that its rules prefer to the leader's.</summary>
    public static List<ulong> FindBetter(TrackedRegion info, ClusterView view)
    {
        if (view.RulesOf(info.Region) is not { PreferLeaders: true } rules || info.Leader is not { } leader)
            return [];
        var rank = view.LeaderRank(leader.StoreId, rules);
        if (rank == 0)
            return [];
        return
        [
            .. info
                .Voters.Where(id => view.LeaderRank(id, rules) < rank && view.CheckCanLead(id, info).Length == 0)
                .Order(),
        ];
    }

    /// <param name="goal">The target of the region's pending operator; null if none.</param>
    /// <returns>Null if the leader stays.</returns>
    public OperatorStep? Next(TrackedRegion info, OperatorGoal? goal, ClusterView view)
    {
        var region = info.Region;
        var better = FindBetter(info, view);
        if (goal is { Stores.Count: > 0 })
            better.RemoveAll(id => !goal.Stores.Contains(id));
        if (
            better.Count == 0
            || goal is { Leader: not 0 }
            || view.Config.LeaderScheduleLimit == 0
            || view.Health.FindingOf(region.Id) is not null
        )
            return null;

        while (_byAge.TryPeek(out var oldest) && view.Now - oldest.At >= _retryInterval)
            _recent.Remove((oldest.RegionId, _byAge.Dequeue().StoreId));
        // Choose stores round-robin, because their scores don't show the transfers in progress.
        var target = better[_byAge.Count % better.Count];
        if (better.Exists(id => _recent.Contains((region.Id, id))))
            return null;
        _recent.Add((region.Id, target));
        _byAge.Enqueue((region.Id, target, view.Now));
        return OperatorStep.TransferTo(region.Peers.First(p => p.StoreId == target));
    }
}
