using Akka.Actor;
using Akka.Persistence;
using TiKvActors.Actors.Configuration;
using TiKvActors.Actors.Meta;
using TiKvActors.Actors.Placement;
using TiKvActors.Actors.Tests.Harness;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Actors.Tests.Placement;

/// <summary>
/// Tests that timestamps stay in order when PD moves from one incarnation to the next, on the replicated journal.
/// </summary>
public sealed class PdTimestampTests : IAsyncDisposable
{
    private readonly TestCluster _group = new(
        """
        tikv.internal.pd.restart-backoff = 50ms
        tikv.pd.tso.lease = 1s
        tikv.internal.pd.snapshot-interval = 3
        """
    );

    public PdTimestampTests() => _group.StartWithoutPd();

    public ValueTask DisposeAsync() => _group.DisposeAsync();

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task Timestamps_increase_from_one_PD_incarnation_to_the_next(bool released)
    {
        var pd = _group.Nodes[0].StartPd();
        var cluster = await pd.ClusterIdAsync();
        var last = 0L;
        for (var node = 1; node <= 4; node++)
        {
            for (var i = 0; i < 3; i++)
            {
                var next = await pd.TimestampAsync(cluster, count: 10);
                Assert.True(next >= last + 10);
                last = next;
            }

            var ended = pd.WatchAsync();
            pd.Tell(released ? Pd.Release.Instance : PoisonPill.Instance);
            Assert.True(await ended);
            pd = _group.Nodes[node % 3].StartPd();
        }
    }

    /// <summary>Otherwise the next PD would wait for a whole lease after it has started.</summary>
    [Fact]
    [Trait("Tier", "Full")]
    public async Task Every_member_of_the_meta_group_notices_the_last_event_of_PD()
    {
        var pd = _group.Nodes[0].StartPd();
        await pd.TimestampAsync(await pd.ClusterIdAsync());
        foreach (var node in _group.Nodes)
        {
            var group = MetaClient.Get(node.System);
            await Eventually.TrueAsync(
                async () =>
                {
                    var last = await node.LastPdEventAsync();
                    var now = group.Clock.Now;
                    return group.PdJournal.StoredBy(last) < now;
                },
                $"node {node.Number} knows the last event"
            );
        }
    }

    /// <summary>
    /// Whichever PD responds, a timestamp is greater than all timestamps that were returned before it was requested.
    /// </summary>
    [Fact]
    [Trait("Tier", "Full")]
    public async Task Timestamps_stay_in_order_while_two_PDs_are_live()
    {
        var older = _group.Nodes[0].StartPd();
        var cluster = await older.ClusterIdAsync();
        var last = await older.TimestampAsync(cluster);
        var younger = _group.Nodes[1].StartPd();
        var answersOfOlder = 0;
        var first = younger.TimestampAsync(cluster);
        while (!first.IsCompleted)
        {
            var reply = await older.TryTimestampAsync(cluster);
            if (reply is null)
                continue;
            answersOfOlder++;
            Assert.True(reply > last);
            last = reply.Value;
        }

        // The older PD may have restarted and superseded the younger one, so either of them may answer.
        for (var i = 0; i < 20; i++)
        {
            foreach (var pd in new[] { older, younger })
            {
                if (await pd.TryTimestampAsync(cluster) is not { } reply)
                    continue;
                Assert.True(reply > last, $"{reply} after {last}");
                last = reply;
            }
        }

        Assert.True(answersOfOlder > 0 || await first > last);
    }

    /// <summary>
    /// The safe point was set while PD's clock was an hour ahead. No timestamp was issued at that time, so the
    /// persisted timestamp window does not cover it.
    /// </summary>
    [Fact]
    public async Task Timestamps_start_above_the_transaction_safe_point()
    {
        var pd = _group.Nodes[0].StartPd();
        var cluster = await pd.ClusterIdAsync();
        var ended = pd.WatchAsync();
        pd.Tell(Pd.Release.Instance);
        Assert.True(await ended);
        var ahead = TimestampLayout.Compose(DateTimeOffset.UtcNow.AddHours(1).ToUnixTimeMilliseconds(), 0);
        var journal = _group.Nodes[0].System.ActorOf(Props.Create(() => new PdJournal()));
        await journal.Ask<SafePointsChanged>(
            new SafePointsChanged { TxnSafePoint = (ulong)ahead },
            TimeSpan.FromSeconds(10)
        );

        pd = _group.Nodes[1].StartPd();
        var last = await pd.TimestampAsync(cluster);
        Assert.True(last > ahead);

        for (var store = 1ul; store <= 3; store++)
            await pd.RegisterAsync(cluster, store);
        // The target is ahead of all issued timestamps, but within PD's timestamp window. PD refuses a target beyond
        // the window.
        var target = last + TimestampLayout.Compose(50, 0);
        var advance = new AdvanceTxnSafePointRequest
        {
            Header = new RequestHeader { ClusterId = cluster },
            Target = (ulong)target,
        };
        Assert.Null((await pd.AskPdAsync<AdvanceTxnSafePointResponse>(advance)).Header.Error);
        Assert.True(await pd.TimestampAsync(cluster) > target);
    }

