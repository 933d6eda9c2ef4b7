using TiKvActors.Cluster.Diagnosis;
using TiKvActors.Protocol;
using TiKvActors.Regions.Stores;

namespace TiKvActors.Simulation.Operators;

/// <summary>
/// Runs the real <c>safe-to-stop</c> and <c>diagnose</c>, and compares them with what a kill would do.
/// </summary>
internal static class Promises
{
    public static void CheckRepeatedly(Fleet fleet)
    {
        Check(fleet);
        fleet.World.After(fleet.World.Between(TimeSpan.Zero, TimeSpan.FromSeconds(4)), () => CheckRepeatedly(fleet));
    }

    private static void Check(Fleet fleet)
    {
        if (fleet.Production is not { HasReported: true } cluster)
            return;
        var nodes = cluster.Nodes.ToList();
        if (nodes.Count == 0)
            return;
        var survived = Diagnose(cluster).Survival.Where(s => s.Stops.Length == 0).Select(s => s.Failure).ToList();
        foreach (var (failure, lost) in Failures(nodes).Where(f => survived.Contains(f.Name)))
        {
            var stopped = cluster.Groups.FirstOrDefault(group => !group.WorksWithout(lost));
            World.Check(stopped is null, () =>
                $"diagnose allows the loss of {failure}, but {stopped} needs one of: "
                + string.Join(", ", lost.Select(node => node.Address))
            );
        }

        foreach (var node in nodes)
        {
            if (cluster.Groups.FirstOrDefault(group => !group.WorksWithout(node)) is not { } victim)
                continue;
            fleet.World.Coverage.Count(OperatorSimulation.NodeNeeded);
            var isVoter = victim.Region.Peers.Any(peer =>
                peer.Role != Protocol.Metapb.PeerRole.Learner
                && victim.NodeOf(peer) == node
                && victim.IsOn(node.Volume, peer)
            );
            World.Check(!isVoter || CheckReplicas(victim, node).CheckSafeToStop().Any(), () =>
                $"{node.Address} is called safe to stop, but {victim} needs it"
            );
        }
    }

    /// <summary>Returns the response of <c>safe-to-stop</c>; empty if the node may restart.</summary>
    public static string CheckRestart(SimCluster? cluster, NodeProcess node) =>
        string.Join("; ", (cluster?.Groups ?? []).SelectMany(group => CheckReplicas(group, node).CheckSafeToStop()));

    /// <summary>Returns each set of nodes that a line of <c>diagnose</c> speaks of.</summary>
    public static IEnumerable<(string Name, NodeProcess[] Lost)> Failures(List<NodeProcess> nodes)
    {
        foreach (var (index, node) in nodes.Index())
        {
            yield return ("any one node", [node]);
            foreach (var other in nodes.Take(index))
                yield return ("any two nodes", [node, other]);
        }

        foreach (var site in nodes.GroupBy(node => node.Site))
            yield return ($"site {site.Key}", [.. site]);
    }

    public static ReplicaAvailability CheckReplicas(RaftGroup group, NodeProcess node)
    {
        var serving = group.Region.Peers.Where(peer => group.Serves(peer, node)).ToList();
        var responses = serving.Select(peer => new ReplicaReportsResponse
        {
            StoreId = peer.StoreId,
            IsComplete = true,
            IsFull = group.SpaceOn(group.NodeOf(peer)!) == DiskSpace.Full,
            Replicas =
            {
                new ReplicaReport
                {
                    RegionId = group.Region.Id,
                    Peers = { group.Region.Peers },
                    Term = group.Term,
                    Leads = peer.Id == group.Leader?.Id,
                    LaggingPeerIds = { group.Lagging.Select(lagging => lagging.Id) },
                },
            },
        });
        var empty = new ReplicaReportsResponse { StoreId = group.IdOf(node), IsComplete = true };
        return new ReplicaAvailability(empty.StoreId, [.. responses.Append(empty).DistinctBy(r => r.StoreId)]);
    }

    public static ClusterReport Diagnose(SimCluster cluster)
    {
        var status = cluster.AskPd<GetStoreStatusResponse>(new GetStoreStatusRequest());
        var report = new ClusterReport
        {
            Cluster = new ClusterStateResponse(),
            Meta = cluster.AskGroup(new MetaMembersRequest { List = new() }),
            Stores = { status.Stores.Where(s => s.Condition != StoreCondition.Tombstone) },
            Replication = status.Replication,
            Regions = cluster.AskPd<CheckRegionsResponse>(new CheckRegionsRequest { WithVoterSets = true }),
        };
        var layout = new ClusterLayout(
            [.. report.Stores.Select(s => s.Store)],
            ClusterLayout.VotersOf(report.Meta),
            report.Regions.VoterSets
        );
        // An older copy ends at the first message from another node, long before it could answer.
        var reports = cluster
            .Nodes.Where(cluster.Includes)
            .Select(node => new NodeReport
            {
                Address = node.Address,
                StoreId = node.Volume.StoreId,
                MemberId = node.MemberId,
                Roles = { node.AkkaMember.Roles },
                Resources = node.Disk == DiskSpace.Full ? new NodeResources { DiskBytes = 1 << 30 } : null,
            });
        report.Nodes.AddRange(layout.Complete([.. reports], report.Cluster));
        ClusterDiagnosis.AddFindings(report, layout);
        return report;
    }
}
