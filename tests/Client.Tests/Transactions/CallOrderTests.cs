using TiKvActors.Client.Transport;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Client.Tests.Transactions;

/// <summary>Tests transactions whose calls come in an unusual order, run concurrently, or are cancelled.</summary>
public class CallOrderTests
{
    private static readonly TransactionOptions _pessimistic = new() { Pessimistic = true };
    private static readonly Task<IRegionResponse?> _served = Task.FromResult<IRegionResponse?>(null);

    private readonly VirtualTime _time = new();
    private readonly FakeCluster _cluster;
    private readonly TikvClient _tikv;

    public CallOrderTests()
    {
        _cluster = new FakeCluster { Time = _time };
        _cluster.SplitTxn("m");
        _cluster.PutTxn("a", "100");
        _cluster.PutTxn("x", "100");
        _tikv = _cluster.NewClient(new TikvClientOptions { TimeProvider = _time });
    }

    private ITransactionClient Client => _tikv.Transactions;

    [Theory]
    [InlineData("get", "a")]
    [InlineData("get", "x", "a")]
    [InlineData("batch get", "a", "x")]
    [InlineData("scan", "a")]
    public void Increment_that_reads_before_it_locks_loses_no_update(string read, params string[] locked) =>
        _time.Run(async () =>
        {
            var runs = 0;
            await Client.RunAsync(IncrementAsync, _pessimistic);
            Assert.Equal((2, "111"), (runs, _cluster.TxnValue("a")));

            async Task IncrementAsync(ITransaction transaction)
            {
                var value = read switch
                {
                    "get" => await transaction.GetAsync("a"),
                    "batch get" => (await transaction.BatchGetAsync(locked))[0],
                    _ => (await transaction.ScanAsync("", "").FirstAsync()).Value,
                };
                runs++;
                if (runs == 1)
                    _cluster.PutTxn("a", "110");
                await transaction.LockAsync([.. locked]);
                await transaction.PutObjectAsync("a", int.Parse(value) + 1);
            }
        });

    [Fact]
    public void Lock_returns_the_latest_value_of_a_key_that_a_scan_has_not_reached() =>
        _time.Run(async () =>
        {
            using var transaction = await Client.BeginAsync(_pessimistic);
            await transaction.ScanAsync("", "", new ScanOptions { Limit = 1 }).CountAsync();
            _cluster.PutTxn("x", "110");
            Assert.Equal(["100", "110"], (await transaction.LockAsync(["a", "x"])).Select(value => value.S()));
        });

    [Fact]
    public void Lock_conflicts_after_more_reads_than_the_transaction_remembers() =>
        _time.Run(async () =>
        {
            await using var small = await _cluster.ConnectAsync(options => options with { MaxTransactionKeys = 2 });
            using var transaction = await small.Transactions.BeginAsync(_pessimistic);
            await transaction.BatchGetAsync(["b", "c", "d", "e", "x"]);
            _cluster.PutTxn("x", "110");
            await Assert.ThrowsAsync<WriteConflictException>(() => transaction.LockAsync("x"));
        });

    [Fact]
    public void Commit_without_writes_fails_if_a_locked_key_has_changed() =>
        _time.Run(async () =>
        {
            using var transaction = await Client.BeginAsync();
            await transaction.LockAsync("a");
            _cluster.PutTxn("a", "110");
            await Assert.ThrowsAsync<WriteConflictException>(() => transaction.CommitAsync());
        });

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Calls_on_many_threads_commit_all_of_their_keys(bool isPessimistic)
    {
        var keys = Enumerable.Range(0, 500).Select(i => $"k{i}").ToList();
        for (var round = 0; round < Tier.Count(5, 50); round++)
        {
            var cluster = new FakeCluster { Callers = new ContinuationQueue() };
            cluster.OnKv = (_, _, _, _) => Task.Run(() => _served);
            await using var client = await cluster.ConnectAsync();
            await client.Transactions.RunAsync(
                transaction =>
                    Task.WhenAll(
                        keys.Select(key =>
                            Task.Run(async () =>
                                await transaction.PutObjectAsync(key, await transaction.GetObjectAsync<int>(key) + 1)
                            )
                        )
                    ),
                new TransactionOptions { Pessimistic = isPessimistic }
            );
            var values = await client.Transactions.BatchGetAsync(keys);
            Assert.Equal(500, values.Count(value => value.S() == "1"));
        }
    }

