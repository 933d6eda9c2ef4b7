using TiKvActors.Client.Transactions;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Client.Tests.Transactions;

/// <summary>Tests how <c>RunAsync</c> retries slow transactions, and bodies that wait for each other.</summary>
public sealed class RetryTests
{
    private static readonly TimeSpan _work = TimeSpan.FromSeconds(2);

    private readonly VirtualTime _time = new();
    private readonly Random _random = new(1);
    private readonly FakeCluster _cluster;
    private int _attempts;
    private int _increments;

    public RetryTests()
    {
        _cluster = new FakeCluster { Time = _time };
        _cluster.SplitTxn("m");
        _cluster.PutTxn("other", "old");
    }

    [Theory]
    [InlineData(false, TransactionIsolation.Snapshot, "hot")]
    [InlineData(true, TransactionIsolation.Snapshot, "hot")]
    [InlineData(false, TransactionIsolation.Serializable, "report")]
    [InlineData(true, TransactionIsolation.Serializable, "report")]
    public void Third_attempt_locks_the_key_and_commits(
        bool isPessimistic,
        TransactionIsolation isolation,
        string written
    ) =>
        _time.Run(async () =>
        {
            await RunBesideWriterAsync(
                new() { Pessimistic = isPessimistic, Isolation = isolation },
                async transaction =>
                {
                    var value = await transaction.GetObjectAsync<int>("hot");
                    Assert.Equal(
                        value,
                        await Connect().SnapshotAt(transaction.ReadTimestamp).GetObjectAsync<int>("hot")
                    );
                    await Task.Delay(_work, _time);
                    await transaction.PutObjectAsync(written, value);
                }
            );
            Assert.Equal(3, _attempts);
        });

    [Fact]
    public void Optimistic_retry_with_locks_still_reads_its_snapshot_and_conflicts() =>
        _time.Run(async () =>
        {
            await RunWithThirdAttemptAsync(async transaction =>
            {
                _cluster.PutTxn("other", "new");
                Assert.Equal("old", (await transaction.LockAsync("other")).S());
                Assert.True(transaction.PutAsync("third", "").IsCompletedSuccessfully);
            });
            Assert.Equal(4, _attempts);
            Assert.Null(_cluster.TxnValue("third"));
        });

    [Fact]
    public void Optimistic_retry_with_locks_checks_its_inserts() =>
        _time.Run(async () =>
        {
            await Assert.ThrowsAsync<KeyExistsException>(() =>
                RunWithThirdAttemptAsync(transaction => transaction.InsertAsync("other", "new"))
            );
            Assert.Equal("old", _cluster.TxnValue("other"));
        });

    [Fact]
    public void Optimistic_retry_that_only_reads_commits_nothing() =>
        _time.Run(async () =>
        {
            ITransaction? last = null;
            await RunBesideWriterAsync(new(), async transaction =>
            {
                last = transaction;
                await (_attempts < 3 ? transaction.LockAsync("hot") : transaction.GetAsync("hot"));
                await Task.Delay(_work, _time);
            });
            Assert.Null(last!.CommitTimestamp);
        });

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Bodies_that_take_a_mutex_do_not_deadlock_with_their_reserved_keys(bool isPessimistic) =>
        _time.Run(async () =>
        {
            var mutex = new KeyedMutex<string>(_cluster.Callers, _time);
            await RunCallersAsync(new() { Pessimistic = isPessimistic }, async (_, _, transaction) =>
            {
                await transaction.GetAsync("hot");
                using var held = await mutex.EnterAsync("mutex", TimeSpan.FromHours(1), default);
                await GetAndPutAsync(transaction, "hot");
                await transaction.CommitAsync();
            });
            Assert.Equal("48", _cluster.TxnValue("hot"));
        });

    [Fact]
    public void Nested_transactions_do_not_deadlock_in_the_queues_of_retries() =>
        _time.Run(() => RunCallersAsync(new(), async (caller, client, transaction) =>
            {
                await GetAndPutAsync(transaction, caller < 8 ? "a" : "b");
                await client.RunAsync(inner => GetAndPutAsync(inner, caller < 8 ? "b" : "a"));
            }));

