using TiKvActors.Placement.Tables;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Placement.Tests.Scheduling;

/// <summary>
/// Tests the merges that PD starts on its own. The simple cases are in <c>testdata/scheduling/merge.txt</c>.
/// </summary>
public sealed class MergingTests
{
    private const string ThreeStores = """
        store 1
        store 2
        store 3

        """;

    private static readonly SchedulingConfig _atOnce = new() { SplitMergeInterval = TimeSpan.Zero };

    private static string Explain(SimulatedCluster cluster, int region) =>
        cluster
            .Ask<ExplainRegionResponse>(
                new ExplainRegionRequest { Header = cluster.Header, RegionId = cluster.RegionIds[region] }
            )
            .Findings.Single(f => f.Kind == "merge-region")
            .Conclusion;

    [Fact]
    public void Split_regions_stay_apart_for_the_interval()
    {
        var cluster = new SimulatedCluster($"{ThreeStores} region 1 2 3 times=2");
        cluster.Run(TimeSpan.FromMinutes(50));
        var region = cluster
            .Ask<ListRegionsResponse>(new ListRegionsRequest { Header = cluster.Header })
            .Regions[1]
            .Region;
        cluster.Ask<AskBatchSplitResponse>(
            new AskBatchSplitRequest
            {
                Header = cluster.Header,
                Region = region,
                SplitCount = 1,
            }
        );
        cluster.Run(TimeSpan.FromMinutes(59));
        Assert.Equal(2, cluster.RegionIds.Length);
        Assert.Contains(
            "it was split or busy, or could not merge, less than split-merge-interval ago",
            Explain(cluster, 0)
        );
        cluster.Run(TimeSpan.FromMinutes(2));
        Assert.Single(cluster.RegionIds);
    }

    [Fact]
    public void Regions_stay_apart_between_bursts_of_load()
    {
        var cluster = new SimulatedCluster($"{ThreeStores} region 1 2 3 times=2");
        var id = cluster.RegionIds[0];
        for (var burst = 0; burst < 4; burst++)
        {
            cluster.SetReads(id, 5 << 20);
            cluster.Run(TimeSpan.FromMinutes(2)).SetReads(id, 0);
            Assert.Equal(2, cluster.Run(TimeSpan.FromMinutes(40)).RegionIds.Length);
        }

        Assert.Single(cluster.Run(TimeSpan.FromMinutes(40)).RegionIds);
    }

    [Fact]
    public void Smaller_region_moves_to_the_stores_of_the_larger_one()
    {
        var cluster = new SimulatedCluster(
            $"{ThreeStores}\nstore 4\nregion 1 2 3 size=50\nregion 2 3 4 size=5",
            _atOnce
        );
        Assert.Equal("1:1 2:1 3:1", cluster.Run(TimeSpan.FromMinutes(2)).Peers);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Paused_range_is_neither_merged_nor_balanced_until_its_pause_ends(bool isResumed)
    {
        var cluster = new SimulatedCluster($"{ThreeStores} region 1 2 3 times=30", _atOnce);
        var pause = new PausedRange { Id = "index", TtlSeconds = 300 };
        cluster.Ask<PauseRangesResponse>(new PauseRangesRequest { Header = cluster.Header, Pause = pause });
        cluster.Run(TimeSpan.FromMinutes(2));
        Assert.Equal(0, cluster.Steps);
        Assert.Contains("TiDB is writing an index", Explain(cluster, 0));

        if (isResumed)
            cluster.Ask<PauseRangesResponse>(new PauseRangesRequest { Header = cluster.Header, Resume = { pause.Id } });
        cluster.Run(TimeSpan.FromMinutes(isResumed ? 2 : 5));
        Assert.True(cluster.RegionIds.Length < 30);
    }

    [Fact]
    public void Merge_that_was_rolled_back_is_not_tried_again_immediately()
    {
        var cluster = new SimulatedCluster(
            $"{ThreeStores} region 1 2 3 times=2",
            new SchedulingConfig { SplitMergeInterval = TimeSpan.FromMinutes(5) }
        )
        {
            RollsBackMerges = true,
        };
        cluster.Run(TimeSpan.FromMinutes(9));
        Assert.InRange(cluster.Steps, 1, 2);
        Assert.All(cluster.Operators, o => Assert.Equal(OperatorStatus.Cancel, o.Status));
        cluster.RollsBackMerges = false;
        cluster.Run(TimeSpan.FromMinutes(2));
        Assert.Single(cluster.RegionIds);
    }

    [Fact]
    public void Merges_that_run_at_the_same_time_share_no_region_and_stay_within_the_limit()
    {
        var cluster = new SimulatedCluster($"{ThreeStores} region 1 2 3 times=30", _atOnce) { LosesSteps = true };
        cluster.Run(TimeSpan.FromMinutes(1));
        var merges = cluster.Operators;
        Assert.Equal(8, merges.Count);
        Assert.Equal(16, merges.SelectMany(o => new[] { o.RegionId, o.MergeIntoRegionId }).Distinct().Count());
    }
}
