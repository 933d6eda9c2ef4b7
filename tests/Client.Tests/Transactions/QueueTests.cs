using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Client.Tests.Transactions;

/// <summary>Tests <see cref="ITransaction.LockAvailableAsync"/> on a hundred jobs in two regions.</summary>
public sealed class QueueTests
{
    private static readonly KeyRange _jobs = KeyRange.Prefix("job/");

    private readonly VirtualTime _time = new();
    private readonly FakeCluster _cluster;

    public QueueTests()
    {
        _cluster = new FakeCluster { Time = _time };
        _cluster.SplitTxn("job/50");
        for (var i = 0; i < 100; i++)
            _cluster.PutTxn($"job/{i:D2}", $"{i}");
    }

    [Theory]
    [InlineData(TransactionIsolation.Snapshot)]
    [InlineData(TransactionIsolation.Serializable)]
    public void Eight_workers_run_each_job_once(TransactionIsolation isolation) =>
        _time.Run(async () =>
        {
            var options = new TransactionOptions { Pessimistic = true, Isolation = isolation };
            var random = new Random(1);
            var runs = new List<int>();
            await Task.WhenAll(Enumerable.Range(0, 8).Select(_ => WorkAsync()));
            Assert.Equal(Enumerable.Range(0, 100), runs.Order());

            async Task WorkAsync()
            {
                var client = FlakyLink.WithDelays(_cluster, random).Client.Transactions;
                while (await client.RunAsync(RunNextAsync, options)) { }
            }

            async Task<bool> RunNextAsync(ITransaction transaction)
            {
                if (await transaction.LockAvailableObjectsAsync<int>(_jobs) is not [var job])
                    return false;
                runs.Add(job.Value);
                await Task.Delay(TimeSpan.FromMilliseconds(random.Next(30)), _time);
                await transaction.DeleteAsync(job.Key);
                return true;
            }
        });

    [Fact]
    public void Keys_that_are_locked_or_have_changed_are_skipped_with_one_request_for_each_region() =>
        _time.Run(async () =>
        {
            var other = await BeginAsync();
            Assert.Equal(70, (await other.LockAvailableAsync(_jobs, limit: 70)).Count);
            var transaction = await BeginAsync();
            await transaction.DeleteAsync("job/70");
            _cluster.PutTxn("job/71", "changed");
            _cluster.KvRequests.Clear();

            Assert.Equal(["72", "73"], (await transaction.LockAvailableAsync(_jobs, 2)).Select(job => job.ValueString));
            Assert.Equal(2, _cluster.KvRequests.Count);
            Assert.Equal("job/74", (await transaction.LockAvailableAsync(_jobs)).Single().KeyString);
            Assert.Empty(await transaction.LockAvailableAsync(new KeyRange("job/", "job/75")));
            await transaction.CommitAsync();
        });

    [Fact]
    public void Job_of_a_worker_that_is_cut_off_runs_again_but_completes_once() =>
        _time.Run(async () =>
        {
            var link = new FlakyLink(_cluster);
            var first = await link.Client.Transactions.BeginAsync(new TransactionOptions { Pessimistic = true });
            await first.DeleteAsync((await first.LockAvailableAsync(_jobs)).Single().Key);
            link.IsCut = true;
            await Task.Delay(TimeSpan.FromSeconds(25), _time);

            var second = await BeginAsync();
            var job = (await second.LockAvailableAsync(_jobs)).Single();
            Assert.Equal("job/00", job.KeyString);
            await second.DeleteAsync(job.Key);
            await second.CommitAsync();
            link.IsCut = false;
            await Assert.ThrowsAsync<TxnRetryableException>(() => first.CommitAsync());
        });

    [Fact]
    public void Jobs_of_a_slow_worker_stay_locked_beyond_their_ttl() =>
        _time.Run(async () =>
        {
            var slow = await BeginAsync();
            await slow.LockAvailableAsync(_jobs, limit: 60);
            Assert.Equal("job/00", slow.PrimaryKey.S());
            await Task.Delay(TimeSpan.FromSeconds(45), _time);
            var other = await BeginAsync();
            _cluster.KvRequests.Clear();
            Assert.Empty(await other.LockAvailableAsync(new KeyRange("job/", "job/50")));
            Assert.Single(_cluster.KvRequests);
            Assert.Equal("job/60", await ClaimAsync(await BeginAsync()));
            Assert.Equal(61, _cluster.LockCount);
            await slow.CommitAsync();
        });

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Job_is_available_before_the_second_phase_of_its_commit(bool twoPhases) =>
        _time.Run(async () =>
        {
            _cluster.TwoPhasesOnly = twoPhases;
            var link = new FlakyLink(_cluster) { Pause = sent => TimeSpan.FromSeconds(sent is CommitRequest ? 1 : 0) };
            var producer = await BeginAsync(link);
            await producer.PutAsync("order", "");
            await producer.PutAsync("job/0", "new");
            await producer.CommitAsync();
            Assert.Equal("job/0", await ClaimAsync(await BeginAsync()));
        });

