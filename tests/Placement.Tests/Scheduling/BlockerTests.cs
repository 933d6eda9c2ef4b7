using TiKvActors.Placement.Tables;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Placement.Tests.Scheduling;

/// <summary>Only what matters keeps PD from a move, and PD names the real obstacle.</summary>
public sealed class BlockerTests
{
    private const string ThreeStores = "store 1\nstore 2\nstore 3\n";
    private const string FourStores = $"{ThreeStores}store 4\n";
    private const string ThreeZones = "store 1 zone=a\nstore 2 zone=b\nstore 3 zone=c\nstore 4 zone=b\nregion 1 2 3";

    private static readonly SchedulingConfig _isolated = new() { LocationLabels = ["zone"], IsolationLevel = "zone" };
    private static readonly TimeSpan _minute = TimeSpan.FromMinutes(1);

    // ---- Leaders

    [Theory]
    [InlineData("evict-leader", 1, 1, "2:6")]
    [InlineData("evict-leader", 1, 40, "2:6")]
    [InlineData("grant-leader", 2, 40, "2:6")]
    [InlineData("balance-leader", 0, 40, "1:3 2:3")]
    [InlineData("scatter-range", 0, 40, "1:3 2:3")]
    public void Leaders_move_while_another_store_is_silent(
        string scheduler,
        ulong storeId,
        int silentMinutes,
        string leaders
    )
    {
        var cluster = WithoutStore3("region 1 2 3 times=6", silentMinutes);
        Add(cluster, scheduler, storeId);
        Assert.Equal(leaders, cluster.Run(_minute).Leaders);
    }

    [Fact]
    public void Busy_leaders_move_while_another_store_is_down()
    {
        var cluster = WithoutStore3("region 1 2 3 reads=30 times=2", 40);
        Add(cluster, "hot-read");
        Assert.Equal("1:1 2:1", cluster.Run(_minute * 5).Leaders);
    }

    [Fact]
    public void Scattered_regions_get_no_leader_on_a_silent_store()
    {
        var cluster = WithoutStore3("region 1 2 3 times=6", 1);
        foreach (var id in cluster.RegionIds)
            Assert.Null(
                Refusal<AddOperatorResponse>(cluster, new AddOperatorRequest { RegionId = id, Scatter = true })
            );
        Assert.Equal("1:3 2:3", cluster.Leaders);
    }

    [Fact]
    public void Leader_is_evicted_while_a_repair_of_its_region_waits()
    {
        var cluster = new SimulatedCluster($"{FourStores}region 1 2 3") { Lagging = { 4 } };
        Assert.Null(Remove(cluster, 3));
        Assert.Contains("its new peer on store 4 has not caught up", WaitsFor(cluster.Run(_minute), 3));
        Add(cluster, "evict-leader", 1);
        Assert.Equal("2 1 3 4", cluster.Run(_minute).Regions);
        cluster.Lagging.Clear();
        Assert.Equal("2 1 4", cluster.Run(_minute).Regions);
    }

    [Fact]
    public void Only_balance_waits_for_the_reports_of_other_leaders()
    {
        var cluster = new SimulatedCluster(
            $"{FourStores}region 1 2 3 times=2\nregion 4 2 3 times=2",
            null,
            "balance-leader"
        );
        cluster.Silence(4);
        cluster.RestartPd();
        Add(cluster, "evict-leader", 1);
        Assert.DoesNotContain("1:", cluster.Run(_minute).Leaders);
        Assert.Contains("the leaders of only 2 of 4 regions have reported", Finding(cluster, "balance-leader"));
    }

    [Fact]
    public void Eviction_names_what_keeps_a_leader_on_its_store()
    {
        var cluster = WithoutStore3("region 1 2 3", 1);
        cluster.Lagging.Add(2);
        Add(cluster.Run(_minute), "evict-leader", 1);
        Assert.EndsWith(
            "store 2: its peer has not caught up; store 3: it is not up",
            Finding(cluster.Run(_minute), "evict-leader")
        );
        cluster.Lagging.Remove(2);
        Assert.Equal("store 1 leads no region", Finding(cluster.Run(_minute), "evict-leader"));
    }

    // ---- Findings

    [Theory]
    [InlineData("balance-leader", "not balanced: store 1 .* Region \\d+: store 2: its peer has not caught up")]
    [InlineData("balance-region", "not balanced: store 1 .* Region \\d+: its peer on store 2 has not caught up")]
    [InlineData(
        "scatter-range",
        "6 of the 6 regions of the range cannot move now. Region \\d+: its peer on store 2 has not caught up"
    )]
    [InlineData("hot-read", "^no region is busy$")]
    public void Scheduler_says_why_it_does_nothing(string scheduler, string finding)
    {
        var cluster = new SimulatedCluster($"{FourStores}region 1 2 3 size=50 times=6") { Lagging = { 2, 3 } };
        Add(cluster.Run(_minute), scheduler);
        Assert.Matches(finding, Finding(cluster.Run(_minute), scheduler));
    }

