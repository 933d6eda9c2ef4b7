using System.Collections.Concurrent;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Time.Testing;
using TiKvActors.Client.Queues;
using TiKvActors.Client.Tables;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Client.Tests.Queues;

/// <summary>Tests how attempts end. The tests skip long waits, and a ticker ends the client's short pauses.</summary>
public sealed class WorkerTests : IAsyncLifetime
{
    private readonly TikvQueue<string> _queue = new("mail");
    private readonly TikvWorkerOptions _longLease = new() { LeaseDuration = TimeSpan.FromMinutes(3) };
    private readonly CancellationTokenSource _stopping = new();
    private readonly TaskCompletionSource _never = new();
    private readonly ConcurrentQueue<(TikvJob<string> Job, CancellationToken Token)> _started = [];
    private readonly FakeTimeProvider _time = new();
    private readonly FakeCluster _cluster = new();
    private Timer _ticker = null!;
    private int _hanging;
    private TikvClient _client = null!;
    private Task _running = Task.CompletedTask;

    private ITransactionClient Transactions => _client.Transactions;

    public async ValueTask InitializeAsync()
    {
        var tick = TimeSpan.FromMilliseconds(10);
        _ticker = new Timer(_ => _time.Advance(tick), null, tick, tick);
        _cluster.Time = _time;
        _client = await _cluster.ConnectAsync(callTimeout: TimeSpan.FromMinutes(10));
    }

    public async ValueTask DisposeAsync()
    {
        _never.TrySetResult();
        await StopAsync();
        await _client.DisposeAsync();
        await _ticker.DisposeAsync();
        _stopping.Dispose();
    }

    [Fact]
    public async Task Handler_that_finishes_after_a_shutdown_has_begun_completes_its_job()
    {
        await EnqueueAsync("a");
        Start(new(), (_, _) => _never.Task.WaitAsync(_stopping.Token).ContinueWith(_ => { }, TaskScheduler.Default));
        await Eventually.TrueAsync(() => !_started.IsEmpty, "the job has started");
        await StopAsync();
        Assert.Null(await _queue.GetAsync(Transactions, "a"));
    }

    [Fact]
    public async Task Handlers_that_hang_at_any_step_fail_and_only_some_give_up_their_slots()
    {
        foreach (var id in new[] { "a", "b", "c", "d", "e" })
            await EnqueueAsync(id);
        var options = _longLease with { Concurrency = 2, MaxAttempts = 1, Timeout = TimeSpan.FromSeconds(30) };
        Start(options, (job, _) =>
            job.Id is "a" or "c"
                ? HangAsync()
                : job.CompleteAsync(_ => HangAsync(), new() { Pessimistic = true }, CancellationToken.None)
        );

        foreach (var count in new[] { 2, 4 })
        {
            await Eventually.TrueAsync(() => _hanging >= count, "two more handlers hang");
            _time.Advance(options.Timeout);
            await Eventually.TrueAsync(() => _started.ElementAt(count - 1).Token.IsCancellationRequested, "a timeout");
            _time.Advance(TimeSpan.FromSeconds(5));
        }

        await Eventually.TrueAsync(
            async () => (await _queue.GetStatusAsync(Transactions)).DeadLetters == 4,
            "four jobs have failed"
        );
        Assert.Contains("ignored its token after its timeout", (await _queue.GetAsync(Transactions, "a"))!.Error);
        Assert.Equal(JobState.Waiting, (await _queue.GetAsync(Transactions, "e"))!.State);
        _never.SetResult();
        await Eventually.TrueAsync(() => _started.Count == 5, "the last job has started");
    }

    [Fact]
    public async Task Job_that_is_locked_cancelled_or_followed_holds_up_no_completion_of_another()
    {
        string[] ids = ["locked", "cancelled", "followed", "a", "b"];
        foreach (var id in ids)
            await EnqueueAsync(id);
        Start(new() { Concurrency = ids.Length }, (_, _) => _never.Task);
        await Eventually.TrueAsync(() => _started.Count == ids.Length, "all jobs have started");
        // The first successor changes the queue's definition, which waits for its leases.
        var following = EnqueueAsync("followed");
        _time.Advance(DefinitionLease.Term);
        await following;
        await Transactions.RunAsync(t => _queue.CancelAsync(t, "cancelled"));
        await using var slow = await Transactions.BeginAsync(new() { Pessimistic = true });
        await _queue.CancelAsync(slow, "locked");

        _never.SetResult();

        await UntilRemainAsync("locked");
        slow.RollBack();
        await UntilRemainAsync();
        Assert.Equal(ids.Append("followed").Order(), _started.Select(one => one.Job.Id).Order());

        Task UntilRemainAsync(params string[] expected) =>
            Eventually.TrueAsync(
                async () => (await ReadJobsAsync()).Select(job => job.Id).SequenceEqual(expected),
                $"only [{string.Join(", ", expected)}] remain"
            );

        ValueTask<List<JobRecord>> ReadJobsAsync() => _queue.Store.Table.Jobs.ScanAsync(Transactions).ToListAsync();
    }

