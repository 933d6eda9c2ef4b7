using Akka.Actor;
using TiKvActors.Actors.Tests.Harness;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Regions.Peers;
using TiKvActors.Storage;

namespace TiKvActors.Actors.Tests.Crashes;

public sealed class FailoverTests
{
    /// <summary>One key of each region. Every region except the first also begins at its key.</summary>
    private static readonly string[] _tenRegions = ["a", "c", "e", "g", "i", "k", "m", "p", "s", "v"];

    /// <summary>
    /// When the node has stopped, the regions that it led have other leaders already, so no request waits for an
    /// election timeout.
    /// </summary>
    [Fact]
    public async Task Node_transfers_its_leaderships_before_it_shuts_down()
    {
        await using var cluster = await TestCluster.StartAsync(
            3,
            """
            tikv.internal.store.hand-over-timeout = 60s
            akka.coordinated-shutdown.phases.before-service-unbind.timeout = 70s
            """
        );
        foreach (var key in _tenRegions.Skip(1))
            await cluster.Client.SplitAsync(key);
        await using var load = new WriteLoad(cluster.Client);
        await load.ProgressAsync(200);
        var node = (await cluster.LeaderOfAsync("n")).Node;
        var before = await LeadersAsync(cluster);

        await node.StopAsync(transfersLeaders: true);
        var peers = new List<PeerStatus>();
        foreach (var other in cluster.Running)
            peers.AddRange(await other.PeersAsync());
        foreach (var led in before.Values.Where(l => l.Node == node).Select(l => l.Status))
        {
            var now = peers.Where(p => p.Region.Id == led.Region.Id && p.Leader?.Id == p.Self.Id).MaxBy(p => p.Term);
            Assert.NotNull(now);
            Assert.True(now.Term > led.Term, $"term {now.Term} after {led.Term}");
        }

        await load.ProgressAsync(200);
        node.Start();
        await load.ProgressAsync(200);
        await load.StopAsync();
        await cluster.AllReplicasAreEqualAsync();
        await load.EveryAcknowledgedWriteIsThereAsync();
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Ten_regions_fail_over_when_a_node_stops()
    {
        await using var cluster = await TestCluster.StartAsync();
        foreach (var key in _tenRegions.Skip(1))
            await cluster.Client.SplitAsync(key);
        await using var load = new WriteLoad(cluster.Client);
        await load.ProgressAsync(300);

        var node = (await cluster.LeaderOfAsync("n")).Node;
        var before = await LeadersAsync(cluster);
        await node.StopAsync();
        await load.ProgressAsync(300);
        foreach (var key in _tenRegions)
            await cluster.Client.PutAsync(key, "written while a node is unavailable");
        var after = await LeadersAsync(cluster);
        Assert.Equal(10, after.Values.Select(l => l.Status.Region.Id).Distinct().Count());
        foreach (var key in _tenRegions)
        {
            Assert.NotEqual(node.Number, after[key].Node.Number);
            // One election; a split vote on a busy machine may take another round or two.
            var elections = after[key].Status.Term - before[key].Status.Term;
            if (before[key].Node == node)
                Assert.InRange(elections, 1ul, 3ul);
            else
                Assert.InRange(elections, 0ul, 2ul);
        }

        node.Start();
        await load.ProgressAsync(300);
        await load.StopAsync();

        await cluster.AllReplicasAreEqualAsync();
        Assert.All(cluster.Nodes, n => Assert.Equal(10, n.Checksums().Count));
        await load.EveryAcknowledgedWriteIsThereAsync();
        Assert.Equal(10, (await cluster.Client.RegionsAsync()).Count);
    }

    /// <summary>
    /// An attempt may take as long as the whole request, so a request that waits for a stopped node has no time left to
    /// try another one.
    /// </summary>
    [Fact]
    [Trait("Tier", "Full")]
    public async Task Routed_request_does_not_wait_for_a_node_that_has_stopped()
    {
        await using var cluster = await TestCluster.StartAsync(3, "tikv.internal.gateway.attempt-timeout = 60s");
        await cluster.Client.PutAsync("a", "1");
        await cluster.MoveLeadershipAsync("a", cluster.Node(2));
        var request = new RawGetRequest
        {
            Key = TestClient.Key("a"),
            Context = new Context { ApiVersion = APIVersion.V2, MaxExecutionDurationMs = 30_000 },
        };
        var kv = cluster.Client.Selection(cluster.Node(3), "kv");
        Assert.Null((await kv.Ask<RawGetResponse>(request.Clone(), TimeSpan.FromMinutes(1))).RegionError);

        await cluster.Node(2).StopAsync();
        var response = await kv.Ask<RawGetResponse>(request, TimeSpan.FromMinutes(1));
        Assert.Null(response.RegionError);
        Assert.Equal("1", response.Value.ToStringUtf8());
    }

    [Fact]
    public async Task Follower_behind_the_compacted_log_catches_up_by_a_snapshot_in_chunks()
    {
        await using var cluster = await TestCluster.StartAsync(
            3,
            """
            tikv.region.log-limit = 64 KiB
            tikv.internal.region { log-compaction-threshold = 32 KiB, catch-up-log-limit = 64 KiB }
            tikv.storage.snapshot-chunk-size = 8 KiB
            """
        );
        await using var load = new WriteLoad(cluster.Client, valueBytes: 1000);
        await load.ProgressAsync(20);
        var away = await cluster.LoseFollowerAsync(load);
        await load.ProgressAsync(400);
        var truncated = (await cluster.LeaderOfAsync("a")).Status.TruncatedIndex;

        away.Start();
        var installations = 0;
        away.Tikv.FailPoints.Set(FailPoints.SnapshotIngested, () => Interlocked.Increment(ref installations));
        await load.ProgressAsync(50);
        await load.StopAsync();
        await cluster.AllReplicasAreEqualAsync();
        // The peer's log begins at the snapshot, because the peer never received the earlier entries.
        var returned = Assert.Single(await away.PeersAsync());
        Assert.True(
            returned.TruncatedIndex >= truncated,
            $"the log of the returned peer begins at {returned.TruncatedIndex}, the leader's began at {truncated}"
        );
        Assert.True(installations >= 1, "no snapshot was installed");
        // More than 400 rows of 1000 bytes, 8 KiB a chunk.
        Assert.True(
            away.Tikv.Counters.ReceivedSnapshotChunks.Value >= 40,
            $"{away.Tikv.Counters.ReceivedSnapshotChunks.Value} chunks were received"
        );
        foreach (var node in cluster.Nodes)
            Assert.True(Assert.Single(await node.PeersAsync()).LogBytes < 256 << 10);
        await load.EveryAcknowledgedWriteIsThereAsync();
    }

    [Fact]
    public async Task Regions_that_split_under_load_lose_no_acknowledged_write_even_if_all_nodes_restart()
    {
        await using var cluster = await TestCluster.StartAsync();
        await using var load = new WriteLoad(cluster.Client);
        foreach (var key in new[] { "m", "f", "t", "c", "w" })
        {
            await load.ProgressAsync(50);
            await cluster.Client.SplitAsync(key);
        }

        await load.ProgressAsync(100);
        await load.StopAsync();
        await cluster.AllReplicasAreEqualAsync();
        await load.EveryAcknowledgedWriteIsThereAsync();
        var regions = await cluster.Client.RegionsAsync();
        Assert.Equal(6, regions.Count);
        for (var i = 1; i < regions.Count; i++)
            Assert.Equal(regions[i - 1].Region_.EndKey, regions[i].Region_.StartKey);

        // The nodes stop without waiting until every replica has the last writes.
        await using var last = new WriteLoad(cluster.Client, name: "-last");
        await last.ProgressAsync(300);
        await last.StopAsync();
        var stores = cluster.Nodes.Select(n => n.StoreId).ToList();
        await cluster.StopAsync();
        cluster.Start();
        await cluster.LeaderOfAsync("a");
        await cluster.LeaderOfAsync("z");
        await load.EveryAcknowledgedWriteIsThereAsync();
        await last.EveryAcknowledgedWriteIsThereAsync();
        await cluster.AllReplicasAreEqualAsync();
        Assert.Equal(stores, cluster.Nodes.Select(n => n.StoreId));
    }

    private static async Task<Dictionary<string, TestCluster.Leadership>> LeadersAsync(TestCluster cluster)
    {
        var leaders = new Dictionary<string, TestCluster.Leadership>();
        foreach (var key in _tenRegions)
            leaders[key] = await cluster.LeaderOfAsync(key);
        return leaders;
    }
}