    [Fact]
    public void Lost_responses_leave_no_extra_locks() =>
        _time.Run(async () =>
        {
            var requests = 0;
            var link = new FlakyLink(_cluster)
            {
                LosesAnswer = sent => sent is LockAvailableRequest && ++requests is 2 or 3,
            };
            var transaction = await BeginAsync(link);
            Assert.Equal("job/00", await ClaimAsync(transaction));
            Assert.Equal("job/01", await ClaimAsync(transaction));
            Assert.Equal(2, _cluster.LockCount);
            await transaction.CommitAsync();
        });

    [Fact]
    public void Transaction_ends_if_it_cannot_know_its_primary_key() =>
        _time.Run(async () =>
        {
            var transaction = await BeginAsync(
                new FlakyLink(_cluster) { LosesAnswer = sent => sent is LockAvailableRequest }
            );
            await Assert.ThrowsAsync<TxnRetryableException>(() => ClaimAsync(transaction));
            Assert.False(transaction.IsOpen);
            Assert.Equal(0, _cluster.LockCount);
        });

    [Fact]
    public void Refused_request_causes_no_search_for_stray_locks() =>
        _time.Run(async () =>
        {
            var transaction = await BeginAsync();
            await ClaimAsync(transaction);
            _cluster.SplitTxn("job/20");
            Assert.Equal("job/01", await ClaimAsync(transaction));
            await transaction.CommitAsync();
            Assert.DoesNotContain(_cluster.KvRequests, sent => sent.Request is ScanLockRequest);
        });

    [Fact]
    public void Lock_of_a_late_request_ends_with_its_transaction() =>
        _time.Run(async () =>
        {
            IRegionRequest? first = null;
            var link = new FlakyLink(_cluster);
            var transaction = await BeginAsync(link);
            await ClaimAsync(transaction);
            link.LosesAnswer = sent => ReferenceEquals(first ??= sent, sent);
            await ClaimAsync(transaction);
            _cluster.Handle(_cluster.Addresses[(int)first!.Context.Peer.StoreId - 1], first);
            Assert.Equal(3, _cluster.LockCount);
            await transaction.CommitAsync();
            await Task.Delay(TimeSpan.FromSeconds(1), _time);
            Assert.Equal(0, _cluster.LockCount);
        });

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Call_that_ends_before_its_response_leaves_no_lock(bool rollsBack) =>
        _time.Run(async () =>
        {
            var transaction = await BeginAsync(new FlakyLink(_cluster) { Pause = _ => TimeSpan.FromMilliseconds(100) });
            await ClaimAsync(transaction);
            using var cancellation = new CancellationTokenSource();
            var claim = transaction.LockAvailableAsync(_jobs, limit: 3, cancellation.Token);
            if (rollsBack)
                transaction.RollBack();
            else
                cancellation.Cancel();
            await Assert.ThrowsAnyAsync<SystemException>(() => claim);
            await Task.Delay(TimeSpan.FromSeconds(1), _time);
            Assert.Equal(rollsBack ? 0 : 1, _cluster.LockCount);
        });

    [Fact]
    public void Job_whose_lock_was_lost_is_not_returned_twice() =>
        _time.Run(async () =>
        {
            var transaction = await BeginAsync();
            await transaction.DeleteAsync(await ClaimAsync(transaction));
            _cluster.LoseMemoryLocks();
            Assert.Equal("job/01", await ClaimAsync(transaction));
            await transaction.CommitAsync();
            Assert.Null(_cluster.TxnValue("job/00"));
        });

    [Fact]
    public async Task Optimistic_transaction_is_told_that_it_cannot_skip_locks()
    {
        var transaction = await (await _cluster.ConnectAsync()).Transactions.BeginAsync();
        var refusal = await Assert.ThrowsAsync<InvalidRequestException>(() => transaction.LockAvailableAsync(_jobs));
        Assert.Contains("Pessimistic", refusal.Message);
    }

    private static async Task<string> ClaimAsync(ITransaction transaction) =>
        Assert.Single(await transaction.LockAvailableAsync(_jobs)).KeyString;

    private static Task<ITransaction> BeginAsync(FlakyLink link) =>
        link.Client.Transactions.BeginAsync(new TransactionOptions { Pessimistic = true });

    private async Task<ITransaction> BeginAsync() =>
        await (await _cluster.ConnectAsync()).Transactions.BeginAsync(new TransactionOptions { Pessimistic = true });
}