    [Fact]
    public async Task Job_outlasts_its_lease_and_loses_it_when_it_is_cancelled()
    {
        await OutlastLeaseAsync((_, _) => HangAsync());
        var (job, token) = Assert.Single(_started);
        Assert.False(token.IsCancellationRequested);

        Assert.True(await Transactions.RunAsync(t => _queue.CancelAsync(t, "a")));
        await Assert.ThrowsAsync<JobLostException>(() => job.CompleteAsync(t => t.PutAsync("key", "")));
        Assert.Null(await Transactions.GetAsync("key"));
        _time.Advance(_longLease.RenewalInterval);
        await Eventually.TrueAsync(() => token.IsCancellationRequested, "the handler is cancelled");
    }

    [Fact]
    public async Task Completion_outlasts_its_lease_and_keeps_its_job_when_it_runs_again()
    {
        await OutlastLeaseAsync((job, _) => job.CompleteAsync(t => Task.WhenAll(t.GetAsync("key"), HangAsync())));
        await Transactions.RunAsync(t => t.DeleteAsync("key"));
        _never.SetResult();

        await Eventually.TrueAsync(async () => await Transactions.CountAsync(KeyRange.All) == 1, "only a definition");
        Assert.Equal((1, 2), (_started.Count, _hanging));
    }

    [Fact]
    public async Task Worker_that_stops_during_a_claim_awaits_it_and_hands_its_job_back()
    {
        await EnqueueAsync("a");
        bool? wasAbandoned = null;
        _cluster.OnKv = async (_, request, _, attempt) =>
        {
            if (request is not PrewriteRequest)
                return null;
            _cluster.OnKv = null;
            await _stopping.CancelAsync();
            wasAbandoned = attempt.IsCancellationRequested;
            return null;
        };

        Start(new(), (_, _) => Task.CompletedTask);
        await _running;

        Assert.False(wasAbandoned);
        Assert.True(await _queue.GetAsync(Transactions, "a") is { State: JobState.Waiting, Attempts: 0 });
    }

    [Fact]
    public async Task Test_runs_snoozes_and_retries_without_their_delays()
    {
        await Transactions.RunAsync(t => _queue.EnqueueAsync(t, "a", new() { Delay = TimeSpan.FromDays(1) }));
        var handler = new Reluctant();

        Assert.Equal(3, await _queue.RunAllAsync(Transactions, handler));

        Assert.Equal([1, 1, 2], handler.Jobs.Select(job => job.Attempt));
        Assert.Single(handler.Jobs.Select(job => job.IdempotencyKey).Distinct());
        var alone = new TikvJob<string>("b");
        await new Reluctant().HandleAsync(alone, default);
        Assert.Equal(TimeSpan.FromHours(1), alone.SnoozedFor);
    }

    private Task<bool> EnqueueAsync(string id) =>
        Transactions.RunAsync(t => _queue.EnqueueAsync(t, id, new() { Id = id }));

    /// <summary>Starts a job whose handler hangs, and lets two of its leases pass.</summary>
    private async Task OutlastLeaseAsync(Func<TikvJob<string>, CancellationToken, Task> handle)
    {
        await EnqueueAsync("a");
        Start(_longLease, handle);
        await Eventually.TrueAsync(() => _hanging == 1, "the handler hangs");
        for (var renewal = 0; renewal < 6; renewal++)
        {
            var before = await ReadAllAsync();
            _time.Advance(_longLease.RenewalInterval);
            await Eventually.TrueAsync(async () => !before.SequenceEqual(await ReadAllAsync()), "a renewal is stored");
        }

        ValueTask<List<TikvBytes>> ReadAllAsync() =>
            Transactions.ScanAsync(KeyRange.All).Select(pair => (TikvBytes)pair.Value).ToListAsync();
    }

    private Task HangAsync()
    {
        Interlocked.Increment(ref _hanging);
        return _never.Task;
    }

    private async Task StopAsync()
    {
        await _stopping.CancelAsync();
        await _running;
    }

    private void Start(TikvWorkerOptions options, Func<TikvJob<string>, CancellationToken, Task> handle)
    {
        var worker = new QueueWorker(
            _client,
            new(Transactions, _queue.Store, options, HandleAsync, NullLogger.Instance)
        );
        _running = worker.RunAsync(_stopping.Token);

        async Task<TimeSpan?> HandleAsync(JobAttempt attempt, CancellationToken cancellationToken)
        {
            var job = new TikvJob<string>(attempt, attempt.Job.Id);
            _started.Enqueue((job, cancellationToken));
            await handle(job, cancellationToken);
            return null;
        }
    }

    /// <summary>Snoozes, fails, and then succeeds.</summary>
    private sealed class Reluctant : IJobHandler<string>
    {
        public List<TikvJob<string>> Jobs { get; } = [];

        public Task HandleAsync(TikvJob<string> job, CancellationToken cancellationToken)
        {
            Jobs.Add(job);
            if (Jobs.Count == 1)
                job.Snooze(new System.Net.Http.Headers.RetryConditionHeaderValue(TimeSpan.FromHours(1)));
            return Jobs.Count == 2 ? throw new IOException("no mail server") : Task.CompletedTask;
        }
    }
}
