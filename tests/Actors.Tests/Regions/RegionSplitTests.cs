using System.Text;
using Akka.Actor;
using TiKvActors.Actors.Tests.Harness;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Pdpb;
using TiKvActors.Storage;

namespace TiKvActors.Actors.Tests.Regions;

/// <summary>Regions that split on their own, on real nodes.</summary>
public sealed class RegionSplitTests
{
    private const int SplitSize = 4 << 20;
    private const string Config = "tikv.region.split-size = 4 MiB";

    /// <summary>
    /// Writes continue during a split, so one split that is slow for any reason lets its region grow further. The
    /// median shows whether splits begin in time.
    /// </summary>
    [Theory]
    [Trait("Tier", "Full")]
    [InlineData(true)]
    [InlineData(false)]
    public async Task Regions_that_grow_as_fast_as_they_can_are_split_before_one_and_a_half_times_the_split_size(
        bool isSequential
    )
    {
        const int values = 8_000,
            valueBytes = 5_000;
        await using var cluster = await TestCluster.StartAsync(1, Config);
        await using var tikv = await ActorClient.ConnectAsync($"127.0.0.1:{cluster.Node(1).Port}");
        var beforeSplits = new List<long>();
        using var isWritten = new CancellationTokenSource();
        var watching = Task.Run(() =>
        {
            var before = Sizes(cluster.Node(1));
            while (!isWritten.IsCancellationRequested)
            {
                var sizes = Sizes(cluster.Node(1));
                if (sizes.Count > before.Count)
                    beforeSplits.Add(before.Max());
                before = sizes;
            }
        });
        var order = Enumerable.Range(0, values).ToArray();
        if (!isSequential)
            new Random(1).Shuffle(order);
        await Parallel.ForEachAsync(order, new ParallelOptions { MaxDegreeOfParallelism = 64 }, async (i, _) =>
            await tikv.Raw.PutAsync(Encoding.ASCII.GetBytes($"{i:000000}"), new byte[valueBytes])
        );
        await isWritten.CancelAsync();
        await watching;
        Assert.InRange(beforeSplits.Max(), SplitSize * 3 / 4, long.MaxValue);
        Assert.InRange(beforeSplits.Order().ElementAt(beforeSplits.Count / 2), 0, SplitSize * 3 / 2);
        Assert.InRange(
            Sizes(cluster.Node(1)).Count,
            values / (SplitSize / valueBytes),
            3 * values / (SplitSize / valueBytes)
        );
    }

    /// <summary>
    /// Nothing is written after the restart, so that only the new leader's own measurement can find the region.
    /// </summary>
    [Fact]
    public async Task Region_that_is_too_large_is_split_after_a_restart()
    {
        await using var cluster = await TestCluster.StartAsync(1);
        await using (var tikv = await ActorClient.ConnectAsync($"127.0.0.1:{cluster.Node(1).Port}"))
        {
            await tikv.Transactions.RunAsync(async transaction =>
            {
                for (var i = 0; i < 2_000; i++)
                    await transaction.PutAsync(Encoding.ASCII.GetBytes($"{i:000000}"), new byte[5_000]);
            });
        }

        var node = cluster.Node(1);
        Assert.Single(Sizes(node));
        await node.StopAsync();
        node.Config = $"{Config}\n{node.Config}";
        node.Start();
        await Eventually.TrueAsync(
            () => Sizes(node) is { Count: >= 4 } sizes && sizes.Max() < SplitSize,
            "the region is split into parts"
        );
    }

