using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Client.Tests.Transactions;

/// <summary>
/// Tests the rule of docs/internals/lock-waits.md. Each key has a region of its own. Locks outlast every call, so a
/// wait for a TTL fails the test.
/// </summary>
public sealed class WaitCycleTests
{
    private static readonly string[] _keys = ["a", "b", "c", "d"];
    private static readonly TransactionOptions _pessimistic = new() { Pessimistic = true };
    private static readonly TimeSpan _moment = TimeSpan.FromMilliseconds(100);

    private readonly VirtualTime _time = new();
    private readonly Random _random = new(1);
    private readonly FakeCluster _cluster;

    public WaitCycleTests()
    {
        _cluster = new FakeCluster { Time = _time };
        foreach (var key in _keys)
        {
            _cluster.SplitTxn(key);
            _cluster.PutTxn(key, "0");
        }
    }

    [Theory]
    [InlineData(TransactionIsolation.Serializable, "get", "a")]
    [InlineData(TransactionIsolation.Serializable, "get", "b")]
    [InlineData(TransactionIsolation.Serializable, "scan", "a")]
    [InlineData(TransactionIsolation.Serializable, "lock", "a")]
    [InlineData(TransactionIsolation.Snapshot, "lock", "a")]
    [InlineData(TransactionIsolation.Snapshot, "lock", "b")]
    public void Commit_that_meets_a_pessimistic_lock_does_not_block_its_holder(
        TransactionIsolation isolation,
        string call,
        string primary
    ) =>
        _time.Run(async () =>
        {
            var optimistic = await Connect().BeginAsync(new TransactionOptions { Isolation = isolation });
            var holder = await Connect().BeginAsync(_pessimistic);
            await holder.LockAsync("a");
            await optimistic.GetAsync("c");
            await PutAsync(optimistic, primary, "a", "b");
            var commit = optimistic.CommitAsync();
            await Task.Delay(_moment, _time);

            var began = _time.GetTimestamp();
            var value = call switch
            {
                "get" => await holder.GetAsync("b"),
                "scan" => (await holder.ScanAsync("b", "c").SingleAsync()).Value,
                _ => await holder.LockAsync("b"),
            };
            Assert.Equal("0", value.S());
            Assert.InRange(_time.GetElapsedTime(began), TimeSpan.Zero, _moment);
            await holder.CommitAsync();
            Assert.Equal("a", (await Assert.ThrowsAsync<WriteConflictException>(() => commit)).Key.S());
        });

    [Theory]
    [InlineData("a", 1)]
    [InlineData("b", 2)]
    public void Optimistic_transaction_does_not_spin_on_a_pessimistic_lock(string secondKey, int expectedRuns) =>
        _time.Run(async () =>
        {
            var holder = await Connect().BeginAsync(_pessimistic);
            await holder.LockAsync("a");
            var runs = 0;
            var run = Connect()
                .RunAsync(transaction =>
                {
                    runs++;
                    return PutAsync(transaction, "a", secondKey);
                });
            await Task.Delay(TimeSpan.FromSeconds(5), _time);
            holder.RollBack();
            await run;
            Assert.Equal(expectedRuns, runs);
        });

    [Fact]
    public void Optimistic_commit_conflicts_instead_of_waiting_for_a_second_owner() =>
        _time.Run(async () =>
        {
            var client = Connect();
            var first = await client.BeginAsync(_pessimistic);
            var second = await client.BeginAsync(_pessimistic);
            await first.LockAsync("a");
            var optimistic = await Connect().BeginAsync();
            await PutAsync(optimistic, "a");
            var commit = optimistic.CommitAsync();
            await Task.Delay(_moment, _time);

            first.RollBack();
            await second.LockAsync("a");
            await Task.Delay(TimeSpan.FromSeconds(2), _time);
            second.RollBack();

            var conflict = await Assert.ThrowsAsync<WriteConflictException>(() => commit);
            Assert.Contains("make it pessimistic", conflict.Message);
        });

    [Fact]
    public void Lock_that_the_same_client_is_releasing_causes_no_conflict() =>
        _time.Run(async () =>
        {
            var link = new FlakyLink(_cluster)
            {
                Pause = sent => sent is PessimisticRollbackRequest ? _moment : default,
            };
            var holder = await link.Client.Transactions.BeginAsync(_pessimistic);
            await holder.LockAsync("a");
            holder.RollBack();
            var next = await link.Client.Transactions.BeginAsync();
            await PutAsync(next, "a", "b");
            await next.CommitAsync();
        });

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Retry_that_waits_for_a_lock_does_not_block_the_queue_of_another_key(bool isPessimistic) =>
        _time.Run(async () =>
        {
            var client = Connect();
            var holder = await client.BeginAsync(_pessimistic);
            await holder.LockAsync("a");
            var runs = 0;
            var retry = client.RunAsync(
                async transaction =>
                {
                    runs++;
                    await transaction.GetAsync("b");
                    if (runs == 1)
                        _cluster.PutTxn("b", "conflict");
                    await PutAsync(transaction, runs == 1 ? "b" : "a", "b");
                },
                new TransactionOptions { Pessimistic = isPessimistic }
            );
            await Task.Delay(_moment, _time);

            await client.RunAsync(transaction => PutAsync(transaction, "b"));
            await holder.CommitAsync();
            await retry;
        });

    /// <summary>Pessimistic transfers lock in key order, because this cluster has no deadlock detector.</summary>
    [Theory]
    [InlineData(TransactionIsolation.Snapshot)]
    [InlineData(TransactionIsolation.Serializable)]
    public void Transfers_of_both_modes_all_commit(TransactionIsolation isolation) =>
        _time.Run(async () =>
        {
            ITransactionClient[] clients = [Connect(), Connect(), Connect()];
            var expected = _keys.ToDictionary(key => key, _ => 0);
            await Task.WhenAll(Enumerable.Range(0, 8).Select(WorkAsync));
            foreach (var key in _keys)
                Assert.Equal(expected[key], await clients[0].GetObjectAsync<int>(key));

            async Task WorkAsync(int worker)
            {
                var options = new TransactionOptions { Isolation = isolation, Pessimistic = worker % 2 == 0 };
                for (var i = 0; i < 25; i++)
                {
                    var keys = _keys.OrderBy(_ => _random.Next()).Take(3).Order().ToArray();
                    await clients[worker % clients.Length].RunAsync(run => TransferAsync(run, keys), options);
                    expected[keys[0]]--;
                    expected[keys[2]]++;
                }
            }

            static async Task TransferAsync(ITransaction transaction, string[] keys)
            {
                await transaction.PutObjectAsync(keys[0], await transaction.LockObjectAsync<int>(keys[0]) - 1);
                await transaction.GetAsync(keys[1]);
                await transaction.PutObjectAsync(keys[2], await transaction.LockObjectAsync<int>(keys[2]) + 1);
            }
        });

    private static async Task PutAsync(ITransaction transaction, params string[] keys)
    {
        foreach (var key in keys)
            await transaction.PutAsync(key, "1");
    }

    private ITransactionClient Connect()
    {
        var link = FlakyLink.WithDelays(_cluster, _random);
        var ttl = TimeSpan.FromMinutes(30);
        link.Options = link.Options with { LockTtl = ttl, ShortLockTtl = ttl };
        return link.Client.Transactions;
    }
}