    [Fact]
    public void Commit_with_a_running_call_fails_and_writes_nothing() =>
        _time.Run(async () =>
        {
            using var transaction = await Client.BeginAsync(_pessimistic);
            await transaction.PutAsync("a", "0");
            Delay<PessimisticLockRequest>();
            var forgotten = transaction.PutAsync("x", "200");
            Assert.Contains(
                "still running",
                (await Assert.ThrowsAsync<InvalidOperationException>(() => transaction.CommitAsync())).Message
            );
            await Assert.ThrowsAsync<InvalidOperationException>(() => forgotten);
            await AssertStoredAsync("100");
        });

    [Theory]
    [InlineData("cancellation", typeof(OperationCanceledException))]
    [InlineData("timeout", typeof(DeadlineExceededException))]
    [InlineData("disposal", typeof(InvalidOperationException))]
    [InlineData("closed client", typeof(ObjectDisposedException))]
    public void Lock_request_that_arrives_after_its_call_has_ended_is_released(string end, Type error) =>
        _time.Run(async () =>
        {
            var client = await _cluster.ConnectAsync(callTimeout: TimeSpan.FromSeconds(0.5));
            using var transaction = await client.Transactions.BeginAsync(_pessimistic);
            using var cancellation = new CancellationTokenSource();
            Delay<PessimisticLockRequest>();
            var locking = transaction.LockAsync("a", null, cancellation.Token);
            if (end == "cancellation")
                cancellation.Cancel();
            else if (end == "disposal")
                transaction.Dispose();
            else if (end == "closed client")
                _ = client.DisposeAsync().AsTask();
            Assert.IsAssignableFrom(error, await Record.ExceptionAsync(() => locking));
            await AssertStoredAsync("100");
        });

    [Theory]
    [InlineData(true, "101")]
    [InlineData(false, "100")]
    public void Run_that_is_cancelled_during_its_commit_reports_what_has_happened(bool hasArrived, string stored) =>
        _time.Run(async () =>
        {
            using var cancellation = new CancellationTokenSource();
            Delay<PrewriteRequest>();
            var run = Client.RunAsync(transaction => transaction.PutAsync("a", "101"), null, cancellation.Token);
            await Task.Delay(TimeSpan.FromSeconds(hasArrived ? 1.1 : 0.5), _time);
            cancellation.Cancel();
            await (hasArrived ? run : Assert.ThrowsAsync<OperationCanceledException>(() => run));
            await AssertStoredAsync(stored);
        });

    [Theory]
    [InlineData(true, "101")]
    [InlineData(false, "100")]
    public void Undetermined_run_is_resolved_from_its_exception(bool hasArrived, string stored) =>
        _time.Run(async () =>
        {
            using var cancellation = new CancellationTokenSource();
            _cluster.OnKv = (address, request, delivery, _) =>
            {
                if (request is PrewriteRequest && delivery.TryMarkSent() && hasArrived)
                    _cluster.Handle(address, request);
                cancellation.Cancel();
                throw new NodeUnreachableException(address, "cut");
            };
            var unknown = await Assert.ThrowsAnyAsync<UndeterminedException>(() =>
                Client.RunAsync(transaction => transaction.PutAsync("a", "101"), null, cancellation.Token)
            );
            Assert.False(unknown.IsTransient);
            _cluster.OnKv = null;
            Assert.Equal(hasArrived, await Client.FindOutcomeAsync((CommitUndeterminedException)unknown) is not null);
            await AssertStoredAsync(stored);
        });

