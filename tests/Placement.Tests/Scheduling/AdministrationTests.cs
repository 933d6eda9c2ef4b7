using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.Pdpb;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Placement.Tests.Scheduling;

/// <summary>Tests what administrators can query and change.</summary>
public sealed class AdministrationTests
{
    private const string FourStores = """
        store 1
        store 2
        store 3
        store 4
        region 1 2 3 size=96 reads=5
        region 1 2 3 size=10 writes=7
        region 1 2 3
        """;

    private readonly SimulatedCluster _cluster = new(FourStores);

    private T Ask<T>(IPdRequest request)
        where T : IPdResponse
    {
        request.Header = _cluster.Header;
        return _cluster.Ask<T>(request);
    }

    private string Refusal<T>(IPdRequest request)
        where T : IPdResponse => Ask<T>(request).Header.Error.Message;

    [Fact]
    public void Administrator_moves_a_leader_and_a_peer()
    {
        var id = _cluster.RegionIds[0];
        Assert.Null(Ask<AddOperatorResponse>(new AddOperatorRequest { RegionId = id, LeaderStoreId = 3 }).Header.Error);
        Assert.StartsWith("3 1 2,", _cluster.Regions, StringComparison.Ordinal);
        var moved = Ask<AddOperatorResponse>(
            new AddOperatorRequest
            {
                RegionId = id,
                FromStoreId = 3,
                ToStoreId = 4,
            }
        );
        Assert.Equal([1ul, 2ul, 4ul], moved.Operator.StoreIds);
        Assert.Equal("1 2 4", string.Join(' ', _cluster.Regions.Split(", ")[0].Split(' ').Order()));
        Assert.Equal(["admin", "admin"], _cluster.Operators.Select(o => o.Kind));
        Assert.All(_cluster.Operators, o => Assert.Equal(OperatorStatus.Success, o.Status));
        Assert.Equal(OperatorStatus.Success, Ask<GetOperatorResponse>(new GetOperatorRequest { RegionId = id }).Status);
    }

    [Fact]
    public void Impossible_operator_is_refused_with_the_reason()
    {
        var id = _cluster.RegionIds[0];
        Assert.Contains(
            "it has no voter",
            Refusal<AddOperatorResponse>(new AddOperatorRequest { RegionId = id, LeaderStoreId = 4 })
        );
        Assert.Contains(
            "no peer on store 4",
            Refusal<AddOperatorResponse>(
                new AddOperatorRequest
                {
                    RegionId = id,
                    FromStoreId = 4,
                    ToStoreId = 1,
                }
            )
        );
        Assert.Contains(
            "already has a peer",
            Refusal<AddOperatorResponse>(
                new AddOperatorRequest
                {
                    RegionId = id,
                    FromStoreId = 1,
                    ToStoreId = 2,
                }
            )
        );
        Assert.Contains("say what to do", Refusal<AddOperatorResponse>(new AddOperatorRequest { RegionId = id }));
        Assert.Contains(
            "no running operator",
            Refusal<CancelOperatorResponse>(new CancelOperatorRequest { RegionId = id })
        );
        Assert.Equal(
            ErrorType.RegionNotFound,
            Ask<AddOperatorResponse>(new AddOperatorRequest { RegionId = 77, Scatter = true }).Header.Error.Type
        );
    }

    [Fact]
    public void Administrator_moves_a_leader_even_if_no_store_can_replace_a_dead_one()
    {
        var cluster = new SimulatedCluster(
            """
            store 1
            store 2
            store 3
            region 1 2 3
            """
        );
        cluster.Kill(3);
        cluster.Run(TimeSpan.FromHours(1));
        var request = new AddOperatorRequest
        {
            Header = cluster.Header,
            RegionId = cluster.RegionIds[0],
            LeaderStoreId = 2,
        };
        Assert.Null(cluster.Ask<AddOperatorResponse>(request).Header.Error);
        Assert.Equal("2 1 3", cluster.Regions);
    }

