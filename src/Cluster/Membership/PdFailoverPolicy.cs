using TiKvActors.Protocol;

namespace TiKvActors.Cluster.Membership;

/// <summary>Where the meta group's leader should be.</summary>
/// <param name="HandsOver">Whether this node should stop leading, because another one has better links.</param>
/// <param name="Targets">The host:port of the healthy PD nodes with the best links.</param>
internal sealed record MetaLeaderAdvice(bool HandsOver, IReadOnlyList<string> Targets);

/// <summary>
/// Decides when PD's node has to go, because Akka moves a singleton only when its node leaves the cluster, and
/// keeps the meta group's leader within PD's reach (docs/internals/adr/0016-partitions.md). Each method is called once
/// in each round of the table.
/// </summary>
internal sealed class PdFailoverPolicy(SystemAddress self, ConnectivityTable table)
{
    /// <summary>The fewest PD nodes that keep a majority when one of them is removed.</summary>
    private const int MinPdNodes = 3;

    /// <summary>Longer than a single pause keeps a node slow.</summary>
    private static readonly TimeSpan _slowTime = TimeSpan.FromSeconds(5);

    /// <summary>After an outage, a node's connections resume up to about this time apart.</summary>
    private static readonly TimeSpan _reconnectionTime = TimeSpan.FromSeconds(10);

    /// <summary>Enough for several attempts to transfer the meta group's leadership.</summary>
    private static readonly TimeSpan _handOverTime = TimeSpan.FromSeconds(10);

    private TimeSpan? _blocksPdSince;
    private TimeSpan? _slowSince;
    private TimeSpan? _poorlyConnectedSince;

    /// <summary>
    /// Returns whether to down PD's node. Both sides of a partition reach this verdict at about the same time, so the
    /// node stops its singletons and shards before others start them. If more nodes fail, Akka's resolver decides.
    /// </summary>
    /// <param name="pdNodes">The PD nodes that are Up.</param>
    public bool ShouldDown(SystemAddress pdNode, IReadOnlyCollection<SystemAddress> pdNodes)
    {
        if (pdNodes.Count < MinPdNodes || !pdNodes.Contains(self))
            return false;

        // A node that is already degraded gets half the time. Otherwise short outages could stop PD again and again.
        Func<SystemAddress, bool> isLost = table.WasSlow(pdNode) ? table.Suspects.Contains : table.IsLost;
        if (pdNode.Equals(self))
            return pdNodes.Except([self]).All(isLost);

        // This node may have been the one that was cut off, so the other PD nodes must agree.
        var witnesses = table.Reports.Where(report => report.Silent.Contains(pdNode)).Select(report => report.From);
        return isLost(pdNode) && table.Suspects.All(pdNode.Equals) && pdNodes.Except(witnesses).All(pdNode.Equals);
    }

    /// <summary>
    /// Returns whether to down PD's node as the last resort: PD can't persist anything, because this node has no link
    /// to it, and finds no other node to lead the meta group.
    /// </summary>
    public bool IsDeadlocked(SystemAddress pdNode, bool leads, TimeSpan now)
    {
        var blocksPd = leads && table.BridgeTo(pdNode) is not null;
        _blocksPdSince = blocksPd ? _blocksPdSince ?? now : null;
        return now - _blocksPdSince >= _handOverTime;
    }

    /// <summary>Ranks the PD nodes by whether they reach PD's node, and then by how many members they miss.</summary>
    public MetaLeaderAdvice AdviseLeader(SystemAddress pdNode, TimeSpan now)
    {
        var alive = table.Reports.SelectMany(report => report.Heard).ToHashSet();
        var own = RankOf(table.Reports.Single(report => report.From.Equals(self)));
        var best = table.Reports.Where(report => !report.IsDegraded).GroupBy(RankOf).MinBy(group => group.Key);
        var isPoor = best is not null && own.CompareTo(best.Key) > 0;
        _poorlyConnectedSince = isPoor ? _poorlyConnectedSince ?? now : null;
        var handsOver = isPoor && (own.MissesPd || now - _poorlyConnectedSince >= _reconnectionTime);
        return new MetaLeaderAdvice(handsOver, [.. best?.Select(report => report.From.Address) ?? []]);

        (bool MissesPd, int Missed) RankOf(ConnectivityProbe report) =>
            (alive.Contains(pdNode) && report.Silent.Contains(pdNode), report.Silent.Count(alive.Contains));
    }

    /// <summary>Returns whether this node should leave the cluster, and rejoin as its youngest member.</summary>
    /// <param name="succession">PD's node, and then the nodes that would take over, in order.</param>
    public bool ShouldLeave(IReadOnlyList<SystemAddress> succession, TimeSpan now)
    {
        var reports = table.Reports.ToDictionary(report => report.From);
        _slowSince = reports[self].IsSlow ? _slowSince ?? now : null;
        return now - _slowSince >= _slowTime
            && succession is [var pdNode, var successor, ..]
            && pdNode.Equals(self)
            && reports.Count >= MinPdNodes
            && reports.GetValueOrDefault(successor) is { IsDegraded: false }
            && !table.Suspects.Any();
    }
}
