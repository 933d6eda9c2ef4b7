using TiKvActors.Placement.Identity;
using TiKvActors.Placement.Rules;
using TiKvActors.Placement.Settings;
using TiKvActors.Placement.Tables;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Metapb;

namespace TiKvActors.Placement.Scheduling;

/// <summary>
/// Reports whether regions are fully replicated, and warns if the cluster can't tolerate the loss of one node.
/// </summary>
internal sealed class ReplicationMonitor(
    ClusterInfo cluster,
    PdMemberUrls members,
    StoreTable stores,
    RegionTable regions,
    MaxReplicasSetting replicas,
    PlacementRuleService rules,
    RegionPatrol patrol,
    OperatorController controller
)
{
    /// <summary>The number of regions that are searched for one that lacks a replica.</summary>
    private const int MaxExamined = 4096;

    public Replication StatusAt(TimeSpan now)
    {
        var incomplete = rules.AreVoterCountsEqual
            ? regions.CountWithFewerVoters(rules.GeneralVoters)
            : patrol.IncompleteRegions;
        var status = new Replication
        {
            Replicas = rules.GeneralVoters,
            Regions = (uint)regions.Count,
            Incomplete = (uint)incomplete,
            WaitsFor = incomplete > 0 && FindIncomplete() is { } region ? controller.RepairWaitReason(region, now) : "",
        };
        status.Warnings.AddRange(Warnings(status));
        return status;
    }

    /// <summary>
    /// Returns a region that lacks a replica; null if none is among the first ones, and the patrol has found none.
    /// </summary>
    private TrackedRegion? FindIncomplete() =>
        new[] { regions.Find(patrol.LastIncompleteRegion) }
            .Concat(regions.All.Take(MaxExamined))
            .FirstOrDefault(r => r is not null && rules.LacksVoters(r));

    private IEnumerable<string> Warnings(Replication status)
    {
        const int safe = MaxReplicasSetting.Safe;
        var up = stores.All.Count(s => s.State == StoreState.Up);
        if (status.Incomplete > 0)
        {
            yield return $"{status.Incomplete} of {status.Regions} regions have fewer replicas than they should"
                + (status.WaitsFor.Length > 0 ? $": {status.WaitsFor}" : "");
        }
        else if (cluster.IsBootstrapped && status.Replicas < safe && up > status.Replicas)
        {
            yield return $"each region has only {MaxReplicasSetting.Describe(status.Replicas)}, "
                + $"though there are {up} stores: "
                + (
                    status.Replicas == 1
                        ? "if a store is lost, so is its data"
                        : "a region stops serving if one of its stores is lost"
                )
                + $". {Remedy(up)}";
        }

        if (up > 1 && members.Count <= 1)
        {
            yield return $"PD's state is stored on a single node, {members.OwnAddress}: "
                + "if that node is lost, the cluster is lost. "
                + "Add two nodes with the role pd (docs/operating/nodes.md)";
        }
    }

    private string Remedy(int up)
    {
        const int safe = MaxReplicasSetting.Safe;
        if (replicas.Wanted >= safe)
            return $"PD adds replicas once {safe} stores are up";
        return $"{(up < safe ? $"Start {safe - up} more, then run" : "Run")} tkv ctl config set max-replicas {safe}";
    }
}
