using Google.Protobuf;
using TiKvActors.Placement.Tables;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Placement.Tests.Scheduling;

/// <summary>Tests rules for the number of replicas of a key range, and for their stores.</summary>
public sealed class PlacementRulesTests
{
    private const string SixStores = """
        store 1 zone=a disk=hdd
        store 2 zone=a disk=ssd
        store 3 zone=b disk=hdd
        store 4 zone=b disk=ssd
        store 5 zone=c disk=hdd
        store 6 zone=c disk=ssd

        """;

    private static PlacementRule Rule(
        string id,
        string range,
        uint? count = null,
        PeerRole role = PeerRole.Voter,
        params string[] labels
    )
    {
        var rule = new PlacementRule
        {
            Id = id,
            StartKey = ByteString.CopyFromUtf8(range.Split('-')[0]),
            EndKey = ByteString.CopyFromUtf8(range.Split('-')[1]),
            Role = role,
            Constraints =
            {
                labels
                    .Select(l => l.Split('='))
                    .Select(l => new LabelConstraint
                    {
                        Key = l[0],
                        Operator = LabelOperator.In,
                        Values = { l[1].Split('|') },
                    }),
            },
        };
        if (count is { } wanted)
            rule.Count = wanted;
        return rule;
    }

    private static string Set(SimulatedCluster cluster, PlacementRule rule, bool remove = false) =>
        cluster.ChangeRules([rule], remove);

    /// <summary>
    /// Returns each region's start key and stores, for example <c>k 1 2 3+4</c> if store 4 has a learner.
    /// </summary>
    private static string Show(SimulatedCluster cluster) =>
        string.Join(
            ", ",
            cluster
                .Ask<ListRegionsResponse>(new ListRegionsRequest { Header = cluster.Header })
                .Regions.Select(r => $"{r.Region.StartKey.ToStringUtf8()} {Stores(r.Region)}".Trim())
        );

    private static string Stores(Protocol.Metapb.Region region) =>
        string.Join(' ', region.Peers.Where(p => p.Role == PeerRole.Voter).Select(p => p.StoreId).Order())
        + string.Concat(
            region.Peers.Where(p => p.Role == PeerRole.Learner).Select(p => p.StoreId).Order().Select(id => $"+{id}")
        );

    private static string Explain(SimulatedCluster cluster, int region) =>
        cluster
            .Ask<ExplainRegionResponse>(
                new ExplainRegionRequest { Header = cluster.Header, RegionId = cluster.RegionIds[region] }
            )
            .Findings.Single(f => f.Kind == "replicas")
            .Conclusion;

    private static PlacementRule InZone(string zone, string role, uint count) =>
        new(Rule($"{role}-{zone}", "-", count, labels: $"zone={zone}"))
        {
            Group = PlacementRule.DefaultGroup,
            Index = 1,
            Override = role == "leader",
            RoleName = role,
        };

    private static SimulatedCluster OverThreeZones(params string[] schedulers)
    {
        var cluster = new SimulatedCluster($"{SixStores} region 5 6 3 size=60 times=12", null, schedulers);
        Assert.Equal(
            "",
            cluster.ChangeRules([
                InZone("a", "leader", 1),
                InZone("a", "voter", 1),
                InZone("b", "voter", 2),
                InZone("c", "follower", 1),
            ])
        );
        return cluster.Run(TimeSpan.FromMinutes(10));
    }

    private static void AssertLeadersOn(string stores, SimulatedCluster cluster) =>
        Assert.All(cluster.Regions.Split(", "), region => Assert.Contains(region[0], stores));

    [Fact]
    public void Rules_add_up_and_no_scheduler_breaks_them()
    {
        var cluster = OverThreeZones("balance-leader", "balance-region", "shuffle-leader", "shuffle-region");
        cluster.RestartPd();
        for (var second = 0; second < 120; second++)
        {
            AssertLeadersOn("12", cluster.Run(TimeSpan.FromSeconds(1)));
            Assert.All(Show(cluster).Split(", "), region => Assert.Matches(@"1 2 3 4 [56](\+[56])?$", region));
        }

        Assert.Contains("By placement rule follower-c: 1 follower on stores with zone=c", Explain(cluster, 0));
    }

    [Fact]
    public void Leaders_go_to_voters_rather_than_followers_and_return_when_their_zone_is_back()
    {
        var cluster = OverThreeZones("balance-leader");
        cluster.Kill(1);
        cluster.Kill(2);
        AssertLeadersOn("34", cluster.Run(TimeSpan.FromMinutes(2)));
        cluster.StartStore(1, "zone=a");
        AssertLeadersOn("34", cluster.Run(TimeSpan.FromSeconds(5)));
        AssertLeadersOn("1", cluster.Run(TimeSpan.FromSeconds(25)));
    }

