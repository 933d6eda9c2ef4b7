using Google.Protobuf;
using TiKvActors.Actors.Identity;
using TiKvActors.Actors.Tests.Harness;
using TiKvActors.Client;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Actors.Tests.Requests;

/// <summary>
/// What one operation of one client costs in a cluster of three nodes: see "Budgets" in docs/internals/performance.md.
/// </summary>
[Collection(AloneCollection.Name)]
public sealed class BudgetTests(BudgetTests.CountingCluster shared, ITestOutputHelper output)
    : IClassFixture<BudgetTests.CountingCluster>,
        IDisposable
{
    private const int MinPuts = 100;
    private const int MaxPuts = 3000;
    private const int QuietSamples = 10;
    private const int MaxSamples = 500;
    private const int Rows = 50;

    private readonly TestCluster _cluster = shared.Cluster;
    private readonly List<CountingMailbox.Counts> _nodes =
    [
        .. shared.Cluster.Nodes.Select(n => CountingMailbox.Of(n.System)),
    ];

    /// <summary>The keys of transactions begin with this, and then with a or b. Different nodes lead the two.</summary>
    private readonly string _prefix = shared.NewPrefix();

    /// <summary>
    /// The stores get no ticks meanwhile. The slower the machine is, the more puts include the work of other timers, so
    /// each count is the median of the puts with the fewest messages.
    /// </summary>
    [Fact]
    public async Task Put_stays_within_a_fifth_of_its_budget()
    {
        Needs.OptimizedCode();
        await _cluster.Client.PutAsync("a", "the leader serves");
        await _cluster.AllReplicasAreEqualAsync();
        var leader = await _cluster.LeaderOfAsync("a");
        _nodes.ForEach(n => n.DropsTicks = true);
        var ofLeader = CountingMailbox.Of(leader.Node.System);
        (string Name, long Budget, Func<long> Read)[] counts =
        [
            ("actor messages on the leader", 20, () => ofLeader.Messages),
            ("actor messages on the followers", 12, () => _nodes.Sum(n => n == ofLeader ? 0 : n.Messages)),
            ("Raft messages", 2, () => _nodes.Sum(n => n.RaftMessages)),
            ("bytes between stores", 488, () => _nodes.Sum(n => n.RaftBytes)),
            ("journal events", 2, () => _nodes.Sum(n => n.JournalEvents)),
            ("bytes of journal events", 358, () => _nodes.Sum(n => n.JournalBytes)),
            ("writes to the data engines", 0, () => _cluster.Nodes.Sum(n => n.Tikv.Node!.Engines.Data.Writes)),
            ("bytes allocated, with the client", 50_000, () => GC.GetTotalAllocatedBytes(precise: true)),
        ];

        var samples = new List<long[]>();
        while (samples.Count < MaxPuts && (samples.Count < MinPuts || samples.Count(IsWithinBudget) < 2 * QuietSamples))
        {
            var put = new RawPutRequest
            {
                Key = TestClient.Key($"key{samples.Count:D12}"),
                Value = ByteString.CopyFrom(new byte[100]),
            };
            var before = Array.ConvertAll(counts, count => count.Read());
            Assert.Equal(new RawPutResponse(), await _cluster.Client.AskLeaderAsync(leader, put));
            samples.Add([.. counts.Select((count, i) => count.Read() - before[i])]);
        }

        var quiet = samples.OrderBy(sample => sample[0] + sample[1]).Take(2 * QuietSamples).ToList();
        Assert.All(counts, (count, i) =>
            AssertWithinBudget(
                count.Name,
                quiet.Select(sample => sample[i]).Order().ElementAt(QuietSamples),
                count.Budget
            )
        );

        bool IsWithinBudget(long[] sample) => counts.Zip(sample).All(both => both.Second <= 1.2 * both.First.Budget);
    }

    [Fact]
    public Task Read_of_one_key_stays_within_its_budget() =>
        CheckAsync(new Counts(RoundTrips: 1, RaftMessages: 0, Syncs: 0), async transactions =>
            Assert.NotNull(await transactions.GetAsync(_prefix + "a0"))
        );

    [Fact]
    public Task Scan_stays_within_its_budget() =>
        CheckAsync(new Counts(RoundTrips: 2, RaftMessages: 0, Syncs: 0), async transactions =>
        {
            using var snapshot = await transactions.SnapshotAsync();
            var rows = snapshot.ScanAsync(_prefix + "a", _prefix + "c", new ScanOptions { Limit = Rows });
            Assert.Equal(Rows, await rows.CountAsync());
        });

    [Fact]
    public Task Write_of_one_key_stays_within_its_budget() =>
        CheckAsync(new Counts(RoundTrips: 2, RaftMessages: 2, Syncs: 2), transactions =>
            transactions.RunAsync(transaction => transaction.PutAsync(_prefix + "a0", "value"))
        );

    [Theory]
    [InlineData(false, "a1", 2)]
    [InlineData(true, "a1", 2)]
    [InlineData(false, "b0", 8)]
    [InlineData(true, "b0", 8)]
    public Task Transfer_stays_within_its_budget(bool locks, string target, int messagesAndSyncs)
    {
        string[] keys = [_prefix + "a0", _prefix + target];
        return CheckAsync(new Counts(RoundTrips: 5, messagesAndSyncs, messagesAndSyncs), transactions =>
            transactions.RunAsync(TransferAsync, new TransactionOptions { Pessimistic = locks })
        );

        async Task TransferAsync(ITransaction transaction)
        {
            foreach (var key in keys)
                await (locks ? transaction.LockAsync(key) : transaction.GetAsync(key));
            foreach (var key in keys)
                await transaction.PutAsync(key, "value");
        }
    }

    [Theory]
    [InlineData("get", 1, 0)]
    [InlineData("look-up", 1, 0)]
    [InlineData("page", 1, 0)]
    [InlineData("insert", 2, 2)]
    [InlineData("change two", 5, 2)]
    [InlineData("load", 2, 2)]
    public Task Work_on_a_table_stays_within_its_budget(string work, int roundTrips, int messagesAndSyncs)
    {
        var orders = new OrderTable(_prefix + "order");
        return CheckAsync(
            new Counts(roundTrips, messagesAndSyncs, messagesAndSyncs),
            transactions => orders.RunAsync(work, transactions),
            orders.FillAsync
        );
    }

    [Fact]
    public Task Insert_of_a_child_stays_within_its_budget()
    {
        var parents = NewTable("parent");
        var children = NewTable("child");
        children.Reference("parent", parents, row => row.Number);
        var id = 0;
        return CheckAsync(
            new Counts(RoundTrips: 4, RaftMessages: 2, Syncs: 2),
            transactions => transactions.RunAsync(transaction => children.InsertAsync(transaction, new Row(id++, 1))),
            transaction => parents.PutAsync(transaction, new Row(1, 7))
        );
    }

    public void Dispose() => _nodes.ForEach(n => n.DropsTicks = false);

    /// <summary>
    /// Checks the lowest counts that several operations reach. Leases need ticks, and the slower the machine is, the
    /// more samples include the work of a tick.
    /// </summary>
    private async Task CheckAsync(
        Counts budget,
        Func<ITransactionClient, Task> operation,
        Func<ITransaction, Task>? prepare = null
    )
    {
        var transport = new CountingTransport(new ActorClient());
        await using var tikv = await ActorClient.ConnectAsync($"127.0.0.1:{_cluster.Node(1).Port}", null, transport);
        await PrepareAsync(tikv);
        if (prepare is not null)
            await tikv.Transactions.RunAsync(prepare);
        var samples = new List<Counts>();
        while (samples.Count < MaxSamples && samples.Count(budget.Covers) < QuietSamples)
        {
            var before = Read();
            await operation(tikv.Transactions);
            var roundTrips = transport.RoundTrips - before.RoundTrips;
            // The caller doesn't wait for the second phase of a commit, but the stores pay for it.
            await transport.DrainAsync();
            var after = Read();
            samples.Add(new Counts(roundTrips, after.RaftMessages - before.RaftMessages, after.Syncs - before.Syncs));
        }

        output.WriteLine(string.Join('\n', samples.CountBy(sample => sample)));
        Assert.Equal(budget.RoundTrips, Lowest(s => s.RoundTrips));
        AssertWithinBudget("Raft messages", Lowest(s => s.RaftMessages), budget.RaftMessages);
        AssertWithinBudget("syncs", Lowest(s => s.Syncs), budget.Syncs);

        Counts Read() =>
            new(
                transport.RoundTrips,
                _nodes.Sum(n => n.RaftMessages),
                _cluster.Nodes.Sum(n => n.Tikv.Node!.Engines.Journal.Statistics.Batches)
            );

        long Lowest(Func<Counts, long> count) => samples.Select(count).Order().ElementAt(QuietSamples - 1);
    }

    private TikvTable<Row, int> NewTable(string name) => new(_prefix + name, row => row.Id);

    private async Task PrepareAsync(TikvClient tikv)
    {
        await Eventually.TrueAsync(
            () => _cluster.Nodes.All(node => ClusterVersionGate.Get(node.System).Current == ClusterVersions.Newest),
            "the nodes have the newest cluster version"
        );
        TikvBytes[] starts = [_prefix + "a", _prefix + "b"];
        await tikv.Admin.Regions.SplitAsync(starts, KeyKind.Transactional);
        foreach (var (start, node) in starts.Zip(_cluster.Nodes))
            await _cluster.MoveLeadershipAsync(RegionKeys.FromTxnKey(tikv.TxnContext.RequestKey(start)), node);
        await tikv.Transactions.RunAsync(async transaction =>
        {
            for (var i = 0; i < Rows; i++)
                await transaction.PutAsync($"{_prefix}a{i}", new byte[100]);
        });
    }

    private void AssertWithinBudget(string name, long count, long budget)
    {
        output.WriteLine($"{name}: {count}");
        Assert.True(count <= 1.2 * budget, $"{name}: {count}, but the budget is {budget}");
        Assert.True(count >= 0.5 * budget, $"{name}: only {count}; lower the budget of {budget}");
    }

    public sealed class CountingCluster()
        : SharedCluster(3, CountingMailbox.Hocon + "\ntikv.internal.store.apply-gather-time = 1s");

    private sealed record Row(int Id, int Number);

    private sealed record Counts(long RoundTrips, long RaftMessages, long Syncs)
    {
        public bool Covers(Counts other) =>
            other.RoundTrips <= RoundTrips && other.RaftMessages <= RaftMessages && other.Syncs <= Syncs;
    }
}
