using Akka.Actor;
using Google.Protobuf;
using TiKvActors.Actors.Tests.Harness;
using TiKvActors.Client;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Regions;

namespace TiKvActors.Actors.Tests.Requests;

/// <summary>
/// Sends more requests than a node accepts. The node must answer every request, and refuse excess ones with a back-off.
/// No acknowledged write may be lost, and queues and memory must stay bounded.
/// </summary>
[Collection(AloneCollection.Name)]
public sealed class OverloadTests
{
    private const int Requests = 3_000;
    private const int MaxRequests = 100;
    private const int MaxRouted = 20;
    private const int MaxPending = 50;

    private static readonly TimeSpan _timeout = TimeSpan.FromSeconds(90);

    private static string Config =>
        $$"""
            tikv.region.log-limit = 256 KiB
            tikv.internal {
              gateway { max-requests = {{MaxRequests}}, max-routed-requests = {{MaxRouted}}, attempt-timeout = 80s, default-deadline = 80s }
              region { max-pending-requests = {{MaxPending}}, log-compaction-threshold = 64 KiB }
              raft.cached-log-size = 64 KiB
            }
            """;

    [Theory]
    [Trait("Tier", "Full")]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Overloaded_node_answers_every_request_and_tells_refused_clients_to_back_off(bool routed)
    {
        await using var cluster = await TestCluster.StartAsync(3, Config);
        await cluster.Client.PutAsync("warm", "1");
        var leader = await cluster.LeaderOfAsync("a");
        var node = routed ? cluster.Nodes.First(n => n != leader.Node) : leader.Node;
        var kv = await cluster.Client.Selection(node, "kv").ResolveOne(_timeout);
        var context = routed ? new Context { ApiVersion = APIVersion.V2 } : leader.Status.NewContext(APIVersion.V2);
        var responses = await Task.WhenAll(
            Enumerable
                .Range(0, Requests)
                .Select(i =>
                    kv.Ask<RawPutResponse>(
                        new RawPutRequest
                        {
                            Context = context.Clone(),
                            Key = TestClient.Key($"a{i}"),
                            Value = ByteString.CopyFromUtf8($"v{i}"),
                        },
                        _timeout
                    )
                )
        );

        var stored = Enumerable
            .Range(0, Requests)
            .Where(i => responses[i] is { RegionError: null, Error: "" })
            .ToList();
        var busy = responses.Where(a => a.RegionError?.Kind() == RegionErrorKind.ServerIsBusy).ToList();
        Assert.NotEmpty(stored);
        Assert.NotEmpty(busy);
        // A leader that is deposed under the load responds with an error. Every request gets a response.
        var moved = responses.Count(a =>
            a.RegionError?.Kind()
                is RegionErrorKind.NotLeader
                    or RegionErrorKind.StaleCommand
                    or RegionErrorKind.UndeterminedResult
        );
        Assert.Equal(Requests, stored.Count + busy.Count + moved);
        Assert.All(busy, AsksToWait);
        await QueuesAreWithinTheirBoundsAsync(cluster);
        foreach (var share in stored.Chunk(100))
        {
            var found = await cluster.Client.SendAsync<RawBatchGetResponse>(() =>
                new RawBatchGetRequest { Keys = { share.Select(i => TestClient.Key($"a{i}")) } }
            );
            Assert.Equal(share.Select(i => $"v{i}").Order(), found.Pairs.Select(p => p.Value.ToStringUtf8()).Order());
        }
    }

    [Fact]
    public async Task Clients_that_back_off_complete_all_their_writes()
    {
        await using var cluster = await TestCluster.StartAsync(3, Config);
        var clients = new List<TikvClient>();
        for (var i = 0; i < 3; i++)
            clients.Add(
                await ActorClient.ConnectAsync(
                    cluster.Endpoints,
                    new TikvClientOptions { CallTimeout = _timeout, ConnectTimeout = _timeout }
                )
            );
        await Task.WhenAll(
            Enumerable.Range(0, Requests).Select(i => clients[i % clients.Count].Raw.PutAsync(Key(i), Key(i)))
        );
        var values = await clients[0]
            .Raw.BatchGetAsync([.. Enumerable.Range(0, Requests).Select(i => (TikvBytes)Key(i))]);
        Assert.Equal(Enumerable.Range(0, Requests).Select(Key), values);
        await QueuesAreWithinTheirBoundsAsync(cluster);
        foreach (var client in clients)
            await client.DisposeAsync();

        static byte[] Key(int i) => System.Text.Encoding.UTF8.GetBytes($"client-{i}");
    }

    /// <summary>A fail point blocks the applier of the leader's store, like a disk that hangs briefly.</summary>
    [Fact]
    [Trait("Tier", "Full")]
    public async Task Leader_bounds_its_pending_writes_while_nothing_is_applied()
    {
        await using var cluster = await TestCluster.StartAsync(3, Config);
        await cluster.Client.PutAsync("warm", "1");
        var leader = await cluster.LeaderOfAsync("a");
        var kv = await cluster.Client.Selection(leader.Node, "kv").ResolveOne(_timeout);
        using var goesOn = new ManualResetEventSlim();
        leader.Node.Tikv.FailPoints.Set(StoreFailPoints.BeforeApplierWrite, goesOn.Wait);
        RawPutResponse[] responses;
        try
        {
            var asked = Enumerable
                .Range(0, Requests)
                .Select(i => kv.Ask<RawPutResponse>(Put(leader, i), _timeout))
                .ToList();
            // A put that was answered at its commit is pending, too.
            await Eventually.TrueAsync(
                () => asked.Count(a => !a.IsCompleted || a.Result.RegionError is null) <= MaxPending,
                "what is beyond the bound is refused"
            );
            var refused = asked.Where(a => a.IsCompleted).Select(a => a.Result).Where(a => a.RegionError is not null);
            Assert.All(refused.Where(a => a.RegionError.Kind() == RegionErrorKind.ServerIsBusy), AsksToWait);
            await QueuesAreWithinTheirBoundsAsync(cluster);
            Assert.InRange(leader.Node.Tikv.Store!.Queues.Applying.Now, 0, 2 * MaxPending);
            goesOn.Set();
            responses = await Task.WhenAll(asked);
        }
        finally
        {
            leader.Node.Tikv.FailPoints.Clear(StoreFailPoints.BeforeApplierWrite);
            goesOn.Set();
        }

        Assert.InRange(responses.Count(a => a.RegionError is null), 0, MaxPending);
        Assert.InRange(responses.Count(a => a.RegionError?.Kind() == RegionErrorKind.ServerIsBusy), 1, Requests);
    }

