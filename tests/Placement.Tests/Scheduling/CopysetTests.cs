using Google.Protobuf;
using TiKvActors.Placement.Tables;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Placement.Tests.Scheduling;

public sealed class CopysetTests
{
    private const string Triples = "1 2 3, 4 5 6, 7 8 9";
    private static readonly TimeSpan _minute = TimeSpan.FromMinutes(1);
    private static readonly SchedulingConfig _config = new() { MergeScheduleLimit = 0, MaxStoreDownTime = 5 * _minute };
    private static readonly SchedulingConfig _zoned = _config with { LocationLabels = ["zone"] };

    [Theory]
    [InlineData(0)]
    [InlineData(10)]
    public void Cluster_that_grows_from_three_stores_to_nine_ends_as_three_triples(int minutesBetweenStores)
    {
        var cluster = Start(3, "region 1 2 3 size=96 times=90");
        for (var id = 4ul; id <= 9; id++)
            cluster.Run(minutesBetweenStores * _minute).StartStore(id);
        Settle(cluster);
        Assert.Equal(Triples, VoterSets(cluster));
        Assert.All(Counts(cluster.Peers), peers => Assert.InRange(peers, 29, 31));
        Assert.All(Counts(cluster.Leaders), leaders => Assert.InRange(leaders, 9, 11));
    }

    [Theory]
    [InlineData(7, 3, "", "1 2 3 7, 4 5 6")]
    [InlineData(9, 3, "", Triples)]
    [InlineData(9, 3, "writes=1", Triples)]
    [InlineData(11, 5, "", "1 2 3 4 5 11, 6 7 8 9 10")]
    public void Scattered_regions_are_gathered(int stores, int replicas, string load, string copysets)
    {
        var cluster = Settle(Start(stores, Scattered(stores, replicas, () => $"size=96 {load}")));
        AssertGathered(cluster, copysets);
        Assert.InRange(Counts(cluster.Peers).Max() - Counts(cluster.Peers).Min(), 0, 3);
        Assert.Equal(replicas, cluster.FewestVoters);
    }

    [Theory]
    [InlineData(4)]
    [InlineData(5)]
    public void Small_cluster_has_no_copysets(int stores) =>
        Assert.StartsWith("there are too few", Finding(Settle(Start(stores, Scattered(stores)))));

    [Fact]
    public void Regions_stay_in_all_zones_while_they_move_between_copysets()
    {
        var cluster = Start(9, "region 1 4 7 size=96 times=60", _zoned, id => $"zone={(id - 1) / 3}");
        for (var second = 0; second < 300; second++)
        {
            cluster.Run(TimeSpan.FromSeconds(1));
            Assert.All(Voters(cluster), voters => Assert.Equal([0ul, 1, 2], voters.Select(id => (id - 1) / 3)));
        }

        Assert.Equal("1 4 7, 2 5 8, 3 6 9", VoterSets(Settle(cluster)));
    }

    [Fact]
    public void Copysets_follow_the_rule_for_all_keys()
    {
        var cluster = Start(9, Scattered(9), labels: id => id % 3 == 0 ? "disk=hdd" : "disk=ssd");
        Assert.Empty(cluster.ChangeRules([OnSsd("")]));
        Assert.Equal("1 2 4, 5 7 8", VoterSets(Settle(cluster)));
    }

    [Fact]
    public void Rule_for_a_range_has_priority_over_copysets()
    {
        var cluster = Start(9, Scattered(9), labels: id => id % 3 == 0 ? "disk=ssd" : "disk=hdd");
        Assert.Empty(cluster.ChangeRules([OnSsd("000009")]));
        Assert.All(Voters(Settle(cluster)).Take(10), voters => Assert.Equal([3ul, 6, 9], voters));
    }

    [Fact]
    public void Stores_of_similar_capacity_become_partners()
    {
        var cluster = Start(6, Scattered(6));
        for (var id = 1ul; id <= 6; id++)
            SetCapacity(cluster, id, 1000 * (1 + id % 2) + id);
        Assert.Equal("1 3 5, 2 4 6", VoterSets(Settle(cluster)));
        Assert.InRange(Counts(cluster.Peers)[0], 98, 102);
    }