    [Fact]
    public async Task Raise_of_the_timestamps_survives_a_crash_of_PD_and_moves_its_time()
    {
        var pd = _group.Nodes[0].StartPd();
        var header = new RequestHeader { ClusterId = await pd.ClusterIdAsync() };
        var time = DateTimeOffset.UtcNow.AddDays(30).ToUnixTimeMilliseconds();
        var raise = new RaiseTimestampsRequest { Header = header, Timestamp = (ulong)TimestampLayout.Compose(time, 5) };
        Assert.Null((await pd.AskPdAsync<RaiseTimestampsResponse>(raise)).Header.Error);
        var ended = pd.WatchAsync();
        pd.Tell(PoisonPill.Instance);
        Assert.True(await ended);

        pd = _group.Nodes[1].StartPd();
        Assert.True((ulong)await pd.TimestampAsync(header.ClusterId) > raise.Timestamp);
        for (var store = 1ul; store <= 3; store++)
            await pd.RegisterAsync(header.ClusterId, store);
        var state = await pd.AskPdAsync<GetGCStateResponse>(new GetGCStateRequest { Header = header });
        Assert.InRange((long)state.NowMillis, time - 10_000, time + 600_000);
    }

    /// <summary>Persists every message that it receives as an event of PD.</summary>
    private sealed class PdJournal : UntypedPersistentActor
    {
        public PdJournal()
        {
            JournalPluginId = "akka.persistence.journal.replicated";
            SnapshotPluginId = "akka.persistence.snapshot-store.replicated";
        }

        public override string PersistenceId => PdSettings.PersistenceId;

        protected override void OnRecover(object message) { }

        protected override void OnCommand(object message) => Persist(message, e => Sender.Tell(e));
    }
}

/// <summary>Tests the requests for timestamps that leave PD as it is.</summary>
[Collection<OneNode>]
public sealed class PdTimestampRequestTests(OneNode shared)
{
    [Fact]
    public async Task Minimum_timestamp_is_a_new_timestamp_of_the_only_oracle()
    {
        var pd = shared.Cluster.Node(1).System.ActorSelection("/user/tikv/pd");
        var cluster = await pd.ClusterIdAsync();
        var before = await pd.TimestampAsync(cluster);
        var reply = await pd.AskPdAsync<GetMinTSResponse>(
            new GetMinTSRequest { Header = new RequestHeader { ClusterId = cluster } }
        );
        Assert.Equal(new ResponseHeader { ClusterId = cluster }, reply.Header);
        var minimum = TimestampLayout.Compose(reply.Timestamp.Physical, reply.Timestamp.Logical);
        Assert.True(before < minimum && minimum < await pd.TimestampAsync(cluster));
        var refused = await pd.AskPdAsync<GetMinTSResponse>(
            new GetMinTSRequest { Header = new RequestHeader { ClusterId = 7 } }
        );
        Assert.Equal($"mismatch cluster id, need {cluster} but got 7", refused.Header.Error.Message);
        Assert.Null(refused.Timestamp);
    }

    [Fact]
    public async Task Request_with_an_invalid_count_or_for_another_cluster_is_refused()
    {
        var pd = shared.Cluster.Node(1).System.ActorSelection("/user/tikv/pd");
        var cluster = await pd.ClusterIdAsync();
        foreach (var count in new[] { 0u, 262_145u })
        {
            var request = new TsoRequest
            {
                Header = new RequestHeader { ClusterId = cluster },
                Count = count,
            };
            var refused = await pd.AskPdAsync<TsoResponse>(request);
            Assert.Equal(ErrorType.InvalidValue, refused.Header.Error.Type);
        }

        var other = await pd.AskPdAsync<TsoResponse>(
            new TsoRequest
            {
                Header = new RequestHeader { ClusterId = cluster + 1 },
                Count = 1,
            }
        );
        Assert.Contains("mismatch cluster id", other.Header.Error.Message);
    }
}