    /// <summary>Only <c>hot-read</c> runs, so it is the load that moves a leader, not the number of leaders.</summary>
    [Fact]
    [Trait("Tier", "Full")]
    public async Task Zipfian_hot_spot_is_split_where_the_reads_are_and_spread_over_the_stores()
    {
        await using var cluster = await TestCluster.StartAsync(
            3,
            "tikv.region.split-qps = 50, tikv.pd.schedulers = [hot-read]"
        );
        await using var tikv = await ActorClient.ConnectAsync($"127.0.0.1:{cluster.Node(1).Port}");
        var keys = Enumerable.Range(0, 1000).Select(i => Encoding.ASCII.GetBytes($"{i:000}")).ToList();
        // Large values make the load count as high for PD even on a busy machine.
        await tikv.Raw.BatchPutAsync([.. keys.Select(key => new Client.RawKeyValue(key, new byte[4_000]))]);
        using var isSpread = new CancellationTokenSource();
        var readers = Enumerable
            .Range(0, 4)
            .Select(async _ =>
            {
                while (!isSpread.IsCancellationRequested)
                    await tikv.Raw.GetAsync(keys[(int)Math.Pow(keys.Count, Random.Shared.NextDouble()) - 1]);
            })
            .ToList();
        var regions = await Eventually.NotNullAsync(
            async () => await cluster.Client.RegionsAsync() is { Count: > 1 } parts ? parts : null,
            "the region is split"
        );
        // Half of the reads are for the first 31 keys.
        Assert.Contains(regions, r =>
            KeyRanges.Compare(r.Region_.StartKey, TestClient.RegionKey("010")) > 0
            && KeyRanges.Compare(r.Region_.StartKey, TestClient.RegionKey("100")) < 0
        );
        await Eventually.TrueAsync(
            () => cluster.Running.Count(n => n.Tikv.Counters.Leaders > 0) > 1,
            "another store leads a part"
        );
        await isSpread.CancelAsync();
        await Task.WhenAll(readers);
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Region_whose_scans_take_long_is_split()
    {
        await using var cluster = await TestCluster.StartAsync(1, "tikv.region.split-scan-time = 1ms");
        await using var tikv = await ActorClient.ConnectAsync($"127.0.0.1:{cluster.Node(1).Port}");
        var keys = Enumerable.Range(0, 1000).Select(i => Encoding.ASCII.GetBytes($"{i:000}")).ToList();
        await tikv.Raw.BatchPutAsync([.. keys.Select(key => new Client.RawKeyValue(key, key))]);
        var isSplit = Eventually.TrueAsync(() => Sizes(cluster.Node(1)).Count > 1, "the region is split");
        while (!isSplit.IsCompleted)
            await tikv.Raw.ScanAsync(keys[Random.Shared.Next(keys.Count)], default).ToListAsync();
        await isSplit;
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Pd_learns_the_size_and_load_of_a_store()
    {
        await using var cluster = await TestCluster.StartAsync(1);
        var node = cluster.Node(1);
        await cluster.Client.PutAsync("a", "1");
        await cluster.Client.GetAsync("a");
        var written = 0ul;
        var read = 0ul;
        var last = await Eventually.NotNullAsync(
            async () =>
            {
                var stats = await StatsAsync(cluster);
                written = Math.Max(written, stats?.KeysWritten ?? 0);
                read = Math.Max(read, stats?.KeysRead ?? 0);
                return written > 0 && read > 0 ? stats : null;
            },
            "the store's heartbeats have its load"
        );
        Assert.InRange(last.Available, 1ul, last.Capacity);
        Assert.NotEqual(0u, last.StartTime);
        Assert.Equal(1ul, last.SlowScore);
        Assert.Equal(1u, last.RegionCount);
    }

    [Fact]
    public async Task Store_without_free_space_refuses_new_data_accepts_deletions_and_tells_PD()
    {
        await using var cluster = await TestCluster.StartAsync(1, "tikv.disk.reserve = 1000000 GiB");
        var put = new RawPutRequest { Key = TestClient.Key("a"), Value = TestClient.Key("a") };
        await Eventually.TrueAsync(
            async () => (await cluster.Client.AskAsync<RawPutResponse>(put))?.RegionError?.DiskFull is not null,
            "the write is refused"
        );
        var delete = await cluster.Client.SendAsync<RawDeleteResponse>(() =>
            new RawDeleteRequest { Key = TestClient.Key("a") }
        );
        Assert.Null(delete.RegionError);
        var stats = await Eventually.NotNullAsync(
            async () => await StatsAsync(cluster) is { Capacity: > 0 } known ? known : null,
            "PD knows the disk"
        );
        Assert.Equal(0ul, stats.Available);
    }

    /// <returns>The newest heartbeat of the first node's store that PD has; null if none.</returns>
    private static async Task<StoreStats?> StatsAsync(TestCluster cluster)
    {
        var node = cluster.Node(1);
        var header = new RequestHeader { ClusterId = node.Tikv.Store!.ClusterId };
        return (
            await cluster
                .Client.Selection(node, "pd")
                .Ask<GetStoreResponse>(
                    new GetStoreRequest { Header = header, StoreId = node.StoreId },
                    TimeSpan.FromSeconds(5)
                )
        ).Stats;
    }

    /// <summary>Returns the sizes of all regions, calculated from their rows.</summary>
    private static List<long> Sizes(TestNode node)
    {
        if (node.Tikv.Engines is not { } engines)
            return [];
        using var snapshot = engines.Data.NewSnapshot();
        var sizes = new List<long>();
        foreach (var id in engines.Data.ReadRegionStates().Select(s => s.Region.Id).Where(id => id != MetaRegion.Id))
        {
            if (snapshot.ReadRegionState(id) is { State: Protocol.RaftServerpb.PeerState.Normal, Region: var region })
                sizes.Add((long)snapshot.Checksum(region.StartKey.Span, region.EndKey.Span).TotalBytes);
        }

        return sizes;
    }
}