    /// <summary>
    /// Hundreds of callers repeat refused requests without a pause. The managed heap must not grow over many thousands
    /// of requests.
    /// </summary>
    [Fact]
    [Trait("Tier", "Full")]
    public async Task Memory_does_not_grow_under_lasting_overload()
    {
        const int Callers = 300;
        const int Rounds = 8;
        const int ResponsesPerRound = 3_000;
        const long Slack = 4 << 20;
        await using var cluster = await TestCluster.StartAsync(3, Config);
        await cluster.Client.PutAsync("warm", "1");
        var answered = 0;
        var busy = 0;
        var stored = 0;
        var stop = false;
        var callers = Enumerable
            .Range(0, Callers)
            .Select(caller =>
                Task.Run(async () =>
                {
                    var (leader, kv) = await FindAsync();
                    while (!Volatile.Read(ref stop))
                    {
                        var response = await kv.Ask<RawPutResponse>(Put(leader, caller), _timeout);
                        Interlocked.Increment(ref answered);
                        if (response.RegionError is null)
                            Interlocked.Increment(ref stored);
                        else if (response.RegionError.Kind() == RegionErrorKind.ServerIsBusy)
                            Interlocked.Increment(ref busy);
                        else
                            (leader, kv) = await FindAsync();
                    }
                })
            )
            .ToList();

        var heap = new List<long>();
        for (var round = 1; round <= Rounds; round++)
        {
            await Eventually.TrueAsync(
                () => Volatile.Read(ref answered) >= round * ResponsesPerRound || callers.Exists(c => c.IsFaulted),
                $"{round * ResponsesPerRound} requests are answered"
            );
            await QueuesAreWithinTheirBoundsAsync(cluster);
            GC.Collect();
            GC.WaitForPendingFinalizers();
            GC.Collect();
            heap.Add(GC.GetTotalMemory(false));
        }

        Volatile.Write(ref stop, true);
        await Task.WhenAll(callers);
        Assert.True(
            busy > ResponsesPerRound && stored > 0,
            $"{busy} of {answered} requests were refused, {stored} stored"
        );
        // The first rounds fill caches of fixed size. A leak of 300 bytes a request would be seen.
        var early = heap.Skip(1).Take(3).Max();
        var late = heap.TakeLast(3).Min();
        var sizes = string.Join(", ", heap.Select(h => $"{h >> 10} KiB"));
        Assert.True(late < early + Slack, $"the heap grows: {sizes} after rounds of {ResponsesPerRound} answers");

        async Task<(TestCluster.Leadership Leader, IActorRef Kv)> FindAsync()
        {
            var leader = await cluster.LeaderOfAsync("a");
            return (leader, await cluster.Client.Selection(leader.Node, "kv").ResolveOne(_timeout));
        }
    }

    private static RawPutRequest Put(TestCluster.Leadership leader, int number) =>
        new()
        {
            Context = leader.Status.NewContext(APIVersion.V2),
            Key = TestClient.Key($"a{number}"),
            Value = ByteString.CopyFromUtf8($"v{number}"),
        };

    private static void AsksToWait(RawPutResponse response) =>
        Assert.InRange(response.RegionError.ServerIsBusy.BackoffMs, 1ul, 10_000ul);

    /// <summary>Checks the current or the highest length of every queue between the gateway and the disk.</summary>
    private static async Task QueuesAreWithinTheirBoundsAsync(TestCluster cluster)
    {
        foreach (var node in cluster.Running)
        {
            var state = node.Tikv.Node!;
            Assert.InRange(state.Requests.Peak, 0, MaxRequests);
            Assert.InRange(state.RoutedRequests.Peak, 0, MaxRouted);
            if (state.Store is not { } services)
                continue;
            // A read is still counted here briefly after its response has made room for the next request at the
            // gateway.
            Assert.InRange(services.Queues.Reading.Most, 0, 2 * MaxRequests);
            // Raft limits the messages in flight to each of the two followers. Each message may have a response.
            Assert.InRange(
                services.Context.Resources.Links.Values.Sum(link => link.PeakMessages),
                0,
                4 * services.Context.Config.Raft.MaxInflightMessages
            );
            // A peer has one journal write at a time, and log compaction adds a snapshot and a deletion. On PD's node,
            // PD writes to the journal, too.
            Assert.InRange(state.Engines.Journal.Statistics.LargestBatch, 0, 32);
            foreach (var peer in await node.PeersAsync())
            {
                Assert.InRange(peer.PendingWrites, 0, MaxPending);
                Assert.InRange(peer.PendingReads, 0, MaxPending);
                Assert.InRange(peer.PendingWriteBytes, 0, services.Context.Config.MaxPendingBytes);
            }
        }
    }
}
