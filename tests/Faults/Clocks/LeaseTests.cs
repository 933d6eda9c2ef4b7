using System.Collections.Concurrent;
using System.Diagnostics;
using System.Globalization;
using System.Text;
using Akka.Actor;
using Akka.Configuration;
using TiKvActors.Actors.Serialization;
using TiKvActors.Client;
using TiKvActors.Host.Playground;
using TiKvActors.Host.Terminal;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Stress;

namespace TiKvActors.Faults.Clocks;

/// <summary>
/// Checks with real processes that no store serves reads after its lease has expired. One client increments a counter
/// while the test keeps reading the counter from every store. A paused store also gets reads through separate
/// connections while another store leads. No response may be less than the last value that was acknowledged before its
/// request.
/// </summary>
[Trait("Tier", "Full")]
public class LeaseTests(ITestOutputHelper print)
{
    private static readonly byte[] _key = "counter"u8.ToArray();

    [Fact]
    public async Task Paused_leader_returns_no_stale_data_when_it_resumes()
    {
        await using var story = await Story.StartAsync();
        for (var round = 0; round < 8; round++)
        {
            var leader = await story.LeaderAsync();
            await story.KnockAsync(leader);
            await leader.PauseAsync();
            // A process reads its connections in the order in which their data arrived. After it resumes, the store
            // reads these requests before the messages from which it learns of the new leader.
            var first = story.KnockAsync(leader, 1);
            // These writes succeed only after the lease has expired and another store is elected. The old leader must
            // not answer the next reads with its old value.
            await story.ProgressAsync(20);
            var then = story.KnockAsync(leader);
            await story.ProgressAsync(20);
            await leader.ResumeAsync();
            await Task.WhenAll(first, then);
            await story.ProgressAsync(20);
        }
    }

    [Fact, NeedsGcc]
    public async Task Suspended_leader_returns_no_stale_data_when_it_resumes()
    {
        using var folder = new TemporaryDirectory();
        await using var story = await Story.StartAsync(pds: 1);
        var clock = new ClockShift(folder.File("clock"));
        var leader = story.Cluster.Nodes[1];
        await leader.KillAsync();
        leader.Environment = clock.Start();
        await leader.StartAsync();
        for (var round = 0; round < 4; round++)
        {
            await story.TransferAsync(leader);
            await story.KnockAsync(leader);
            await leader.PauseAsync();
            var suspension = Stopwatch.StartNew();
            var first = story.KnockAsync(leader, 1);
            await story.ProgressAsync(20);
            var then = story.KnockAsync(leader);
            await story.ProgressAsync(20);
            clock.AddSuspension(suspension.Elapsed);
            await leader.ResumeAsync();
            await Task.WhenAll(first, then);
            await story.ProgressAsync(20);
        }
    }

    [Fact]
    public async Task Leader_returns_no_stale_data_when_its_followers_restart()
    {
        // PD runs only on the leader's node, which isn't restarted, so the test doesn't have to wait for PD.
        await using var story = await Story.StartAsync(pds: 1);
        var leader = story.Cluster.Nodes[0];
        var followers = story.Cluster.Nodes.Skip(1).ToList();
        for (var round = 0; round < 5; round++)
        {
            await story.TransferAsync(leader);
            // A restarted follower no longer knows the lease that it granted to the leader. It must not help to elect
            // another leader before this lease has expired.
            await Task.WhenAll(followers.Select(f => f.KillAsync()));
            await Task.WhenAll(followers.Select(f => f.StartAsync()));
            await story.ProgressAsync(20);
        }
    }

    [Fact]
    public async Task Leader_returns_no_stale_data_after_it_has_transferred_its_leadership()
    {
        await using var story = await Story.StartAsync();
        for (var round = 0; round < 10; round++)
        {
            var leader = await story.LeaderAsync();
            await story.TransferAsync(story.Cluster.Nodes.First(n => n != leader));
            await story.ProgressAsync(20);
        }
    }

