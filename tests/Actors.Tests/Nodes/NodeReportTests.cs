using Akka.Actor;
using Akka.Event;
using TiKvActors.Actors.Tests.Harness;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Regions;
using TiKvActors.Storage;
using Kind = TiKvActors.Protocol.NodeEvent.Types.Kind;

namespace TiKvActors.Actors.Tests.Nodes;

/// <summary>Asks the monitors of real nodes from another actor system.</summary>
[Collection<ThreeNodes>]
public sealed class NodeReportTests(ThreeNodes shared)
{
    private readonly string _prefix = shared.NewPrefix();
    private readonly TestCluster _cluster = shared.Cluster;

    [Fact]
    public async Task Node_describes_itself_and_leaves_out_the_large_parts()
    {
        var node = _cluster.Node(1);
        var before = DateTimeOffset.UtcNow.ToUnixTimeMilliseconds();
        var report = await _cluster.ReportAsync(node, new NodeReportRequest());
        Assert.Equal(
            (node.Tikv.Address, "", node.StoreId, "warning"),
            (report.Address, report.Error, report.StoreId, report.LogLevel)
        );
        Assert.Equal(["pd", "store"], report.Roles);
        Assert.Matches(@"^\d+\.\d+\.\d+", report.Version);
        Assert.InRange(report.TimeMillis, before, DateTimeOffset.UtcNow.ToUnixTimeMilliseconds());
        Assert.InRange(report.StartedMillis, 1, before);
        Assert.Empty(report.Problems);
        var has = report.Resources;
        Assert.InRange(has.AvailableBytes, 1ul, has.DiskBytes);
        Assert.InRange(has.UsedBytes, 1ul, has.DiskBytes);
        Assert.InRange(has.MemoryBytes, 1ul, has.MemoryLimitBytes);
        Assert.InRange(has.OpenFiles, 1u, has.OpenFilesLimit);
        Assert.Equal((ulong)Environment.ProcessId, has.ProcessId);
        Assert.Equal(0, report.Samples.Count + report.Events.Count + report.Settings.Count + report.SlowRequests.Count);
    }

    [Fact]
    public async Task Requests_appear_in_the_history_of_their_node()
    {
        var leader = await _cluster.LeaderOfAsync(_prefix);
        var before = DateTimeOffset.UtcNow.ToUnixTimeMilliseconds();
        // A request counts on the node that receives it, whatever its result.
        await _cluster.Client.AskLeaderAsync(leader, new RawPutRequest { Key = TestClient.Key(_prefix) });
        var sample = await Eventually.NotNullAsync(
            async () =>
                (
                    await _cluster.ReportAsync(leader.Node, new NodeReportRequest { HistorySeconds = uint.MaxValue })
                ).Samples.FirstOrDefault(s => s.EndMillis > before - 2000 && s.Writes > 0),
            "a sample has the write"
        );
        Assert.Equal(0, sample.EndMillis % 2000);
        Assert.DoesNotContain(
            0ul,
            new[] { sample.Millis, sample.WriteP99Micros, sample.CpuMicros, sample.MemoryBytes, sample.UsedBytes }
        );
        await Eventually.TrueAsync(
            async () =>
                (
                    await _cluster.ReportAsync(
                        (await _cluster.LeaderOfAsync(_prefix)).Node,
                        new() { HistorySeconds = 2 }
                    )
                ).Samples.Any(s => s.Leaders > 0),
            "a sample of the leader counts its regions"
        );
    }

    [Fact]
    public async Task Split_and_election_are_each_recorded_by_one_node()
    {
        var parent = await _cluster.LeaderOfAsync(_prefix);
        await _cluster.Client.SplitAsync(_prefix + "m");
        // PD gives the new id to one of the two parts.
        var parts = new[] { await _cluster.LeaderOfAsync(_prefix), await _cluster.LeaderOfAsync(_prefix + "m") };
        var created = parts.Single(part => part.Status.Region.Id != parent.Status.Region.Id);
        var id = created.Status.Region.Id;
        var splits = await EventsAsync(e =>
            e.Kind == Kind.Split && e.Text.Split(": ")[1].Split(", ").Contains($"{id}")
        );
        Assert.Equal((parent.Node, parent.Status.Region.Id), (Assert.Single(splits).Node, splits[0].Event.RegionId));

        var winner = await _cluster.MoveLeadershipAsync(created == parts[0] ? _prefix : _prefix + "m");
        var text = $"Store {winner.Node.StoreId} became leader of region {id} in term {winner.Status.Term}";
        Assert.Equal(winner.Node, Assert.Single(await EventsAsync(e => e.Text == text)).Node);
        Assert.DoesNotContain(await EventsAsync(e => e.Kind == Kind.Election && e.RegionId == id), e =>
            e.Event.Text.EndsWith($"term {RegionTransitions.InitialLogTerm + 1}", StringComparison.Ordinal)
        );
    }

    [Fact]
    public async Task Start_of_PD_and_its_stores_are_events()
    {
        Assert.NotEmpty(
            await EventsAsync(e =>
                e.Kind == Kind.Membership && e.Text == $"PD started on {_cluster.Node(1).Tikv.Address}"
            )
        );
        foreach (var node in _cluster.Nodes)
            Assert.Single(
                await EventsAsync(e => e.Text == $"Store {node.StoreId} at {node.Tikv.Address} was registered")
            );
    }

