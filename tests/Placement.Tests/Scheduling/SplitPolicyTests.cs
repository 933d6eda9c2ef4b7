using TiKvActors.Placement.Schedulers;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Placement.Tests.Scheduling;

public class SplitPolicyTests
{
    private const string ThreeStores = """
        split-size auto
        store 1
        store 2
        store 3
        """;

    private static readonly TimeSpan _minutes = TimeSpan.FromMinutes(5);

    [Fact]
    public void Region_stays_whole_while_every_store_has_all_data()
    {
        var cluster = Start("region 1 2 3 size=3500").Run(_minutes);
        Assert.Equal([3500ul], cluster.Sizes);
        Assert.Equal(4L << 30, SplitBytesOf(cluster));
    }

    [Fact]
    public void Region_of_a_lone_node_stays_whole()
    {
        var cluster = new SimulatedCluster("split-size auto\nstore 1\nregion 1 size=3500").Run(_minutes);
        Assert.Equal([3500ul], cluster.Sizes);
    }

    [Theory]
    [InlineData(150, 1)]
    [InlineData(800, 9)]
    public void Quiet_regions_merge_while_they_are_well_below_the_limit(int size, int regions)
    {
        var cluster = Start($"region 1 2 3 size={size} times=9").Run(TimeSpan.FromHours(2));
        Assert.Equal(regions, cluster.Sizes.Length);
    }

    [Fact]
    public void Regions_stay_apart_while_a_store_is_down()
    {
        var cluster = Start("store 4\nregion 1 2 3 size=200 times=16").Run(TimeSpan.FromHours(2));
        cluster.Kill(4);
        Assert.Equal("1:16 2:16 3:16", cluster.Run(TimeSpan.FromHours(3)).Peers);
    }

    [Fact]
    public void Fourth_store_gets_its_share_of_a_single_region()
    {
        var cluster = Start("region 1 2 3 size=3200").Run(_minutes);
        cluster.StartStore(4);
        cluster.Run(_minutes);
        Assert.Equal("1:12 2:12 3:12 4:12", cluster.Peers);

        var steps = cluster.Steps;
        cluster.Run(TimeSpan.FromHours(3));
        Assert.Equal(16, cluster.Sizes.Length);
        Assert.Equal(steps, cluster.Steps);
    }

    [Fact]
    public void Large_region_moves_only_in_parts()
    {
        var cluster = Start("region 1 2 3 size=3200 times=2");
        cluster.LosesSteps = true;
        cluster.StartStore(4);
        cluster.Run(_minutes);
        Assert.DoesNotContain(cluster.Operators, o => o.Kind == BalanceRegion.Name);
    }

    [Fact]
    public void Replacement_of_a_lost_store_splits_nothing()
    {
        var cluster = Start("region 1 2 3 size=3200").Run(_minutes);
        cluster.Kill(3);
        cluster.Run(TimeSpan.FromMinutes(1));
        cluster.StartStore(4);
        cluster.Run(TimeSpan.FromHours(1));
        Assert.Equal("1:1 2:1 4:1", cluster.Peers);
    }

    [Fact]
    public void Regions_grow_with_the_stores_and_survive_a_restart_of_pd()
    {
        var cluster = Start("store 4\nregion 1 2 3 size=3000 times=16").Run(_minutes);
        cluster.RestartPd();
        cluster.Run(_minutes);
        Assert.Equal("1:12 2:12 3:12 4:12", cluster.Peers);
    }

    [Fact]
    public void Small_disk_keeps_regions_small()
    {
        var cluster = Start("region 1 2 3 size=1600");
        var stats = new StoreStats { StoreId = 2, FollowsSplitSize = true };
        stats.Capacity = stats.Available = 10UL << 30;
        cluster.Set(2, stats);
        Assert.Equal([400ul, 400, 400, 400], cluster.Run(_minutes).Sizes);
    }

    [Fact]
    public void Tidb_gets_small_regions()
    {
        var cluster = Start("region 1 2 3 size=800");
        cluster.StartTidb();
        Assert.Equal([200ul, 200, 200, 200], cluster.Run(_minutes).Sizes);
    }

    [Fact]
    public void Regions_stay_small_while_the_cluster_can_be_downgraded() =>
        Assert.Equal([200ul, 200, 200, 200], Start("version 1\nregion 1 2 3 size=800").Run(_minutes).Sizes);

    [Fact]
    public void Store_with_its_own_split_size_keeps_it_and_is_balanced()
    {
        var cluster = Start("store 4\nregion 1 2 3 size=1000 times=4");
        for (var id = 1ul; id <= 4; id++)
            cluster.Set(id, new StoreStats { StoreId = id });
        Assert.Equal("1:3 2:3 3:3 4:3", cluster.Run(_minutes).Peers);
    }

    [Theory]
    [InlineData("reads")]
    [InlineData("writes")]
    public void Region_that_keeps_its_leader_busy_is_split_once_and_led_by_two_stores(string load)
    {
        var cluster = Start($"region 1 2 3 size=1000 {load}=10");
        RunWithCpu(cluster, percentPerMegabyte: 10);
        Assert.Equal(2, cluster.Sizes.Length);
        Assert.Equal(2, cluster.Leaders.Split(' ').Length);
    }

    [Fact]
    public void Region_stays_whole_on_a_machine_that_copes_with_the_same_load()
    {
        var cluster = Start("region 1 2 3 size=1000 reads=10");
        RunWithCpu(cluster, percentPerMegabyte: 5);
        Assert.Single(cluster.Sizes);
    }

    [Fact]
    public void Regions_stay_whole_if_no_store_is_idle()
    {
        var cluster = Start(
            "region 1 2 3 size=900 reads=10\nregion 2 1 3 size=900 reads=6\nregion 3 1 2 size=900 reads=6"
        );
        RunWithCpu(cluster, percentPerMegabyte: 10);
        Assert.Equal(3, cluster.Sizes.Length);
    }

    [Fact]
    public void Move_of_a_large_region_may_take_longer()
    {
        var cluster = Start("store 4\nregion 1 2 3 size=3000 times=16");
        cluster.Lagging.Add(4);
        cluster.Run(TimeSpan.FromMinutes(30));
        Assert.NotEmpty(cluster.Operators);
        Assert.DoesNotContain(cluster.Operators, o => o.Status == OperatorStatus.Timeout);
    }

    private static SimulatedCluster Start(string regions) =>
        new($"{ThreeStores}\n{regions}", null, BalanceRegion.Name, BalanceLeader.Name, HotRegionScheduler.Reads);

    private static long SplitBytesOf(SimulatedCluster cluster) =>
        cluster.Ask<GetClusterIdentityResponse>(new GetClusterIdentityRequest()).SplitBytes;

    private static void RunWithCpu(SimulatedCluster cluster, double percentPerMegabyte)
    {
        for (var i = 0; i < 60; i++)
        {
            cluster.UpdateCpu(percentPerMegabyte);
            cluster.Run(TimeSpan.FromSeconds(10));
        }
    }
}