    [Fact]
    public void Balance_has_priority_over_copysets()
    {
        var cluster = Settle(Start(9, Scattered(9)));
        for (var id = 1ul; id <= 9; id++)
            SetCapacity(cluster, id, id == 1 ? 2000u : 1000u);
        var peers = Counts(Settle(cluster).Peers);
        Assert.InRange(peers[0], 82, 90);
        Assert.All(peers[1..], count => Assert.InRange(count, 42, 48));
    }

    [Fact]
    public void Failover_and_a_short_outage_move_no_peers()
    {
        var cluster = Settle(Start(10, Scattered(10)));
        cluster.Kill(5);
        AssertGathered(Settle(cluster), "1 2 3, 7 8 9, 4 6 10");
        var before = Voters(cluster);

        cluster.RestartPd();
        cluster.Run(_minute).Kill(8);
        cluster.Run(3 * _minute).StartStore(8);
        AssertGathered(Settle(cluster), "1 2 3, 7 8 9, 4 6 10");
        Assert.Equal(before, Voters(cluster));
        Assert.All(cluster.Operators, o => Assert.Equal("balance-leader", o.Kind));
    }

    [Fact]
    public void New_store_takes_the_place_of_a_removed_one()
    {
        var cluster = Settle(Start(9, Scattered(9)));
        cluster.StartStore(10);
        cluster.Ask<RemoveStoreResponse>(new RemoveStoreRequest { Header = cluster.Header, StoreId = 5 });
        Assert.Equal("1 2 3, 4 6 10, 7 8 9", VoterSets(Settle(cluster)));
    }

    [Fact]
    public void Moves_between_copysets_keep_to_a_low_store_limit_without_timing_out()
    {
        var cluster = Start(6, "region 1 2 3 size=96 times=60", _config with { StoreLimit = 2 });
        Assert.All(Counts(cluster.Run(5 * _minute).Peers)[3..], peers => Assert.InRange(peers, 1, 12));
        Assert.Equal("1 2 3, 4 5 6", VoterSets(Settle(cluster)));
        Assert.All(cluster.Operators, o => Assert.Equal(OperatorStatus.Success, o.Status));
    }

    [Fact]
    public void Scatter_places_each_region_in_one_copyset()
    {
        var cluster = Start(9, "region 1 2 3 times=30", _config with { RegionScheduleLimit = 0 }).Run(_minute);
        cluster.Ask<ScatterRegionResponse>(
            new ScatterRegionRequest { Header = cluster.Header, RegionsId = { cluster.RegionIds } }
        );
        Assert.Equal(Triples, VoterSets(Settle(cluster)));
        Assert.All(Counts(cluster.Peers), peers => Assert.Equal(10, peers));
    }

    [Fact]
    public void Scatter_range_has_priority_over_copysets()
    {
        var cluster = Start(9, "region 1 2 3 size=96 times=90");
        var range = new Scheduler { Name = "scatter-range", EndKey = ByteString.CopyFromUtf8("000009") };
        Change(cluster, range, SchedulerChange.Add);
        var peers = Voters(Settle(cluster)).Take(10).SelectMany(voters => voters).CountBy(id => id);
        Assert.All(peers, count => Assert.InRange(count.Value, 3, 4));
    }

    [Fact]
    public void Regions_of_different_copysets_merge()
    {
        var config = new SchedulingConfig { SplitMergeInterval = 3 * _minute };
        var cluster = Settle(Start(9, Scattered(9, options: () => "size=10"), config));
        Assert.InRange(cluster.RegionIds.Length, 20, 60);
        AssertGathered(cluster, Triples);
    }

    [Fact]
    public void Removed_scheduler_leaves_no_preference()
    {
        var cluster = Settle(Start(6, Scattered(6)));
        Change(cluster, new Scheduler { Name = "copysets" }, SchedulerChange.Remove);
        cluster.StartStore(7);
        var partners = Voters(Settle(cluster)).Where(voters => voters.Contains(7ul)).SelectMany(voters => voters);
        Assert.Equal(7, partners.Distinct().Count());
    }

    public static TheoryData<int> Seeds() => [.. Enumerable.Range(1, Tier.Count(1, full: 4))];

