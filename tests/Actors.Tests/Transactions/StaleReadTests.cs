using System.Text;
using Akka.Actor;
using Google.Protobuf;
using TiKvActors.Actors.Tests.Harness;
using TiKvActors.Client;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Regions;
using TiKvActors.Regions.Peers;

namespace TiKvActors.Actors.Tests.Transactions;

/// <summary>Replica reads and stale reads, which followers answer, too, on a real cluster.</summary>
public sealed class StaleReadTests(StaleReadTests.OneRegion shared)
    : IClassFixture<StaleReadTests.OneRegion>,
        IAsyncLifetime
{
    private const string Config = "tikv.store.safe-ts-interval = 50ms";

    private static readonly TimeSpan _timeout = TimeSpan.FromSeconds(60);
    private static readonly TxnKeySpace Keys = new(APIVersion.V2, KeyspaceId.Default);

    private readonly byte[] _key = Encoding.UTF8.GetBytes(shared.NewPrefix() + "k");
    private TestCluster _cluster = shared.Cluster;
    private TikvClient _tikv = null!;

    private ITransactionClient Transactions => _tikv.Transactions;

    public async ValueTask InitializeAsync() =>
        _tikv = await ActorClient.ConnectAsync($"127.0.0.1:{_cluster.Node(1).Port}");

    public async ValueTask DisposeAsync() => await _tikv.DisposeAsync();

    [Fact]
    public async Task Lagging_follower_answers_a_replica_read_only_after_it_has_applied_the_commit()
    {
        await PutAsync("old");
        var leader = (await _cluster.LeaderOfAsync("a")).Node;
        var behind = _cluster.Nodes.First(n => n != leader);
        using var goesOn = new ManualResetEventSlim();
        behind.Tikv.FailPoints.Set(StoreFailPoints.BeforeApplierWrite, goesOn.Wait);
        await PutAsync("new");

        var timestamp = (await Transactions.SnapshotAsync()).Timestamp;
        var waiting = ReadAsync(behind, timestamp, c => c.ReplicaRead = true);
        foreach (var node in _cluster.Nodes.Where(n => n != behind))
            Assert.Equal("new", (await ReadAsync(node, timestamp, c => c.ReplicaRead = true)).Value.ToStringUtf8());
        Assert.False(waiting.IsCompleted);
        behind.Tikv.FailPoints.Clear(StoreFailPoints.BeforeApplierWrite);
        goesOn.Set();
        Assert.Equal("new", (await waiting).Value.ToStringUtf8());
    }

    /// <summary>The replicas neither ask the leader nor wake the region.</summary>
    [Fact]
    public async Task Replicas_answer_stale_reads_up_to_their_safe_timestamp()
    {
        for (var i = 0; i < 20; i++)
            await PutAsync($"{i}");
        foreach (var node in _cluster.Nodes)
        {
            var written = (await Transactions.SnapshotAsync()).Timestamp;
            await Eventually.TrueAsync(async () => await SafeTsAsync(node) > written, "the safe timestamp advances");
        }

        await Eventually.TrueAsync(async () => await AllAsync(p => p.IsIdle), "the region is idle");
        var before = await SafeTsAsync(_cluster.Node(2));
        await Eventually.TrueAsync(
            async () => await SafeTsAsync(_cluster.Node(2)) > before,
            "the safe timestamp advances while it is idle"
        );
        foreach (var node in _cluster.Nodes)
            Assert.Equal(
                "19",
                (await ReadAsync(node, await SafeTsAsync(node), c => c.StaleRead = true)).Value.ToStringUtf8()
            );
        Assert.True(await AllAsync(p => p.IsIdle));

        var now = (await Transactions.SnapshotAsync()).Timestamp + (ulong)TimestampLayout.Compose(60_000, 0);
        foreach (var node in _cluster.Nodes)
        {
            var refused = (await ReadAsync(node, now, c => c.StaleRead = true)).RegionError.DataIsNotReady;
            Assert.Equal((await _cluster.LeaderOfAsync("a")).Status.Region.Id, refused.RegionId);
            Assert.InRange(refused.SafeTs, before, now);
        }
    }

    /// <summary>
    /// The result of a read at a safe timestamp is final: no transaction commits below it later, by any commit
    /// protocol.
    /// </summary>
    [Fact]
    public async Task Transactions_never_commit_below_a_safe_timestamp()
    {
        using var end = new CancellationTokenSource();
        var writers = Enumerable
            .Range(0, 4)
            .Select(w =>
                Task.Run(async () =>
                {
                    for (var i = 0; !end.IsCancellationRequested; i++)
                        await PutAsync($"{w}-{i}", pessimistic: i % 2 == 0);
                })
            )
            .ToList();
        await Eventually.TrueAsync(async () => await SafeTsAsync(_cluster.Node(1)) != 0, "there is a safe timestamp");
        for (var i = 0; i < 100; i++)
        {
            var node = _cluster.Nodes[i % 3];
            var safeTs = await SafeTsAsync(node);
            if (safeTs == 0)
                continue;
            var stale = await ReadAsync(node, safeTs, c => c.StaleRead = true);
            Assert.Null(stale.RegionError);
            var leader = (await _cluster.LeaderOfAsync("a")).Node;
            GetResponse asked;
            do asked = await ReadAsync(leader, safeTs, _ => { });
            while (asked.Error?.Locked is not null);
            Assert.Equal(asked.Value, stale.Value);
        }

        await end.CancelAsync();
        await Task.WhenAll(writers);
        Assert.NotEqual(0ul, await SafeTsAsync(_cluster.Node(1)));
    }

    /// <summary>The lock's transaction may commit at any timestamp above its start.</summary>
    [Fact]
    public async Task Lock_holds_back_the_safe_timestamp()
    {
        // The shared cluster advances its safe timestamps already, so they could pass the start before the lock is
        // written.
        await using var cluster = _cluster = await TestCluster.StartAsync(config: Config);
        await _tikv.DisposeAsync();
        await InitializeAsync();

        var start = (await Transactions.SnapshotAsync()).Timestamp;
        var key = Keys.ToRequestKey(_key);
        var mutation = new Mutation
        {
            Op = Op.Put,
            Key = key,
            Value = ByteString.CopyFromUtf8("v"),
        };
        Assert.Empty(
            (
                await AskLeaderAsync<PrewriteResponse>(
                    new PrewriteRequest
                    {
                        StartVersion = start,
                        PrimaryLock = key,
                        LockTtl = 60_000,
                        Mutations = { mutation },
                    }
                )
            ).Errors
        );
        await Eventually.TrueAsync(
            async () => await SafeTsAsync(_cluster.Node(1)) == start - 1,
            "the safe timestamp stops at the lock"
        );
        var commit = (await Transactions.SnapshotAsync()).Timestamp;
        Assert.InRange(await SafeTsAsync(_cluster.Node(2)), 0ul, start - 1);
        Assert.Null(
            (
                await AskLeaderAsync<CommitResponse>(
                    new CommitRequest
                    {
                        StartVersion = start,
                        CommitVersion = commit,
                        Keys = { key },
                    }
                )
            ).Error
        );
        foreach (var node in _cluster.Nodes)
        {
            await Eventually.TrueAsync(
                async () => await SafeTsAsync(node) > commit,
                "the safe timestamp passes the commit"
            );
            Assert.True((await ReadAsync(node, commit - 1, c => c.StaleRead = true)).NotFound);
            Assert.Equal("v", (await ReadAsync(node, commit, c => c.StaleRead = true)).Value.ToStringUtf8());
        }
    }

    private Task PutAsync(string value, bool pessimistic = false) =>
        Transactions.RunAsync(
            t => t.PutAsync(_key, Encoding.UTF8.GetBytes(value)),
            new TransactionOptions { Pessimistic = pessimistic }
        );

    private async Task<bool> AllAsync(Func<PeerStatus, bool> has)
    {
        foreach (var node in _cluster.Nodes)
        {
            if (!(await node.PeersAsync()).TrueForAll(p => has(p)))
                return false;
        }

        return true;
    }

    private async Task<ulong> SafeTsAsync(TestNode node) =>
        (
            await _cluster.Client.Selection(node, "kv").Ask<StoreSafeTSResponse>(new StoreSafeTSRequest(), _timeout)
        ).SafeTs;

    private async Task<T> AskLeaderAsync<T>(IRegionRequest request) =>
        await AskAsync<T>((await _cluster.LeaderOfAsync("a")).Node, request, _ => { });

    private Task<GetResponse> ReadAsync(TestNode node, ulong timestamp, Action<Context> how) =>
        AskAsync<GetResponse>(node, new GetRequest { Key = Keys.ToRequestKey(_key), Version = timestamp }, how);

    private async Task<T> AskAsync<T>(TestNode node, IRegionRequest request, Action<Context> how)
    {
        var peer = (await node.PeersAsync()).Single();
        request.Context = peer.NewContext(APIVersion.V2);
        how(request.Context);
        return await _cluster.Client.Selection(node, "kv").Ask<T>(request, _timeout);
    }

    /// <summary>
    /// A cluster whose only region is never split, so that the safe timestamp of a store is that of the region.
    /// </summary>
    public sealed class OneRegion() : SharedCluster(3, Config);
}