    [Fact]
    public void Rules_that_contradict_each_other_are_refused_as_a_whole()
    {
        var cluster = OverThreeZones();
        Assert.Contains("would both want the leader", Set(cluster, new(InZone("c", "leader", 1)) { Override = false }));
        Assert.Contains(
            "takes 7 stores, but only 6 fit",
            cluster.ChangeRules([InZone("c", "learner", 1), InZone("b", "learner", 1)])
        );
        Assert.DoesNotContain("learner", Explain(cluster, 0));
    }

    [Fact]
    public void Rule_has_its_own_isolation_level()
    {
        var cluster = new SimulatedCluster($"{SixStores} region 1 2 3");
        Assert.Equal(
            "",
            Set(cluster, new(Rule("apart", "k-", 3)) { LocationLabels = { "zone" }, IsolationLevel = "zone" })
        );
        Assert.Matches("^1 2 3, k [12] 3 [56]$", Show(cluster.Run(TimeSpan.FromMinutes(2))));
    }

    [Fact]
    public void Learners_are_balanced()
    {
        var cluster = new SimulatedCluster(
            "store 1 zone=a\nstore 2 zone=a\nstore 3 zone=a\nstore 4 zone=b\nregion 1 2 3 size=60 times=40",
            null,
            "balance-region"
        );
        Assert.Equal(
            "",
            cluster.ChangeRules([InZone("a", "leader", 1), InZone("a", "voter", 2), InZone("b", "learner", 1)])
        );
        cluster.Run(TimeSpan.FromMinutes(10)).StartStore(5, "zone=b");
        var regions = Show(cluster.Run(TimeSpan.FromMinutes(10))).Split(", ");
        Assert.All(regions, region => Assert.Matches(@"1 2 3\+[45]$", region));
        Assert.InRange(regions.Count(region => region.EndsWith('5')), 15, 25);
    }

    [Fact]
    public void Range_gets_regions_of_its_own_with_more_replicas()
    {
        var cluster = new SimulatedCluster($"{SixStores} region 1 2 3");
        Assert.Equal("", Set(cluster, Rule("orders", "k-m", 5)));
        cluster.Run(TimeSpan.FromMinutes(1));
        Assert.Equal("1 2 3, k 1 2 3 4 5, m 1 2 3", Show(cluster));
        cluster.RestartPd();
        cluster.Run(TimeSpan.FromMinutes(1));
        Assert.Equal("1 2 3, k 1 2 3 4 5, m 1 2 3", Show(cluster));
        Assert.Equal("", Set(cluster, Rule("orders", "-"), remove: true));
        cluster.Run(TimeSpan.FromMinutes(1));
        Assert.All(cluster.Regions.Split(", "), r => Assert.Equal(3, r.Split(' ').Length));
    }

    [Fact]
    public void Range_moves_to_the_stores_that_its_rule_allows_and_stays_there()
    {
        var cluster = new SimulatedCluster(
            $"{SixStores} region 1 2 3 size=60 times=12",
            null,
            "balance-region",
            "balance-leader",
            "shuffle-region"
        );
        Assert.Equal("", Set(cluster, Rule("fast", "000003-000007", labels: "disk=ssd")));
        cluster.Run(TimeSpan.FromMinutes(20));
        var regions = Show(cluster).Split(", ");
        Assert.All(regions[4..8], r => Assert.EndsWith(" 2 4 6", r, StringComparison.Ordinal));
        Assert.Contains(regions[8..], r => !r.EndsWith(" 2 4 6", StringComparison.Ordinal));
        Assert.DoesNotContain(cluster.Operators, o => o.Status == OperatorStatus.Timeout);
    }

    [Fact]
    public void Region_gets_an_extra_learner_and_keeps_it_when_voters_move()
    {
        var cluster = new SimulatedCluster(
            $"{SixStores} region 1 2 3",
            new SchedulingConfig { MaxStoreDownTime = TimeSpan.FromMinutes(1) }
        );
        Assert.Equal("", Set(cluster, Rule("copy", "-", 1, PeerRole.Learner, "zone=c")));
        cluster.Run(TimeSpan.FromMinutes(1));
        Assert.Equal("1 2 3+5", Show(cluster));
        Assert.DoesNotContain(
            RegionProblem.LearnerPeer,
            cluster.Ask<ListRegionsResponse>(new ListRegionsRequest { Header = cluster.Header }).Regions[0].Problems
        );
        cluster.Kill(2);
        cluster.Run(TimeSpan.FromMinutes(3));
        Assert.Equal("1 3 4+5", Show(cluster));
        cluster.Ask<AddOperatorResponse>(
            new AddOperatorRequest
            {
                Header = cluster.Header,
                RegionId = cluster.RegionIds[0],
                FromStoreId = 1,
                ToStoreId = 6,
            }
        );
        cluster.Run(TimeSpan.FromMinutes(1));
        Assert.Equal("3 4 6+5", Show(cluster));
        cluster.Kill(5);
        cluster.Run(TimeSpan.FromMinutes(3));
        Assert.Equal("1 3 4+6", Show(cluster));
        Assert.Equal("", Set(cluster, Rule("copy", "-"), remove: true));
        cluster.Run(TimeSpan.FromMinutes(1));
        Assert.Equal("1 3 4", Show(cluster));
    }

