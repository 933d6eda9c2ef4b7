using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keyspacepb;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.Pdpb;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Placement.Tests;

public sealed class PdStateTests
{
    private const ulong Cluster = 42;
    private readonly List<IMessage> _journal = [];
    private PdState _pd;
    private byte _incarnations;

    public PdStateTests()
    {
        _pd = New();
        Persist(_pd.Start(ClusterInitialization.New(Config(), Cluster)));
    }

    private static RequestHeader Header => new() { ClusterId = Cluster };

    private static PdConfig Config(APIVersion mode = APIVersion.V2) => new(3, mode, 10);

    private PdState New(APIVersion mode = APIVersion.V2) => new(Config(mode), ByteString.CopyFrom(_incarnations++));

    private T Ask<T>(object request)
    {
        var decision = _pd.Process(request, default, wall: 0)!.Value;
        Persist(decision.Events);
        _pd.ApplyPendingHeartbeats();
        return Assert.IsType<T>(decision.Response);
    }

    private void Persist(IEnumerable<IMessage> events)
    {
        foreach (var e in events)
        {
            _journal.Add(e);
            _pd.Apply(e);
        }
    }

    private void Restart(bool throughSnapshot = false)
    {
        var snapshot = _pd.ToSnapshot();
        _pd = New();
        if (throughSnapshot)
            _pd.Restore(PlacementSnapshot.Parser.ParseFrom(snapshot.ToByteArray()));
        else
            _journal.ForEach(_pd.Apply);
        Persist(_pd.Start([]));
    }

    private PutStoreResponse Register(ulong id, string? address = null) =>
        Ask<PutStoreResponse>(
            new PutStoreRequest
            {
                Header = Header,
                Store = new Store { Id = id, Address = address ?? $"host:{id}" },
            }
        );

    private void Bootstrap()
    {
        for (ulong id = 1; id <= 3; id++)
            Assert.Null(Register(id).Header.Error);
    }

    private static Region Part(ulong id, string start, string end, ulong version, ulong confVer = 1) =>
        new()
        {
            Id = id,
            StartKey = ByteString.CopyFromUtf8(start),
            EndKey = ByteString.CopyFromUtf8(end),
            RegionEpoch = new RegionEpoch { Version = version, ConfVer = confVer },
            Peers =
            {
                new Peer { Id = id * 10, StoreId = 1 },
                new Peer { Id = id * 10 + 1, StoreId = 2 },
            },
        };

    private void Heartbeat(Region region, ulong leader = 0, ulong term = 6) =>
        Ask<RegionHeartbeatResponse>(
            new RegionHeartbeatRequest
            {
                Header = Header,
                Region = region,
                Leader = region.Peers.First(p => leader == 0 || p.Id == leader),
                Term = term,
            }
        );

    private GetRegionResponse At(string key) =>
        Ask<GetRegionResponse>(new GetRegionRequest { Header = Header, RegionKey = ByteString.CopyFromUtf8(key) });

