using Microsoft.Extensions.Logging.Abstractions;
using TiKvActors.Client.Queues;
using TiKvActors.Client.Tests.Tables;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Client.Tests.Queues;

/// <summary>Tests the transactions of a queue. WorkerTests in Akka.Tests has real workers.</summary>
public sealed class QueueTests : TableTestBase
{
    private static readonly TimeSpan _lease = TimeSpan.FromSeconds(30);
    private static readonly ClaimRequest _claim = new(Limit: 100, Skip: 0, After: null, _lease, TimeSpan.FromHours(1));

    private readonly TikvQueue<Mail> _queue = new("mail");

    [Fact]
    public void Job_exists_only_if_its_transaction_commits_and_its_id_is_free() =>
        Time.Run(async () =>
        {
            using var aborted = await Client.BeginAsync();
            Assert.True(await _queue.EnqueueAsync(aborted, new("never"), new() { Id = "a" }));
            aborted.RollBack();
            Assert.True(await EnqueueAsync("a"));
            Assert.False(await EnqueueAsync("a"));

            var job = Assert.Single(await ClaimAsync());
            Assert.Equal("""{"to":"a"}"""u8.ToArray(), job.Value);
            Assert.False(await EnqueueAsync("a"));
            Assert.True(await CompleteAsync(job));
            Assert.True(await EnqueueAsync("a"));
        });

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Concurrent_transactions_enqueue_an_id_once(bool isPessimistic) =>
        Time.Run(async () =>
        {
            await EnqueueAsync("first");
            var results = await Task.WhenAll(
                Enumerable.Range(0, 4).Select(_ => Client.RunAsync(SlowlyAsync, new() { Pessimistic = isPessimistic }))
            );
            Assert.Single(results, isNew => isNew);

            async Task<bool> SlowlyAsync(ITransaction transaction)
            {
                var isNew = await _queue.EnqueueAsync(transaction, new("a"), new() { Id = "a" });
                await Task.Delay(TimeSpan.FromMilliseconds(10), Time);
                return isNew;
            }
        });

    [Fact]
    public void Transaction_that_relies_on_a_waiting_job_conflicts_with_its_claim() =>
        Time.Run(async () =>
        {
            await EnqueueAsync("a");
            using var late = await Client.BeginAsync();
            await late.PutAsync("data", "new");
            Assert.False(await _queue.EnqueueAsync(late, new("a"), new() { Id = "a" }));
            Assert.Single(await ClaimAsync());
            await Assert.ThrowsAsync<WriteConflictException>(() => late.CommitAsync());
        });

    [Fact]
    public void Claim_takes_fewer_large_jobs_and_a_completion_reads_one_key() =>
        Time.Run(async () =>
        {
            foreach (var _ in Enumerable.Range(0, 5))
                await Client.RunAsync(transaction => _queue.EnqueueAsync(transaction, new(new string('x', 600_000))));
            var jobs = await ClaimAsync();
            Assert.Equal(2, jobs.Count);
            var requests = await RequestsOfAsync(transaction =>
                _queue.Store.ChangeAsync(transaction, jobs[0].Id, _ => null, default, jobs[0].Claim)
            );
            Assert.Single(requests.Split(' '), request => request.EndsWith("Get"));
        });

    [Fact]
    public void Largest_claim_in_one_region_commits_in_one_phase() =>
        Time.Run(async () =>
        {
            foreach (var _ in Enumerable.Range(0, QueueStore.MaxBatchJobs))
                await EnqueueAsync($"{Guid.NewGuid():N}");
            Cluster.KvRequests.Clear();

            Assert.Equal(QueueStore.MaxBatchJobs, (await ClaimAsync()).Count);

            var prewrites = Cluster.KvRequests.Select(sent => sent.Request).OfType<PrewriteRequest>();
            Assert.True(Assert.Single(prewrites).TryOnePc);
        });

