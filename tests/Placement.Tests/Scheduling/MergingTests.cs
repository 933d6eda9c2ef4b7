using TiKvActors.Placement.Tables;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Placement.Tests.Scheduling;

/// <summary>PD merges small regions by itself.</summary>
public sealed class MergingTests
{
    private const string ThreeStores = """
        store 1
        store 2
        store 3

        """;

    private static readonly SchedulingConfig _atOnce = new() { SplitMergeInterval = TimeSpan.Zero };

    private static string Why(SimulatedCluster cluster, int region) =>
        cluster.Ask<ExplainRegionResponse>(new ExplainRegionRequest { Header = cluster.Header, RegionId = cluster.RegionIds[region] })
            .Findings.Single(f => f.Kind == "merge-region").Conclusion;

    [Fact]
    public void Empty_regions_merge_into_one_after_the_interval()
    {
        var cluster = new SimulatedCluster($"{ThreeStores} region 1 2 3 times=30");
        cluster.Run(TimeSpan.FromMinutes(59));
        Assert.Equal(30, cluster.RegionIds.Length);
        Assert.Contains("until it has run for split-merge-interval", Why(cluster, 0));
        cluster.Run(TimeSpan.FromMinutes(10));
        Assert.Single(cluster.RegionIds);
        Assert.All(cluster.Operators, o => Assert.Equal(("merge-region", OperatorStatus.Success), (o.Kind, o.Status)));
    }

    [Fact]
    public void Region_merges_into_its_smaller_neighbour()
    {
        var cluster = new SimulatedCluster(
            $"""
            {ThreeStores}
            region 1 2 3 size=40
            region 1 2 3 size=20
            region 1 2 3 size=30
            """,
            _atOnce);
        var (first, third) = (cluster.RegionIds[0], cluster.RegionIds[2]);
        Assert.Equal($"the region merges into region {third}, if no other regions come first", Why(cluster, 1));
        Assert.Contains("the region is not small", Why(cluster, 0));
        cluster.Run(TimeSpan.FromMinutes(1));
        Assert.Equal([first, third], cluster.RegionIds);
    }

    [Fact]
    public void Region_does_not_merge_if_it_would_soon_be_split_again()
    {
        var cluster = new SimulatedCluster(
            $"""
            {ThreeStores}
            region 1 2 3 size=60
            region 1 2 3 size=19
            region 1 2 3 size=54
            """,
            _atOnce);
        cluster.Run(TimeSpan.FromMinutes(10));
        Assert.Equal(3, cluster.RegionIds.Length);
        Assert.Contains("it would soon be split again", Why(cluster, 1));
    }

    [Fact]
    public void Regions_move_to_the_same_stores_before_they_merge()
    {
        var cluster = new SimulatedCluster(
            """
            store 1
            store 2
            store 3
            store 4
            store 5
            region 1 2 3 size=5
            region 3 4 5 size=50
            """,
            _atOnce);
        cluster.Run(TimeSpan.FromMinutes(1));
        Assert.Equal("3 4 5", cluster.Regions);
    }

    [Fact]
    public void Split_regions_stay_apart_for_the_interval()
    {
        var cluster = new SimulatedCluster($"{ThreeStores} region 1 2 3 times=2");
        cluster.Run(TimeSpan.FromMinutes(50));
        var region = cluster.Ask<ListRegionsResponse>(new ListRegionsRequest { Header = cluster.Header }).Regions[1].Region;
        cluster.Ask<AskBatchSplitResponse>(new AskBatchSplitRequest { Header = cluster.Header, Region = region, SplitCount = 1 });
        cluster.Run(TimeSpan.FromMinutes(59));
        Assert.Equal(2, cluster.RegionIds.Length);
        Assert.Contains("it was split, or could not merge, less than split-merge-interval ago", Why(cluster, 0));
        cluster.Run(TimeSpan.FromMinutes(2));
        Assert.Single(cluster.RegionIds);
    }

