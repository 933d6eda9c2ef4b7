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
    [InlineData("enqueue")]
    [InlineData("reschedule")]
    [InlineData("cancel")]
    public void Transaction_does_not_commit_without_a_call_that_it_has_not_awaited(string call) =>
        Time.Run(async () =>
        {
            await EnqueueAsync("a");
            var link = FlakyLink.WithDelays(Cluster, new Random(1));
            await link.Client.Transactions.GetAsync("record");
            Task? forgotten = null;

            var committing = link.Client.Transactions.RunAsync(async transaction =>
            {
                await transaction.PutAsync("record", "");
                forgotten = call switch
                {
                    "enqueue" => _queue.EnqueueAsync(transaction, new("b")),
                    "reschedule" => _queue.RescheduleAsync(transaction, "a", TimeSpan.FromDays(1)),
                    _ => _queue.CancelAsync(transaction, "a"),
                };
            });

            Assert.Contains(
                "await them first",
                (await Assert.ThrowsAsync<InvalidOperationException>(() => committing)).Message
            );
            await Assert.ThrowsAsync<InvalidOperationException>(() => forgotten!);
            Assert.Null(await Client.GetAsync("record"));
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
                await Client.RunAsync(transaction => _queue.EnqueueAsync(transaction, new(new string('x', 400_000))));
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
            await EnqueueAllAsync(QueueTable.MaxBatchJobs + 1, options: null);
            Cluster.KvRequests.Clear();

            Assert.Equal(QueueTable.MaxBatchJobs, (await ClaimAsync(Client, limit: 2000)).Jobs.Count);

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
    public void Completion_can_reschedule_its_own_job() =>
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
                var job = Assert.Single(await ClaimAsync());
                await _queue.Store.EndAsync(Client, job, now => new JobEvent.Fail(job.Claim, "", now, true), default);
            }

            Assert.Equal(3, await _queue.RetryDeadLettersAsync(Client));

            Assert.Equal(ids, (await _queue.DrainAsync(Client)).Select(job => job.Id));
        });

    [Fact]
    public void Retry_counts_only_that_dead_letter_of_an_id_which_gets_it_back() =>
        Time.Run(async () =>
        {
            foreach (var _ in Enumerable.Range(0, 3))
            {
                await EnqueueAsync("a");
                Time.Pass(TimeSpan.FromSeconds(1));
                var job = Assert.Single(await ClaimAsync());
                await _queue.Store.EndAsync(Client, job, now => new JobEvent.Fail(job.Claim, "", now, true), default);
            }

            Assert.Equal(1, await _queue.RetryDeadLettersAsync(Client));
            Assert.Equal(2, (await _queue.GetStatusAsync(Client)).DeadLetters);
        });

    [Theory]
    [InlineData("a", null, false)]
    [InlineData("a", null, true)]
    [InlineData("b", "s", false)]
    [InlineData("b", "s", true)]
    public void Keys_of_a_cancelled_job_are_held_until_its_attempt_or_its_renewed_lease_ends(
        string nextId,
        string? sequence,
        bool attemptEnds
    ) =>
        Time.Run(async () =>
        {
            await EnqueueAllAsync(1, new() { Id = "a", Sequence = sequence });
            var cancelled = Assert.Single(await ClaimAsync());
            Assert.True(await _queue.Store.Leases.RenewAsync(Client, cancelled, 2 * _lease, default));

            await Client.RunAsync(t => _queue.CancelAsync(t, "a"));
            await EnqueueAllAsync(1, new() { Id = nextId, Sequence = sequence });

            Time.Pass(1.5 * _lease);
            Assert.Empty(await ClaimAsync());
            if (attemptEnds)
                await _queue.Store.EndAsync(Client, cancelled, _ => new JobEvent.Complete(cancelled.Claim), default);
            else
                Time.Pass(_lease);
            Assert.Equal(nextId, Assert.Single(await ClaimAsync()).Id);
        });

    [Theory]
    [InlineData(JobState.Running, JobState.Waiting)]
    [InlineData(JobState.Blocked, JobState.Running)]
    public void Discarding_one_job_of_an_id_leaves_the_other(JobState discarded, JobState remaining) =>
        Time.Run(async () =>
        {
            await EnqueueAsync("a");
            await ClaimAsync();
            await EnqueueAsync("a");

            Assert.Equal(1, await new QueueControl(_queue.Store, Client, default).DiscardAsync("a", discarded));

            var job = await _queue.GetAsync(Client, "a");
            Assert.Equal((remaining, null), (job?.State, job?.Next));
            Assert.Empty(await ClaimAsync());
        });

    [Fact]
    public void Backlog_of_a_sequence_adds_no_request_to_the_claim_of_another() =>
        Time.Run(async () =>
        {
            var alone = await CountRequestsOfClaimAsync("first");
            foreach (var _ in Enumerable.Range(0, 5))
                await EnqueueAllAsync(100, new() { Sequence = "busy" });
            var head = Assert.Single((await ClaimAsync(Client, limit: 1)).Jobs);
            await _queue.Store.EndAsync(
                Client,
                head,
                now => new JobEvent.HandBack(head.Claim, now.AddDays(1)),
                default
            );

            Assert.Equal(alone, await CountRequestsOfClaimAsync("second"));

            async Task<int> CountRequestsOfClaimAsync(string tenant)
            {
                await EnqueueAllAsync(1, new() { Sequence = tenant });
                Cluster.KvRequests.Clear();
                Assert.Equal(tenant, Assert.Single((await ClaimAsync(Client, limit: 1)).Jobs).Sequence);
                return Cluster.KvRequests.Count;
            }
        });

    [Fact]
    public void Job_whose_sequence_has_ended_during_its_transaction_starts_after_its_notice() =>
        Time.Run(async () =>
        {
            await EnqueueAllAsync(1, new() { Sequence = "s" });
            var first = Assert.Single(await ClaimAsync());
            using var late = await Client.BeginAsync();
            await _queue.EnqueueAsync(late, new("late"), new() { Sequence = "s" });
            Assert.True(await CompleteAsync(first));
            await late.CommitAsync();

            Assert.True(await _queue.Store.Keys.AdmitArrivalsAsync(Client, default));

            Assert.Single(await ClaimAsync());
        });

    [Fact]
    public void Concurrent_calls_of_one_transaction_enqueue_an_id_once() =>
        Time.Run(async () =>
        {
            var results = await Client.RunAsync(t =>
                Task.WhenAll(
                    Enumerable.Range(1, 3).Select(n => _queue.EnqueueAsync(t, new($"{n}"), new() { Id = "a" }))
                )
            );

            Assert.Single(results, isNew => isNew);
            Assert.Equal(1, (await _queue.GetStatusAsync(Client)).Backlog);
        });

    [Fact]
    public void Renewal_writes_no_job_and_keeps_it_running() =>
        Time.Run(async () =>
        {
            await Client.RunAsync(transaction => _queue.EnqueueAsync(transaction, new(new string('x', 100_000))));
            var job = Assert.Single(await ClaimAsync());
            Cluster.KvRequests.Clear();

            Assert.True(await _queue.Store.Leases.RenewAsync(Client, job, 3 * _lease, default));

            var prewrite = Assert.Single(Cluster.KvRequests.Select(sent => sent.Request).OfType<PrewriteRequest>());
            Assert.InRange(prewrite.CalculateSize(), 1, 500);
            Time.Pass(2 * _lease);
            Assert.Equal(0, await ExpireAsync());
            var status = await _queue.GetStatusAsync(Client);
            Assert.Equal((0, 1), (status.Backlog, status.Running));
            Assert.Equal(60, status.OldestRunning!.Value.TotalSeconds, tolerance: 1);
        });

    [Fact]
    public void Sweep_keeps_only_the_intervals_that_have_not_ended() =>
        Time.Run(async () =>
        {
            foreach (var hours in new[] { 1, 3 })
            {
                await EnqueueAllAsync(1, new() { Sequence = $"{hours}", Interval = TimeSpan.FromHours(hours) });
                Assert.True(await CompleteAsync(Assert.Single(await ClaimAsync())));
            }

            Time.Pass(TimeSpan.FromHours(2));
            await new QueueSweeper(_queue.Store.Table, Client).RunAsync(default);

            var left = Assert.Single(await Client.ScanPrefixAsync(_queue.Store.Table.Holds).ToListAsync());
            Assert.Equal(_queue.Store.Table.Holds.Append("3"), TupleKey.FromBytes(left.Key));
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
                    Assert.Equal(100, (await ClaimAsync()).Count(job => job.Attempts == attempt));
                    Time.Pass(2 * _lease);
                    var status = await _queue.GetStatusAsync(Client);
                    Assert.Equal((100, 0), (status.Backlog, status.Running));
                    var listed = await _queue.ScanAsync(Client, JobState.Running).CountAsync();
                    Assert.Equal((0, listed), (status.AsListed().Backlog, status.AsListed().Running));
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
                await _queue.Store.RescueAsync(Client, Die, default).CountAsync();
            }

            await EnqueueAsync("new");
            var beside = await new JobClaim(_queue.Store.Table, _lease, default) { HasSuspect = true }.RunAsync(
                Client,
                () => 9
            );
            Assert.Equal("new", Assert.Single(beside.Jobs).Id);

            static JobEvent.Fail Die(JobRecord job, ulong now) =>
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
            await RefusesAsync(new("a"), new() { Sequence = JobKey.OfSeries("nightly").Text });
            await RefusesAsync(new("a"), new() { Interval = _lease });
            await RefusesAsync(new("a"), new() { Sequence = "s", Interval = -_lease });
            await RefusesAsync(new("a"), new() { Delay = _lease, At = DateTimeOffset.MaxValue });

            Task RefusesAsync(Mail mail, JobOptions? options) =>
                Assert.ThrowsAsync<InvalidRequestException>(() => _queue.EnqueueAsync(transaction, mail, options));
        });

    private Task<bool> EnqueueAsync(string id, TimeSpan? delay = null) =>
        Client.RunAsync(transaction => _queue.EnqueueAsync(transaction, new(id), new() { Id = id, Delay = delay }));

    private Task EnqueueAllAsync(int count, JobOptions? options) =>
        Client.RunAsync(async transaction =>
        {
            foreach (var number in Enumerable.Range(0, count))
                await _queue.EnqueueAsync(transaction, new($"{number}"), options);
        });

    private async Task<List<JobRecord>> ClaimAsync() => (await ClaimAsync(Client)).Jobs;

    private Task<ClaimResult> ClaimAsync(ITransactionClient client, int limit = 100) =>
        new JobClaim(_queue.Store.Table, _lease, default).RunAsync(client, () => limit);

    private Task<bool> CompleteAsync(JobRecord job) =>
        Client.RunAsync(transaction =>
            _queue.Store.ApplyAsync(transaction, job.Id, new JobEvent.Complete(job.Claim), default)
        );

    private ValueTask<int> ExpireAsync() =>
        _queue
            .Store.RescueAsync(
                Client,
                (job, now) => new(job.Claim, "died", TimestampLayout.TimeOf(now), IsLast: job.Attempts == 3),
                default
            )
            .CountAsync();

    private sealed record Mail(string To);
}