    [Fact]
    public void PD_serves_nothing_before_its_start_is_durable()
    {
        Register(1);
        var next = New();
        _journal.ForEach(next.Apply);
        Assert.False(next.IsServing);
        var unknown = new RequestHeader();
        foreach (
            var request in new IPdRequest[]
            {
                new GetMembersRequest(),
                new GetClusterIdentityRequest { Header = unknown },
                new AllocIDRequest { Header = Header },
                new PutStoreRequest { Header = Header },
                new IsBootstrappedRequest { Header = Header },
                new StoreHeartbeatRequest { Header = Header },
                new RegionHeartbeatRequest { Header = Header },
                new GetStoreRequest { Header = Header },
                new GetAllStoresRequest { Header = Header },
                new GetRegionRequest { Header = Header },
                new GetPrevRegionRequest { Header = Header },
                new GetRegionByIDRequest { Header = Header },
                new ScanRegionsRequest { Header = Header },
                new AskBatchSplitRequest { Header = Header },
                new ReportBatchSplitRequest { Header = Header },
                new GetStoreStatusRequest { Header = Header },
                new RemoveStoreRequest { Header = Header },
                new CancelStoreRemovalRequest { Header = Header },
                new RegionHeartbeatsRequest { Header = Header },
                new GetGCStateRequest { Header = Header },
                new AdvanceTxnSafePointRequest { Header = Header },
                new AdvanceGCSafePointRequest { Header = Header },
                new SetGCBarrierRequest { Header = Header },
                new DeleteGCBarrierRequest { Header = Header },
                new GetGCSafePointRequest { Header = Header },
                new UpdateGCSafePointRequest { Header = Header },
                new UpdateServiceGCSafePointRequest { Header = Header },
                new GetAllKeyspacesGCStatesRequest { Header = Header },
                new LoadKeyspaceRequest { Header = Header },
                new LoadKeyspaceByIDRequest { Header = Header },
                new GetAllKeyspacesRequest { Header = Header },
                new CreateKeyspaceRequest { Header = Header },
                new UpdateKeyspaceStateRequest { Header = Header },
                new BatchScanRegionsRequest { Header = Header },
                new GetClusterConfigRequest { Header = Header },
                new ScatterRegionRequest { Header = Header },
                new GetOperatorRequest { Header = Header },
                new QueryRegionRequest { Header = Header },
            }
        )
        {
            var decision = next.Process(request, default, wall: 0)!.Value;
            Assert.Empty(decision.Events);
            Assert.Equal(ErrorType.NotBootstrapped, ((IPdResponse)decision.Response).Header.Error.Type);
        }

        foreach (var e in next.Start([]))
            next.Apply(e);
        Assert.True(next.IsServing);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void Release_ends_only_the_lease_of_its_own_timestamps(bool throughSnapshot)
    {
        Assert.Null(_pd.TimestampWindow);
        var first = _pd.Incarnation!.Id;
        Persist([_pd.ExtendTimestamps(1000, TimeSpan.FromSeconds(2))]);
        Restart(throughSnapshot);
        Assert.NotEqual(first, _pd.Incarnation!.Id);
        Assert.Equal(
            new TimestampWindowExtended
            {
                End = 1000,
                LeaseMillis = 2000,
                IncarnationId = first,
            },
            _pd.TimestampWindow
        );

        // This PD has issued no timestamps, so its release must not end the lease of the PD before it.
        Persist([_pd.Release()]);
        Assert.False(_pd.IsServing);
        Restart(throughSnapshot);
        Assert.True(_pd.IsServing);
        Assert.Equal(2000ul, _pd.TimestampWindow!.LeaseMillis);

        Persist([_pd.ExtendTimestamps(3000, TimeSpan.FromSeconds(2)), _pd.Release()]);
        Restart(throughSnapshot);
        Assert.Equal((3000, 0ul), (_pd.TimestampWindow!.End, _pd.TimestampWindow.LeaseMillis));
    }

    [Fact]
    public void First_region_is_defined_once_with_a_voter_on_each_initial_store()
    {
        Register(1);
        Register(2);
        Assert.Equal(ErrorType.NotBootstrapped, At("a").Header.Error.Type);
        Register(3);
        var first = Ask<IsBootstrappedResponse>(new IsBootstrappedRequest { Header = Header }).FirstRegion;
        Assert.Equal([1ul, 2, 3], first.Peers.Select(p => p.StoreId));
        Assert.Equal(3, first.Peers.Select(p => p.Id).Distinct().Count());
        Register(4);
        Restart();
        Assert.Equal(first, Ask<IsBootstrappedResponse>(new IsBootstrappedRequest { Header = Header }).FirstRegion);
        Assert.Single(_journal.OfType<ClusterBootstrapped>());
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Allocated_ids_are_unique_across_restarts(bool throughSnapshot)
    {
        var seen = new HashSet<ulong>();
        for (var i = 0; i < 50; i++)
        {
            Assert.True(seen.Add(Ask<AllocIDResponse>(new AllocIDRequest { Header = Header, Count = 1 }).Id));
            if (i % 7 == 0)
                Restart(throughSnapshot);
        }

        // Ids are reserved in windows, with one event for many ids.
        Assert.True(_journal.OfType<IdWindowExtended>().Count() < 20);
    }

    [Fact]
    public void Response_to_an_id_batch_holds_its_last_id()
    {
        var one = Ask<AllocIDResponse>(new AllocIDRequest { Header = Header, Count = 1 }).Id;
        var batch = Ask<AllocIDResponse>(new AllocIDRequest { Header = Header, Count = 25 });
        Assert.Equal(one + 25, batch.Id);
        Assert.Equal(25u, batch.Count);
    }

    [Fact]
    public void Request_for_another_cluster_is_refused_with_both_cluster_ids()
    {
        var response = Ask<AllocIDResponse>(
            new AllocIDRequest
            {
                Header = new RequestHeader { ClusterId = 7 },
                Count = 1,
            }
        );
        Assert.Equal("mismatch cluster id, need 42 but got 7", response.Header.Error.Message);
        Assert.Equal(
            Cluster,
            Ask<GetClusterIdentityResponse>(
                new GetClusterIdentityRequest { Header = new RequestHeader() }
            ).Header.ClusterId
        );
    }

    [Fact]
    public void API_mode_is_fixed_at_the_first_start()
    {
        var other = New(APIVersion.V1);
        _journal.ForEach(other.Apply);
        var e = Assert.Throws<InvalidOperationException>(() => other.Start([]));
        Assert.Contains("V2", e.Message);
        Assert.Contains("V1", e.Message);
    }

    [Fact]
    public void New_store_at_the_address_of_an_existing_store_is_refused()
    {
        Register(1, "host:1");
        var response = Register(9, "host:1");
        Assert.Equal(ErrorType.DuplicatedEntry, response.Header.Error.Type);
        Assert.Contains("store 1", response.Header.Error.Message);
    }

    [Fact]
    public void Error_for_an_unknown_store_has_the_text_that_clients_match() =>
        Assert.Equal(
            "invalid store ID 9, not found",
            Ask<GetStoreResponse>(new GetStoreRequest { Header = Header, StoreId = 9 }).Header.Error.Message
        );

    [Fact]
    public void Region_table_ignores_heartbeats_with_an_older_epoch()
    {
        Bootstrap();
        var whole = Part(4, "", "", 1);
        Heartbeat(Part(4, "m", "", 2));
        Assert.Null(At("a").Region);
        Heartbeat(Part(20, "", "m", 2));
        Assert.Equal(20ul, At("a").Region.Id);
        // A late heartbeat from before the split.
        Heartbeat(whole);
        Assert.Equal(20ul, At("a").Region.Id);
        Assert.Equal(4ul, At("z").Region.Id);
        Heartbeat(Part(4, "m", "", 2, confVer: 3));
        Heartbeat(Part(4, "m", "", 2, confVer: 2));
        Assert.Equal(3ul, At("z").Region.RegionEpoch.ConfVer);
        Restart();
        Assert.Equal(20ul, At("a").Region.Id);
        Assert.Equal(3ul, At("z").Region.RegionEpoch.ConfVer);
        Assert.Null(At("z").Leader);
    }

    [Fact]
    public void Leader_of_the_highest_term_is_reported()
    {
        Bootstrap();
        var region = Part(4, "", "", 2);
        Heartbeat(region, 40, 7);
        Heartbeat(region, 41, 6);
        Assert.Equal(40ul, At("a").Leader.Id);
        Heartbeat(region, 41, 8);
        Assert.Equal(41ul, At("a").Leader.Id);
    }

    [Fact]
    public void Reported_split_is_visible_immediately_without_gaps()
    {
        Bootstrap();
        Heartbeat(Part(4, "", "", 2));
        Ask<ReportBatchSplitResponse>(
            new ReportBatchSplitRequest
            {
                Header = Header,
                Regions = { Part(30, "", "g", 4), Part(31, "g", "m", 4), Part(4, "m", "", 4) },
            }
        );
        var scan = Ask<ScanRegionsResponse>(new ScanRegionsRequest { Header = Header });
        Assert.Equal([30ul, 31, 4], scan.Regions.Select(r => r.Region_.Id));
        Assert.Equal(
            [31ul, 4],
            Ask<ScanRegionsResponse>(
                new ScanRegionsRequest { Header = Header, StartKey = ByteString.CopyFromUtf8("h") }
            )
                .RegionMetas.Select(r => r.Id)
        );
        Assert.Equal(
            [30ul, 31],
            Ask<ScanRegionsResponse>(new ScanRegionsRequest { Header = Header, EndKey = ByteString.CopyFromUtf8("m") })
                .RegionMetas.Select(r => r.Id)
        );
        Assert.Equal(
            [30ul],
            Ask<ScanRegionsResponse>(new ScanRegionsRequest { Header = Header, Limit = 1 })
                .RegionMetas.Select(r => r.Id)
        );
        Assert.Equal(
            30ul,
            Ask<GetRegionResponse>(
                new GetPrevRegionRequest { Header = Header, RegionKey = ByteString.CopyFromUtf8("h") }
            ).Region.Id
        );
        Assert.Null(
            Ask<GetRegionResponse>(
                new GetPrevRegionRequest { Header = Header, RegionKey = ByteString.CopyFromUtf8("a") }
            ).Region
        );
        Assert.Equal(
            31ul,
            Ask<GetRegionResponse>(new GetRegionByIDRequest { Header = Header, RegionId = 31 }).Region.Id
        );
    }

    [Fact]
    public void Regions_are_found_by_many_keys_and_ids_at_once()
    {
        Bootstrap();
        Heartbeat(Part(4, "", "g", 3), leader: 41);
        // No store has reported a region between m and t.
        Heartbeat(Part(30, "g", "m", 3));
        Heartbeat(Part(32, "t", "", 3));
        var response = Ask<QueryRegionResponse>(
            new QueryRegionRequest
            {
                Header = Header,
                Keys = { Keys("a", "h", "b", "n", "") },
                PrevKeys = { Keys("h", "a", "z") },
                Ids = { 32, 77, 4 },
            }
        );
        Assert.Null(response.Header.Error);
        Assert.Equal([4ul, 30, 4, 0, 4], response.KeyIdMap);
        Assert.Equal([4ul, 0, 0], response.PrevKeyIdMap);
        Assert.Equal(new ulong[] { 4, 30, 32, 77 }, response.RegionsById.Keys.Order());
        Assert.Equal((Part(4, "", "g", 3), 41ul), (response.RegionsById[4].Region, response.RegionsById[4].Leader.Id));
        Assert.Null(response.RegionsById[77].Region);

        static IEnumerable<ByteString> Keys(params string[] keys) => keys.Select(ByteString.CopyFromUtf8);
    }

    [Fact]
    public void Query_for_ids_with_one_hash_code_takes_linear_time()
    {
        Bootstrap();
        Assert.Null(Cost.CheckLinear(Prepare, smallSize: 250, largeSize: 20_000));

        Action Prepare(int count)
        {
            var ids = Enumerable.Range(1, count).Select(i => ((ulong)i << 32) | (uint)i);
            var request = new QueryRegionRequest { Header = Header, Ids = { ids } };
            return () => Ask<QueryRegionResponse>(request);
        }
    }

    [Fact]
    public void Regions_are_not_found_before_bootstrap_or_for_another_cluster()
    {
        Register(1);
        Assert.Equal(
            ErrorType.NotBootstrapped,
            Ask<QueryRegionResponse>(new QueryRegionRequest { Header = Header }).Header.Error.Type
        );
        Bootstrap();
        var stranger = new QueryRegionRequest
        {
            Header = new RequestHeader { ClusterId = Cluster + 1 },
            Ids = { 4 },
        };
        Assert.StartsWith(
            "mismatch cluster id",
            Ask<QueryRegionResponse>(stranger).Header.Error.Message,
            StringComparison.Ordinal
        );
    }

    [Fact]
    public void Store_that_reports_a_split_counts_as_leader_of_the_new_regions_until_a_leader_reports()
    {
        Bootstrap();
        Heartbeat(Part(4, "", "", 2), leader: 41);
        var reporter = new RequestHeader { ClusterId = Cluster, SenderId = 2 };
        Ask<ReportBatchSplitResponse>(
            new ReportBatchSplitRequest { Header = reporter, Regions = { Part(30, "", "g", 3), Part(4, "g", "", 3) } }
        );
        Assert.Equal((301ul, 41ul), (At("a").Leader.Id, At("z").Leader.Id));
        Heartbeat(Part(30, "", "g", 3), leader: 300);
        Assert.Equal(300ul, At("a").Leader.Id);
    }

    [Theory]
    [InlineData("c-h", 0, "4 30")]
    [InlineData("a-c d-h x-", 0, "4 30 32")]
    [InlineData("a-c d-h x-", 2, "4 30")]
    [InlineData("a-c d-h x-", 1, "4")]
    [InlineData("-", 0, "RegionsNotContainAllKeyRange")]
    [InlineData("h-n", 0, "RegionsNotContainAllKeyRange")]
    [InlineData("n-o", 0, "RegionsNotContainAllKeyRange")]
    [InlineData("-", 2, "4 30")]
    [InlineData("c-a", 0, "InvalidValue")]
    [InlineData("a-d c-e", 0, "InvalidValue")]
    [InlineData("a- c-e", 0, "InvalidValue")]
    public void Region_scan_fails_on_uncovered_ranges_if_full_coverage_is_requested(
        string ranges,
        int limit,
        string expected
    )
    {
        Bootstrap();
        Heartbeat(Part(4, "", "g", 3));
        Heartbeat(Part(30, "g", "m", 3));
        // No store has reported a region between m and t.
        Heartbeat(Part(32, "t", "", 3));
        var request = new BatchScanRegionsRequest
        {
            Header = Header,
            Limit = limit,
            ContainAllKeyRange = true,
        };
        foreach (var range in ranges.Split(' ').Select(r => r.Split('-').Select(ByteString.CopyFromUtf8).ToList()))
            request.Ranges.Add(new Protocol.Pdpb.KeyRange { StartKey = range[0], EndKey = range[1] });
        var response = Ask<BatchScanRegionsResponse>(request);
        Assert.Equal(
            expected,
            response.Header.Error?.Type.ToString() ?? string.Join(' ', response.Regions.Select(r => r.Region_.Id))
        );
        request.ContainAllKeyRange = false;
        if (response.Header.Error is { Type: ErrorType.RegionsNotContainAllKeyRange })
            Assert.Null(Ask<BatchScanRegionsResponse>(request).Header.Error);
    }

    [Fact]
    public void Scattering_begins_an_operator_for_each_region()
    {
        Bootstrap();
        // Give the region a third peer. Otherwise PD begins an add-replica operator, and does not scatter a region that
        // has an operator.
        var region = Part(4, "", "", 2);
        region.Peers.Add(new Peer { Id = 42, StoreId = 3 });
        Heartbeat(region);
        var operatorOfRegion = new GetOperatorRequest { Header = Header, RegionId = 4 };
        Assert.Equal(ErrorType.RegionNotFound, Ask<GetOperatorResponse>(operatorOfRegion).Header.Error.Type);
        var response = Ask<ScatterRegionResponse>(new ScatterRegionRequest { Header = Header, RegionsId = { 4, 77 } });
        Assert.Equal(
            (null, 50ul, 77ul),
            (response.Header.Error, response.FinishedPercentage, response.FailedRegionsId.Single())
        );
        Assert.Equal(
            ErrorType.RegionNotFound,
            Ask<ScatterRegionResponse>(
                new ScatterRegionRequest { Header = Header, RegionsId = { 77 } }
            ).Header.Error.Type
        );
        var begun = Ask<GetOperatorResponse>(operatorOfRegion);
        Assert.Equal(("scatter-region", 4ul), (begun.Desc.ToStringUtf8(), begun.RegionId));
        Assert.Equal(
            3u,
            Ask<GetClusterConfigResponse>(new GetClusterConfigRequest { Header = Header }).Cluster.MaxPeerCount
        );
    }

    [Fact]
    public void Split_gets_ids_for_every_peer_of_every_new_region()
    {
        Bootstrap();
        Heartbeat(Part(4, "", "", 2));
        var response = Ask<AskBatchSplitResponse>(
            new AskBatchSplitRequest
            {
                Header = Header,
                Region = Part(4, "", "", 2),
                SplitCount = 3,
            }
        );
        var all = response.Ids.SelectMany(i => i.NewPeerIds.Append(i.NewRegionId)).ToList();
        Assert.Equal(3, response.Ids.Count);
        Assert.Equal(9, all.Distinct().Count());
        Assert.Equal(
            ErrorType.RegionNotFound,
            Ask<AskBatchSplitResponse>(
                new AskBatchSplitRequest
                {
                    Header = Header,
                    Region = Part(77, "", "", 2),
                    SplitCount = 1,
                }
            ).Header.Error.Type
        );
    }

    [Fact]
    public void Reset_skips_ids_and_timestamps_and_keeps_what_PD_knows()
    {
        Bootstrap();
        Persist([_pd.ExtendTimestamps(end: 9_000, TimeSpan.FromSeconds(2))]);
        var issued = Ask<AllocIDResponse>(new AllocIDRequest { Header = Header }).Id;
        var first = _pd.ToSnapshot().FirstRegion;
        Persist([Reset(new Store { Id = 3, Address = "old:3" }, new Store { Id = 77, Address = "host:77" })]);
        Restart();
        Assert.True(Ask<AllocIDResponse>(new AllocIDRequest { Header = Header }).Id > issued + 1_000_000);
        Assert.Equal(9_000 + 3_000, _pd.TimestampWindow!.End);
        Assert.Equal(["host:1", "host:2", "host:3", "host:77"], _pd.Stores.Select(s => s.Address).Order());
        Assert.Equal(first, _pd.ToSnapshot().FirstRegion);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Reset_without_any_state_makes_PD_learn_the_regions_instead_of_creating_one(bool throughSnapshot)
    {
        _journal.Clear();
        _pd = New();
        Persist([Reset(new Store { Id = 1, Address = "host:1" })]);
        Restart(throughSnapshot);
        Bootstrap();
        Assert.Equal((Cluster, 0, 5_000 + 3_000), (_pd.ClusterId, _pd.Regions.Count, _pd.TimestampWindow!.End));
        Heartbeat(Part(4, "", "", 2));
        Assert.Equal(4ul, Ask<GetRegionResponse>(new GetRegionRequest { Header = Header }).Region.Id);
        Assert.Equal(
            5u,
            Ask<GetClusterConfigResponse>(new GetClusterConfigRequest { Header = Header }).Cluster.MaxPeerCount
        );
        Assert.True(Ask<AllocIDResponse>(new AllocIDRequest { Header = Header }).Id > 500 + 1_000_000);
    }

    private static PdStateReset Reset(params Store[] stores) =>
        new()
        {
            Identity = new ClusterIdentityDecided { ClusterId = Cluster, ApiVersion = APIVersion.V2 },
            Stores = { stores },
            Replicas = 5,
            HighestId = 500,
            TimeMillis = 5_000,
            SkippedMillis = 3_000,
        };
}
