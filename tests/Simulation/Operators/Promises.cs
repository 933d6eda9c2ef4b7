using TiKvActors.Cluster.Diagnosis;
using TiKvActors.Protocol;
using TiKvActors.Regions.Stores;

namespace TiKvActors.Simulation.Operators;

/// <summary>
/// Runs the real <c>safe-to-stop</c> and <c>diagnose</c>, and compares them with what a kill would do.
/// </summary>
internal static class Promises
{
    public static void Check(Fleet fleet)
    {
        if (fleet.Production is not { Data: not null } cluster)
            return;
        var nodes = fleet.Processes.Where(node => node.Cluster == cluster && cluster.Responds(node)).ToList();
        if (nodes.Count == 0)
            return;
        var survivesAnyNode = Diagnose(cluster, nodes).Survival[0].Stops.Length == 0;
        foreach (var node in nodes)
        {
            if (cluster.Groups.FirstOrDefault(group => !group.WorksWithout(node)) is not { } victim)
                continue;
            fleet.World.Coverage.Count(OperatorSimulation.NodeNeeded);
            World.Check(!survivesAnyNode, () =>
                $"diagnose allows the loss of any node, but {victim} needs {node.Address}"
            );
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

    public static ReplicaAvailability CheckReplicas(RaftGroup group, NodeProcess node)
    {
        var serving = group.Region.Peers.Where(peer => group.Serves(peer, node)).ToList();
        var responses = serving.Select(peer => new ReplicaReportsResponse
        {
            StoreId = peer.StoreId,
            IsComplete = true,
            Replicas =
            {
                new ReplicaReport
                {
                    RegionId = group.Region.Id,
                    Peers = { group.Region.Peers },
                    Term = group.Term,
                    Leads = peer.Id == group.Leader?.Id,
                },
            },
        });
        var empty = new ReplicaReportsResponse { StoreId = group.IdOf(node), IsComplete = true };
        return new ReplicaAvailability(empty.StoreId, [.. responses.Append(empty).DistinctBy(r => r.StoreId)]);
    }

    private static ClusterReport Diagnose(SimCluster cluster, List<NodeProcess> nodes)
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
        var reports = nodes
            .Where(cluster.Includes)
            .Select(node => new NodeReport
            {
                Address = node.Address,
                StoreId = node.Volume.StoreId,
                MemberId = node.MemberId,
            });
        report.Nodes.AddRange(layout.Complete([.. reports], report.Cluster));
        ClusterDiagnosis.AddFindings(report, layout);
        return report;
    }
}
