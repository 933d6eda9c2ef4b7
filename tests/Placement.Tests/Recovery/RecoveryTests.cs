using Google.Protobuf;
using TiKvActors.Placement.Requests;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.Pdpb;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Placement.Tests.Recovery;

/// <summary>Tests how PD recovers regions after stores 4 and 5 were destroyed. The test plays the stores.</summary>
public sealed class RecoveryTests
{
    private const ulong Cluster = 42;
    private readonly List<IMessage> _journal = [];

    /// <summary>The regions of each remaining store.</summary>
    private readonly Dictionary<ulong, List<Region>> _stores = new()
    {
        [1] = [],
        [2] = [],
        [3] = [],
    };
    private readonly Region _region;
    private PdState _pd;
    private byte _incarnations;
    private TimeSpan _now = TimeSpan.FromHours(1);

    public RecoveryTests()
    {
        _pd = New();
        Persist(_pd.Start(ClusterInitialization.New(Config, Cluster)));
        foreach (var id in new ulong[] { 1, 4, 5, 2, 3 })
            Assert.Null(
                Ask<PutStoreResponse>(
                    new PutStoreRequest
                    {
                        Header = Header(),
                        Store = new Store { Id = id, Address = $"host:{id}" },
                    }
                ).Header.Error
            );
        _region = Ask<IsBootstrappedResponse>(new IsBootstrappedRequest { Header = Header() }).FirstRegion;
        Assert.Equal([1ul, 4, 5], _region.Peers.Select(p => p.StoreId).Order().ToList());
        _stores[1].Add(_region);
        // The lost leader was elected in a term that store 1 never heard of.
        Lead(_region, storeId: 4, term: 50);
        Pass(TimeSpan.FromSeconds(20));
    }

    private static PdConfig Config => new(3, APIVersion.V2, 10);

    [Fact]
    public void Live_or_unknown_stores_are_not_given_up()
    {
        Assert.Contains("store 1 may be alive", Refusal(1, 4), StringComparison.Ordinal);
        Assert.Contains("there is no store 9", Refusal(9), StringComparison.Ordinal);
        Assert.Contains("name the stores", Refusal(), StringComparison.Ordinal);
        Assert.Contains("store 5 at host:5 is unresponsive", Refusal(4), StringComparison.Ordinal);
        _now += TimeSpan.FromSeconds(20);
        Assert.Contains("no store would be left", Refusal(1, 2, 3, 4, 5), StringComparison.Ordinal);
        Assert.DoesNotContain(_journal.OfType<StoreTableChanged>(), e => e.Store.PhysicallyDestroyed);
    }

    [Fact]
    public void Removal_by_force_names_this_way_out()
    {
        Assert.Null(
            Ask<RemoveStoreResponse>(
                new RemoveStoreRequest
                {
                    Header = Header(),
                    StoreId = 4,
                    PhysicallyDestroyed = true,
                }
            ).Header.Error
        );
        var refused = Ask<RemoveStoreResponse>(
            new RemoveStoreRequest
            {
                Header = Header(),
                StoreId = 5,
                PhysicallyDestroyed = true,
            }
        ).Header.Error;
        Assert.Contains("tkv ctl unsafe recover 5", refused.Message, StringComparison.Ordinal);
        // Store 4 need not be named again.
        Assert.Equal(
            [_region.Id],
            Until(a => a.WaitsForStoreIds.Count == 0, confirmed: false, false, 5).Regions.Select(r => r.Id)
        );
    }

    [Fact]
    public void Recovery_ends_the_history_once()
    {
        var before = _pd.Timeline.Read().LastMark;
        Until(_ => _ignoring.Count > 0, confirmed: true, false, 4, 5);
        var after = _pd.Timeline.Read().LastMark;
        Recover(confirmed: true, false, 4, 5);
        Restart();

        Assert.Contains("unsafe recovery", _pd.Timeline.Read().CheckInHistory(before, 0));
        Assert.Null(_pd.Timeline.Read().CheckInHistory(after, 0));
    }

    [Fact]
    public void Nothing_changes_without_confirmation()
    {
        var events = _journal.Count;
        Assert.Equal([1ul, 2, 3], Recover(confirmed: false, false, 4, 5).WaitsForStoreIds);
        Assert.Equal([_region], Until(a => a.WaitsForStoreIds.Count == 0, confirmed: false, false, 4, 5).Regions);
        Assert.Equal(events, _journal.Count);
        Assert.Empty(_ignoring);
    }