    [Fact]
    public void Operator_that_has_to_wait_for_a_repair_is_refused()
    {
        _cluster.Kill(3);
        _cluster.Run(TimeSpan.FromMinutes(1));
        _cluster.LosesSteps = true;
        _cluster.Run(TimeSpan.FromHours(1));
        Assert.Contains(
            "replace-down-replica has priority",
            Refusal<AddOperatorResponse>(
                new AddOperatorRequest
                {
                    RegionId = _cluster.RegionIds[0],
                    FromStoreId = 2,
                    ToStoreId = 4,
                }
            )
        );
    }

    [Fact]
    public void Region_moves_to_the_stores_of_its_neighbour_and_merges_into_it()
    {
        var first = _cluster.RegionIds[0];
        var second = _cluster.RegionIds[1];
        var third = _cluster.RegionIds[2];
        Ask<AddOperatorResponse>(
            new AddOperatorRequest
            {
                RegionId = second,
                FromStoreId = 1,
                ToStoreId = 4,
            }
        );
        Assert.Contains(
            "not adjacent",
            Refusal<AddOperatorResponse>(new AddOperatorRequest { RegionId = first, MergeIntoRegionId = third })
        );
        Assert.Contains(
            "doesn't exist",
            Refusal<AddOperatorResponse>(new AddOperatorRequest { RegionId = first, MergeIntoRegionId = 77 })
        );
        Assert.Null(
            Ask<AddOperatorResponse>(
                new AddOperatorRequest { RegionId = first, MergeIntoRegionId = second }
            ).Header.Error
        );
        _cluster.Run(TimeSpan.FromSeconds(20));
        Assert.Equal([second, third], _cluster.RegionIds);
        var merge = _cluster.Operators.First(o => o.MergeIntoRegionId == second);
        Assert.Equal((first, OperatorStatus.Success), (merge.RegionId, merge.Status));
    }

    [Fact]
    public void Region_keeps_its_replicas_while_those_of_its_neighbour_change()
    {
        var source = _cluster.RegionIds[0];
        var target = _cluster.RegionIds[1];
        _cluster.LosesSteps = true;
        Assert.Null(
            Ask<AddOperatorResponse>(
                new AddOperatorRequest { RegionId = source, MergeIntoRegionId = target }
            ).Header.Error
        );
        var changing = Find(target).Clone();
        changing.Peers[2].Role = PeerRole.DemotingVoter;
        changing.Peers.Add(
            new Peer
            {
                Id = 77,
                StoreId = 4,
                Role = PeerRole.IncomingVoter,
            }
        );
        changing.RegionEpoch.ConfVer += 2;
        Report(changing);
        Assert.Equal(4ul, Report(Find(source)).ChangePeerV2.Changes.Single().Peer.StoreId);

        Region Find(ulong id) =>
            Ask<ListRegionsResponse>(new ListRegionsRequest()).Regions.Single(r => r.Region.Id == id).Region;

        RegionHeartbeatResponse Report(Region region) =>
            Ask<RegionHeartbeatResponse>(
                new RegionHeartbeatRequest
                {
                    Region = region,
                    Leader = region.Peers[0],
                    Term = 6,
                }
            );
    }

    [Fact]
    public void Operator_whose_steps_get_lost_is_cancelled_or_times_out()
    {
        var first = _cluster.RegionIds[0];
        var second = _cluster.RegionIds[1];
        _cluster.LosesSteps = true;
        foreach (var id in new[] { first, second })
            Ask<AddOperatorResponse>(new AddOperatorRequest { RegionId = id, LeaderStoreId = 2 });
        Assert.Equal(
            OperatorStatus.Running,
            Ask<GetOperatorResponse>(new GetOperatorRequest { RegionId = first }).Status
        );
        Assert.Equal(
            OperatorStatus.Cancel,
            Ask<CancelOperatorResponse>(new CancelOperatorRequest { RegionId = first }).Operator.Status
        );
        _cluster.Run(TimeSpan.FromMinutes(1));
        Assert.Equal(
            OperatorStatus.Timeout,
            Ask<GetOperatorResponse>(new GetOperatorRequest { RegionId = second }).Status
        );
    }

