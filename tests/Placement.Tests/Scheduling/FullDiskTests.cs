using TiKvActors.Placement.Tables;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Placement.Tests.Scheduling;

/// <summary>A store whose disk is full takes no new replicas.</summary>
public sealed class FullDiskTests
{
    private const string FourStores = """
        store 1
        store 2
        store 3
        store 4

        """;

    private const string SmallAndLargeRegion = $"""
        {FourStores}
        region 1 2 3 size=5
        region 1 2 4 size=50
        """;

    private const string Reason =
        "the disk of store 4 is full, so it takes no new replicas: free some space there, or use another store";

    private static void SetAvailable(SimulatedCluster cluster, ulong available, ulong storeId = 4) =>
        cluster.Set(
            storeId,
            new StoreStats
            {
                StoreId = storeId,
                Capacity = 1000,
                Available = available,
            }
        );

    private static string? Refusal(SimulatedCluster cluster, AddOperatorRequest request)
    {
        request.Header = cluster.Header;
        request.RegionId = cluster.RegionIds[0];
        return cluster.Ask<AddOperatorResponse>(request).Header.Error?.Message;
    }

    private static string Explain(SimulatedCluster cluster, string kind) =>
        cluster
            .Ask<ExplainRegionResponse>(
                new ExplainRegionRequest { Header = cluster.Header, RegionId = cluster.RegionIds[0] }
            )
            .Findings.Single(f => f.Kind == kind)
            .Conclusion;

    [Fact]
    public void Repair_waits_until_the_only_free_store_has_space()
    {
        var cluster = new SimulatedCluster($"{FourStores} region 1 2 3");
        SetAvailable(cluster, 0);
        cluster.Kill(3);
        cluster.Run(TimeSpan.FromHours(1));
        Assert.Equal("1 2 3", cluster.Regions);
        Assert.Contains(Reason, Explain(cluster, "replicas"));
        SetAvailable(cluster, 500);
        cluster.Run(TimeSpan.FromMinutes(1));
        Assert.Equal("1 2 4", cluster.Regions);
    }

    [Fact]
    public void Merge_waits_until_the_stores_of_the_neighbour_have_space()
    {
        var cluster = new SimulatedCluster(
            SmallAndLargeRegion,
            new SchedulingConfig { SplitMergeInterval = TimeSpan.Zero }
        );
        SetAvailable(cluster, 0);
        cluster.Run(TimeSpan.FromMinutes(1));
        Assert.Empty(cluster.Operators);
        Assert.Contains(Reason, Explain(cluster, "merge-region"));
        SetAvailable(cluster, 500);
        cluster.Run(TimeSpan.FromMinutes(1));
        Assert.Equal("1 2 4", cluster.Regions);
    }

    [Fact]
    public void Regions_merge_on_a_full_store_that_has_both_of_them()
    {
        var cluster = new SimulatedCluster(
            SmallAndLargeRegion,
            new SchedulingConfig { SplitMergeInterval = TimeSpan.Zero }
        );
        SetAvailable(cluster, 0, storeId: 2);
        cluster.Run(TimeSpan.FromMinutes(1));
        Assert.Equal("1 2 4", cluster.Regions);
    }

    [Fact]
    public void Administrator_cannot_move_or_merge_a_region_onto_a_full_store()
    {
        var cluster = new SimulatedCluster(SmallAndLargeRegion);
        SetAvailable(cluster, 0);
        Assert.Equal(Reason, Refusal(cluster, new AddOperatorRequest { FromStoreId = 3, ToStoreId = 4 }));
        Assert.Contains(Reason, Refusal(cluster, new AddOperatorRequest { MergeIntoRegionId = cluster.RegionIds[1] }));
        Assert.Empty(cluster.Operators);
    }

    [Theory]
    [InlineData(10, 1, true)]
    [InlineData(10, 11, false)]
    [InlineData(4, 1, false)]
    public void Store_on_a_nearly_full_disk_gets_peers_while_it_has_ample_space(
        ulong availableGiB,
        ulong usedGiB,
        bool getsPeers
    )
    {
        var cluster = new SimulatedCluster($"{FourStores} region 1 2 3 times=4", new SchedulingConfig());
        var stats = new StoreStats
        {
            StoreId = 4,
            Capacity = 1000UL << 30,
            Available = availableGiB << 30,
            UsedSize = usedGiB << 30,
        };
        cluster.Set(4, stats);
        cluster.Ask<ScatterRegionResponse>(
            new ScatterRegionRequest { Header = cluster.Header, RegionsId = { cluster.RegionIds } }
        );
        Assert.Equal(getsPeers, cluster.Regions.Contains('4'));
    }

    [Theory]
    [InlineData(0, false)]
    [InlineData(500, true)]
    public void Scatter_skips_a_full_store_whatever_the_low_space_ratio(ulong available, bool getsPeers)
    {
        var cluster = new SimulatedCluster(
            $"{FourStores} region 1 2 3 times=4",
            new SchedulingConfig { LowSpaceRatio = 1 }
        );
        SetAvailable(cluster, available);
        cluster.Ask<ScatterRegionResponse>(
            new ScatterRegionRequest { Header = cluster.Header, RegionsId = { cluster.RegionIds } }
        );
        Assert.Equal(getsPeers, cluster.Regions.Contains('4'));
        Assert.Equal(4, cluster.Operators.Count(o => o.Status == OperatorStatus.Success));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Operator_is_cancelled_if_the_disk_fills_up_before_the_replica_is_added(bool merges)
    {
        var cluster = new SimulatedCluster(SmallAndLargeRegion) { LosesSteps = true };
        Assert.Null(
            Refusal(
                cluster,
                merges ? new() { MergeIntoRegionId = cluster.RegionIds[1] } : new() { FromStoreId = 3, ToStoreId = 4 }
            )
        );
        SetAvailable(cluster, 0);
        cluster.LosesSteps = false;
        cluster.Run(TimeSpan.FromMinutes(1));
        Assert.Equal("1 2 3, 1 2 4", cluster.Regions);
        var ended = Assert.Single(cluster.Operators);
        Assert.Equal((OperatorStatus.Cancel, Reason), (ended.Status, ended.Detail));
    }

    [Fact]
    public void Replica_that_lags_on_a_full_store_moves_to_a_store_with_room()
    {
        var cluster = new SimulatedCluster(FourStores + "region 1 2 3");
        cluster.Lagging.Add(3);
        SetAvailable(cluster, 0, storeId: 3);

        cluster.Run(TimeSpan.FromMinutes(1));

        Assert.Equal("1 2 4", cluster.Regions);
    }
}
