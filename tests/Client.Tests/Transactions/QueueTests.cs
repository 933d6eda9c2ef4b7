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
    public void Keys_that_are_locked_or_have_changed_are_skipped_without_a_try_for_each_lock() =>
        _time.Run(async () =>
        {
            var other = await BeginAsync();
            Assert.Equal(70, (await other.LockAvailableAsync(_jobs, limit: 70)).Count);
            var transaction = await BeginAsync();
            await transaction.DeleteAsync("job/70");
            _cluster.PutTxn("job/71", "changed");
            _cluster.KvRequests.Clear();

            Assert.Equal(["72", "73"], (await transaction.LockAvailableAsync(_jobs, 2)).Select(job => job.ValueString));
            Assert.Equal(3, _cluster.KvRequests.Count(sent => sent.Request is PessimisticLockRequest));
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
    public async Task Optimistic_transaction_is_told_that_it_cannot_skip_locks()
    {
        var transaction = await (await _cluster.ConnectAsync()).Transactions.BeginAsync();
        var refusal = await Assert.ThrowsAsync<InvalidRequestException>(() => transaction.LockAvailableAsync(_jobs));
        Assert.Contains("Pessimistic", refusal.Message);
    }

    private async Task<ITransaction> BeginAsync() =>
        await (await _cluster.ConnectAsync()).Transactions.BeginAsync(new TransactionOptions { Pessimistic = true });
}