    [Fact]
    public void Retry_that_cannot_get_its_lock_ends_with_the_call_timeout() =>
        _time.Run(async () =>
        {
            var holder = await Connect().BeginAsync(new() { Pessimistic = true });
            var began = _time.GetTimestamp();
            await Assert.ThrowsAsync<WriteConflictException>(() =>
                Connect()
                    .RunAsync(async transaction =>
                    {
                        await transaction.LockAsync("hot");
                        _cluster.PutTxn("hot", "");
                        await Assert.ThrowsAsync<WriteConflictException>(() => transaction.CommitAsync());
                        if (++_attempts == 3)
                            await holder.LockAsync("hot");
                    })
            );
            Assert.InRange(_time.GetElapsedTime(began).TotalSeconds, 19.5, 21);
        });

    [Fact]
    public void Writes_succeed_on_a_disk_that_takes_seven_seconds() =>
        _time.Run(async () =>
        {
            _cluster.OnKv = async (address, request, delivery, attempt) =>
            {
                if (address != "n1:1" || request is not (RawPutRequest or RawCASRequest or PrewriteRequest))
                    return null;
                delivery.TryMarkSent();
                var written = new TaskCompletionSource();
                using var timer = _time.CreateTimer(
                    _ => written.TrySetResult(),
                    null,
                    TimeSpan.FromSeconds(7),
                    Timeout.InfiniteTimeSpan
                );
                attempt.Register(() => written.TrySetCanceled(attempt));
                await written.Task;
                return _cluster.Handle(address, request);
            };
            var client = await _cluster.ConnectAsync(callTimeout: new TikvClientOptions().CallTimeout);
            await client.Raw.PutAsync("key", "1");
            Assert.True((await client.Raw.CompareAndSwapAsync("key", "1".B(), "2")).Swapped);
            await client.Transactions.RunAsync(transaction => transaction.PutAsync("key", "1"));
        });

    private static async Task GetAndPutAsync(ITransaction transaction, string key) =>
        await transaction.PutObjectAsync(key, await transaction.GetObjectAsync<int>(key) + 1);

    /// <summary>Runs a body three times for each of 16 callers, on two clients.</summary>
    private Task RunCallersAsync(TransactionOptions options, Func<int, ITransactionClient, ITransaction, Task> body)
    {
        ITransactionClient[] clients = [Connect(), Connect()];
        return Task.WhenAll(Enumerable.Range(0, 16).Select(CallAsync));

        async Task CallAsync(int caller)
        {
            var client = clients[caller % 2];
            for (var i = 0; i < 3; i++)
                await client.RunAsync(transaction => body(caller, client, transaction), options);
        }
    }

    private Task RunWithThirdAttemptAsync(Func<ITransaction, Task> third) =>
        RunBesideWriterAsync(new(), async transaction =>
        {
            await transaction.PutObjectAsync("hot", await transaction.GetObjectAsync<int>("hot"));
            await (_attempts == 3 ? third(transaction) : Task.Delay(_work, _time));
        });

    private async Task RunBesideWriterAsync(TransactionOptions options, Func<ITransaction, Task> body)
    {
        var run = Connect().RunAsync(CountAsync, options);
        var writer = Connect();
        while (!run.IsCompleted)
        {
            await IncrementAsync(writer);
            await Task.Delay(TimeSpan.FromMilliseconds(100), _time);
        }

        Assert.Equal(_increments, await writer.GetObjectAsync<int>("hot"));
        Assert.Equal(0, _cluster.LockCount);
        await run;

        Task CountAsync(ITransaction transaction)
        {
            _attempts++;
            return body(transaction);
        }
    }

    private async Task IncrementAsync(ITransactionClient client)
    {
        await client.RunAsync(
            async transaction =>
                await transaction.PutObjectAsync("hot", await transaction.LockObjectAsync<int>("hot") + 1),
            new() { Pessimistic = true }
        );
        _increments++;
    }

    private ITransactionClient Connect() => FlakyLink.WithDelays(_cluster, _random).Client.Transactions;
}