    [Theory, MemberData(nameof(Seeds))]
    public void Schedulers_come_to_rest_with_random_zones_capacities_sizes_and_loads(int seed)
    {
        var random = new Random(seed);
        var stores = random.Next(6, 15);
        var zones = random.Next(1, 5);
        var regions = Scattered(stores, options: () =>
            $"size={random.Next(96)} writes={Math.Max(0, random.Next(-30, 5))}"
        );
        var cluster = Start(stores, regions, _zoned, _ => $"zone={random.Next(zones)}");
        for (var id = 1ul; id <= (ulong)stores && seed % 2 == 0; id++)
            SetCapacity(cluster, id, (ulong)random.Next(1000, 3000));
        cluster.Run(_minute).RestartPd();
        Settle(cluster.Run(20 * _minute));
    }

    private static SimulatedCluster Start(
        int stores,
        string regions,
        SchedulingConfig? config = null,
        Func<int, string>? labels = null
    )
    {
        var lines = Enumerable.Range(1, stores).Select(id => $"store {id} {labels?.Invoke(id)}").Append(regions);
        string[] schedulers = ["balance-leader", "balance-region", "hot-read", "hot-write", "copysets"];
        return new SimulatedCluster(string.Join('\n', lines), config ?? _config, schedulers) { StepsTakeTime = true };
    }

    /// <summary>Describes 150 regions on random stores.</summary>
    private static string Scattered(int stores, int replicas = 3, Func<string>? options = null)
    {
        var random = new Random(1);
        var ids = Enumerable.Range(1, stores).ToArray();
        var lines = new List<string>();
        while (lines.Count < 150)
        {
            random.Shuffle(ids);
            lines.Add($"region {string.Join(' ', ids[..replicas])} {options?.Invoke() ?? "size=96"}");
        }

        return string.Join('\n', lines);
    }

    private static SimulatedCluster Settle(SimulatedCluster cluster)
    {
        var steps = cluster.Run(20 * _minute).Steps;
        cluster.Run(2 * _minute);
        Assert.True(steps == cluster.Steps, $"regions still move: {string.Join('\n', cluster.Operators.Take(8))}");
        return cluster;
    }

    private static void SetCapacity(SimulatedCluster cluster, ulong id, ulong gibibytes) =>
        cluster.Set(
            id,
            new StoreStats
            {
                StoreId = id,
                Capacity = gibibytes << 30,
                Available = gibibytes << 30,
            }
        );

    private static PlacementRule OnSsd(string endKey) =>
        new()
        {
            Id = "ssd",
            EndKey = ByteString.CopyFromUtf8(endKey),
            Constraints =
            {
                new LabelConstraint { Key = "disk", Values = { "ssd" } },
            },
        };

    private static void Change(SimulatedCluster cluster, Scheduler scheduler, SchedulerChange change)
    {
        var request = new ChangeSchedulerRequest
        {
            Header = cluster.Header,
            Scheduler = scheduler,
            Change = change,
        };
        Assert.Null(cluster.Ask<ChangeSchedulerResponse>(request).Header.Error);
    }

    private static void AssertGathered(SimulatedCluster cluster, string copysets) =>
        Assert.Equal($"regions that span copysets: 0. Stores by copyset: {copysets}", Finding(cluster));

    private static string Finding(SimulatedCluster cluster) =>
        cluster
            .Ask<ListSchedulersResponse>(new ListSchedulersRequest { Header = cluster.Header })
            .Schedulers.Single(s => s.Scheduler.Name == "copysets")
            .Finding;

    private static List<ulong[]> Voters(SimulatedCluster cluster) =>
        [
            .. cluster
                .Ask<ScanRegionsResponse>(new ScanRegionsRequest { Header = cluster.Header })
                .RegionMetas.Select(r => r.Peers.Where(RegionTable.Votes).Select(p => p.StoreId).Order().ToArray()),
        ];

    private static string VoterSets(SimulatedCluster cluster) =>
        string.Join(", ", Voters(cluster).Select(voters => string.Join(' ', voters)).Distinct().Order());

    private static int[] Counts(string byStore) => [.. byStore.Split(' ').Select(c => int.Parse(c.Split(':')[1]))];
}