/// <summary>Tests timestamps with a client, on a single node that is the only meta group member.</summary>
public sealed class LocalPdTimestampTests
{
    [Fact]
    [Trait("Tier", "Full")]
    public async Task Concurrent_callers_get_unique_ordered_timestamps_across_restarts_and_crashes()
    {
        await using var cluster = await TestCluster.StartAsync(1, "");
        var node = cluster.Node(1);
        var highest = 0UL;
        for (var life = 0; life < 3; life++)
        {
            await using (var tikv = await ActorClient.ConnectAsync($"127.0.0.1:{node.Port}"))
            {
                var admin = tikv.Admin;
                var taken = await Task.WhenAll(
                    Enumerable
                        .Range(0, 16)
                        .Select(_ =>
                            Task.Run(async () =>
                            {
                                var mine = new List<ulong>();
                                while (mine.Count < 100)
                                    mine.Add(await admin.GetTimestampAsync());
                                return mine;
                            })
                        )
                );
                Assert.All(taken, mine => Assert.Equal(mine.Order(), mine));
                var all = taken.SelectMany(mine => mine).ToList();
                Assert.Equal(all.Count, all.Distinct().Count());
                Assert.True(all.Min() > highest);
                highest = all.Max();
            }

            // The first stop is like kill -9, the later ones are regular.
            if (life == 0)
            {
                node.TakeImage();
                await node.BecomeImageAsync();
            }
            else
            {
                await node.StopAsync();
            }

            node.Start();
        }
    }

    /// <summary>
    /// A timestamp window is being persisted nearly all the time, and a snapshot follows every event.
    /// </summary>
    [Fact]
    [Trait("Tier", "Full")]
    public async Task Ids_stay_unique_over_restarts_while_timestamp_windows_are_persisted()
    {
        await using var cluster = await TestCluster.StartAsync(
            1,
            """
            tikv.internal.pd.id-window = 1
            tikv.internal.pd.snapshot-interval = 1
            tikv.internal.pd.tso.window = 4ms
            """
        );
        var node = cluster.Node(1);
        var highest = 0UL;
        for (var life = 0; life < 5; life++)
        {
            var pd = node.System.ActorSelection("/user/tikv/pd");
            var id = await pd.ClusterIdAsync();
            using var stop = new CancellationTokenSource();
            var timestamps = Task.Run(async () =>
            {
                while (!stop.IsCancellationRequested)
                    await pd.TryTimestampAsync(id);
            });
            for (var i = 0; i < 50; i++)
            {
                var next = await pd.AllocateIdAsync(id);
                Assert.True(next > highest, $"{next} after {highest}");
                highest = next;
            }

            await node.StopAsync();
            await stop.CancelAsync();
            await timestamps;
            node.Start();
        }
    }
}

internal static class TimestampRequests
{
    /// <summary>Requests timestamps until PD serves.</summary>
    /// <returns>The highest of the timestamps.</returns>
    public static async Task<long> TimestampAsync(this ICanTell pd, ulong cluster, uint count = 1)
    {
        var request = new TsoRequest
        {
            Header = new RequestHeader { ClusterId = cluster },
            Count = count,
        };
        return ValueOf(await pd.AskPdAsync<TsoResponse>(request), count);
    }

    public static async Task<long?> TryTimestampAsync(this ICanTell pd, ulong cluster)
    {
        var request = new TsoRequest
        {
            Header = new RequestHeader { ClusterId = cluster },
            Count = 1,
        };
        try
        {
            var response = await pd.Ask<TsoResponse>(request, TimeSpan.FromMilliseconds(100));
            return response.Header.Error is null ? ValueOf(response, 1) : null;
        }
        catch (AskTimeoutException)
        {
            return null;
        }
    }

    private static long ValueOf(TsoResponse response, uint count)
    {
        Assert.Null(response.Header.Error);
        Assert.Equal(count, response.Count);
        return TimestampLayout.Compose(response.Timestamp.Physical, response.Timestamp.Logical);
    }
}
