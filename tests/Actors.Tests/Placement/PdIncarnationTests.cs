using Akka.Actor;
using Google.Protobuf;
using TiKvActors.Actors.Placement;
using TiKvActors.Actors.Tests.Harness;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Actors.Tests.Placement;

/// <summary>Tests PD on the replicated journal, with incarnations that follow each other or run concurrently.</summary>
public sealed class PdIncarnationTests : IAsyncDisposable
{
    // PD persists an event for every second id that it allocates, because it reserves only one id ahead.
    private readonly TestCluster _group = new(
        """
        tikv.internal.pd.id-window = 1
        tikv.internal.pd.snapshot-interval = 10
        tikv.internal.pd.restart-backoff = 50ms
        akka.persistence.journal.replicated.class = "TiKvActors.Actors.Tests.Placement.RefusingJournal, Actors.Tests"
        """
    );

    public PdIncarnationTests() => _group.StartWithoutPd();

    public ValueTask DisposeAsync() => _group.DisposeAsync();

    [Fact]
    public async Task PD_resumes_on_another_node_with_everything_that_it_has_acknowledged()
    {
        var first = _group.Nodes[0].StartPd();
        var cluster = await first.ClusterIdAsync();
        var last = 0ul;
        for (var store = 1ul; store <= 20; store++)
        {
            await first.RegisterAsync(cluster, store);
            var id = await first.AllocateIdAsync(cluster);
            Assert.True(id > last);
            last = id;
        }

        await _group.Nodes[0].StopAsync();
        var second = _group.Nodes[1].StartPd();
        Assert.Equal(cluster, await second.ClusterIdAsync());
        Assert.Equal(Enumerable.Range(1, 20).Select(n => (ulong)n), await second.StoresAsync(cluster));
        Assert.True(await second.AllocateIdAsync(cluster) > last);
        var events = await _group.Nodes[1].PdEventsAsync();
        // PD has deleted the events that its snapshot contains.
        Assert.True(events.Count < 20);
        Assert.Equal($"127.0.0.1:{_group.Nodes[1].Port}", events.OfType<IncarnationStarted>().Last().Address);
    }

    [Fact]
    public async Task Safe_points_survive_a_move_of_PD_to_another_node()
    {
        var first = _group.Nodes[0].StartPd();
        var header = new RequestHeader { ClusterId = await first.ClusterIdAsync() };
        for (var store = 1ul; store <= 3; store++)
            await first.RegisterAsync(header.ClusterId, store);
        var before = new GCState();
        // Set more barriers than there are events between two snapshots, so that a snapshot contains some of them.
        for (var ts = 1ul; ts <= 15; ts++)
        {
            await first.AskPdAsync<AdvanceTxnSafePointResponse>(
                new AdvanceTxnSafePointRequest { Header = header, Target = ts }
            );
            var barrier = new SetGCBarrierRequest
            {
                Header = header,
                BarrierId = $"b{ts}",
                BarrierTs = 100 + ts,
                TtlSeconds = 1_000_000,
            };
            Assert.Null((await first.AskPdAsync<SetGCBarrierResponse>(barrier)).Header.Error);
            before = await StateAsync(first);
        }

        await _group.Nodes[0].StopAsync();
        var after = await StateAsync(_group.Nodes[1].StartPd());
        Assert.Equal((15ul, 0ul), (after.TxnSafePoint, after.GcSafePoint));
        Assert.Equal(
            before.GcBarriers.Select(b => (b.BarrierId, b.BarrierTs)),
            after.GcBarriers.Select(b => (b.BarrierId, b.BarrierTs))
        );
        Assert.All(after.GcBarriers.Where(b => b.BarrierId != "client-gc"), b =>
            Assert.InRange(b.TtlSeconds, 900_000, 1_000_000)
        );

        async Task<GCState> StateAsync(IActorRef pd) =>
            (await pd.AskPdAsync<GetGCStateResponse>(new GetGCStateRequest { Header = header })).GcState;
    }