    [Fact]
    public void Nothing_merges_soon_after_a_restart_of_PD()
    {
        var cluster = new SimulatedCluster($"{ThreeStores} region 1 2 3 times=2");
        cluster.Run(TimeSpan.FromMinutes(50));
        cluster.RestartPd();
        cluster.Run(TimeSpan.FromMinutes(59));
        Assert.Equal(2, cluster.RegionIds.Length);
        cluster.Run(TimeSpan.FromMinutes(2));
        Assert.Single(cluster.RegionIds);
    }

    [Theory]
    [InlineData("reads=5")]
    [InlineData("writes=5")]
    public void Busy_regions_do_not_merge(string load)
    {
        var cluster = new SimulatedCluster(
            $"""
            {ThreeStores}
            region 1 2 3
            region 1 2 3 {load}
            """,
            _atOnce);
        cluster.Run(TimeSpan.FromMinutes(10));
        Assert.Equal(2, cluster.RegionIds.Length);
        Assert.EndsWith("it is busy", Why(cluster, 1), StringComparison.Ordinal);
    }

    [Fact]
    public void Regions_with_a_silent_replica_do_not_merge()
    {
        var cluster = new SimulatedCluster($"{ThreeStores} region 1 2 3 times=2", new SchedulingConfig { SplitMergeInterval = TimeSpan.FromMinutes(5) });
        cluster.Kill(3);
        cluster.Run(TimeSpan.FromMinutes(20));
        Assert.Equal(2, cluster.RegionIds.Length);
        Assert.EndsWith("store 3 is not up", Why(cluster, 0), StringComparison.Ordinal);
    }

    [Fact]
    public void Merge_that_was_rolled_back_is_not_tried_again_at_once()
    {
        var cluster = new SimulatedCluster($"{ThreeStores} region 1 2 3 times=2", new SchedulingConfig { SplitMergeInterval = TimeSpan.FromMinutes(5) })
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

    [Fact]
    public void Random_merge_ignores_size_load_and_the_interval()
    {
        var cluster = new SimulatedCluster(
            $"""
            {ThreeStores}
            store 4
            region 1 2 3 size=90 times=5
            region 2 3 4 size=90 writes=5 times=5
            """,
            null, "random-merge");
        cluster.Run(TimeSpan.FromMinutes(5));
        Assert.Equal(3, Assert.Single(cluster.Regions.Split(", ")).Split(' ').Length);
        Assert.Equal(Enumerable.Repeat(("random-merge", OperatorStatus.Success), 9), cluster.Operators.Select(o => (o.Kind, o.Status)));
    }

    [Fact]
    public void Random_merge_waits_for_a_silent_replica()
    {
        var cluster = new SimulatedCluster($"{ThreeStores} region 1 2 3 times=2");
        cluster.Kill(3);
        cluster.Run(TimeSpan.FromMinutes(1));
        cluster.Ask<ChangeSchedulerResponse>(
            new ChangeSchedulerRequest { Header = cluster.Header, Scheduler = new Scheduler { Name = "random-merge" }, Change = SchedulerChange.Add });
        cluster.Run(TimeSpan.FromMinutes(1));
        Assert.Empty(cluster.Operators);
        cluster.StartStore(3);
        cluster.Run(TimeSpan.FromMinutes(1));
        Assert.Single(cluster.RegionIds);
    }

    [Fact]
    public void Administrator_can_turn_merges_off()
    {
        var cluster = new SimulatedCluster($"{ThreeStores} region 1 2 3 times=2", _atOnce);
        Change("merge-schedule-limit", "0");
        cluster.Run(TimeSpan.FromMinutes(1));
        Assert.Equal(2, cluster.RegionIds.Length);
        Assert.Contains("merge-schedule-limit is 0", Why(cluster, 0));
        Change("merge-schedule-limit", "1");
        Change("max-merge-region-size", "0B");
        Change("split-merge-interval", "0s");
        cluster.Run(TimeSpan.FromMinutes(1));
        Assert.Single(cluster.RegionIds);

        void Change(string name, string value) => Assert.Null(cluster.Ask<ChangeSettingResponse>(
            new ChangeSettingRequest { Header = cluster.Header, Name = name, Value = value }).Header.Error);
    }
}
