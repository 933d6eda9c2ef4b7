using TiKvActors.Actors.Tests.Harness;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Regions;
using TiKvActors.Regions.Peers;

namespace TiKvActors.Actors.Tests.Regions;

public sealed class IdleRegionTests
{
    [Fact]
    public async Task Idle_region_elects_a_new_leader_when_its_leaders_node_stops()
    {
        await using var cluster = await TestCluster.StartAsync();
        await cluster.Client.SplitAsync("m");
        // The test stops the leader's node. That must not be node 1, which runs PD.
        await cluster.MoveLeadershipAsync("a", cluster.Node(2));
        await cluster.Client.PutAsync("a", "1");
        await AllIdleAsync(cluster, regions: 2);
        var before = await cluster.LeaderOfAsync("a");
        Assert.Equal(cluster.Node(2), before.Node);

        await before.Node.StopAsync();
        // No client sends a request to the region.
        var after = await cluster.LeaderOfAsync("a");
        Assert.NotEqual(before.Node, after.Node);
        Assert.True(after.Status.Term > before.Status.Term);
        await cluster.Client.PutAsync("b", "2");

        before.Node.Start();
        await AllIdleAsync(cluster, regions: 2);
        await cluster.AllReplicasAreEqualAsync();
        Assert.Equal("1", await cluster.Client.GetAsync("a"));
        Assert.Equal("2", await cluster.Client.GetAsync("b"));
    }

    [Fact]
    public async Task Idle_region_executes_a_step_of_PD_immediately()
    {
        await using var cluster = await TestCluster.StartAsync(3, "tikv.store.region-heartbeat-interval = 1h");
        await cluster.Client.PutAsync("a", "1");
        await AllIdleAsync(cluster, regions: 1);
        var before = await cluster.LeaderOfAsync("a");
        var target = cluster.Nodes.First(n => n != before.Node);
        var response = await cluster.Client.AskPdAsync<AddOperatorResponse>(
            new AddOperatorRequest { RegionId = before.Status.Region.Id, LeaderStoreId = target.StoreId }
        );
        Assert.Null(response.Header.Error);
        await Eventually.TrueAsync(
            async () => (await cluster.LeaderOfAsync("a")).Node == target,
            "the leadership has moved"
        );
    }

    [Fact]
    public async Task Leader_whose_actor_hangs_is_replaced_while_its_store_lives()
    {
        await using var cluster = await TestCluster.StartAsync();
        await cluster.Client.PutAsync("a", "1");
        // On node 1, the peer of PD's own group could be the first to read.
        await cluster.MoveLeadershipAsync("a", cluster.Node(2));
        await AllIdleAsync(cluster, regions: 1);
        var hung = await cluster.LeaderOfAsync("a");
        var others = cluster.Nodes.Where(n => n != hung.Node).ToList();
        Task late;

        using (var hold = new Hold(hung.Node.Tikv.FailPoints, RegionFailPoints.BeforeRead))
        {
            late = cluster.Client.AskLeaderAsync(hung, new RawGetRequest { Key = TestClient.Key("a") });
            await hold.Reached;
            await Eventually.TrueAsync(() => others.Any(n => n.Tikv.Counters.Leaders == 1), "another store leads");
        }

        await late;
        await cluster.Client.PutAsync("a", "2");
        await cluster.AllReplicasAreEqualAsync();
    }

    private static Task AllIdleAsync(TestCluster cluster, int regions) =>
        Eventually.TrueAsync(
            async () =>
            {
                var peers = new List<PeerStatus>();
                foreach (var node in cluster.Nodes)
                    peers.AddRange(await node.PeersAsync());
                return peers.Count == regions * cluster.Nodes.Count && peers.All(p => p.IsIdle);
            },
            "all peers are idle"
        );
}