    [Fact]
    public void Learner_stays_when_a_voter_moves_from_a_store_that_could_have_it()
    {
        var cluster = new SimulatedCluster($"{SixStores} region 1 2 3");
        Assert.Equal("", Set(cluster, Rule("copy", "-", 1, PeerRole.Learner)));
        cluster.Run(TimeSpan.FromMinutes(1));
        Assert.Equal("1 2 3+4", Show(cluster));
        cluster.Ask<AddOperatorResponse>(
            new AddOperatorRequest
            {
                Header = cluster.Header,
                RegionId = cluster.RegionIds[0],
                FromStoreId = 1,
                ToStoreId = 6,
            }
        );
        cluster.Run(TimeSpan.FromMinutes(1));
        Assert.Equal("2 3 6+4", Show(cluster));
    }

    [Fact]
    public void Voter_makes_room_for_a_learner_on_the_only_store_that_may_have_it()
    {
        var cluster = new SimulatedCluster(
            """
            store 1 zone=a
            store 2 zone=a
            store 3 zone=b
            store 4 zone=a
            region 3 1 2 times=2
            """
        );
        Assert.Equal("", Set(cluster, Rule("copy", "-", 1, PeerRole.Learner, "zone=b")));
        cluster.Run(TimeSpan.FromMinutes(1));
        Assert.Equal("1 2 4+3, 000000 1 2 4+3", Show(cluster));
    }

    [Fact]
    public void Learner_becomes_a_voter_if_no_other_store_can_have_it()
    {
        var cluster = new SimulatedCluster(
            """
            store 1 disk=hdd
            store 2 disk=ssd
            store 3 disk=ssd
            store 4 disk=hdd
            region 1 2
            """
        );
        Set(cluster, Rule("copy", "-", 1, PeerRole.Learner, "disk=ssd"));
        cluster.Run(TimeSpan.FromMinutes(1));
        Assert.Equal("1 2+3", Show(cluster));
        Assert.Equal("", Set(cluster, Rule("copy", "-", 1, PeerRole.Learner)));
        Assert.Equal("", Set(cluster, Rule("fast", "-", labels: "disk=ssd")));
        cluster.Run(TimeSpan.FromMinutes(1));
        Assert.Matches("^2 3\\+[14]$", Show(cluster));
    }

    [Fact]
    public void Narrowest_range_counts_for_each_role()
    {
        var cluster = new SimulatedCluster($"{SixStores} region 1 2 3");
        Assert.Equal("", Set(cluster, Rule("all", "b-y", 3, labels: "disk=hdd")));
        Assert.Equal("", Set(cluster, Rule("inner", "k-m", 1, labels: "disk=ssd")));
        Assert.Equal("", Set(cluster, Rule("copy", "a-", 1, PeerRole.Learner, "zone=c")));
        cluster.Run(TimeSpan.FromMinutes(2));
        var regions = Show(cluster).Split(", ");
        Assert.Equal(["", "a", "b", "k", "m", "y"], regions.Select(r => char.IsLetter(r[0]) ? r[..1] : ""));
        Assert.Equal("1 2 3", regions[0]);
        Assert.Equal("b 1 3 5+6", regions[2]);
        Assert.Equal("m 1 3 5+6", regions[4]);
        Assert.Matches(@"^k [246]\+[56]$", regions[3]);
    }

    [Fact]
    public void Regions_with_different_rules_do_not_merge()
    {
        var cluster = new SimulatedCluster(
            $"{SixStores} region 1 2 3 times=4",
            new SchedulingConfig { SplitMergeInterval = TimeSpan.FromMinutes(5) }
        );
        Assert.Equal("", Set(cluster, Rule("copy", "000001-", 1, PeerRole.Learner)));
        cluster.Run(TimeSpan.FromMinutes(20));
        var regions = Show(cluster).Split(", ");
        Assert.Equal(2, regions.Length);
        Assert.Contains("+", regions[1]);
        Set(cluster, Rule("copy", "-"), remove: true);
        cluster.Run(TimeSpan.FromMinutes(2));
        Assert.Single(cluster.RegionIds);
    }