    [Fact]
    public void Run_is_repeated_after_a_conflict_of_a_commit_that_its_body_has_not_awaited() =>
        _time.Run(async () =>
        {
            Delay<PrewriteRequest>();
            await Client.RunAsync(async transaction =>
            {
                var value = await transaction.GetObjectAsync<int>("a");
                await transaction.PutObjectAsync("a", value + 1);
                _ = transaction.CommitAsync();
                if (value == 100)
                    _cluster.PutTxn("a", "110");
            });
            await AssertStoredAsync("111");
        });

    [Fact]
    public void Cancelled_run_stops_waiting_for_a_lock_although_its_body_ignores_the_token() =>
        _time.Run(async () =>
        {
            using var holder = await Client.BeginAsync(_pessimistic);
            await holder.LockAsync("a");
            using var cancellation = new CancellationTokenSource(TimeSpan.FromSeconds(1), _time);
            await Assert.ThrowsAsync<OperationCanceledException>(() =>
                Client.RunAsync(transaction => transaction.PutAsync("a", "101"), _pessimistic, cancellation.Token)
            );
        });

    [Fact]
    public void Rollback_during_the_commit_is_refused() =>
        _time.Run(async () =>
        {
            using var transaction = await Client.BeginAsync();
            await transaction.PutAsync("a", "101");
            Delay<PrewriteRequest>();
            var commit = transaction.CommitAsync();
            Assert.Throws<InvalidOperationException>(transaction.RollBack);
            await commit;
            await AssertStoredAsync("101");
        });

    [Fact]
    public void Read_committed_sees_a_commit_whose_locks_are_still_there() =>
        _time.Run(async () =>
        {
            Delay<CommitRequest>();
            await Client.RunAsync(transaction =>
                Task.WhenAll(transaction.PutAsync("a", "0"), transaction.PutAsync("x", "200"))
            );
            Assert.Equal("200", await Client.GetStringAsync("x"));
        });

    /// <summary>Stores would answer the commit of a second writer with the success of the first one.</summary>
    [Fact]
    public void Transaction_at_a_given_timestamp_reads_but_does_not_write() =>
        _time.Run(async () =>
        {
            var options = new TransactionOptions { StartTimestamp = (await Client.SnapshotAsync()).Timestamp };
            _cluster.PutTxn("a", "110");
            using var transaction = await Client.BeginAsync(options);
            Assert.Equal("100", await transaction.GetStringAsync("a"));
            await Assert.ThrowsAsync<InvalidRequestException>(() => transaction.PutAsync("x", "1"));
            await Assert.ThrowsAsync<InvalidRequestException>(() => transaction.LockAsync("x"));
        });

    [Fact]
    public void Timestamp_in_the_future_is_refused() =>
        _time.Run(async () =>
        {
            var future = (await Client.SnapshotAsync()).Timestamp + 1000;
            await Assert.ThrowsAsync<InvalidRequestException>(() => Client.SnapshotAt(future).GetAsync("a"));
            await Assert.ThrowsAsync<InvalidRequestException>(() =>
                Client.BeginAsync(new TransactionOptions { StartTimestamp = future })
            );
        });

    /// <summary>
    /// Waits until delayed requests have arrived. Then key a must have the value, and no lock may be left.
    /// </summary>
    private async Task AssertStoredAsync(string value)
    {
        await Task.Delay(TimeSpan.FromSeconds(2), _time);
        Assert.Equal((value, 0), (_cluster.TxnValue("a"), _cluster.LockCount));
    }

    /// <summary>
    /// Lets requests of a type arrive after 1 s, even if their caller gives up. Their responses take another 0.2 s.
    /// </summary>
    private void Delay<TRequest>() =>
        _cluster.OnKv = (address, request, delivery, attempt) =>
        {
            return request is TRequest && delivery.TryMarkSent() ? DeliverAsync().WaitAsync(attempt) : _served;

            async Task<IRegionResponse?> DeliverAsync()
            {
                await Task.Delay(TimeSpan.FromSeconds(1), _time);
                var response = _cluster.Handle(address, request);
                await Task.Delay(TimeSpan.FromSeconds(0.2), _time);
                return response;
            }
        };
}
