using TiKvActors.Actors.Identity;
using TiKvActors.Actors.Tests.Harness;
using TiKvActors.Client;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Protocol.Tikvpb;

namespace TiKvActors.Actors.Tests.Nodes;

/// <summary>
/// Tests what a store does with the cluster version: in requests, and in messages from other stores.
/// </summary>
[Trait("Tier", "Full")]
public sealed class ClusterVersionTests
{
    [Fact]
    public async Task Store_maps_no_keys_before_the_cluster_has_version_3()
    {
        await using var cluster = await TestCluster.StartAsync(1, "tikv.internal.cluster.allows-new-version = off");
        var transport = new CountingTransport(new ActorClient());
        await using var tikv = await ActorClient.ConnectAsync($"127.0.0.1:{cluster.Node(1).Port}", null, transport);
        var table = new TikvTable<Row, int>("row", row => row.Id);
        var byNumber = table.UniqueIndex("number", row => row.Number);
        var stored = new Row(1, 7);
        await tikv.Transactions.RunAsync(transaction => table.PutAsync(transaction, stored));

        var before = transport.RoundTrips;
        Assert.Equal(stored, await byNumber.GetAsync(tikv.Transactions, 7));
        Assert.InRange(transport.RoundTrips - before, 2, long.MaxValue);
        before = transport.RoundTrips;
        Assert.Equal([stored], (await byNumber.PageAsync(tikv.Transactions)).Items);
        Assert.InRange(transport.RoundTrips - before, 3, long.MaxValue);
    }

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

    private sealed record Row(int Id, int Number);
}
