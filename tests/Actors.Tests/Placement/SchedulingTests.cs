using System.Collections.Concurrent;
using System.Diagnostics;
using TiKvActors.Actors.Tests.Harness;
using TiKvActors.Protocol;
using TiKvActors.Storage;

namespace TiKvActors.Actors.Tests.Placement;

/// <summary>PD moves leaders and peers of real nodes on its own.</summary>
public sealed class SchedulingTests
{
    [Fact]
    public async Task Leaders_of_new_regions_spread_over_all_stores_within_seconds()
    {
        await using var cluster = await TestCluster.StartAsync(
            3,
            "tikv.pd.schedulers = [balance-leader, balance-region]"
        );
        for (var key = 'b'; key < 'k'; key++)
            await cluster.Client.SplitAsync($"{key}");
        await Eventually.TrueAsync(
            async () =>
            {
                var leaders = new List<int>();
                foreach (var node in cluster.Running)
                    leaders.Add((await node.PeersAsync()).Count(p => p.Leader?.Id == p.Self.Id));
                return leaders.Order().SequenceEqual([3, 3, 4]);
            },
            "each store leads a third of the regions"
        );
        await using var load = new WriteLoad(cluster.Client);
        await load.ProgressAsync(50);
        await load.StopAsync();
        await load.EveryAcknowledgedWriteIsThereAsync();
    }

    /// <summary>A probe that is dated one second back looks like a slow round trip.</summary>
    [Theory]
    [Trait("Tier", "Full")]
    [InlineData(true)]
    [InlineData(false)]
    public async Task Snapshot_is_no_faster_than_its_sender_and_its_receiver_allow(bool limitsSender)
    {
        const string Limit = "\ntikv.snapshot.max-rate = 100000";
        await using var cluster = await TestCluster.StartAsync(1, "tikv.storage.snapshot-chunk-size = 50000");
        cluster.Node(1).Config += limitsSender ? Limit : "";
        var receiver = await cluster.AddSecondAsync(mayRunPd: false);
        receiver.Config += limitsSender ? "" : Limit;
        for (var i = 0; i < 40; i++)
            await cluster.Client.PutAsync($"{i}", Random.Shared.GetHexString(10_000));
        cluster.Node(2).Start();
        var watch = Stopwatch.StartNew();
        var times = new ConcurrentQueue<TimeSpan>();
        cluster.Node(2).Tikv.FailPoints.Set(FailPoints.StagingBegun, () => times.Enqueue(watch.Elapsed));
        cluster.Node(2).Tikv.FailPoints.Set(FailPoints.SnapshotStaged, () => times.Enqueue(watch.Elapsed));
        await Eventually.TrueAsync(
            async () =>
                (
                    await cluster.Client.AskPdAsync<ChangeSettingResponse>(
                        new ChangeSettingRequest { Name = "max-replicas", Value = "2" }
                    )
                )
                    .Header
                    .Error
                    is null,
            "PD wants a replica on the new store"
        );
        await Eventually.TrueAsync(
            () => cluster.Node(2).Checksums().Values.Any(c => c.Sum.TotalBytes > 400_000),
            "the new store has the data"
        );
        Assert.InRange(times.Last() - times.First(), TimeSpan.FromSeconds(3), TimeSpan.MaxValue);
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Store_that_is_down_for_too_long_is_replaced_without_an_administrator()
    {
        await using var cluster = await TestCluster.StartAsync(
            4,
            "tikv.pd { store-disconnect-time = 3s, max-store-down-time = 5s }",
            later: 1
        );
        await using var load = new WriteLoad(cluster.Client);
        await load.ProgressAsync(50);
        await cluster.Client.SplitAsync("h");
        await cluster.Node(3).StopAsync();
        cluster.Node(4).Start();
        await Eventually.TrueAsync(
            async () =>
                (await cluster.Node(4).PeersAsync()).Count(p =>
                    p.Region.Peers.Count == 3 && p.Region.Peers.All(q => q.Role == Protocol.Metapb.PeerRole.Voter)
                ) == 2,
            "the new store has the replicas of the dead one"
        );
        await load.ProgressAsync(50);
        await load.StopAsync();
        await cluster.AllReplicasAreEqualAsync();
        await load.EveryAcknowledgedWriteIsThereAsync();
    }
}