    [Fact]
    public async Task Logged_warning_is_an_event_unless_the_log_filter_drops_it()
    {
        var log = _cluster.Node(2).System.Log;
        log.Warning($"{_prefix}: Tried to associate with unreachable remote address");
        var heartbeatSender = Type.GetType("Akka.Cluster.ClusterHeartbeatSender, Akka.Cluster", throwOnError: true);
        foreach (var source in new[] { heartbeatSender, typeof(Akka.Remote.PhiAccrualFailureDetector) })
            _cluster.Node(2).System.EventStream.Publish(new Warning("akka", source, $"{_prefix}: late heartbeat"));
        log.Warning(_prefix + ": region {RegionId} has\ntwo lines", 77ul);
        var (_, warning) = Assert.Single(await EventsAsync(e => e.Text.StartsWith(_prefix, StringComparison.Ordinal)));
        Assert.Equal(
            (Kind.Warning, 77ul, $"{_prefix}: region 77 has two lines"),
            (warning.Kind, warning.RegionId, warning.Text)
        );
    }

    [Fact]
    public async Task Running_peer_follows_the_log_level_in_both_directions()
    {
        var first = await _cluster.LeaderOfAsync(_prefix);
        var node = _cluster.Nodes.First(n => n != first.Node);
        using var inbox = Inbox.Create(node.System);
        node.System.EventStream.Subscribe(inbox.Receiver, typeof(Info));
        async Task<bool> LogsItsElectionAsync(string level)
        {
            Assert.Equal("", (await SetLogLevelAsync(node, new SetLogLevelRequest { Level = level })).Error);
            Assert.Equal(level, (await _cluster.ReportAsync(node, new NodeReportRequest())).LogLevel);
            var won = (await _cluster.MoveLeadershipAsync(_prefix, node)).Status;
            await _cluster.MoveLeadershipAsync(_prefix, first.Node);
            inbox.Receiver.Tell("end");
            var lines = new List<string>();
            while (await inbox.ReceiveAsync(TimeSpan.FromSeconds(30)) is Info info)
                lines.Add($"{info.Message}");
            return lines.Contains(
                $"TKA201 Region {won.Region.Id}: peer {won.Self.Id} became leader in term {won.Term}"
            );
        }

        Assert.True(await LogsItsElectionAsync("info"));
        Assert.False(await LogsItsElectionAsync("warning"));
    }

    [Theory]
    [InlineData("", "loud", "\"loud\" is not a log level")]
    [InlineData("", "off", "\"off\" is not a log level")]
    [InlineData("not an address", "debug", "not an address is not a reachable member")]
    public async Task Bad_request_for_a_log_level_is_refused(string address, string level, string error)
    {
        var response = await SetLogLevelAsync(
            _cluster.Node(3),
            new SetLogLevelRequest { Address = address, Level = level }
        );
        Assert.StartsWith(error, response.Error, StringComparison.Ordinal);
        Assert.Equal("warning", (await _cluster.ReportAsync(_cluster.Node(3), new NodeReportRequest())).LogLevel);
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Node_with_closed_engines_reports_its_store_and_the_reason()
    {
        await using var cluster = await TestCluster.StartAsync(
            config: "tikv.internal.store.engine-restart-backoff = 1h"
        );
        var node = cluster.Node(2);
        var store = 0ul;
        await Eventually.TrueAsync(
            async () => (store = (await cluster.ReportAsync(node, new())).StoreId) != 0,
            "the store serves"
        );
        node.Tikv.FailPoints.Set(FailPoints.JournalCommit, () => throw new IOException("the disk is on fire"));
        await cluster.Client.PutAsync("a", "1");
        await Eventually.TrueAsync(() => !node.Tikv.EngineOwner.HoldsDirectory, "the engines are closed");

        var report = await cluster.ReportAsync(
            node,
            new NodeReportRequest
            {
                WithEvents = true,
                WithLockWaits = true,
                WithShards = true,
            }
        );
        Assert.Equal((store, ""), (report.StoreId, report.Error));
        Assert.Matches("the disk is on fire.*The store is closed", Assert.Single(report.Problems));
        Assert.Contains(report.Events, e =>
            e.Kind == Kind.Warning && e.Text.StartsWith("TKA103", StringComparison.Ordinal)
        );
    }

    private Task<SetLogLevelResponse> SetLogLevelAsync(TestNode node, SetLogLevelRequest request) =>
        _cluster.Client.Selection(node, "monitor").Ask<SetLogLevelResponse>(request, TimeSpan.FromSeconds(30));

    /// <summary>Waits until a node has such an event, and returns those of all nodes.</summary>
    private Task<List<(TestNode Node, NodeEvent Event)>> EventsAsync(Func<NodeEvent, bool> isWanted) =>
        Eventually.NotNullAsync(
            async () =>
            {
                var found = new List<(TestNode, NodeEvent)>();
                foreach (var node in _cluster.Nodes)
                {
                    var report = await _cluster.ReportAsync(node, new NodeReportRequest { WithEvents = true });
                    found.AddRange(report.Events.Where(isWanted).Select(e => (node, e)));
                }

                return found.Count > 0 ? found : null;
            },
            "a node has the event"
        );
}