    [Fact]
    public async Task Node_that_restarts_with_a_shorter_election_timeout_stays_silent_for_the_longer_one()
    {
        await using var cluster = new ServerCluster(1, print)
        {
            Settings = "--set tikv.raft.election-timeout-ticks=200",
        };
        await cluster.StartAsync(0);
        await cluster.RunAsync("raw", "put", "k", "before");
        await cluster[0].KillAsync();

        var silence = Stopwatch.StartNew();
        cluster.Settings = "";
        await cluster.StartAsync(0);
        await cluster.RunAsync("raw", "put", "k", "after");
        Assert.InRange(silence.Elapsed, TimeSpan.FromSeconds(20), TimeSpan.MaxValue);
    }

    private sealed class Story : IAsyncDisposable
    {
        private const int Knockers = 8;
        private const int KnocksEach = 20;

        private static readonly TimeSpan _responseTimeout = TimeSpan.FromSeconds(60);

        private readonly TemporaryDirectory _directory;
        private readonly CancellationTokenSource _stop = new();
        private readonly ConcurrentQueue<string> _wrong = new();
        private readonly List<ActorSystem> _systems;
        private readonly TikvClient _client;
        private Task _running = Task.CompletedTask;
        private Protocol.Metapb.Region _region = new();
        private IReadOnlyList<Protocol.Metapb.Store> _stores = [];
        private long _acknowledged;

        private Story(TemporaryDirectory directory, ProcessCluster cluster, TikvClient client)
        {
            _directory = directory;
            Cluster = cluster;
            _client = client;
            _systems =
            [
                .. Enumerable
                    .Range(0, 1 + Knockers)
                    .Select(_ =>
                        ActorSystem.Create(
                            "asker",
                            ConfigurationFactory
                                .ParseString(
                                    """
                                    akka {
                                      loglevel = ERROR
                                      actor.provider = remote
                                      remote.retry-gate-closed-for = 100ms
                                      remote.dot-netty.tcp { hostname = "127.0.0.1", port = 0 }
                                    }
                                    """
                                )
                                .WithFallback(RemotingDefaults.Reference())
                        )
                    ),
            ];
        }

        public ProcessCluster Cluster { get; }

        public static async Task<Story> StartAsync(int? pds = null)
        {
            var directory = new TemporaryDirectory();
            var options = ProcessCluster.Options(directory.File("data"), 3, pds) with
            {
                // The pauses are long on a busy machine. The cluster would remove the paused node, which would then
                // restart its actor system and lose the requests that wait there.
                Settings =
                [
                    "tikv.pd.split-keyspaces=off",
                    "akka.cluster.failure-detector.acceptable-heartbeat-pause=10m",
                ],
            };
            var cluster = await ProcessCluster.StartAsync(options, _ => { }, CancellationToken.None);
            var story = new Story(directory, cluster, await TikvClient.ConnectAsync(cluster.Endpoints));
            story._region = Assert.Single(await story._client.Admin.Regions.ListAsync()).Region;
            story._stores = await story._client.Admin.Stores.ListAsync();
            story._running = Task.WhenAll([Task.Run(story.CountAsync), .. cluster.Nodes.Select(story.AskAsync)]);
            await story.ProgressAsync(20);
            return story;
        }

        public async Task<NodeProcess> LeaderAsync()
        {
            // After PD has moved to another node, it doesn't know the leader until the leader's next heartbeat.
            var leader = await Eventually.NotNullAsync(
                async () => Assert.Single(await _client.Admin.Regions.ListAsync()).Leader,
                "PD knows the region's leader"
            );
            var address = (await _client.Admin.Stores.ListAsync()).First(s => s.Id == leader.StoreId).Address;
            return Cluster.Nodes.First(n => n.StoreAddress == address);
        }

        /// <summary>
        /// Transfers the region's leadership to a store, and returns when this store leads. Retries the request,
        /// because a transfer to a store that lags behind times out.
        /// </summary>
        public Task TransferAsync(NodeProcess to) =>
            Eventually.TrueAsync(
                async () =>
                {
                    var leader = await LeaderAsync();
                    if (leader == to)
                        return true;
                    var store = _stores.First(s => s.Address == to.StoreAddress).Id;
                    try
                    {
                        await leader.AskAsync(
                            string.Create(CultureInfo.InvariantCulture, $"transfer {_region.Id} {store}")
                        );
                    }
                    catch (CommandException)
                    {
                        // The store no longer leads, but PD doesn't know this yet.
                    }

                    return false;
                },
                $"store {to.Number} leads"
            );

