using Google.Protobuf;
using TiKvActors.Placement.Tables;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Keyspacepb;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.Pdpb;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Placement.Tests;

/// <summary>Tests keyspaces and their safe points through PD's requests.</summary>
public sealed class KeyspacesTests
{
    private const ulong Cluster = 42;
    private const long Wall = 1_700_000_000_000;
    private readonly List<IMessage> _journal = [];
    private PdState _pd = null!;

    public KeyspacesTests() => BootstrapIn(APIVersion.V2);

    private void BootstrapIn(APIVersion mode)
    {
        _journal.Clear();
        _pd = New(1, mode);
        Persist(_pd.Start(ClusterInitialization.New(Config(mode), Cluster)));
        Ask<PutStoreResponse>(
            new PutStoreRequest
            {
                Store = new Store { Id = 1, Address = "host:1" },
            }
        );
    }

    private static PdConfig Config(APIVersion mode) =>
        new(1, mode, 10)
        {
            SplitsKeyspaces = true,
            Scheduling = new SchedulingConfig { SplitMergeInterval = TimeSpan.Zero },
        };

    private static PdState New(byte incarnation, APIVersion mode) =>
        new(Config(mode), ByteString.CopyFrom(incarnation));

    private T Ask<T>(IPdRequest request)
        where T : IPdResponse
    {
        request.Header = new RequestHeader { ClusterId = Cluster };
        var decision = _pd.Process(request, default, Wall)!.Value;
        Persist(decision.Events);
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

    private CreateKeyspaceResponse Create(string name) =>
        Ask<CreateKeyspaceResponse>(new CreateKeyspaceRequest { Name = name });

    private CreateKeyspaceResponse Create(string name, uint id) =>
        Ask<CreateKeyspaceResponse>(
            new CreateKeyspaceRequest
            {
                WithId = new KeyspaceMeta { Name = name, Id = id },
            }
        );

    private LoadKeyspaceResponse Load(string name) =>
        Ask<LoadKeyspaceResponse>(new LoadKeyspaceRequest { Name = name });

    private UpdateKeyspaceStateResponse Set(uint id, KeyspaceState state) =>
        Ask<UpdateKeyspaceStateResponse>(new UpdateKeyspaceStateRequest { Id = id, State = state });

    private string[] List(uint from = 0, uint limit = 0) =>
        [
            .. Ask<GetAllKeyspacesResponse>(new GetAllKeyspacesRequest { StartId = from, Limit = limit })
                .Keyspaces.Select(k => $"{k.Id} {k.Name} {k.State}"),
        ];

    [Fact]
    public void Default_keyspace_exists_from_the_start_and_cannot_be_disabled()
    {
        var loaded = Load("DEFAULT");
        Assert.Null(loaded.Header.Error);
        Assert.Equal(
            (0u, true, KeyspaceState.Enabled),
            (loaded.Keyspace.Id, loaded.Keyspace.HasId, loaded.Keyspace.State)
        );
        Assert.Equal(loaded, Ask<LoadKeyspaceResponse>(new LoadKeyspaceByIDRequest { Id = 0 }));
        Assert.Contains("DEFAULT", Set(0, KeyspaceState.Disabled).Header.Error.Message);
        Assert.Equal(ErrorType.DuplicatedEntry, Create("DEFAULT").Header.Error.Type);
        Assert.Equal(["0 DEFAULT Enabled"], List());
    }

    [Fact]
    public void Creation_fails_when_all_ids_are_in_use()
    {
        var snapshot = _pd.ToSnapshot().Clone();
        snapshot.Keyspaces.Add(new KeyspaceMeta { Id = 65_533, Name = "high" });
        _pd.Restore(snapshot);

        Assert.Equal(65_534u, Create("last").Keyspace.Id);
        Assert.Contains("all 65535 keyspace ids are in use", Create("more").Header.Error.Message);
    }

    [Fact]
    public void Id_that_may_have_data_after_a_reset_must_be_named()
    {
        Persist([new PdStateReset()]);
        Assert.Equal(ErrorType.NotBootstrapped, Create("blog").Header.Error.Type);
        string[] bounds =
        [
            "",
            "r000000",
            "r000001",
            "r000002",
            "r000003",
            "x000000",
            "x000001",
            "x000002",
            "x000003",
            "",
        ];
        for (var i = 1u; i < bounds.Length; i++)
            Report(10 * i, bounds[i - 1], bounds[i]);

        Assert.Contains("ids up to 2 may have data", Create("blog").Header.Error.Message);
        var merge = new AddOperatorRequest { RegionId = 40, MergeIntoRegionId = 50 };
        Assert.Contains("different keyspaces", Ask<AddOperatorResponse>(merge).Header.Error.Message);
        Create("blog", id: 2);
        Create("new");
        Assert.Contains("belongs to keyspace blog", Create("shop", id: 2).Header.Error.Message);
        Assert.Contains("must be below", Create("shop", id: uint.MaxValue).Header.Error.Message);
        Create("shop", id: 1);

        Assert.Equal(["0 DEFAULT Enabled", "1 shop Enabled", "2 blog Enabled", "3 new Enabled"], List());
    }

    [Fact]
    public void Name_with_a_grant_gets_only_its_former_id_after_a_reset()
    {
        var grant = new Grant { Keyspace = "blog", KeyspaceId = 2 };
        Persist([new PdStateReset(), new AccessPolicy { Grants = { grant } }]);
        Assert.Contains("had id 2", Create("blog").Header.Error.Message);
        Assert.Contains("had id 2", Create("blog", id: 1).Header.Error.Message);
        Assert.Equal(2u, Create("blog", id: 2).Keyspace.Id);
    }

    [Fact]
    public void First_write_in_API_mode_V1_decides_the_kind_of_keys()
    {
        Assert.Equal(ErrorType.InvalidValue, Choose(KeyKind.Raw).Header.Error.Type);
        BootstrapIn(APIVersion.V1);
        Assert.Equal(ErrorType.InvalidValue, Choose(KeyKind.Unknown).Header.Error.Type);
        Assert.Equal(KeyKind.Unknown, Identity().KeyKind);
        Assert.Equal(KeyKind.Transactional, Choose(KeyKind.Transactional).KeyKind);
        var events = _journal.Count;
        Assert.Equal(KeyKind.Transactional, Choose(KeyKind.Raw).KeyKind);
        Assert.Equal(KeyKind.Transactional, Identity().KeyKind);
        Assert.Equal(events, _journal.Count);
        var replayed = New(2, APIVersion.V1);
        var restored = New(3, APIVersion.V1);
        _journal.ForEach(replayed.Apply);
        restored.Restore(_pd.ToSnapshot());
        Assert.Equal(KeyKind.Transactional, replayed.ToSnapshot().KeyKind);
        Assert.Equal(KeyKind.Transactional, restored.ToSnapshot().KeyKind);
    }

    private ChooseKeyKindResponse Choose(KeyKind kind) =>
        Ask<ChooseKeyKindResponse>(new ChooseKeyKindRequest { KeyKind = kind });

    private GetClusterIdentityResponse Identity() => Ask<GetClusterIdentityResponse>(new GetClusterIdentityRequest());

    [Fact]
    public void Regions_are_split_where_keyspaces_begin_and_end()
    {
        Create("shop");
        var region = new Region
        {
            Id = 3,
            RegionEpoch = new RegionEpoch { ConfVer = 1, Version = 1 },
            Peers =
            {
                new Peer { Id = 4, StoreId = 1 },
            },
        };
        Assert.Equal(["r000000", "r000001", "r000002", "x000000", "x000001", "x000002"], SplitKeys(region));
        region.StartKey = Bound("r000001");
        Assert.Equal(["r000002", "x000000", "x000001", "x000002"], SplitKeys(region));
        region.EndKey = Bound("r000002");
        Assert.Empty(SplitKeys(region));
        region.StartKey = Bound("x000002");
        region.EndKey = ByteString.Empty;
        Assert.Empty(SplitKeys(region));
    }

    [Fact]
    public void Regions_of_different_keyspaces_do_not_merge()
    {
        foreach (
            var (id, start, end) in new[]
            {
                (3ul, "r000000", "r000001"),
                (5ul, "r000001", "r0000017a"),
                (7ul, "r0000017a", "r000002"),
            }
        )
        {
            Create($"k{id}");
            Report(id, start, end);
        }

        var finding = Ask<ExplainRegionResponse>(new ExplainRegionRequest { RegionId = 5 })
            .Findings.Single(f => f.Kind == "merge-region");
        Assert.Equal("the region merges into region 7, if no other regions have priority", finding.Conclusion);
        finding = Ask<ExplainRegionResponse>(new ExplainRegionRequest { RegionId = 3 })
            .Findings.Single(f => f.Kind == "merge-region");
        Assert.Contains("the keys of region 5 belong to another keyspace", finding.Conclusion);
    }

    [Fact]
    public void Idle_region_is_split_for_a_new_keyspace_without_a_heartbeat()
    {
        Report(3, "r000001", "x000000");
        Persist(_pd.Schedule(default, Wall, new Random(1)));
        Assert.Empty(_pd.TakePushes());

        Ask<CreateKeyspaceResponse>(new CreateKeyspaceRequest { Name = "orders" });
        Persist(_pd.Schedule(default, Wall, new Random(1)));
        var step = Assert.Single(Assert.Single(_pd.TakePushes()).Steps.Steps);
        Assert.Equal([Bound("r000002")], step.SplitRegion.Keys);
    }

    [Fact]
    public void Regions_of_raw_and_transactional_keys_do_not_merge()
    {
        ReportRegionsBetweenKeyKinds(size: 1);
        var finding = Ask<ExplainRegionResponse>(new ExplainRegionRequest { RegionId = 5 })
            .Findings.Single(f => f.Kind == "merge-region");
        Assert.Contains(
            "To the left: the keys of region 3 belong to another keyspace, are of another kind",
            finding.Conclusion
        );
        Assert.Contains(
            "To the right: the keys of region 7 belong to another keyspace, are of another kind",
            finding.Conclusion
        );
        foreach (var (source, target) in new[] { (3ul, 5ul), (5ul, 3ul), (5ul, 7ul), (7ul, 5ul) })
            Assert.Contains("of different kinds", Refusal(source, target));
        Assert.Null(Refusal(7, 9));

        string? Refusal(ulong source, ulong target) =>
            Ask<AddOperatorResponse>(
                new AddOperatorRequest { RegionId = source, MergeIntoRegionId = target }
            ).Header.Error?.Message;
    }

    [Fact]
    public void Random_merge_does_not_cross_the_boundary_between_raw_and_transactional_keys()
    {
        ReportRegionsBetweenKeyKinds(size: 90 << 20);
        Ask<ChangeSchedulerResponse>(
            new ChangeSchedulerRequest
            {
                Scheduler = new Scheduler { Name = "random-merge" },
                Change = SchedulerChange.Add,
            }
        );
        Persist(_pd.Schedule(default, Wall, new Random(1)));
        var merge = Assert.Single(Ask<ListOperatorsResponse>(new ListOperatorsRequest { WithEnded = true }).Operators);
        Assert.Equal([7ul, 9ul], new[] { merge.RegionId, merge.MergeIntoRegionId }.Order());
    }

    /// <summary>
    /// Region 3 has raw keys, and regions 7 and 9 have transactional keys. Region 5 is the gap between the two kinds.
    /// </summary>
    private void ReportRegionsBetweenKeyKinds(ulong size)
    {
        Report(3, "r000000", "r000001", size);
        Report(5, "r000001", "x000000", size);
        Report(7, "x000000", "x0000007a", size);
        Report(9, "x0000007a", "x000001", size);
    }

    private void Report(ulong id, string start, string end, ulong size = 1)
    {
        var region = new Region
        {
            Id = id,
            StartKey = Bound(start),
            EndKey = Bound(end),
            RegionEpoch = new RegionEpoch { ConfVer = 1, Version = 2 },
            Peers =
            {
                new Peer { Id = id + 1, StoreId = 1 },
            },
        };
        Ask<RegionHeartbeatResponse>(
            new RegionHeartbeatRequest
            {
                Region = region,
                Leader = region.Peers[0],
                Term = 6,
                ApproximateSize = size,
            }
        );
        _pd.ApplyPendingHeartbeats();
    }

    private string[] SplitKeys(Region region)
    {
        region.RegionEpoch.Version++;
        var response = Ask<RegionHeartbeatResponse>(
            new RegionHeartbeatRequest
            {
                Region = region.Clone(),
                Leader = region.Peers[0],
                Term = 6,
            }
        );
        return [.. (response.SplitRegion?.Keys ?? []).Select(k => Text(RegionKeys.ToTxnKey(k)))];

        static string Text(ByteString key) => $"{(char)key[0]}{Convert.ToHexStringLower(key.Span[1..])}";
    }

    private static ByteString Bound(string text) =>
        text.Length == 0
            ? ByteString.Empty
            : RegionKeys.FromTxnKey(ByteString.CopyFrom([(byte)text[0], .. Convert.FromHexString(text[1..])]));

    [Fact]
    public void Keyspaces_get_unique_ids_and_names()
    {
        var shop = Create("shop");
        Assert.Equal(
            new KeyspaceMeta
            {
                Id = 1,
                Name = "shop",
                CreatedAt = Wall / 1000,
                StateChangedAt = Wall / 1000,
            },
            shop.Keyspace
        );
        Assert.Equal(2u, Create("Shop").Keyspace.Id);
        var again = Create("shop");
        Assert.Equal(ErrorType.DuplicatedEntry, again.Header.Error.Type);
        Assert.Null(again.Keyspace);
        Assert.Equal(shop.Keyspace, Load("shop").Keyspace);
        Assert.Equal(ErrorType.EntryNotFound, Load("absent").Header.Error.Type);
        Assert.Equal(
            ErrorType.EntryNotFound,
            Ask<LoadKeyspaceResponse>(new LoadKeyspaceByIDRequest { Id = 9 }).Header.Error.Type
        );
        Assert.Equal(["0 DEFAULT Enabled", "1 shop Enabled", "2 Shop Enabled"], List());
        Assert.Equal(["1 shop Enabled"], List(from: 1, limit: 1));
        Assert.Equal(3, List(limit: uint.MaxValue).Length);
    }

    [Theory]
    [InlineData("")]
    [InlineData("123456789012345678901")]
    [InlineData("a b")]
    [InlineData("ä")]
    [InlineData("a\0")]
    public void Invalid_keyspace_name_is_refused(string name) =>
        Assert.Equal(ErrorType.InvalidValue, Create(name).Header.Error.Type);

    [Fact]
    public void Keyspace_name_may_have_twenty_characters() => Assert.Null(Create("a-Z_9012345678901234").Header.Error);

    [Fact]
    public void Keyspace_states_change_in_order_and_a_tombstone_is_final()
    {
        Create("k");
        Assert.NotNull(Set(1, KeyspaceState.Archived).Header.Error);
        Assert.NotNull(Set(1, KeyspaceState.Tombstone).Header.Error);
        Assert.Equal(KeyspaceState.Disabled, Set(1, KeyspaceState.Disabled).Keyspace.State);
        Assert.Equal(KeyspaceState.Disabled, Set(1, KeyspaceState.Disabled).Keyspace.State);
        Assert.Equal(2, _journal.OfType<KeyspaceChanged>().Count());
        Assert.Equal(KeyspaceState.Disabled, Load("k").Keyspace.State);
        Assert.Null(Set(1, KeyspaceState.Enabled).Header.Error);
        Set(1, KeyspaceState.Disabled);
        Assert.Null(Set(1, KeyspaceState.Archived).Header.Error);
        Assert.NotNull(Set(1, KeyspaceState.Enabled).Header.Error);
        Assert.Null(Set(1, KeyspaceState.Tombstone).Header.Error);
        foreach (
            var state in new[]
            {
                KeyspaceState.Enabled,
                KeyspaceState.Disabled,
                KeyspaceState.Archived,
                (KeyspaceState)7,
            }
        )
            Assert.NotNull(Set(1, state).Header.Error);
        Assert.Equal(ErrorType.EntryNotFound, Set(9, KeyspaceState.Disabled).Header.Error.Type);
        // The name and the id of a keyspace are never used again.
        Assert.Equal(ErrorType.DuplicatedEntry, Create("k").Header.Error.Type);
        Assert.Equal(2u, Create("l").Keyspace.Id);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void Keyspaces_survive_a_restart_of_PD(bool throughSnapshot)
    {
        Create("a");
        Create("b");
        Set(1, KeyspaceState.Disabled);
        var snapshot = _pd.ToSnapshot();
        _pd = New(2, APIVersion.V2);
        if (throughSnapshot)
            _pd.Restore(PlacementSnapshot.Parser.ParseFrom(snapshot.ToByteArray()));
        else
            _journal.ForEach(_pd.Apply);
        Persist(_pd.Start([]));
        Assert.Equal(["0 DEFAULT Enabled", "1 a Disabled", "2 b Enabled"], List());
        Assert.Equal(3u, Create("c").Keyspace.Id);
    }

    [Fact]
    public void Snapshot_from_before_keyspaces_restores_the_default_keyspace()
    {
        var snapshot = _pd.ToSnapshot();
        snapshot.Keyspaces.Clear();
        _pd = New(2, APIVersion.V2);
        _pd.Restore(snapshot);
        Persist(_pd.Start([]));
        Assert.Equal(["0 DEFAULT Enabled"], List());
    }

    [Theory]
    [InlineData(APIVersion.V1)]
    [InlineData(APIVersion.V1Ttl)]
    public void Keyspace_creation_is_refused_in_API_modes_without_keyspaces(APIVersion mode)
    {
        BootstrapIn(mode);
        Assert.Contains("v2", Create("k").Header.Error.Message);
        Assert.Equal(["0 DEFAULT Enabled"], List());
    }

    /// <summary>All keyspaces share one GC state, as with a PD whose keyspaces have no GC of their own.</summary>
    [Fact]
    public void Keyspaces_share_one_GC_state()
    {
        Create("a");
        Create("b");
        Set(2, KeyspaceState.Disabled);
        var inA = new KeyspaceScope { KeyspaceId = 1 };
        Assert.Null(
            Ask<SetGCBarrierResponse>(
                new SetGCBarrierRequest
                {
                    KeyspaceScope = inA,
                    BarrierId = "x",
                    BarrierTs = 5,
                    TtlSeconds = 9,
                }
            ).Header.Error
        );
        foreach (
            var scope in new[]
            {
                null,
                new KeyspaceScope(),
                inA,
                new KeyspaceScope { KeyspaceId = uint.MaxValue },
            }
        )
        {
            var state = Ask<GetGCStateResponse>(new GetGCStateRequest { KeyspaceScope = scope }).GcState;
            Assert.Equal((uint.MaxValue, false), (state.KeyspaceScope.KeyspaceId, state.IsKeyspaceLevelGc));
            Assert.Equal("x", Assert.Single(state.GcBarriers).BarrierId);
        }

        Assert.NotNull(
            Ask<AdvanceTxnSafePointResponse>(
                new AdvanceTxnSafePointRequest { KeyspaceScope = inA, Target = 3 }
            ).Header.Error
        );
        var nowhere = new KeyspaceScope { KeyspaceId = 9 };
        Assert.All(
            new IPdResponse[]
            {
                Ask<GetGCStateResponse>(new GetGCStateRequest { KeyspaceScope = nowhere }),
                Ask<SetGCBarrierResponse>(
                    new SetGCBarrierRequest
                    {
                        KeyspaceScope = nowhere,
                        BarrierId = "y",
                        BarrierTs = 5,
                        TtlSeconds = 9,
                    }
                ),
                Ask<DeleteGCBarrierResponse>(new DeleteGCBarrierRequest { KeyspaceScope = nowhere, BarrierId = "x" }),
                Ask<AdvanceTxnSafePointResponse>(
                    new AdvanceTxnSafePointRequest { KeyspaceScope = nowhere, Target = 3 }
                ),
                Ask<AdvanceGCSafePointResponse>(new AdvanceGCSafePointRequest { KeyspaceScope = nowhere, Target = 0 }),
            },
            a => Assert.Contains("no keyspace with id 9", a.Header.Error.Message, StringComparison.Ordinal)
        );

        Assert.Null(Ask<AdvanceTxnSafePointResponse>(new AdvanceTxnSafePointRequest { Target = 3 }).Header.Error);
        var all = Ask<GetAllKeyspacesGCStatesResponse>(new GetAllKeyspacesGCStatesRequest());
        Assert.Equal(
            [(uint.MaxValue, 3ul, 1), (0u, 0ul, 0), (1u, 0ul, 0)],
            all.GcStates.Select(s => (s.KeyspaceScope.KeyspaceId, s.TxnSafePoint, s.GcBarriers.Count))
        );
        Assert.Empty(
            Ask<GetAllKeyspacesGCStatesResponse>(new GetAllKeyspacesGCStatesRequest { ExcludeGcBarriers = true })
                .GcStates[0]
                .GcBarriers
        );
    }
}