    [Fact]
    public void Regions_with_learners_on_different_stores_merge()
    {
        var cluster = new SimulatedCluster(
            $"{SixStores} region 1 2 3 times=2",
            new SchedulingConfig { SplitMergeInterval = TimeSpan.FromMinutes(30), RemoveExtraReplica = false }
        );
        Set(cluster, Rule("copy", "-", 1, PeerRole.Learner));
        Set(cluster, Rule("here", "000000-", 1, PeerRole.Learner, "zone=c"));
        Set(cluster, Rule("here2", "000000-", 3, PeerRole.Voter, "disk=ssd"));
        cluster.Run(TimeSpan.FromMinutes(2));
        Assert.Equal("1 2 3+4, 000000 2 4 6+5", Show(cluster));
        Set(cluster, Rule("here", "-"), remove: true);
        Set(cluster, Rule("here2", "-"), remove: true);
        cluster.Run(TimeSpan.FromMinutes(40));
        Assert.Equal("2 4 6+5", Show(cluster));
    }

    [Fact]
    public void PD_names_the_rule_of_a_region()
    {
        var cluster = new SimulatedCluster($"{SixStores} region 2 4 6");
        Set(cluster, Rule("fast", "-", labels: "disk=ssd|nvme"));
        Assert.Equal(
            "the region has the replicas that it needs. By placement rule fast: 3 voters on stores with disk=ssd|nvme",
            Explain(cluster, 0)
        );
        var reason = cluster
            .Ask<AddOperatorResponse>(
                new AddOperatorRequest
                {
                    Header = cluster.Header,
                    RegionId = cluster.RegionIds[0],
                    FromStoreId = 2,
                    ToStoreId = 1,
                }
            )
            .Header.Error.Message;
        Assert.Equal("placement rule fast allows only stores with disk=ssd|nvme", reason);
        cluster.Ask<ChangeSettingResponse>(
            new ChangeSettingRequest
            {
                Header = cluster.Header,
                StoreId = 2,
                Name = "label.disk",
                Value = "tape",
            }
        );
        Assert.Contains(
            "replace-misplaced-replica, because it has a replica on store 2, "
                + "but placement rule fast allows only stores with disk=ssd|nvme. It waits: ",
            Explain(cluster, 0)
        );
        var check = cluster.Ask<CheckRegionsResponse>(new CheckRegionsRequest { Header = cluster.Header });
        Assert.Contains(RegionProblem.MisplacedPeer, check.Problems.Select(p => p.Problem));
    }

    [Fact]
    public void Rules_that_cannot_be_kept_are_refused_with_the_reason()
    {
        var cluster = new SimulatedCluster($"{SixStores} region 1 2 3");
        Assert.Contains("at least 1 voter", Set(cluster, Rule("x", "-", 0)));
        Assert.Contains("its end must come after its start", Set(cluster, Rule("x", "b-a", 3)));
        Assert.Contains(
            "use leader, voter, follower, learner",
            Set(cluster, Rule("x", "-", 3, PeerRole.DemotingVoter))
        );
        Assert.Contains("can't be the id", Set(cluster, Rule("a b", "-", 3)));
        Assert.Contains("max-replicas", Set(cluster, Rule("default", "-", 3)));
        Assert.Equal(
            "placement rule x wants 3 voters on stores with zone=c, but there are only 2: 5, 6. Label more stores: "
                + "tkv ctl store label ID zone=c",
            Set(cluster, Rule("x", "-", 3, labels: "zone=c"))
        );
        Assert.Contains("there is no such store", Set(cluster, Rule("x", "-", labels: "zone=z9")));
        Assert.Contains("wants 7 voters, but there are only 6", Set(cluster, Rule("x", "-", 7)));
        Assert.Contains("That takes 7 stores, but only 6 fit", Set(cluster, Rule("x", "-", 4, PeerRole.Learner)));
        Assert.Equal("", Set(cluster, Rule("orders", "b-d", 5)));
        Assert.Contains("rule orders has the same range", Set(cluster, Rule("x", "b-d", 3)));
        Assert.Contains("rule orders has a part of this range", Set(cluster, Rule("x", "c-e", 3)));
        Assert.Contains("there is no placement rule x", Set(cluster, Rule("x", "-"), remove: true));
        Assert.Equal("", Set(cluster, Rule("fast", "e-f", labels: "disk=ssd")));
        var removal = cluster.Ask<RemoveStoreResponse>(new RemoveStoreRequest { Header = cluster.Header, StoreId = 2 });
        Assert.Contains(
            "store 2 cannot be removed: without it, placement rule fast wants 3 voters",
            removal.Header.Error.Message
        );
        Assert.Equal(
            ["default 3 1 2 3 4 5 6", "orders 5 1 2 3 4 5 6", "fast 3 2 4 6"],
            cluster
                .Ask<ListPlacementRulesResponse>(new ListPlacementRulesRequest { Header = cluster.Header })
                .Rules.Select(r => $"{r.Rule.Id} {r.Replicas} {string.Join(' ', r.StoreIds)}")
        );
    }
}