        /// <summary>Waits until this many more counts are acknowledged. Fails if any response was wrong.</summary>
        public async Task ProgressAsync(int more)
        {
            var goal = Volatile.Read(ref _acknowledged) + more;
            await Eventually.TrueAsync(
                () => Volatile.Read(ref _acknowledged) >= goal || !_wrong.IsEmpty || _running.IsFaulted,
                () => $"{goal} counts, so far {_acknowledged}"
            );
            if (_running.IsFaulted)
                await _running;
            Assert.Empty(_wrong);
        }

        /// <returns>
        /// A task that completes when the store has responded through every connection, even if only with errors.
        /// </returns>
        public Task KnockAsync(NodeProcess node, int each = KnocksEach) =>
            Task.WhenAll(
                Enumerable
                    .Range(0, Knockers * each)
                    .Select(async i =>
                    {
                        Assert.True(
                            await JudgeAsync(node, _systems[1 + i % Knockers]),
                            $"store {node.Number} did not respond"
                        );
                    })
            );

        public async ValueTask DisposeAsync()
        {
            await _stop.CancelAsync();
            await Cluster.HealAsync();
            // A failure is thrown only when the nodes have stopped.
            await _running.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            await _client.DisposeAsync();
            await Task.WhenAll(_systems.Select(s => s.Terminate()));
            await Cluster.DisposeAsync();
            _directory.Dispose();
            _stop.Dispose();
            await _running;
            Assert.Empty(_wrong);
        }

        private async Task CountAsync()
        {
            for (var count = 1L; !_stop.IsCancellationRequested; )
            {
                try
                {
                    await _client.Raw.PutAsync(
                        _key,
                        Encoding.ASCII.GetBytes(count.ToString(CultureInfo.InvariantCulture))
                    );
                    Volatile.Write(ref _acknowledged, count++);
                }
                catch (TikvException e) when (e is UndeterminedException or DeadlineExceededException)
                {
                    // This is the only writer, so it can safely write the same count again. ProgressAsync limits how
                    // long that may continue.
                }
            }
        }

        /// <summary>
        /// Sends a read every few milliseconds without waiting for the responses, except while the store is paused.
        /// </summary>
        private async Task AskAsync(NodeProcess node)
        {
            var open = new List<Task>();
            while (!_stop.IsCancellationRequested)
            {
                open.RemoveAll(t => t.IsCompletedSuccessfully);
                if (!node.IsPaused)
                    open.Add(JudgeAsync(node, _systems[0]));
                await Task.Delay(5);
            }

            await Task.WhenAll(open);
        }

        /// <returns>Whether the store responded. A killed store doesn't.</returns>
        private async Task<bool> JudgeAsync(NodeProcess node, ActorSystem requester)
        {
            var acknowledged = Volatile.Read(ref _acknowledged);
            var request = new RawGetRequest
            {
                Key = new RawKeySpace(_client.Admin.ApiVersion, KeyspaceId.Default).ToRequestKey(_key),
                Context = new Context
                {
                    RegionId = _region.Id,
                    RegionEpoch = _region.RegionEpoch,
                    Peer = _region.Peers.First(p => _stores.First(s => s.Id == p.StoreId).Address == node.StoreAddress),
                    ApiVersion = _client.Admin.ApiVersion,
                    ClusterId = _client.Admin.ClusterId,
                },
            };
            RawGetResponse response;
            try
            {
                response = await requester
                    .ActorSelection($"akka.tcp://tikv@{node.Endpoint}/user/tikv/kv")
                    .Ask<RawGetResponse>(request, _responseTimeout, _stop.Token);
            }
            catch (Exception e) when (e is AskTimeoutException or OperationCanceledException)
            {
                return false;
            }

            if (response.RegionError is not null)
                return true;
            Assert.Equal("", response.Error);
            var found = response.NotFound ? 0 : long.Parse(response.Value.ToStringUtf8(), CultureInfo.InvariantCulture);
            if (found < acknowledged)
                _wrong.Enqueue(
                    $"store {node.Number} answered {found}; {acknowledged} was acknowledged before it was asked"
                );
            return true;
        }
    }
}