    [Fact]
    public void Operator_does_not_time_out_while_PD_is_suspended()
    {
        var id = _cluster.RegionIds[0];
        _cluster.LosesSteps = true;
        _cluster.Run(TimeSpan.FromSeconds(2));
        Ask<AddOperatorResponse>(
            new AddOperatorRequest
            {
                RegionId = id,
                FromStoreId = 1,
                ToStoreId = 4,
            }
        );
        _cluster.SuspendPd(TimeSpan.FromHours(1));
        _cluster.Run(TimeSpan.FromSeconds(2));
        Assert.Equal(OperatorStatus.Running, Ask<GetOperatorResponse>(new GetOperatorRequest { RegionId = id }).Status);
    }

    /// <summary>Four peers vote in the joint configuration, but only three of them stay.</summary>
    [Fact]
    public void Region_that_is_scattered_during_a_move_keeps_its_number_of_voters()
    {
        var changing = Ask<ListRegionsResponse>(new ListRegionsRequest()).Regions[0].Region.Clone();
        changing.Peers[2].Role = PeerRole.DemotingVoter;
        changing.Peers.Add(
            new Peer
            {
                Id = 77,
                StoreId = 4,
                Role = PeerRole.IncomingVoter,
            }
        );
        changing.RegionEpoch.ConfVer += 2;
        _cluster.LosesSteps = true;
        Ask<RegionHeartbeatResponse>(
            new RegionHeartbeatRequest
            {
                Region = changing,
                Leader = changing.Peers[0],
                Term = 6,
            }
        );
        var scatter = Ask<AddOperatorResponse>(
            new AddOperatorRequest { RegionId = changing.Id, Scatter = true }
        ).Operator;
        Assert.Equal(3, scatter.StoreIds.Count);
    }

    [Fact]
    public void Regions_get_as_many_voters_as_the_first_one_unless_another_number_is_set()
    {
        var cluster = new SimulatedCluster(
            """
            store 1
            store 2
            store 3
            store 4
            region 1 2 3
            region 1 2 3 4
            region 1 2
            """
        );
        cluster.Run(TimeSpan.FromMinutes(1));
        var regions = cluster.Ask<ListRegionsResponse>(new ListRegionsRequest { Header = cluster.Header }).Regions;
        Assert.Equal([3, 3, 3], regions.Select(r => r.Region.Peers.Count));
    }

    [Fact]
    public void Scattered_regions_use_all_stores()
    {
        var cluster = new SimulatedCluster(
            """
            store 1
            store 2
            store 3
            store 4
            region 1 2 3 times=8
            """
        );
        var response = cluster.Ask<ScatterRegionResponse>(
            new ScatterRegionRequest { Header = cluster.Header, RegionsId = { cluster.RegionIds } }
        );
        Assert.Equal(100ul, response.FinishedPercentage);
        Assert.Equal("1:6 2:6 3:6 4:6", cluster.Peers);
        Assert.Equal("1:2 2:2 3:2 4:2", cluster.Leaders);
    }