    [Fact]
    public void Remaining_peer_ignores_the_lost_stores_and_its_region_gets_a_leader()
    {
        var response = Until(_ => _ignoring.Count > 0, confirmed: true, false, 4, 5);
        Assert.Equal((1ul, _region.Id, _region.RegionEpoch), Assert.Single(_ignoring));
        Assert.Equal(0ul, _minVersion);
        Assert.Single(response.Regions);
        // The lost stores cannot return.
        var returning = Ask<PutStoreResponse>(
            new PutStoreRequest
            {
                Header = Header(),
                Store = new Store { Id = 4, Address = "host:4" },
            }
        );
        Assert.Equal(ErrorType.StoreTombstone, returning.Header.Error.Type);

        // The region will get back the replicas that it had.
        Assert.Equal(3u, Assert.Single(_journal.OfType<ReplicasChanged>()).Replicas);

        // PD moves to another node, which continues when the command retries its request.
        Restart();
        _ignoring.Clear();
        Until(_ => _ignoring.Count > 0, confirmed: true, false, 4, 5);

        var recovered = _region.Clone();
        foreach (var lost in _region.Peers.Where(p => p.StoreId != 1))
            recovered.Peers.Remove(lost);
        recovered.RegionEpoch.ConfVer += 2;
        _stores[1] = [recovered];
        Assert.Equal(1u, Until(a => a.Regions.Count == 0, confirmed: true, false, 4, 5).RegionsWithoutLeader);
        // Its term is below that of the lost leader.
        Lead(recovered, storeId: 1, term: 8);
        Assert.Equal(0u, Recover(confirmed: true, false, 4, 5).RegionsWithoutLeader);
        Assert.Equal(
            (recovered, 1ul),
            (_pd.Regions.Find(_region.Id)!.Region, _pd.Regions.Find(_region.Id)!.Leader!.StoreId)
        );
    }

    /// <summary>Store 1 has missed a split. PD knows it, and so may clients.</summary>
    [Fact]
    public void Region_that_falls_back_to_an_earlier_state_gets_a_new_version()
    {
        var left = _region.Clone();
        var right = _region.Clone();
        left.Id = 1000;
        left.EndKey = ByteString.CopyFromUtf8("m");
        right.StartKey = ByteString.CopyFromUtf8("m");
        left.RegionEpoch.Version = right.RegionEpoch.Version = _region.RegionEpoch.Version + 1;
        Lead(right, storeId: 4, term: 50);
        Lead(left, storeId: 5, term: 50);
        Until(_ => _ignoring.Count > 0, confirmed: true, false, 4, 5);
        Assert.Equal(left.RegionEpoch.Version + 1, _minVersion);

        var recovered = _region.Clone();
        recovered.RegionEpoch.Version = _minVersion;
        Lead(recovered, storeId: 1, term: 8);
        Assert.Equal([(recovered, 1ul)], _pd.Regions.All.Select(r => (r.Region, r.Leader!.StoreId)));
    }

    [Fact]
    public void Region_that_has_merged_since_its_report_does_not_lack_a_leader()
    {
        var left = Healthy(1000, "", "m", version: 2);
        var right = Healthy(2000, "m", "", version: 2);
        _stores[1] = [left, right];
        Lead(Healthy(2000, "", "", version: 4), storeId: 1, term: 8);
        Assert.Equal(0u, Until(a => a.WaitsForStoreIds.Count == 0, confirmed: false, false, 4, 5).RegionsWithoutLeader);

        static Region Healthy(ulong id, string start, string end, ulong version) =>
            new()
            {
                Id = id,
                StartKey = ByteString.CopyFromUtf8(start),
                EndKey = ByteString.CopyFromUtf8(end),
                RegionEpoch = new RegionEpoch { ConfVer = 1, Version = version },
                Peers =
                {
                    new Peer { Id = id + 1, StoreId = 1 },
                },
            };
    }

    [Fact]
    public void Lost_range_gets_one_empty_region()
    {
        _stores[1].Clear();
        var response = Until(a => a.WaitsForStoreIds.Count == 0, confirmed: true, false, 4, 5);
        Assert.Equal([new Protocol.Pdpb.KeyRange()], response.LostRanges);
        Assert.Empty(_created);

        Until(_ => _created.Count > 0, confirmed: true, true, 4, 5);
        var created = _created[0].Region;
        Assert.Single(created.Peers);
        Assert.True(created.RegionEpoch.Version > _region.RegionEpoch.Version);
        Assert.Equal([created], _pd.Regions.All.Select(r => r.Region));

        // The message was lost, so PD repeats it.
        _created.Clear();
        Until(_ => _created.Count > 0, confirmed: true, true, 4, 5);
        Assert.Equal((created.Peers[0].StoreId, created), Assert.Single(_created));
        _stores[created.Peers[0].StoreId].Add(created);
        Until(a => a.LostRanges.Count == 0, confirmed: true, true, 4, 5);
        Assert.Equal([created], _pd.Regions.All.Select(r => r.Region));
    }

