using TiKvActors.Client.Admin;
using TiKvActors.Client.Cluster;
using TiKvActors.Client.Raw;
using TiKvActors.Client.Transactions;
using TiKvActors.Protocol;

namespace TiKvActors.Client.Tests.Matrix;

/// <summary>An operation of the client with its arguments, and a check of the cluster's data after a success.</summary>
/// <param name="Regions">The number of regions that must answer; 0 if the operation only sends requests to PD.</param>
/// <param name="IsUnrepeatable">True if the operation is not retried after a lost response.</param>
internal sealed record Operation(
    string Name,
    int Regions,
    bool IsWrite,
    bool IsUnrepeatable,
    Func<ClusterConnection, CancellationToken, Task> Invoke,
    Action<FakeCluster> Check
)
{
    /// <summary>
    /// The keys that the transaction writes, either all or none; empty for a snapshot. Null for operations without a
    /// transaction.
    /// </summary>
    public string[]? Transaction { get; init; }

    /// <summary>Whether one-phase and async commits are impossible.</summary>
    public bool TwoPhasesOnly { get; init; }

    public static IReadOnlyList<Operation> All { get; } =
    [
        Read("get", 1, async (client, c) =>
            Assert.Equal("old-a", (await client.GetAsync("a".B(), c).ConfigureAwait(false)).S())
        ),
        Read("ttl", 1, async (client, c) => Assert.NotNull(await client.GetTtlAsync("a".B(), c).ConfigureAwait(false))),
        Read("batch get", 2, async (client, c) =>
            Assert.Equal(
                ["old-a", null, "old-x"],
                (await client.BatchGetAsync(["a".B(), "c".B(), "x".B()], c).ConfigureAwait(false)).Select(v => v.S())
            )
        ),
        Read("scan", 2, async (client, c) =>
            Assert.Equal("abxy", await KeysAsync(client, false, c).ConfigureAwait(false))
        ),
        Read("reverse scan", 2, async (client, c) =>
            Assert.Equal("yxba", await KeysAsync(client, true, c).ConfigureAwait(false))
        ),
        Read("checksum", 2, async (client, c) =>
            Assert.Equal(4ul, (await client.ChecksumAsync(default, default, c).ConfigureAwait(false)).TotalKeys)
        ),
        Write(
            "put",
            1,
            (client, c) => client.PutAsync("a".B(), "new".B(), null, c),
            cluster => Assert.Equal("new", cluster.Value("a"))
        ),
        Write("delete", 1, (client, c) => client.DeleteAsync("a".B(), c), cluster => Assert.Null(cluster.Value("a"))),
        Write(
            "batch put",
            2,
            (client, c) => client.BatchPutAsync([new("a".B(), "1".B()), new("x".B(), "2".B())], null, c),
            cluster => Assert.Equal(("1", "2"), (cluster.Value("a"), cluster.Value("x")))
        ),
        Write(
            "batch delete",
            2,
            (client, c) => client.BatchDeleteAsync(["a".B(), "x".B()], c),
            cluster => Assert.Equal((null, null), (cluster.Value("a"), cluster.Value("x")))
        ),
        Write(
            "delete range",
            2,
            (client, c) => client.DeleteRangeAsync(default, default, c),
            cluster => Assert.Equal((null, null), (cluster.Value("a"), cluster.Value("x")))
        ),
        new(
            "compare-and-swap",
            1,
            true,
            true,
            async (connection, c) =>
            {
                var client = new RawClient(connection);
                var result = await client
                    .CompareAndSwapAsync("a".B(), "old-a".B(), "new".B(), null, c)
                    .ConfigureAwait(false);
                Assert.Equal((true, "old-a"), (result.Swapped, result.Previous.S()));
            },
            cluster => Assert.Equal("new", cluster.Value("a"))
        ),
        new(
            "split",
            1,
            true,
            true,
            (connection, c) => new AdminApi(connection).Regions.SplitAsync(["c".B()], KeyKind.Raw, c),
            _ => { }
        ),
        new(
            "list of stores",
            0,
            false,
            false,
            async (connection, c) =>
                Assert.Equal(3, (await new AdminApi(connection).Stores.ListAsync(c).ConfigureAwait(false)).Count),
            _ => { }
        ),
        new(
            "list of regions",
            0,
            false,
            false,
            async (connection, c) =>
                Assert.Equal(2, (await new AdminApi(connection).Regions.ListAsync(c).ConfigureAwait(false)).Count),
            _ => { }
        ),
        new(
            "region of a key",
            0,
            false,
            false,
            async (connection, c) =>
                Assert.Equal(
                    1ul,
                    (await new AdminApi(connection).Regions.GetByKeyAsync("a".B(), c).ConfigureAwait(false))!.Region.Id
                ),
            _ => { }
        ),
        Snapshot("snapshot get", 1, async (snapshot, c) =>
            Assert.Equal("old-a", (await snapshot.GetAsync("a".B(), c).ConfigureAwait(false)).S())
        ),
        Snapshot("snapshot batch get", 2, async (snapshot, c) =>
            Assert.Equal(
                ["old-a", null, "old-x"],
                (await snapshot.BatchGetAsync(["a".B(), "c".B(), "x".B()], c).ConfigureAwait(false)).Select(v => v.S())
            )
        ),
        Snapshot("snapshot scan", 2, async (snapshot, c) =>
            Assert.Equal("abxy", await KeysAsync(snapshot.ScanAsync(default, default, null, c)).ConfigureAwait(false))
        ),
        Commit("commit in one phase", 1, ["a", "b"]),
        Commit("async commit", 2, ["a", "x"]),
        Commit("commit in two phases", 2, ["a", "x"]) with
        {
            TwoPhasesOnly = true,
        },
    ];

    /// <summary>
    /// A pessimistic commit. It is not in <see cref="All"/>, because its first request only locks a key: a lost
    /// response to it does not make the outcome undetermined.
    /// </summary>
    public static Operation PessimisticCommit { get; } =
        Commit("pessimistic commit", 2, ["a", "x"], new TransactionOptions { Pessimistic = true });

    /// <summary>The operations that send requests to stores.</summary>
    public static TheoryData<string> OfRegions => [.. All.Where(o => o.Regions > 0).Select(o => o.Name)];

    public static TheoryData<string> Every => [.. All.Select(o => o.Name)];

    public static Operation Of(string name) => All.Append(PessimisticCommit).Single(o => o.Name == name);

    public override string ToString() => Name;

    private static Operation Read(string name, int regions, Func<IRawClient, CancellationToken, Task> invoke) =>
        new(name, regions, false, false, (connection, c) => invoke(new RawClient(connection), c), _ => { });

    private static Operation Write(
        string name,
        int regions,
        Func<IRawClient, CancellationToken, Task> invoke,
        Action<FakeCluster> check
    ) => new(name, regions, true, true, (connection, c) => invoke(new RawClient(connection), c), check);

    private static Operation Snapshot(string name, int regions, Func<ISnapshot, CancellationToken, Task> invoke) =>
        new(
            name,
            regions,
            false,
            false,
            async (connection, c) =>
            {
                var snapshot = await new TransactionClient(new TxnContext(connection))
                    .SnapshotAsync(c)
                    .ConfigureAwait(false);
                await invoke(snapshot, c).ConfigureAwait(false);
            },
            _ => { }
        )
        {
            Transaction = [],
        };

    private static Operation Commit(string name, int regions, string[] keys, TransactionOptions? options = null) =>
        new(
            name,
            regions,
            true,
            false,
            async (connection, c) =>
            {
                var transaction = await new TransactionClient(new TxnContext(connection))
                    .BeginAsync(options, c)
                    .ConfigureAwait(false);
                await using var _ = transaction.ConfigureAwait(false);
                foreach (var key in keys)
                    await transaction.PutAsync(key.B(), "new".B(), c).ConfigureAwait(false);
                await transaction.CommitAsync(c).ConfigureAwait(false);
            },
            _ => { }
        )
        {
            Transaction = keys,
        };

    private static Task<string> KeysAsync(IRawClient client, bool reverse, CancellationToken cancellation) =>
        KeysAsync(client.ScanAsync(default, default, new ScanOptions { Reverse = reverse }, cancellation));

    private static async Task<string> KeysAsync(IAsyncEnumerable<Pair> pairs)
    {
        var keys = "";
        await foreach (var pair in pairs.ConfigureAwait(false))
            keys += pair.Key.S();
        return keys;
    }
}