    [Fact]
    public void Regions_are_listed_by_size_load_store_and_problem()
    {
        var ids = _cluster.RegionIds;
        Assert.Equal(ids, List(new ListRegionsRequest()));
        Assert.Equal([ids[1], ids[2]], List(new ListRegionsRequest { StartKey = ByteString.CopyFromUtf8("000000") }));
        Assert.Equal(
            [ids[0], ids[1]],
            List(new ListRegionsRequest { Order = RegionOrder.BySize, Limit = 2 }, hasMore: true)
        );
        Assert.Equal([ids[0]], List(new ListRegionsRequest { Order = RegionOrder.ByReads, Limit = 1 }, hasMore: true));
        Assert.Equal([ids[1]], List(new ListRegionsRequest { Order = RegionOrder.ByWrites, Limit = 1 }, hasMore: true));
        Assert.Empty(List(new ListRegionsRequest { StoreId = 4 }));
        Assert.Equal([ids[2]], List(new ListRegionsRequest { Problem = RegionProblem.EmptyRegion }));
        _cluster.Kill(3);
        _cluster.Run(TimeSpan.FromMinutes(1));
        var check = Ask<CheckRegionsResponse>(new CheckRegionsRequest());
        Assert.Equal((3ul, true), (check.Regions, check.CoversAllKeys));
        Assert.Equal(
            [(RegionProblem.DownPeer, 3ul, ids[0]), (RegionProblem.EmptyRegion, 1ul, ids[2])],
            check.Problems.Select(p => (p.Problem, p.Regions, p.SampleRegionIds[0]))
        );

        ulong[] List(ListRegionsRequest request, bool hasMore = false)
        {
            var response = Ask<ListRegionsResponse>(request);
            Assert.Equal(hasMore, response.HasMore);
            return [.. response.Regions.Select(r => r.Region.Id)];
        }
    }

    [Fact]
    public void Check_counts_regions_by_the_stores_of_their_voters()
    {
        var cluster = new SimulatedCluster(
            """
            store 1
            store 2
            store 3
            store 4
            region 1 2 3
            region 3 1 2
            region 4 2 1
            """
        );
        var check = cluster.Ask<CheckRegionsResponse>(
            new CheckRegionsRequest { Header = cluster.Header, WithVoterSets = true }
        );
        Assert.Equal(
            ["1 2 3: 2", "1 2 4: 1"],
            check.VoterSets.Select(s => $"{string.Join(' ', s.StoreIds)}: {s.Regions}")
        );
        Assert.Empty(cluster.Ask<CheckRegionsResponse>(new CheckRegionsRequest { Header = cluster.Header }).VoterSets);
    }

    [Fact]
    public void PD_processes_other_requests_while_it_examines_many_regions()
    {
        var cluster = new SimulatedCluster(
            """
            store 1
            region 1 size=10 times=9000
            region 1 size=20 times=3
            region 1 times=2000
            """
        );
        var check = cluster.Ask<CheckRegionsResponse>(new CheckRegionsRequest { Header = cluster.Header });
        Assert.Equal(
            (11_003ul, 2000ul),
            (check.Regions, check.Problems.Single(p => p.Problem == RegionProblem.EmptyRegion).Regions)
        );
        Assert.Equal(2, cluster.Interruptions);
        var largest = cluster.Ask<ListRegionsResponse>(
            new ListRegionsRequest
            {
                Header = cluster.Header,
                Order = RegionOrder.BySize,
                Limit = 3,
            }
        );
        Assert.Equal(cluster.RegionIds[9000..9003], largest.Regions.Select(r => r.Region.Id));
        Assert.Equal((true, 2), (largest.HasMore, cluster.Interruptions));
    }

    [Fact]
    public void PD_explains_why_a_region_stays_or_moves()
    {
        Add(new Scheduler { Name = "balance-leader" });
        Add(new Scheduler { Name = "balance-region" });
        var reason = Ask<ExplainRegionResponse>(new ExplainRegionRequest { RegionId = _cluster.RegionIds[1] });
        Assert.Equal(
            ["replicas", "merge-region", "balance-leader", "balance-region"],
            reason.Findings.Select(f => f.Kind)
        );
        Assert.Equal("the region has the replicas that it needs", reason.Findings[0].Conclusion);
        Assert.Equal("it has no voter of the region", reason.Findings[2].Candidates[3].Blocker);
        Assert.Equal("", reason.Findings[2].Candidates[1].Blocker);
        Assert.Equal(107, reason.Findings[3].Candidates[0].Score);
        Assert.Contains("it could move from store 1 to store 4", reason.Findings[3].Conclusion);
    }

