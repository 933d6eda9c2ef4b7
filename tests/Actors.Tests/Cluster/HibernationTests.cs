using TiKvActors.Protocol;
using TiKvActors.Regions.Peers;

namespace TiKvActors.Actors.Tests.Cluster;

public sealed class HibernationTests
{
    /// <summary>
    /// The nodes don't form an Akka cluster here, so the stores themselves have to notice that a node has stopped.
    /// </summary>
    [Fact]
    public async Task Hibernated_region_elects_a_new_leader_when_its_leaders_node_stops()
    {
        await using var cluster = await TestCluster.StartAsync(3, "tikv.region.hibernate-after = 300ms");
        await cluster.Client.SplitAsync("m");
        // The test stops the leader's node. That must not be node 1, which runs PD.
        await cluster.MoveLeadershipAsync("a", cluster.Node(2));
        await cluster.Client.PutAsync("a", "1");
        await AllAsleepAsync(cluster, regions: 2);
        Assert.All(cluster.Nodes, n => Assert.Equal(2, n.Tikv.Counters.Hibernated));
        var before = await cluster.LeaderOfAsync("a");
        Assert.Equal(cluster.Node(2), before.Node);

        await before.Node.StopAsync();
        // No client sends a request to the region.
        var after = await cluster.LeaderOfAsync("a");
        Assert.NotEqual(before.Node, after.Node);
        Assert.True(after.Status.Term > before.Status.Term);
        await cluster.Client.PutAsync("b", "2");

        before.Node.Start();
        await AllAsleepAsync(cluster, regions: 2);
        await cluster.AllReplicasAreEqualAsync();
        Assert.Equal("1", await cluster.Client.GetAsync("a"));
        Assert.Equal("2", await cluster.Client.GetAsync("b"));
    }

    [Fact]
    public async Task Hibernated_region_carries_out_a_step_of_PD_at_once()
    {
        await using var cluster = await TestCluster.StartAsync(
            3,
            "tikv { region.hibernate-after = 300ms, store.region-heartbeat-interval = 1h }"
        );
        await cluster.Client.PutAsync("a", "1");
        await AllAsleepAsync(cluster, regions: 1);
        var before = await cluster.LeaderOfAsync("a");
        var target = cluster.Nodes.First(n => n != before.Node);
        var answer = await cluster.Client.AskPdAsync<AddOperatorResponse>(
            new AddOperatorRequest { RegionId = before.Status.Region.Id, LeaderStoreId = target.StoreId }
        );
        Assert.Null(answer.Header.Error);
        await Eventually.TrueAsync(
            async () => (await cluster.LeaderOfAsync("a")).Node == target,
            "the leadership has moved"
        );
    }

    private static Task AllAsleepAsync(TestCluster cluster, int regions) =>
        Eventually.TrueAsync(
            async () =>
            {
                var peers = new List<PeerStatus>();
                foreach (var node in cluster.Nodes)
                    peers.AddRange(await node.PeersAsync());
                return peers.Count == regions * cluster.Nodes.Count && peers.All(p => p.IsAsleep);
            },
            "all peers hibernate"
        );
}
