using System.Security.Cryptography;
using System.Text;
using TiKvActors.Actors.Tests.Harness;
using TiKvActors.Client;
using TiKvActors.Client.Transactions;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Regions.Stores;
using TiKvActors.Storage;

namespace TiKvActors.Actors.Tests.Transactions;

/// <summary>
/// GC on real nodes. With the settings in <see cref="ByHand"/>, the tests decide when the safe point advances: the life
/// time is too long for PD to advance it on its own, so PD only finishes the collections that a test has started.
/// </summary>
public sealed class GarbageCollectionTests
{
    private const int Keys = 30;
    private const string ByHand =
        "tikv.gc { life-time = 1h, run-interval = 1s }\ntikv.internal.gc.lock-check-interval = 1h";

    // If a transaction sets a lock later than the life time after its start, the last run may miss that lock. Then only
    // the stores' own search for locks would find it, which doesn't run during these tests.
    private const string Quick =
        "tikv.gc { life-time = 5s, run-interval = 300ms }\ntikv.internal.gc.lock-check-interval = 1h";

    private static readonly TikvClientOptions _registersSoon = new() { RegisterAfter = TimeSpan.FromMilliseconds(100) };

    [Fact]
    public async Task Garbage_collection_deletes_old_versions_except_those_that_a_transaction_still_reads()
    {
        await using var cluster = await TestCluster.StartAsync(config: ByHand);
        await using var tikv = await ActorClient.ConnectAsync(cluster.Endpoints, _registersSoon);
        var client = tikv.Transactions;
        await using var tikvOfAdmin = await ActorClient.ConnectAsync(cluster.Endpoints);
        var admin = tikvOfAdmin.Admin;
        foreach (var version in new[] { "0", "1", "2" })
            await WriteAsync(client, version);
        var old = (await client.SnapshotAsync()).Timestamp;
        await WriteAsync(client, "held");
        var held = await client.BeginAsync();
        foreach (var version in new[] { "4", "5", "6" })
            await WriteAsync(client, version);

        await Eventually.TrueAsync(
            async () => (await admin.Gc.GetStateAsync()).Barriers.Count == 1,
            "the client is registered"
        );
        var reached = (await admin.Gc.AdvanceTxnSafePointAsync(await admin.GetTimestampAsync())).NewTxnSafePoint;
        Assert.Equal(held.StartTimestamp, reached);
        await VersionsAreLeftAsync(cluster, 4 * Keys);
        Assert.Equal(Enumerable.Repeat("held", Keys), await ReadAsync(held.ScanAsync(default, default)));

        await Assert.ThrowsAsync<SnapshotTooOldException>(() => client.SnapshotAt(old).GetAsync(Key(0)));
        await using var late = new Transaction(tikv.TxnContext, old, options: null);
        await late.PutAsync(Key(Keys), "late"u8.ToArray());
        await Assert.ThrowsAsync<SnapshotTooOldException>(() => late.CommitAsync());

        await held.DisposeAsync();
        await Eventually.TrueAsync(
            async () => (await admin.Gc.GetStateAsync()).Barriers is [{ BarrierId: "client-gc" }],
            "the client needs nothing old any more"
        );
        await admin.Gc.AdvanceTxnSafePointAsync(await admin.GetTimestampAsync());
        await VersionsAreLeftAsync(cluster, Keys);
        Assert.Equal(
            Enumerable.Repeat("6", Keys),
            await ReadAsync((await client.SnapshotAsync()).ScanAsync(default, default))
        );
        await cluster.AllReplicasAreEqualAsync();
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Transaction_that_holds_back_the_safe_point_keeps_its_locks()
    {
        await using var cluster = await TestCluster.StartAsync(
            config: $"{ByHand}\ntikv.internal.region.lasting-lock-time = 200ms"
        );
        await using var tikv = await ActorClient.ConnectAsync(cluster.Endpoints, _registersSoon);
        var client = tikv.Transactions;
        await using var tikvOfAdmin = await ActorClient.ConnectAsync(cluster.Endpoints);
        var admin = tikvOfAdmin.Admin;
        await using var held = await client.BeginAsync(new TransactionOptions { Pessimistic = true });
        await held.LockAsync([Key(1), Key(2)]);
        await Eventually.TrueAsync(
            () => cluster.Running.All(n => Count(n, ColumnFamily.Lock) == 2),
            "the locks are written down"
        );
        await Eventually.TrueAsync(
            async () => (await admin.Gc.GetStateAsync()).Barriers.Count == 1,
            "the client is registered"
        );
        Assert.Equal(
            held.StartTimestamp,
            (await admin.Gc.AdvanceTxnSafePointAsync(await admin.GetTimestampAsync())).NewTxnSafePoint
        );
        await Eventually.TrueAsync(
            async () => (await admin.Gc.GetStateAsync()).GcSafePoint == held.StartTimestamp,
            "the run is over"
        );
        Assert.Equal(2, (await admin.Mvcc.ListOldestLocksAsync(10)).Count);
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Garbage_collection_runs_without_an_operator()
    {
        await using var cluster = await TestCluster.StartAsync(config: Quick);
        await using var tikv = await ActorClient.ConnectAsync(cluster.Endpoints);
        var client = tikv.Transactions;
        await WriteAsync(client, "1");
        await WriteAsync(client, "2");
        // This transaction never ends, as if its client had died. It has locked the primary key and another one.
        var abandoned = await client.BeginAsync(new TransactionOptions { Pessimistic = true });
        await abandoned.LockAsync([Key(1), Key(2)]);
        // GC reads locks in pages. Fill one page with locks on keys of the maximum length.
        var large = await client.BeginAsync(new TransactionOptions { Pessimistic = true });
        await large.LockAsync([.. Enumerable.Range(0, 256).Select(i => Encoding.ASCII.GetBytes($"{i:D8192}"))]);
        await VersionsAreLeftAsync(cluster, Keys);
        await Eventually.TrueAsync(
            () => cluster.Running.All(n => Count(n, ColumnFamily.Lock) == 0),
            "the locks are gone"
        );
        await Assert.ThrowsAnyAsync<TikvException>(async () =>
        {
            await abandoned.PutAsync(Key(1), "3"u8.ToArray());
            await abandoned.CommitAsync();
        });
        Assert.Equal(
            Enumerable.Repeat("2", Keys),
            await ReadAsync((await client.SnapshotAsync()).ScanAsync(default, default))
        );
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Locks_of_a_dead_client_are_removed_before_the_safe_point_passes_them()
    {
        await using var cluster = await TestCluster.StartAsync(
            config: "tikv.gc { life-time = 1h, run-interval = 100ms }\n"
                + "tikv.internal { gc.lock-check-interval = 200ms, region.lasting-lock-time = 200ms }"
        );
        await using var tikv = await ActorClient.ConnectAsync(
            cluster.Endpoints,
            new TikvClientOptions { LockTtl = TimeSpan.FromSeconds(1) }
        );
        var client = tikv.Transactions;
        await using var tikvOfAdmin = await ActorClient.ConnectAsync(cluster.Endpoints);
        var admin = tikvOfAdmin.Admin;
        await WriteAsync(client, "1");
        await using var tikvOfDying = await ActorClient.ConnectAsync(
            cluster.Endpoints,
            new TikvClientOptions
            {
                // The client sends no heartbeat for its locks.
                LockTtl = TimeSpan.FromSeconds(1),
                MaxTransactionTime = TimeSpan.FromMilliseconds(1),
            }
        );
        var dying = tikvOfDying.Transactions;
        var abandoned = await dying.BeginAsync(new TransactionOptions { Pessimistic = true });
        await abandoned.LockAsync([Key(1), Key(2)]);
        var locks = await admin.Mvcc.ListOldestLocksAsync(10);
        Assert.Equal([Key(1), Key(2)], locks.Select(l => l.Key).OrderBy(k => k[^1]));
        Assert.All(locks, l => Assert.Equal((abandoned.StartTimestamp, Op.PessimisticLock), (l.Transaction, l.Kind)));
        Assert.Single(await admin.Mvcc.ListOldestLocksAsync(1));
        await Eventually.TrueAsync(
            async () => (await admin.Mvcc.ListOldestLocksAsync(10)).Count == 0,
            "the locks are gone"
        );
    }

    /// <summary>
    /// Without a majority, locks cannot be scanned, so the collection cannot end before the new PD starts.
    /// </summary>
    [Fact]
    [Trait("Tier", "Full")]
    public async Task New_PD_finishes_the_garbage_collection_that_its_predecessor_began()
    {
        await using var cluster = await TestCluster.StartAsync(config: ByHand);
        await using var tikv = await ActorClient.ConnectAsync(cluster.Endpoints);
        var client = tikv.Transactions;
        var admin = tikv.Admin;
        await WriteAsync(client, "1");
        await WriteAsync(client, "2");
        await Task.WhenAll(cluster.Node(2).StopAsync(), cluster.Node(3).StopAsync());
        var begun = (await admin.Gc.AdvanceTxnSafePointAsync(await admin.GetTimestampAsync())).NewTxnSafePoint;
        await cluster.Node(1).StopAsync();
        cluster.Start();
        // Wait for the end of the run before counting the versions, because the last writes may not be applied on any
        // store yet.
        await Eventually.TrueAsync(
            async () => (await admin.Gc.GetStateAsync()).GcSafePoint == begun,
            "the new PD has ended the run"
        );
        Assert.Equal(begun, (await admin.Gc.GetStateAsync()).TxnSafePoint);
        await VersionsAreLeftAsync(cluster, Keys);
        await cluster.AllReplicasAreEqualAsync();
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Region_whose_garbage_is_gone_says_so_on_all_replicas_and_gets_no_more_requests()
    {
        await using var cluster = await TestCluster.StartAsync(config: $"{ByHand}\n{CountingMailbox.Hocon}");
        await using var tikv = await ActorClient.ConnectAsync(cluster.Endpoints);
        var client = tikv.Transactions;
        var admin = tikv.Admin;
        await WriteAsync(client, "1");
        await WriteAsync(client, "2");
        await VersionsAreLeftAsync(cluster, 2 * Keys);
        Assert.All(cluster.Running, node => Assert.True(TalliedVersions(node) >= 2 * Keys));

        await admin.Gc.AdvanceTxnSafePointAsync(await admin.GetTimestampAsync());
        await Eventually.TrueAsync(() => cluster.Running.Sum(TalliedVersions) == 0, "no replica counts old versions");
        Assert.All(cluster.Running, node => Assert.Equal(Keys, Count(node, ColumnFamily.Write)));
        // The first runs search every region, and its log is compacted once more. Repeat until a run leaves all regions
        // alone.
        for (var runs = 2; ; runs++)
        {
            var before = RequestsOf(cluster);
            var begun = (await admin.Gc.AdvanceTxnSafePointAsync(await admin.GetTimestampAsync())).NewTxnSafePoint;
            await Eventually.TrueAsync(
                () => cluster.Running.All(n => n.Tikv.Node!.SafePoints.Gc == begun),
                "all stores know of the safe point"
            );
            if (RequestsOf(cluster) == before)
                break;
            Assert.InRange(runs, 1, 5);
        }
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Space_of_a_few_large_values_among_many_small_ones_is_returned()
    {
        await using var cluster = await TestCluster.StartAsync(
            nodes: 1,
            $"{ByHand}\ntikv.internal.disk.reclaim-interval = 200ms"
        );
        await using var tikv = await ActorClient.ConnectAsync(cluster.Endpoints);
        var engine = cluster.Node(1).Tikv.Engines!.Data;
        await ForEachAsync(20_000, (transaction, key) => transaction.PutAsync(key, "small"));
        await ForEachAsync(100, (transaction, key) =>
            transaction.PutAsync(key, RandomNumberGenerator.GetBytes(200_000))
        );
        await tikv.Admin.Gc.AdvanceTxnSafePointAsync(await tikv.Admin.GetTimestampAsync());
        await VersionsAreLeftAsync(cluster, 20_000);
        await Eventually.TrueAsync(
            () => TalliedVersions(cluster.Node(1)) < 100 && engine.Files.TableBytes > 15 << 20,
            "the values are in files"
        );

        await ForEachAsync(100, (transaction, key) => transaction.DeleteAsync(key));
        await tikv.Admin.Gc.AdvanceTxnSafePointAsync(await tikv.Admin.GetTimestampAsync());

        await Eventually.TrueAsync(() => engine.Files.TableBytes < 2 << 20, "the files have shrunk");

        Task ForEachAsync(int keys, Func<ITransaction, byte[], Task> change) =>
            tikv.Transactions.RunAsync(async transaction =>
            {
                for (var i = 0; i < keys; i++)
                    await change(transaction, Key(i));
            });
    }

    private static long TalliedVersions(TestNode node)
    {
        var engine = node.Tikv.Engines!.Data;
        return PeerStateLoader.RegionsIn(engine).Sum(region => engine.ReadApplyState(region.Id)!.MvccStats.Versions);
    }

    private static long RequestsOf(TestCluster cluster) =>
        cluster.Running.Sum(n => CountingMailbox.Of(n.System).Requests);

    private static byte[] Key(int number) => Encoding.ASCII.GetBytes($"key:{number:D3}");

    private static Task WriteAsync(ITransactionClient client, string version) =>
        client.RunAsync(async transaction =>
        {
            for (var i = 0; i < Keys; i++)
                await transaction.PutAsync(Key(i), Encoding.ASCII.GetBytes(version));
        });

    private static async Task<List<string>> ReadAsync(IAsyncEnumerable<Pair> scan)
    {
        var values = new List<string>();
        await foreach (var pair in scan)
            values.Add(Encoding.ASCII.GetString(pair.Value.ToArray()));
        return values;
    }

    private static Task VersionsAreLeftAsync(TestCluster cluster, int expected) =>
        Eventually.TrueAsync(
            () => cluster.Running.All(n => Count(n, ColumnFamily.Write) == expected),
            () =>
                $"{expected} records are left, not "
                + $"{string.Join(", ", cluster.Running.Select(n => Count(n, ColumnFamily.Write)))}"
        );

    private static int Count(TestNode node, ColumnFamily family)
    {
        if (node.Tikv.Engines is not { } engines)
            return -1;
        using var snapshot = engines.Data.NewSnapshot();
        using var cursor = snapshot.OpenCursor(family, [], []);
        var count = 0;
        for (cursor.SeekToFirst(); cursor.Valid; cursor.Next())
            count++;
        return count;
    }
}