    [Fact]
    public void Settings_are_checked_and_survive_a_restart()
    {
        Change(0, "location-labels", "zone,host");
        Change(0, "isolation-level", "zone");
        Change(0, "max-store-down-time", "90m");
        Change(0, "max-merge-region-size", "30 MiB");
        Change(2, "region-weight", "0.5");
        Change(2, "label.zone", "b");
        Assert.Contains(
            "isolation-level zone is not one of location-labels (rack)",
            Refuse(0, "location-labels", "rack")
        );
        Assert.Contains("must be a number, at least 0", Refuse(0, "leader-schedule-limit", "-1"));
        Assert.Contains("must be a size such as 20MiB", Refuse(0, "max-merge-region-size", "30"));
        Assert.Contains(
            "max-store-down-time 5s is less than store-disconnect-time, 20s",
            Refuse(0, "max-store-down-time", "5s")
        );
        Assert.Contains(
            "there is no setting limits: use max-replicas, leader-schedule-limit",
            Refuse(0, "limits", "1")
        );
        Assert.Contains("use leader-weight, region-weight, limit, label.KEY", Refuse(2, "weight", "1"));
        Assert.Contains("there is no store 9", Refuse(9, "limit", "1"));
        for (var restarts = 0; restarts < 2; restarts++)
        {
            Assert.Equal("zone,host", Value(0, "location-labels"));
            Assert.Equal("90m", Value(0, "max-store-down-time"));
            Assert.Equal("30MiB", Value(0, "max-merge-region-size"));
            Assert.Equal("0.5", Value(2, "region-weight"));
            Assert.Equal("b", Value(2, "label.zone"));
            _cluster.RestartPd();
        }

        Change(0, "max-replicas", "4");
        Change(0, "max-replicas", "");
        Assert.Equal("3", Value(0, "max-replicas"));
        Change(0, "isolation-level", "");
        Change(0, "location-labels", "");
        Assert.Equal("", Value(0, "location-labels"));
    }

    [Fact]
    public void Reset_of_max_replicas_takes_effect_before_PD_responds()
    {
        Change(0, "max-replicas", "2");

        Change(0, "max-replicas", "");

        Assert.Equal(3u, Ask<GetStoreStatusResponse>(new GetStoreStatusRequest()).Replication.Replicas);
    }

    [Fact]
    public void Clients_see_the_labels_that_an_administrator_has_set()
    {
        Change(2, "label.zone", "b");
        Assert.Equal("b", Ask<GetStoreResponse>(new GetStoreRequest { StoreId = 2 }).Store.Labels.Single().Value);
        Assert.Equal(
            "b",
            Ask<GetAllStoresResponse>(new GetAllStoresRequest()).Stores.Single(s => s.Id == 2).Labels.Single().Value
        );
    }

    [Fact]
    public void Clients_see_when_a_store_has_started()
    {
        Ask<StoreHeartbeatResponse>(
            new StoreHeartbeatRequest
            {
                Stats = new() { StoreId = 2, StartTime = 1234 },
            }
        );
        Assert.Equal(
            1234,
            Ask<GetAllStoresResponse>(new GetAllStoresRequest()).Stores.Single(s => s.Id == 2).StartTimestamp
        );
    }

    [Fact]
    public void Schedulers_are_added_paused_and_removed_permanently()
    {
        Add(new Scheduler { Name = "evict-leader", StoreId = 1 });
        var balance = new Scheduler { Name = "balance-leader" };
        Add(balance);
        Ask<ChangeSchedulerResponse>(
            new ChangeSchedulerRequest
            {
                Scheduler = balance,
                Change = SchedulerChange.Pause,
                PauseMillis = 60_000,
            }
        );
        Assert.Contains("evict-leader needs a store", Refuse("evict-leader"));
        Assert.Contains("there is no scheduler x: use evict-leader", Refuse("x"));
        _cluster.RestartPd();
        var listed = Ask<ListSchedulersResponse>(new ListSchedulersRequest()).Schedulers;
        Assert.Equal(
            [("evict-leader", 1ul, 0ul), ("balance-leader", 0ul, 60_000ul)],
            listed.Select(s => (s.Scheduler.Name, s.Scheduler.StoreId, s.PausedMillis))
        );
        _cluster.Run(TimeSpan.FromSeconds(61));
        Assert.All(Ask<ListSchedulersResponse>(new ListSchedulersRequest()).Schedulers, s =>
            Assert.Equal(0ul, s.PausedMillis)
        );
        Ask<ChangeSchedulerResponse>(
            new ChangeSchedulerRequest { Scheduler = balance, Change = SchedulerChange.Remove }
        );
        _cluster.RestartPd();
        Assert.Single(Ask<ListSchedulersResponse>(new ListSchedulersRequest()).Schedulers);
    }

