namespace TiKvActors.Client.Tests.Transactions;

/// <summary>Tests what a pessimistic transaction reads after one of its locks has encountered a newer commit.</summary>
public sealed class ReadAfterLockTests
{
    private const int Callers = 8;

    private static readonly TransactionOptions _pessimistic = new() { Pessimistic = true };

    private static readonly Dictionary<string, Func<ITransaction, Task<string?>>> _reads = new()
    {
        ["get"] = transaction => transaction.GetStringAsync("row"),
        ["batch get"] = async transaction => (await transaction.BatchGetAsync(["row".B()]))[0].S(),
        ["scan"] = async transaction => (await transaction.ScanPrefixAsync("row").SingleAsync()).ValueString,
    };

    private readonly VirtualTime _time = new();
    private readonly FakeCluster _cluster;

    public ReadAfterLockTests()
    {
        _cluster = new FakeCluster { Time = _time };
        _cluster.SplitTxn("m");
        _cluster.PutTxn("row", "old");
    }

    public static TheoryData<string> Reads => [.. _reads.Keys];

    [Theory]
    [InlineData(TransactionIsolation.Snapshot, "guard", true)]
    [InlineData(TransactionIsolation.Snapshot, "guard", false)]
    [InlineData(TransactionIsolation.Snapshot, "guard,guard 2", true)]
    [InlineData(TransactionIsolation.Serializable, "guard", true)]
    public void Guests_who_lock_a_guard_book_a_room_once(TransactionIsolation isolation, string guards, bool writes) =>
        _time.Run(async () =>
        {
            var runs = await RunAllAsync(_pessimistic with { Isolation = isolation }, async transaction =>
            {
                await transaction.LockAsync([.. guards.Split(',')]);
                if (writes)
                    await transaction.PutAsync("guard", "");
                if (!await transaction.ScanPrefixAsync("room/").AnyAsync())
                    await transaction.PutAsync($"room/{transaction.StartTimestamp}", "");
            });
            Assert.Equal(1, await (await BeginAsync()).ScanPrefixAsync("room/").CountAsync());
            Assert.Equal(Callers, runs);
        });

    [Theory]
    [MemberData(nameof(Reads))]
    public void First_read_takes_a_snapshot_from_after_the_lock(string read) =>
        _time.Run(async () =>
        {
            var transaction = await BeginAsync();
            var start = transaction.StartTimestamp;
            ChangeRowAndGuard();
            var locking = transaction.LockAsync("guard");
            Assert.Equal("new", await _reads[read](transaction));
            await locking;

            await transaction.PutAsync("row", "own");
            _cluster.PutTxn("later", "");
            Assert.Null(await transaction.WithoutValidation().GetAsync("later"));
            await transaction.CommitAsync();
            Assert.Equal(start, transaction.StartTimestamp);
        });

    [Theory]
    [MemberData(nameof(Reads))]
    public void Read_is_a_conflict_if_another_came_before_the_lock(string read) =>
        _time.Run(async () =>
        {
            var transaction = await BeginAsync();
            await _reads[read](transaction);
            ChangeRowAndGuard();
            await transaction.LockAsync("guard");
            Assert.Equal("new", await transaction.GetStringAsync("guard"));

            var conflict = await Assert.ThrowsAsync<WriteConflictException>(() => _reads[read](transaction));
            Assert.Equal("guard", conflict.Key.S());
            Assert.False(transaction.IsOpen);
        });

    [Fact]
    public void Serializable_commit_does_not_conflict_with_a_write_that_it_has_seen() =>
        _time.Run(async () =>
        {
            var client = (await _cluster.ConnectAsync()).Transactions;
            var transaction = await client.BeginAsync(
                _pessimistic with
                {
                    Isolation = TransactionIsolation.Serializable,
                }
            );
            ChangeRowAndGuard();
            await transaction.LockAsync("guard");
            Assert.Equal("new", await _reads["scan"](transaction));
            await transaction.PutAsync("row 2", "");
            await transaction.CommitAsync();
        });

    [Fact]
    public void Write_before_the_first_read_moves_the_snapshot() =>
        _time.Run(async () =>
        {
            var transaction = await BeginAsync();
            ChangeRowAndGuard();
            await transaction.PutAsync("guard", "own");
            Assert.Equal("new", await transaction.GetStringAsync("row"));
            await transaction.CommitAsync();
        });

    [Fact]
    public void Search_for_available_keys_sees_what_was_committed_before_the_lock() =>
        _time.Run(async () =>
        {
            var transaction = await BeginAsync();
            ChangeRowAndGuard();
            await transaction.LockAsync("guard");
            Assert.Equal("new", Assert.Single(await transaction.LockAvailableAsync(KeyRange.Key("row"))).ValueString);
        });

    [Fact]
    public void Writers_of_a_hot_key_run_once() =>
        _time.Run(async () =>
        {
            var runs = await RunAllAsync(_pessimistic, async transaction =>
            {
                await transaction.GetAsync("row");
                await transaction.PutObjectAsync("hot", await transaction.LockObjectAsync<int>("hot") + 1);
            });
            Assert.Equal(Callers, runs);
            Assert.Equal(Callers, await (await BeginAsync()).GetObjectAsync<int>("hot"));
        });

    [Fact]
    public void Jobs_that_lock_a_hot_key_and_then_read_run_once() =>
        _time.Run(async () =>
        {
            for (var i = 0; i < Callers; i++)
                _cluster.PutTxn($"job/{i}", "");
            var runs = await RunAllAsync(_pessimistic, async transaction =>
            {
                var job = Assert.Single(await transaction.LockAvailableAsync(KeyRange.Prefix("job/")));
                await transaction.PutObjectAsync("hot", await transaction.LockObjectAsync<int>("hot") + 1);
                await transaction.GetAsync("row");
                await transaction.DeleteAsync(job.Key);
            });
            Assert.Equal(Callers, runs);
        });

    /// <summary>The clients have the same random numbers, so they choose the same shard.</summary>
    [Fact]
    public void Addition_to_a_busy_counter_between_two_reads_is_no_conflict() =>
        _time.Run(async () =>
        {
            var runs = await RunAllAsync(_pessimistic, async transaction =>
            {
                await transaction.GetAsync("row");
                await transaction.AddToCounterAsync("visits");
                await transaction.GetAsync("row");
            });
            Assert.Equal(Callers, runs);
            Assert.Equal(1, await (await BeginAsync()).ScanPrefixAsync("visits").CountAsync());
        });

    private void ChangeRowAndGuard()
    {
        _cluster.PutTxn("row", "new");
        _cluster.PutTxn("guard", "new");
    }

    private async Task<ITransaction> BeginAsync() =>
        await (await _cluster.ConnectAsync()).Transactions.BeginAsync(_pessimistic);

    /// <summary>Runs a transaction in several clients concurrently, and returns how often its body has run.</summary>
    private async Task<int> RunAllAsync(TransactionOptions options, Func<ITransaction, Task> body)
    {
        var random = new Random(1);
        var runs = 0;
        var clients = Enumerable.Range(0, Callers).Select(_ => FlakyLink.WithDelays(_cluster, random).Client);
        await Task.WhenAll(clients.Select(client => client.Transactions.RunAsync(CountAsync, options)));
        return runs;

        Task CountAsync(ITransaction transaction)
        {
            runs++;
            return body(transaction);
        }
    }
}