    [Fact]
    public void Jobs_are_claimed_in_the_order_of_their_due_times_and_not_before() =>
        Time.Run(async () =>
        {
            await EnqueueAsync("late", TimeSpan.FromMinutes(5));
            await EnqueueAsync("soon", TimeSpan.FromMinutes(1));
            await EnqueueAsync("never", TimeSpan.MaxValue);
            var (none, untilNext, _) = await _queue.Store.ClaimAsync(Client, _claim, default);
            Assert.Empty(none);
            Assert.Equal(60, untilNext!.Value.TotalSeconds, tolerance: 1);

            Time.Pass(TimeSpan.FromMinutes(6));
            var status = await _queue.GetStatusAsync(Client);
            Assert.Equal(new QueueStatus(2, status.OldestDue, 1, 0, 0), status);
            Assert.Equal(300, status.OldestDue!.Value.TotalSeconds, tolerance: 1);
            Assert.Equal(["soon", "late"], (await ClaimAsync()).Select(job => job.Id));
        });

    [Theory]
    [InlineData(1, "bc")]
    [InlineData(2, "cd")]
    [InlineData(3, "ab")]
    [InlineData(100, "bc")]
    public void Claims_that_skip_more_jobs_than_there_are_still_choose_different_ones(int skip, string expected) =>
        Time.Run(async () =>
        {
            foreach (var id in "abcd")
                await EnqueueAsync($"{id}");
            var claim = await _queue.Store.ClaimAsync(Client, _claim with { Limit = 2, Skip = skip }, default);
            Assert.Equal(expected, string.Concat(claim.Jobs.Select(job => job.Id)));
        });

    [Theory]
    [InlineData("reschedule")]
    [InlineData("cancel")]
    [InlineData("expire")]
    public void Worker_that_has_lost_its_job_cannot_complete_it(string cause) =>
        Time.Run(async () =>
        {
            await EnqueueAsync("a");
            var lost = Assert.Single(await ClaimAsync());
            Assert.Equal(0, await ExpireAsync());
            if (cause == "reschedule")
                Assert.True(await Client.RunAsync(t => _queue.RescheduleAsync(t, "a", TimeSpan.Zero)));
            if (cause == "cancel")
                Assert.True(await Client.RunAsync(t => _queue.CancelAsync(t, "a")) && await EnqueueAsync("a"));
            Time.Pass(2 * _lease);
            Assert.Equal(cause == "expire" ? 1 : 0, await ExpireAsync());
            Assert.False(await CompleteAsync(lost));

            Time.Pass(2 * _lease);
            var next = Assert.Single(await ClaimAsync());
            Assert.Equal(cause == "expire", next.IdempotencyKey == lost.IdempotencyKey);
            Assert.False(await CompleteAsync(lost));
            Assert.True(await CompleteAsync(next));
        });

    [Fact]
    public void Jobs_whose_workers_keep_dying_become_dead_letters_until_they_are_retried_or_discarded() =>
        Time.Run(async () =>
        {
            foreach (var id in Enumerable.Range(0, 100))
                await EnqueueAsync($"{id}");
            await KillAllAsync();
            Assert.Equal(new QueueStatus(0, null, 0, 0, 100), await _queue.GetStatusAsync(Client));
            var letter = await _queue.ScanDeadLettersAsync(Client).FirstAsync();
            Assert.Equal(new DeadLetter("0", 3, "died", """{"to":"0"}"""), letter);

            Assert.Equal(100, await _queue.RetryDeadLettersAsync(Client));
            await KillAllAsync();
            Assert.Equal(100, await _queue.DiscardDeadLettersAsync(Client));
            Assert.Equal(new QueueStatus(0, null, 0, 0, 0), await _queue.GetStatusAsync(Client));

            async Task KillAllAsync()
            {
                for (var attempt = 1; attempt <= 3; attempt++)
                {
                    Time.Pass(TimeSpan.FromHours(1));
                    Assert.Equal(100, (await ClaimAsync()).Count(job => job.Attempts == attempt));
                    Time.Pass(2 * _lease);
                    Assert.Equal(100, await ExpireAsync());
                }
            }
        });

