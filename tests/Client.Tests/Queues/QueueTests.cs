using TiKvActors.Client.Queues;
using TiKvActors.Client.Tests.Tables;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Client.Tests.Queues;

/// <summary>Tests the transactions of a queue. WorkerTests has real workers.</summary>
public sealed class QueueTests : TableTestBase
{
    private static readonly TimeSpan _lease = TimeSpan.FromSeconds(30);

    private readonly TikvQueue<Mail> _queue = new("mail");

    [Fact]
    public void Job_exists_only_if_its_transaction_commits_and_none_waits_under_its_id() =>
        Time.Run(async () =>
        {
            using var aborted = await Client.BeginAsync();
            Assert.True(await _queue.EnqueueAsync(aborted, new("never"), new() { Id = "a" }));
            aborted.RollBack();
            Assert.True(await EnqueueAsync("a"));
            Assert.False(await EnqueueAsync("a"));

            var job = Assert.Single(await ClaimAsync());
            Assert.Equal("""{"to":"a"}"""u8.ToArray(), job.Value);
            Assert.True(await EnqueueAsync("a"));
            Assert.False(await EnqueueAsync("a"));
            Assert.Empty(await ClaimAsync());
            Assert.True(await CompleteAsync(job));
            Assert.Single(await ClaimAsync());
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
                _queue.Store.ApplyAsync(transaction, jobs[0].Id, new JobEvent.Complete(jobs[0].Claim), default)
            );
            Assert.Single(requests.Split(' '), request => request.EndsWith("Get"));
        });

    [Fact]
    public void Largest_claim_in_one_region_commits_in_one_phase() =>
        Time.Run(async () =>
        {
            foreach (var _ in Enumerable.Range(0, QueueTable.MaxBatchJobs))
                await EnqueueAsync($"{Guid.NewGuid():N}");
            Cluster.KvRequests.Clear();

            Assert.Equal(QueueTable.MaxBatchJobs, (await ClaimAsync()).Count);

            var prewrites = Cluster.KvRequests.Select(sent => sent.Request).OfType<PrewriteRequest>();
            Assert.True(Assert.Single(prewrites).TryOnePc);
        });

    [Fact]
    public void Jobs_are_claimed_in_the_order_of_their_due_times_and_not_before() =>
        Time.Run(async () =>
        {
            await EnqueueAsync("late", TimeSpan.FromMinutes(5));
            var soon = new JobOptions { Id = "soon", At = Time.GetUtcNow().AddMinutes(1) };
            await Client.RunAsync(transaction => _queue.EnqueueAsync(transaction, new("soon"), soon));
            await EnqueueAsync("never", TimeSpan.MaxValue);
            var (none, untilNext, _) = await ClaimAsync(Client);
            Assert.Empty(none);
            Assert.Equal(60, untilNext!.Value.TotalSeconds, tolerance: 1);

            Time.Pass(TimeSpan.FromMinutes(6));
            var status = await _queue.GetStatusAsync(Client);
            Assert.Equal(new QueueStatus(2, status.OldestDue, 1, 0, 0), status);
            Assert.Equal(300, status.OldestDue!.Value.TotalSeconds, tolerance: 1);
            Assert.Equal(["soon", "late"], (await ClaimAsync()).Select(job => job.Id));
        });

    [Fact]
    public void Claim_skips_any_number_of_locked_jobs() =>
        Time.Run(async () =>
        {
            await using var slow = await Client.BeginAsync(new() { Pessimistic = true });
            foreach (var id in Enumerable.Range(0, 50))
            {
                await EnqueueAsync($"{id}");
                Assert.False(await _queue.EnqueueAsync(slow, new(""), new() { Id = $"{id}" }));
            }

            await EnqueueAsync("later");
            Assert.Equal("later", Assert.Single((await ClaimAsync(Client, limit: 1)).Jobs).Id);
            // The end of a lock wakes no worker, so it must look again soon.
            Assert.True((await ClaimAsync(Client)).UntilNext < TimeSpan.FromSeconds(1));
        });

    [Theory]
    [InlineData(null)]
    [InlineData("no job")]
    [InlineData("{}")]
    public void Record_that_was_written_directly_stops_no_other_job(string? value) =>
        Time.Run(async () =>
        {
            await EnqueueAsync("a");
            await EnqueueAsync("b");
            var key = new TupleKey("table:queue:mail", "record", "a");
            await Client.RunAsync(t => value is null ? t.DeleteAsync(key) : t.PutAsync(key, value));

            Assert.Equal("b", Assert.Single(await ClaimAsync()).Id);
            var status = await _queue.GetStatusAsync(Client);
            Assert.Equal((0, 1, value is null ? 0 : 1), (status.Backlog, status.Running, status.DeadLetters));
        });

    [Fact]
    public void Completion_can_reschedule_its_own_job_without_raising_the_format() =>
        Time.Run(async () =>
        {
            await EnqueueAsync("a");
            var job = Assert.Single(await ClaimAsync());
            await Client.RunAsync(async transaction =>
            {
                await _queue.Store.ApplyAsync(transaction, "a", new JobEvent.Complete(job.Claim), default);
                Assert.True(await _queue.RescheduleAsync(transaction, "a", TimeSpan.Zero));
            });

            var again = Assert.Single(await ClaimAsync());
            Assert.NotEqual(job.IdempotencyKey, again.IdempotencyKey);
            Assert.StartsWith("""{"format":1,""", await Client.GetStringAsync(new TupleKey("table:queue:mail")));
            await EnqueueAsync("a");
            Assert.StartsWith("""{"format":2,""", await Client.GetStringAsync(new TupleKey("table:queue:mail")));
        });

    [Fact]
    public void Sequence_keeps_its_interval_between_starts() =>
        Time.Run(async () =>
        {
            var options = new JobOptions { Sequence = "tenant", Interval = TimeSpan.FromSeconds(10) };
            await Client.RunAsync(t => _queue.EnqueueAsync(t, new("1"), options));
            Assert.True(await CompleteAsync(Assert.Single(await ClaimAsync())));
            await Client.RunAsync(t => _queue.EnqueueAsync(t, new("2"), options));
            Assert.Empty(await ClaimAsync());
            Assert.Equal(10, (await ClaimAsync(Client)).UntilNext!.Value.TotalSeconds, tolerance: 1);
            Time.Pass(options.Interval + TimeSpan.FromSeconds(1));
            Assert.Single(await ClaimAsync());
        });

    [Fact]
    public void Dead_letters_of_a_sequence_are_retried_in_their_order() =>
        Time.Run(async () =>
        {
            string[] ids = ["c", "a", "b"];
            foreach (var id in ids)
            {
                await Client.RunAsync(t => _queue.EnqueueAsync(t, new(id), new() { Id = id, Sequence = "s" }));
                var claim = Assert.Single(await ClaimAsync()).Claim;
                await _queue.Store.ApplyAsync(
                    Client,
                    id,
                    now => new JobEvent.Fail(claim, "", now, IsLast: true),
                    default
                );
            }

            Assert.Equal(3, await _queue.RetryDeadLettersAsync(Client));

            foreach (var id in ids)
            {
                var job = Assert.Single(await ClaimAsync());
                Assert.Equal(id, job.Id);
                Assert.True(await CompleteAsync(job));
            }
        });

    [Fact]
    public void Sequence_waits_for_the_lease_of_a_running_job_that_is_cancelled() =>
        Time.Run(async () =>
        {
            foreach (var id in new[] { "a", "b" })
                await Client.RunAsync(t => _queue.EnqueueAsync(t, new(id), new() { Id = id, Sequence = "s" }));
            Assert.Single(await ClaimAsync());

            await Client.RunAsync(t => _queue.CancelAsync(t, "a"));

            Assert.Empty(await ClaimAsync());
            Time.Pass(_lease + TimeSpan.FromSeconds(1));
            Assert.Equal("b", Assert.Single(await ClaimAsync()).Id);
        });

    [Theory]
    [InlineData("cancel")]
    [InlineData("expire")]
    public void Worker_that_has_lost_its_job_cannot_complete_it(string cause) =>
        Time.Run(async () =>
        {
            await EnqueueAsync("a");
            var lost = Assert.Single(await ClaimAsync());
            Assert.Equal(0, await ExpireAsync());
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
                    List<JobRecord> jobs = [.. await ClaimAsync(), .. await ClaimAsync(), .. await ClaimAsync()];
                    Assert.Equal(100, jobs.Count(job => job.Attempts == attempt));
                    Time.Pass(2 * _lease);
                    Assert.Equal(100, (await _queue.GetStatusAsync(Client)).Backlog);
                    Assert.Equal(100, await ExpireAsync());
                }
            }
        });

    [Fact]
    public void Jobs_that_have_died_together_twice_start_one_at_a_time() =>
        Time.Run(async () =>
        {
            await EnqueueAsync("killer");
            await EnqueueAsync("innocent");
            foreach (var expected in new[] { 2, 2, 1 })
            {
                Assert.Equal(expected, (await ClaimAsync()).Count);
                Time.Pass(2 * _lease);
                await _queue.Store.ChangeOverdueAsync(Client, JobState.Running, Die, default);
            }

            await EnqueueAsync("new");
            var beside = await new JobClaim(_queue.Store.Table, _lease, default) { HasSuspect = true }.RunAsync(
                Client,
                9
            );
            Assert.Equal("new", Assert.Single(beside.Jobs).Id);

            static JobEvent Die(JobRecord job, ulong now) =>
                new JobEvent.Fail(job.Claim, JobRecord.LeaseEnded, TimestampLayout.TimeOf(now), IsLast: false);
        });

    [Fact]
    public void Status_names_a_pause_and_a_job_that_no_worker_takes() =>
        Time.Run(async () =>
        {
            await EnqueueAsync("a");
            await ClaimAsync();
            await EnqueueAsync("b");
            Time.Pass(_lease / 2);
            var status = await _queue.GetStatusAsync(Client);
            Assert.Equal(15, status.OldestRunning!.Value.TotalSeconds, tolerance: 1);
            Assert.Null(status.FindProblem("mail"));

            Time.Pass(TimeSpan.FromMinutes(2));
            Assert.Contains(
                "due for 2 min (start a worker)",
                (await _queue.GetStatusAsync(Client)).FindProblem("mail")
            );
            await _queue.PauseAsync(Client);
            Assert.Contains("is paused", (await _queue.GetStatusAsync(Client)).FindProblem("mail"));
        });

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
            await RefusesAsync(new("a"), new() { Replace = true });
            await RefusesAsync(new("a"), new() { Interval = _lease });
            await RefusesAsync(new("a"), new() { Sequence = "s", Interval = -_lease });
            await RefusesAsync(new("a"), new() { Delay = _lease, At = DateTimeOffset.MaxValue });

            Task RefusesAsync(Mail mail, JobOptions? options) =>
                Assert.ThrowsAsync<InvalidRequestException>(() => _queue.EnqueueAsync(transaction, mail, options));
        });

    private Task<bool> EnqueueAsync(string id, TimeSpan? delay = null) =>
        Client.RunAsync(transaction => _queue.EnqueueAsync(transaction, new(id), new() { Id = id, Delay = delay }));

    private async Task<List<JobRecord>> ClaimAsync() => (await ClaimAsync(Client)).Jobs;

    private Task<ClaimResult> ClaimAsync(ITransactionClient client, int limit = 100) =>
        new JobClaim(_queue.Store.Table, _lease, default).RunAsync(client, limit);

    private Task<bool> CompleteAsync(JobRecord job) =>
        Client.RunAsync(transaction =>
            _queue.Store.ApplyAsync(transaction, job.Id, new JobEvent.Complete(job.Claim), default)
        );

    private Task<long> ExpireAsync() =>
        _queue.Store.ChangeOverdueAsync(
            Client,
            JobState.Running,
            (job, now) => new JobEvent.Fail(job.Claim, "died", TimestampLayout.TimeOf(now), IsLast: job.Attempts == 3),
            default
        );

    private sealed record Mail(string To);
}