    [Fact]
    public void Balance_names_the_store_limit()
    {
        var cluster = new SimulatedCluster(
            $"{FourStores}region 1 2 3 size=50 times=20",
            new SchedulingConfig { StoreLimit = 1 },
            "balance-region"
        );
        Assert.EndsWith(
            "store 4 gets only 1 new peers per minute",
            Finding(cluster.Run(_minute / 2), "balance-region")
        );
    }

    [Fact]
    public void Scheduler_names_the_limit_that_turns_it_off()
    {
        var cluster = new SimulatedCluster(
            $"{ThreeStores}region 1 2 3",
            new SchedulingConfig { LeaderScheduleLimit = 0 }
        );
        Add(cluster, "evict-leader", 1);
        Assert.Equal(
            "it moves nothing, because leader-schedule-limit is 0",
            Finding(cluster.Run(_minute), "evict-leader")
        );
    }

    [Fact]
    public void Region_that_needs_a_repair_is_not_said_to_merge()
    {
        var cluster = new SimulatedCluster(
            $"{ThreeStores}region 1 2 3\nregion 1 2",
            new SchedulingConfig { SplitMergeInterval = TimeSpan.Zero, ReplicaScheduleLimit = 0 }
        );
        var error = cluster
            .Run(_minute)
            .Ask<ExplainRegionResponse>(
                new ExplainRegionRequest { Header = cluster.Header, RegionId = cluster.RegionIds[1] }
            );
        Assert.Equal(
            "the region does not merge: it has 2 of 3 voters",
            error.Findings.Single(f => f.Kind == "merge-region").Conclusion
        );
    }

    // ---- Removals

    [Fact]
    public void Only_store_of_a_zone_is_removed_once_another_one_can_replace_it()
    {
        var cluster = new SimulatedCluster(ThreeZones, _isolated);
        Assert.Matches("store 3 cannot be removed: .*isolation-level allows only one in each zone", Remove(cluster, 3));
        Assert.Null(Remove(cluster, 2));
        cluster.StartStore(5, "zone=c");
        Assert.Null(Remove(cluster, 3));
        Assert.Equal("1 4 5", cluster.Run(_minute).Regions);
    }

    [Fact]
    public void Removal_of_a_dead_store_names_the_isolation_level()
    {
        var cluster = new SimulatedCluster(ThreeZones, _isolated);
        cluster.Kill(3);
        // The region could not use this store even if it had space.
        cluster.Set(4, new StoreStats { StoreId = 4, Capacity = 1000 });
        Assert.Null(Remove(cluster.Run(_minute), 3));
        Assert.EndsWith(
            "allows only one in each zone: start a store in a zone that has none",
            WaitsFor(cluster.Run(_minute), 3)
        );
    }

    [Fact]
    public void Administrator_cannot_move_a_replica_into_the_zone_of_another()
    {
        var cluster = new SimulatedCluster(ThreeZones, _isolated);
        var move = new AddOperatorRequest
        {
            RegionId = cluster.RegionIds[0],
            FromStoreId = 3,
            ToStoreId = 4,
        };
        Assert.Contains("isolation-level allows only one in each zone", Refusal<AddOperatorResponse>(cluster, move));
        move.FromStoreId = 2;
        Assert.Null(Refusal<AddOperatorResponse>(cluster, move));
    }

    [Theory]
    [InlineData(0, 15, "PD repairs no regions, because replica-schedule-limit is 0")]
    [InlineData(64, 1, "store 4 gets only 1 new peers per minute")]
    public void Removal_names_the_limit_that_it_waits_for(int operators, double peersPerMinute, string reason)
    {
        var cluster = new SimulatedCluster(
            $"{FourStores}region 1 2 3 size=50 times=5",
            new SchedulingConfig { ReplicaScheduleLimit = operators, StoreLimit = peersPerMinute }
        );
        Assert.Null(Remove(cluster, 3));
        Assert.EndsWith(reason, WaitsFor(cluster.Run(_minute / 2), 3));
    }