    [Fact]
    public async Task Reports_of_regions_do_not_wait_for_the_journal_and_still_become_durable()
    {
        var first = _group.Nodes[0].StartPd();
        var header = new RequestHeader { ClusterId = await first.ClusterIdAsync() };
        // With more stores, PD would soon raise the replica count, and reports would wait behind that event.
        await first.RegisterAsync(header.ClusterId, 1);
        var bootstrap = await first.AskPdAsync<IsBootstrappedResponse>(new IsBootstrappedRequest { Header = header });
        var region = bootstrap.FirstRegion.Clone();
        // Every tenth event makes a snapshot due, and the report that finds it due waits for the journal.
        while (await _group.Nodes[0].LastPdEventAsync() % 10 > 5)
            await first.AllocateIdAsync(header.ClusterId);

        var journal = new TaskCompletionSource();
        RefusingJournal.Hold(_group.Nodes[0].System, journal.Task);
        await ReportChangeAsync();
        await ReportChangeAsync();
        Assert.Equal(region, await RegionAsync(first));
        journal.SetResult();

        await Task.WhenAll(Enumerable.Range(0, 35).Select(_ => ReportChangeAsync()));
        await Eventually.TrueAsync(
            async () => (await _group.Nodes[0].PdEventsAsync()).Count < 20,
            "reports alone make PD save snapshots"
        );
        // One of these two ids needs an event, so its response comes after all earlier events are durable.
        await first.AllocateIdAsync(header.ClusterId);
        await first.AllocateIdAsync(header.ClusterId);
        await _group.Nodes[0].StopAsync();
        Assert.Equal(region, await RegionAsync(_group.Nodes[1].StartPd()));

        Task ReportChangeAsync()
        {
            region.RegionEpoch.Version++;
            var report = new ReportBatchSplitRequest { Header = header, Regions = { region.Clone() } };
            return first.AskPdAsync<ReportBatchSplitResponse>(report);
        }

        async Task<Protocol.Metapb.Region> RegionAsync(IActorRef pd)
        {
            var request = new GetRegionByIDRequest { Header = header, RegionId = region.Id };
            return (await pd.AskPdAsync<GetRegionResponse>(request)).Region;
        }
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Request_about_thousands_of_regions_is_answered()
    {
        const int Regions = 5000;
        var pd = _group.Nodes[0].StartPd();
        var header = new RequestHeader { ClusterId = await pd.ClusterIdAsync() };
        for (var store = 1ul; store <= 3; store++)
            await pd.RegisterAsync(header.ClusterId, store);
        var first = (
            await pd.AskPdAsync<IsBootstrappedResponse>(new IsBootstrappedRequest { Header = header })
        ).FirstRegion;
        var split = new ReportBatchSplitRequest { Header = header };
        for (var i = 0; i < Regions; i++)
        {
            var region = first.Clone();
            region.Id = i == 0 ? first.Id : 1000 + (ulong)i;
            region.RegionEpoch.Version = 2;
            region.StartKey = ByteString.CopyFromUtf8(i == 0 ? "" : $"{i:0000}");
            region.EndKey = ByteString.CopyFromUtf8(i == Regions - 1 ? "" : $"{i + 1:0000}");
            split.Regions.Add(region);
        }

        await pd.AskPdAsync<ReportBatchSplitResponse>(split);
        var check = await pd.AskPdAsync<CheckRegionsResponse>(new CheckRegionsRequest { Header = header });
        Assert.Equal(((ulong)Regions, true), (check.Regions, check.CoversAllKeys));
        Assert.Equal((ulong)Regions, check.Problems.Single(p => p.Problem == RegionProblem.EmptyRegion).Regions);
    }

    /// <summary>
    /// The older PD does not answer the request that it could not persist, and logs that it was superseded.
    /// </summary>
    [Fact]
    public async Task Older_of_two_live_PDs_stops_when_it_persists()
    {
        var older = _group.Nodes[0].StartPd();
        var cluster = await older.ClusterIdAsync();
        await older.RegisterAsync(cluster, 1);
        var incarnation = await older.IncarnationAsync();
        var younger = _group.Nodes[1].StartPd();
        Assert.Equal(cluster, await younger.ClusterIdAsync());

        var ended = incarnation.WatchAsync();
        var refused = incarnation.Ask<PutStoreResponse>(
            new PutStoreRequest
            {
                Header = new RequestHeader { ClusterId = cluster },
                Store = new Protocol.Metapb.Store { Id = 2, Address = "host:2" },
            }
        );
        await ended;
        Assert.False(refused.IsCompleted);
        await Eventually.TrueAsync(
            () => _group.Nodes[0].Log.Of("TKA405").Count == 1,
            "the older one says that it is superseded"
        );
        Assert.Equal([1ul], await younger.StoresAsync(cluster));
    }

    /// <summary>Each PD that is superseded starts again and supersedes the other one.</summary>
    [Fact]
    [Trait("Tier", "Full")]
    public async Task Ids_stay_unique_while_two_PDs_supersede_each_other()
    {
        var pds = new[] { _group.Nodes[0].StartPd(), _group.Nodes[1].StartPd() };
        var cluster = await pds[0].ClusterIdAsync();
        Assert.Equal(cluster, await pds[1].ClusterIdAsync());
        var ids = await Task.WhenAll(
            pds.Select(async pd =>
            {
                var mine = new List<ulong>();
                while (mine.Count < 15)
                    mine.Add(await pd.AllocateIdAsync(cluster));
                return mine;
            })
        );
        Assert.All(ids, mine => Assert.Equal(mine.Order(), mine));
        Assert.Equal(30, ids.SelectMany(mine => mine).Distinct().Count());
        await Eventually.TrueAsync(() => _group.Nodes.Any(n => n.Log.Of("TKA405").Count > 0), "one was overtaken");
    }

    /// <summary>
    /// Clients that ask again after a timeout can fall into step: each request then reaches a PD that the other one has
    /// just superseded.
    /// </summary>
    [Fact]
    [Trait("Tier", "Full")]
    public async Task Two_PDs_that_supersede_each_other_in_turn_both_answer()
    {
        var pds = new[] { _group.Nodes[0].StartPd(), _group.Nodes[1].StartPd() };
        var cluster = await pds[0].ClusterIdAsync();
        Assert.Equal(cluster, await pds[1].ClusterIdAsync());
        var request = new AllocIDRequest
        {
            Header = new RequestHeader { ClusterId = cluster },
            Count = 1,
        };
        var answered = new HashSet<IActorRef>();
        using var turns = new PeriodicTimer(TimeSpan.FromSeconds(1));
        for (var turn = 0; answered.Count < 2; turn++)
        {
            Assert.True(turn < 30, $"{answered.Count} of 2 PDs have answered in {turn} s");
            var pd = pds[turn % 2];
            var response = pd.Ask<AllocIDResponse>(request, TimeSpan.FromSeconds(1));
            await turns.WaitForNextTickAsync();
            if (response.IsCompletedSuccessfully && (await response).Header.Error is null)
                answered.Add(pd);
        }
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task PD_records_its_release_when_it_shuts_down()
    {
        var first = _group.Nodes[0].StartPd();
        var cluster = await first.ClusterIdAsync();
        var ended = first.WatchAsync();
        first.Tell(Pd.Release.Instance);
        Assert.True(await ended);
        var second = _group.Nodes[1].StartPd();
        Assert.Equal(cluster, await second.ClusterIdAsync());
        var events = await _group.Nodes[1].PdEventsAsync();
        var starts = events.OfType<IncarnationStarted>().ToList();
        Assert.Equal(
            [
                typeof(ClusterIdentityDecided),
                typeof(IncarnationStarted),
                typeof(IncarnationReleased),
                typeof(IncarnationStarted),
            ],
            events.Select(e => e.GetType())
        );
        Assert.Equal(starts[0].Id, ((IncarnationReleased)events[2]).Id);
        Assert.NotEqual(starts[0].Id, starts[1].Id);
        Assert.All(starts, s => Assert.Equal(16, s.Id.Length));
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Node_that_shuts_down_releases_PD()
    {
        await Task.WhenAll(_group.Nodes.Select(node => node.IsAdmittedAsync()));
        await _group.StopAsync();
        foreach (var node in _group.Nodes)
        {
            node.HoldsBackPd = false;
            node.MayRunPd = node.Number == 1;
        }

        _group.Start();
        await _group.Nodes[0].System.ActorSelection("/user/tikv/pd").ClusterIdAsync();
        await _group.Nodes[0].StopAsync(transfersLeaders: true);
        Assert.IsType<IncarnationReleased>((await _group.Nodes[1].PdEventsAsync())[^1]);
    }

    /// <summary>
    /// PD does not answer a request whose event was not written, whether the journal failed the write or rejected it.
    /// </summary>
    [Theory]
    [Trait("Tier", "Full")]
    [InlineData(true)]
    [InlineData(false)]
    public async Task PD_restarts_on_the_same_node_after_a_failed_journal_write(bool rejects)
    {
        var pd = _group.Nodes[0].StartPd();
        var cluster = await pd.ClusterIdAsync();
        await pd.RegisterAsync(cluster, 1);
        var ended = (await pd.IncarnationAsync()).WatchAsync();
        RefusingJournal.RefuseNext(_group.Nodes[0].System, rejects);
        var refused = pd.Ask<PutStoreResponse>(
            new PutStoreRequest
            {
                Header = new RequestHeader { ClusterId = cluster },
                Store = new Protocol.Metapb.Store { Id = 2, Address = "host:2" },
            }
        );
        Assert.True(await ended);
        Assert.False(refused.IsCompleted);
        await Eventually.TrueAsync(
            () =>
                _group.Nodes[0].Log.Of("TKA402") is [var line]
                && line.Contains("the test refuses", StringComparison.Ordinal),
            "it says why it ends"
        );
        Assert.Equal([1ul], await pd.StoresAsync(cluster));
        await pd.RegisterAsync(cluster, 2);
        Assert.Equal([1ul, 2ul], await pd.StoresAsync(cluster));
        Assert.Equal(2, (await _group.Nodes[0].PdEventsAsync()).OfType<IncarnationStarted>().Count());
    }

    /// <summary>
    /// Without a majority, PD cannot know whether it is still the newest incarnation. It resumes when it can.
    /// </summary>
    [Fact]
    [Trait("Tier", "Full")]
    public async Task PD_persists_nothing_without_a_majority_and_resumes_when_there_is_one()
    {
        var pd = _group.Nodes[0].StartPd();
        var cluster = await pd.ClusterIdAsync();
        var ended = (await pd.IncarnationAsync()).WatchAsync();
        await _group.Nodes[1].StopAsync();
        await _group.Nodes[2].StopAsync();
        var unknown = pd.Ask<PutStoreResponse>(
            new PutStoreRequest
            {
                Header = new RequestHeader { ClusterId = cluster },
                Store = new Protocol.Metapb.Store { Id = 1, Address = "host:1" },
            }
        );
        Assert.True(await ended);
        Assert.False(unknown.IsCompleted);
        _group.Start();
        await pd.RegisterAsync(cluster, 2);
        Assert.Contains(2ul, await pd.StoresAsync(cluster));
    }
}
