using TiKvActors.Protocol;
using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Protocol.Tikvpb;

namespace TiKvActors.Actors.Tests.Cluster;

/// <summary>Tests the check of the cluster version in messages between stores, which needs neither PD nor the Akka cluster.</summary>
[Trait("Tier", "Full")]
public sealed class ClusterVersionTests
{
    [Fact]
    public async Task Store_processes_no_message_of_a_cluster_version_that_it_does_not_support()
    {
        await using var cluster = await TestCluster.StartAsync(1);
        await cluster.LeaderOfAsync("a");
        var node = cluster.Node(1);
        var (services, gate) = (node.Tikv.Node!.Services!, ClusterVersionGate.Get(node.System));
        var store = cluster.Client.Selection(node, "store");

        // A heartbeat for an unknown region makes the store create a peer. It processes the batches in order.
        store.Tell(HeartbeatFor(1001, ClusterVersions.Newest + 1));
        store.Tell(HeartbeatFor(1002, ClusterVersions.Newest));
        await Eventually.TrueAsync(() => services.Router.Find(1002) is not null, "the store has processed the second batch");
        Assert.Null(services.Router.Find(1001));
        Assert.True(gate.Refused.IsCompleted);
        Assert.Contains("too old", await gate.Refused, StringComparison.Ordinal);
        Assert.Equal(ClusterVersions.First, node.Tikv.Engines!.ClusterVersion);

        StoreRaftBatch HeartbeatFor(ulong regionId, uint version) => new()
        {
            Header = StoreProtocol.Header(services.ClusterId, fromStore: 77, node.StoreId),
            ClusterVersion = version,
            Batch = new BatchRaftMessage
            {
                Msgs =
                {
                    new RaftMessage
                    {
                        RegionId = regionId,
                        RegionEpoch = new Protocol.Metapb.RegionEpoch { ConfVer = 2, Version = 9 },
                        FromPeer = new Protocol.Metapb.Peer { Id = 2001, StoreId = 77 },
                        ToPeer = new Protocol.Metapb.Peer { Id = 2002, StoreId = node.StoreId },
                        Message = new Message { MsgType = MessageType.MsgHeartbeat, From = 2001, To = 2002, Term = 6 },
                    },
                },
            },
        };
    }
}