    [Fact]
    public void Removal_names_a_region_without_a_majority()
    {
        var cluster = new SimulatedCluster($"{FourStores}region 1 2 3");
        cluster.Silence(1);
        cluster.Silence(2);
        Assert.Null(Remove(cluster.Run(_minute), 3));
        Assert.Contains("it has no majority while stores 1, 2 are unresponsive", WaitsFor(cluster.Run(_minute), 3));
    }

    [Fact]
    public void Check_of_a_removal_changes_nothing_and_says_if_no_store_can_take_a_replica()
    {
        var cluster = new SimulatedCluster($"{FourStores}region 1 2 3");
        var check = new RemoveStoreRequest
        {
            Header = cluster.Header,
            StoreId = 3,
            CheckOnly = true,
        };
        Assert.Empty(cluster.Ask<RemoveStoreResponse>(check).Obstacles);
        Assert.Equal("1 2 3", cluster.Run(_minute).Regions);
        cluster.Kill(4);
        Assert.StartsWith(
            "no store can take",
            Assert.Single(cluster.Run(_minute).Ask<RemoveStoreResponse>(check).Obstacles)
        );
    }

    [Fact]
    public void Check_of_a_transfer_begins_no_operator()
    {
        var cluster = new SimulatedCluster($"{ThreeStores}region 1 2 3");
        var check = new AddOperatorRequest
        {
            RegionId = cluster.RegionIds[0],
            LeaderStoreId = 2,
            CheckOnly = true,
        };
        Assert.Null(Refusal<AddOperatorResponse>(cluster, check));
        Assert.Equal("1:1", cluster.Run(_minute).Leaders);
    }

    [Theory]
    [InlineData("evict-leader")]
    [InlineData("grant-leader")]
    public void Scheduler_of_a_store_is_removed_with_it(string scheduler)
    {
        var cluster = new SimulatedCluster($"{FourStores}region 1 2 3");
        Add(cluster, scheduler, 2);
        Add(cluster, scheduler, 3);
        Assert.Null(Remove(cluster, 3));
        cluster.Run(_minute).RestartPd();
        var left = cluster.Ask<ListSchedulersResponse>(new ListSchedulersRequest { Header = cluster.Header });
        Assert.Equal([2ul], left.Schedulers.Select(status => status.Scheduler.StoreId));
    }

    // ---- Recovery

    [Theory]
    [InlineData("random-merge")]
    [InlineData(null)]
    public void Regions_do_not_merge_during_a_recovery(string? scheduler)
    {
        var cluster = new SimulatedCluster(
            $"{FourStores}region 1 2 3 times=2",
            new SchedulingConfig { SplitMergeInterval = _minute * (scheduler is null ? 1.5 : 60) }
        );
        cluster.Kill(4);
        cluster.Run(_minute);
        if (scheduler is not null)
            Add(cluster, scheduler);
        for (var second = 0; second < 60; second++)
        {
            Assert.Null(Refusal<RecoverRegionsResponse>(cluster, new RecoverRegionsRequest { StoreIds = { 4 } }));
            cluster.Run(TimeSpan.FromSeconds(1));
        }

        Assert.Empty(cluster.Operators);
        Assert.Single(cluster.Run(_minute).RegionIds);
    }

    private static SimulatedCluster WithoutStore3(string regions, int silentMinutes)
    {
        var cluster = new SimulatedCluster(ThreeStores + regions) { Lagging = { 3 } };
        cluster.Kill(3);
        return cluster.Run(_minute * silentMinutes);
    }

    private static string? Refusal<T>(SimulatedCluster cluster, IPdRequest request)
        where T : IPdResponse
    {
        request.Header = cluster.Header;
        return cluster.Ask<T>(request).Header.Error?.Message;
    }

    private static void Add(SimulatedCluster cluster, string scheduler, ulong storeId = 0) =>
        Assert.Null(
            Refusal<ChangeSchedulerResponse>(
                cluster,
                new ChangeSchedulerRequest
                {
                    Scheduler = new() { Name = scheduler, StoreId = storeId },
                }
            )
        );

    private static string? Remove(SimulatedCluster cluster, ulong storeId) =>
        Refusal<RemoveStoreResponse>(cluster, new RemoveStoreRequest { StoreId = storeId });

    private static string Finding(SimulatedCluster cluster, string scheduler) =>
        cluster
            .Ask<ListSchedulersResponse>(new ListSchedulersRequest { Header = cluster.Header })
            .Schedulers.Single(s => s.Scheduler.Name == scheduler)
            .Finding;

    private static string WaitsFor(SimulatedCluster cluster, ulong storeId) =>
        cluster
            .Ask<GetStoreStatusResponse>(new GetStoreStatusRequest { Header = cluster.Header, StoreId = storeId })
            .Stores[0]
            .WaitsFor;
}