    [Fact]
    public void Key_range_is_only_for_the_scheduler_that_needs_one()
    {
        var a = ByteString.CopyFromUtf8("a");
        var b = ByteString.CopyFromUtf8("b");
        Assert.Contains(
            "balance-leader takes no key range",
            Refuse(new Scheduler { Name = "balance-leader", StartKey = a })
        );
        Assert.Contains(
            "ends before it begins",
            Refuse(
                new Scheduler
                {
                    Name = "scatter-range",
                    StartKey = b,
                    EndKey = a,
                }
            )
        );
        Add(
            new Scheduler
            {
                Name = "scatter-range",
                StartKey = a,
                EndKey = b,
            }
        );

        string Refuse(Scheduler scheduler) =>
            Refusal<ChangeSchedulerResponse>(new ChangeSchedulerRequest { Scheduler = scheduler });
    }

    [Fact]
    public void Settings_and_schedulers_of_a_newer_version_are_kept_but_have_no_effect()
    {
        var pd = new PdState(new PdConfig(1, null), ByteString.CopyFromUtf8("pd"));
        pd.Apply(new SettingChanged { Name = "newer", Value = "1" });
        pd.Apply(
            new SettingChanged
            {
                StoreId = 1,
                Name = "newer",
                Value = "1",
            }
        );
        pd.Apply(new SchedulerChanged { Scheduler = new Scheduler { Name = "newer" } });
        var snapshot = pd.ToSnapshot();
        Assert.Equal((2, 1), (snapshot.Settings.Count, snapshot.Schedulers.Count));
    }

    [Fact]
    public void Removed_scheduler_that_had_to_be_added_leaves_nothing_behind()
    {
        var pd = new PdState(new PdConfig(1, null) { Schedulers = ["balance-leader"] }, ByteString.CopyFromUtf8("pd"));
        foreach (
            var scheduler in new[]
            {
                new Scheduler { Name = "evict-leader", StoreId = 1 },
                new Scheduler { Name = "balance-leader" },
            }
        )
        {
            pd.Apply(new SchedulerChanged { Scheduler = scheduler });
            pd.Apply(new SchedulerChanged { Scheduler = scheduler, Removed = true });
        }

        Assert.Equal("balance-leader", pd.ToSnapshot().Schedulers.Single().Scheduler.Name);
    }

    private void Add(Scheduler scheduler) =>
        Assert.Null(Ask<ChangeSchedulerResponse>(new ChangeSchedulerRequest { Scheduler = scheduler }).Header.Error);

    private void Change(ulong storeId, string name, string value) =>
        Assert.Null(
            Ask<ChangeSettingResponse>(
                new ChangeSettingRequest
                {
                    StoreId = storeId,
                    Name = name,
                    Value = value,
                }
            ).Header.Error
        );

    private string Refuse(string scheduler) =>
        Refusal<ChangeSchedulerResponse>(new ChangeSchedulerRequest { Scheduler = new Scheduler { Name = scheduler } });

    private string Refuse(ulong storeId, string name, string value) =>
        Refusal<ChangeSettingResponse>(
            new ChangeSettingRequest
            {
                StoreId = storeId,
                Name = name,
                Value = value,
            }
        );

    private string Value(ulong storeId, string name) =>
        Ask<GetSettingsResponse>(new GetSettingsRequest { StoreId = storeId })
            .Settings.Single(s => s.Name == name)
            .Value;
}