    /// <summary>Every remaining store has a learner that has missed a split, and so can't take over.</summary>
    [Fact]
    public void Learners_are_given_up_if_they_keep_all_stores_from_taking_an_empty_region()
    {
        _stores[1] = [Left(1, "", "g", PeerRole.Voter, 1), Left(2, "m", "", PeerRole.Learner, 1)];
        _stores[2] = [Left(3, "", "m", PeerRole.Learner, 2, 3), Left(4, "t", "", PeerRole.Voter, 2)];
        _stores[3] = [_stores[2][0]];
        Until(a => a.WaitsForStoreIds.Count == 0 && a.LostRanges.Count == 1, confirmed: true, false, 4, 5);
        Pass(TimeSpan.FromSeconds(2));
        Until(a => a.WaitsForStoreIds.Count == 0, confirmed: true, false, 4, 5);
        Assert.Equal(5, _stores.Values.Sum(s => s.Count));
        Until(_ => _created.Count > 0, confirmed: true, true, 4, 5);
        Assert.Equal([PeerRole.Voter, PeerRole.Voter], _stores.Values.SelectMany(s => s).Select(r => r.Peers[0].Role));
    }

    [Fact]
    public void Learner_is_given_up_when_its_range_has_a_new_region_elsewhere()
    {
        _stores[1] = [Left(1, "", "", PeerRole.Learner, 1)];
        _stores[2] = [Left(2, "t", "", PeerRole.Voter, 2)];
        _stores[3] = [];
        Until(_ => _created.Count > 0, confirmed: true, true, 4, 5);
        Assert.Single(_stores[1]);
        var (store, created) = _created[0];
        Assert.NotEqual(1ul, store);
        _stores[store].Add(created);
        Until(a => a is { WaitsForStoreIds.Count: 0, LostRanges.Count: 0 }, confirmed: true, true, 4, 5);
        Assert.Empty(_stores[1]);
        Assert.Contains(created, _stores[store]);
    }

    /// <summary>Returns a region with voters, or an older one with learners whose voter was on store 4.</summary>
    private static Region Left(ulong number, string start, string end, PeerRole role, params ulong[] stores) =>
        new()
        {
            Id = 100_000 + number,
            StartKey = ByteString.CopyFromUtf8(start),
            EndKey = ByteString.CopyFromUtf8(end),
            RegionEpoch = new RegionEpoch { ConfVer = 1, Version = role == PeerRole.Voter ? 3u : 2 },
            Peers =
            {
                stores.Select(store => new Peer
                {
                    Id = 200_000 + 10 * number + store,
                    StoreId = store,
                    Role = role,
                }),
                role == PeerRole.Voter
                    ? []
                    : new[]
                    {
                        new Peer { Id = 300_000 + number, StoreId = 4 },
                    },
            },
        };

    [Fact]
    public void Many_lost_ranges_get_their_regions_in_several_steps()
    {
        // Every second range is lost.
        _stores[1] =
        [
            .. Enumerable
                .Range(0, 600)
                .Select(i => new Region
                {
                    Id = 100_000 + (ulong)i,
                    StartKey = ByteString.CopyFromUtf8($"{i:000}a"),
                    EndKey = ByteString.CopyFromUtf8($"{i:000}b"),
                    RegionEpoch = new RegionEpoch { ConfVer = 1, Version = 2 },
                    Peers =
                    {
                        new Peer { Id = 200_000 + (ulong)i, StoreId = 1 },
                    },
                }),
        ];
        Until(_ => _created.Count > 0, confirmed: true, true, 4, 5);
        Assert.Equal(500, _created.Count);
        Until(
            a =>
            {
                // PD retries them until they are reported.
                foreach (var (id, region) in _created.Where(c => !_stores[c.StoreId].Contains(c.Region)))
                    _stores[id].Add(region);
                _created.Clear();
                return a is { WaitsForStoreIds.Count: 0, LostRanges.Count: 0 };
            },
            confirmed: true,
            true,
            4,
            5
        );
        Assert.Equal(1201, _stores.Values.Sum(s => s.Count));
    }

    [Fact]
    public void Store_that_needs_long_for_its_report_is_heard()
    {
        _delay = TimeSpan.FromSeconds(20);
        Until(a => a.WaitsForStoreIds.Count == 0, confirmed: false, false, 4, 5);
    }

