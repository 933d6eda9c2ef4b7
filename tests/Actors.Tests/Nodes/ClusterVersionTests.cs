using TiKvActors.Actors.Identity;
using TiKvActors.Actors.Tests.Harness;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Protocol.Tikvpb;

namespace TiKvActors.Actors.Tests.Nodes;

/// <summary>
/// Tests the check of the cluster version in messages between stores, which needs neither PD nor the Akka cluster.
/// </summary>
[Trait("Tier", "Full")]
public sealed class ClusterVersionTests
{
    [Fact]
    public async Task Store_processes_no_message_of_a_cluster_version_that_it_does_not_support()
    {
        await using var cluster = await TestCluster.StartAsync(1);
        var peer = (await cluster.LeaderOfAsync("a")).Status;
        var node = cluster.Node(1);
        var services = node.Tikv.Store!;
        var gate = ClusterVersionGate.Get(node.System);
        var store = cluster.Client.Selection(node, "store");
        await Eventually.TrueAsync(() => gate.Current == ClusterVersions.Newest, "the node has recorded the version");

        // The peer takes the term of a heartbeat, and then elects itself again. The store processes the batches in
        // order.
        store.Tell(Heartbeat(term: 2000, ClusterVersions.Newest + 1));
        store.Tell(Heartbeat(term: 1000, ClusterVersions.Newest));
        await Eventually.TrueAsync(
            async () => (await cluster.LeaderOfAsync("a")).Status.Term > 1000,
            "the peer has a higher term"
        );
        Assert.InRange((await cluster.LeaderOfAsync("a")).Status.Term, 1001ul, 1999ul);
        Assert.True(gate.Refused.IsCompleted);
        Assert.Contains("too old", await gate.Refused, StringComparison.Ordinal);
        Assert.Equal(ClusterVersions.Newest, node.Tikv.Engines!.ClusterVersion);

        StoreRaftBatch Heartbeat(ulong term, uint version) =>
            new()
            {
                Header = StoreProtocol.Header(services.ClusterId, fromStore: 77, node.StoreId),
                ClusterVersion = version,
                Batch = new BatchRaftMessage
                {
                    Msgs =
                    {
                        new RaftMessage
                        {
                            RegionId = peer.Region.Id,
                            RegionEpoch = peer.Region.RegionEpoch,
                            FromPeer = new Protocol.Metapb.Peer { Id = 2001, StoreId = 77 },
                            ToPeer = peer.Self,
                            Message = new Message
                            {
                                MsgType = MessageType.MsgHeartbeat,
                                From = 2001,
                                To = peer.Self.Id,
                                Term = term,
                            },
                        },
                    },
                },
            };
    }
}