    [Fact]
    public async Task Worker_claims_a_job_although_each_commit_takes_longer_than_it_first_waits()
    {
        var slowCluster = new FakeCluster();
        await using var client = await slowCluster.ConnectAsync();
        await client.Transactions.RunAsync(transaction => _queue.EnqueueAsync(transaction, new("a")));
        slowCluster.OnKv = async (_, request, _, attempt) =>
        {
            if (request is PrewriteRequest)
                await Task.Delay(TimeSpan.FromSeconds(1.3), attempt);
            return null;
        };
        var started = new TaskCompletionSource<JobRecord>(TaskCreationOptions.RunContinuationsAsynchronously);
        var worker = new QueueWorker(new(client, _queue.Store, new(), HandleAsync, NullLogger.Instance));
        using var stopping = new CancellationTokenSource();

        var running = worker.RunAsync(stopping.Token);

        var job = await started.Task.WaitAsync(TimeSpan.FromSeconds(30));
        Assert.Equal(1, job.Attempts);
        await stopping.CancelAsync();
        await running;

        Task HandleAsync(JobAttempt attempt, CancellationToken cancellation)
        {
            slowCluster.OnKv = null;
            started.SetResult(attempt.Job);
            return Task.CompletedTask;
        }
    }

    [Fact]
    public async Task Worker_that_stops_during_a_claim_awaits_it_and_hands_its_job_back()
    {
        var cluster = new FakeCluster();
        await using var client = await cluster.ConnectAsync();
        await client.Transactions.RunAsync(transaction => _queue.EnqueueAsync(transaction, new("a")));
        using var stopping = new CancellationTokenSource();
        bool? wasAbandoned = null;
        cluster.OnKv = async (_, request, _, attempt) =>
        {
            if (request is not PrewriteRequest)
                return null;
            cluster.OnKv = null;
            await stopping.CancelAsync();
            wasAbandoned = attempt.IsCancellationRequested;
            return null;
        };
        var context = new WorkerContext(client, _queue.Store, new(), (_, _) => Task.CompletedTask, NullLogger.Instance);

        await new QueueWorker(context).RunAsync(stopping.Token);

        Assert.False(wasAbandoned);
        var claim = await _queue.Store.ClaimAsync(client.Transactions, _claim, default);
        Assert.Equal(1, Assert.Single(claim.Jobs).Attempts);
    }

    [Theory]
    [InlineData(1, 0, 5)]
    [InlineData(3, 1, 40)]
    [InlineData(5000, 1, 3600)]
    public void Retry_waits_twice_as_long_each_time_up_to_an_hour(int failures, double random, int seconds) =>
        Assert.Equal(TimeSpan.FromSeconds(seconds), new TikvWorkerOptions().DelayAfter(failures, random));

    [Theory]
    [InlineData("""{ "a": [1, "ü"] }""")]
    [InlineData("""{"a":1} {"b":2}""")]
    [InlineData("\"text\"")]
    [InlineData("")]
    public void Value_of_any_serializer_is_stored_byte_for_byte(string text)
    {
        var record = new JobRecord("a", default, ((TikvBytes)text).ToArray());
        var stored = JobRecord.Serializer.Serialize(record);
        Assert.Equal(record.Value, JobRecord.Serializer.Deserialize<JobRecord>(stored)!.Value);
    }

    [Fact]
    public void Invalid_job_is_refused() =>
        Time.Run(async () =>
        {
            using var transaction = await Client.BeginAsync();
            await RefusesAsync(new(new string('x', 1 << 20)), null);
            await RefusesAsync(new("a"), new() { Id = "" });
            await RefusesAsync(new("a"), new() { Delay = _lease, At = DateTimeOffset.MaxValue });

            Task RefusesAsync(Mail mail, JobOptions? options) =>
                Assert.ThrowsAsync<InvalidRequestException>(() => _queue.EnqueueAsync(transaction, mail, options));
        });

    private Task<bool> EnqueueAsync(string id, TimeSpan? delay = null) =>
        Client.RunAsync(transaction => _queue.EnqueueAsync(transaction, new(id), new() { Id = id, Delay = delay }));

    private async Task<List<JobRecord>> ClaimAsync() => (await _queue.Store.ClaimAsync(Client, _claim, default)).Jobs;

    private Task<bool> CompleteAsync(JobRecord job) =>
        Client.RunAsync(transaction => _queue.Store.ChangeAsync(transaction, job.Id, _ => null, default, job.Claim));

    private Task<long> ExpireAsync() =>
        _queue.Store.ChangeOverdueAsync(
            Client,
            JobState.Running,
            (job, now) => job.Fail("died", now, new() { MaxAttempts = 3 }, random: 1),
            default
        );

    private sealed record Mail(string To);
}