    // ---- the stores

    /// <summary>How long the stores need for a report. They work on one request at a time.</summary>
    private TimeSpan _delay;
    private readonly Dictionary<(ulong StoreId, ulong Number), TimeSpan> _working = [];

    private readonly List<(ulong StoreId, ulong RegionId, RegionEpoch Epoch)> _ignoring = [];
    private readonly List<(ulong StoreId, Region Region)> _created = [];
    private ulong _minVersion;

    private void Take(MessageToStore call)
    {
        var id = ulong.Parse(call.Address["host:".Length..]);
        var wanted = Assert.IsType<StorePeersResponse>(call.Message);
        foreach (var region in wanted.Regions)
        {
            Assert.Equal([4ul, 5], wanted.LostStoreIds.Order().ToList());
            _ignoring.Add((id, region.RegionId, region.Epoch));
            _minVersion = region.MinVersion;
        }

        _stores[id].RemoveAll(r => wanted.PeersToAbandon.Any(p => p.RegionId == r.Id && p.Epoch.Equals(r.RegionEpoch)));
        _created.AddRange(wanted.Created.Select(r => (id, r)));
        if (_delay == TimeSpan.Zero)
            Report(id, wanted.Number);
        else
            _working.TryAdd((id, wanted.Number), _now + _delay);
    }

    private void Report(ulong id, ulong number)
    {
        // Each region has its own message, and the first one arrives twice.
        var parts = _stores[id]
            .Select(r => new StorePeersRequest { Regions = { r } })
            .DefaultIfEmpty(new StorePeersRequest())
            .ToList();
        foreach (var part in parts.Prepend(parts[0]))
        {
            part.Header = Header(id);
            part.Number = number;
            part.Total = (uint)_stores[id].Count;
            Ask<StorePeersResponse>(part);
        }
    }

    private void Lead(Region region, ulong storeId, ulong term) =>
        Assert.Null(
            Ask<RegionHeartbeatResponse>(
                new RegionHeartbeatRequest
                {
                    Header = Header(),
                    Region = region,
                    Leader = region.Peers.Single(p => p.StoreId == storeId),
                    Term = term,
                }
            ).Header.Error
        );

    private void Pass(TimeSpan time)
    {
        _now += time;
        foreach (var (query, _) in _working.Where(w => w.Value <= _now).ToList())
        {
            _working.Remove(query);
            Report(query.StoreId, query.Number);
        }

        foreach (var id in _stores.Keys)
            Ask<StoreHeartbeatResponse>(
                new StoreHeartbeatRequest
                {
                    Header = Header(),
                    Stats = new StoreStats { StoreId = id },
                }
            );
    }

    // ---- PD

    private RecoverRegionsResponse Until(
        Func<RecoverRegionsResponse, bool> isReached,
        bool confirmed,
        bool fills,
        params ulong[] lost
    )
    {
        for (var i = 0; i < 100; i++)
        {
            var response = Recover(confirmed, fills, lost);
            Assert.Null(response.Header.Error);
            if (isReached(response))
                return response;
            Pass(TimeSpan.FromSeconds(0.5));
        }

        throw new TimeoutException();
    }

    private RecoverRegionsResponse Recover(bool confirmed, bool fills, params ulong[] lost) =>
        Ask<RecoverRegionsResponse>(
            new RecoverRegionsRequest
            {
                Header = Header(),
                StoreIds = { lost },
                Confirmed = confirmed,
                FillsLostRanges = fills,
            }
        );

    private string Refusal(params ulong[] lost) => Recover(confirmed: true, false, lost).Header.Error.Message;

    private static RequestHeader Header(ulong sender = 0) => new() { ClusterId = Cluster, SenderId = sender };

    private PdState New() => new(Config, ByteString.CopyFrom(_incarnations++));

    private void Restart()
    {
        _pd = New();
        _journal.ForEach(_pd.Apply);
        Persist(_pd.Start([]));
        Pass(TimeSpan.FromSeconds(20));
    }

    private void Persist(IEnumerable<IMessage> events)
    {
        foreach (var e in events)
        {
            _journal.Add(e);
            _pd.Apply(e);
        }
    }

    private T Ask<T>(object request)
    {
        var decision = _pd.Process(request, _now, wall: 0)!.Value;
        Persist(decision.Events);
        _pd.ApplyPendingHeartbeats();
        foreach (var call in decision.Calls)
            Take(call);
        return Assert.IsType<T>(decision.Response);
    }
}
