using System.Collections.Concurrent;
using Microsoft.Extensions.Logging.Abstractions;
using TiKvActors.Client.Queues;

namespace TiKvActors.Client.Tests.Queues;

/// <summary>Tests how attempts end, with a fake cluster in real time.</summary>
public sealed class WorkerTests : IAsyncLifetime
{
    private readonly TikvQueue<string> _queue = new("mail");
    private readonly CancellationTokenSource _stopping = new();
    private readonly TaskCompletionSource _never = new();
    private readonly ConcurrentQueue<string> _started = [];
    private TikvClient _client = null!;
    private Task _running = Task.CompletedTask;

    private ITransactionClient Transactions => _client.Transactions;

    public async ValueTask InitializeAsync() =>
        _client = await new FakeCluster { Time = TimeProvider.System }.ConnectAsync();

    public async ValueTask DisposeAsync()
    {
        _never.TrySetResult();
        await StopAsync();
        await _client.DisposeAsync();
        _stopping.Dispose();
    }

    [Fact]
    public async Task Handler_that_finishes_after_a_shutdown_has_begun_completes_its_job()
    {
        await EnqueueAsync("a");
        Start(new(), (_, _) =>
            Task.Delay(Timeout.Infinite, _stopping.Token).ContinueWith(_ => { }, TaskScheduler.Default)
        );
        await Eventually.TrueAsync(() => !_started.IsEmpty, "the job has started");
        await StopAsync();
        Assert.Null(await _queue.GetAsync(Transactions, "a"));
    }

    [Fact]
    public async Task Handlers_that_hang_at_any_step_fail_and_only_some_give_up_their_slots()
    {
        foreach (var id in new[] { "a", "b", "c", "d", "e" })
            await EnqueueAsync(id);
        Start(
            new()
            {
                Concurrency = 2,
                MaxAttempts = 1,
                Timeout = TimeSpan.FromMilliseconds(500),
            },
            HangAsync
        );

        await Eventually.TrueAsync(
            async () => (await _queue.GetStatusAsync(Transactions)).DeadLetters == 4,
            "four jobs have failed"
        );
        Assert.Contains("ignored its token after its timeout", (await _queue.GetAsync(Transactions, "a"))!.Error);
        Assert.Equal(JobState.Waiting, (await _queue.GetAsync(Transactions, "e"))!.State);
        _never.SetResult();
        await Eventually.TrueAsync(() => _started.Contains("e"), "the last job has started");

        Task HangAsync(TikvJob<string> job, CancellationToken cancellationToken) =>
            job.Id is "a" or "c"
                ? _never.Task
                : job.CompleteAsync(_ => _never.Task, new() { Pessimistic = true }, CancellationToken.None);
    }

    [Fact]
    public async Task Job_that_is_locked_cancelled_or_followed_holds_up_no_completion_of_another()
    {
        string[] ids = ["locked", "cancelled", "followed", "a", "b"];
        foreach (var id in ids)
            await EnqueueAsync(id);
        Start(new() { Concurrency = ids.Length }, (_, _) => _never.Task);
        await Eventually.TrueAsync(() => _started.Count == ids.Length, "all jobs have started");
        await EnqueueAsync("followed");
        await Transactions.RunAsync(t => _queue.CancelAsync(t, "cancelled"));
        await using var slow = await Transactions.BeginAsync(new() { Pessimistic = true });
        await _queue.CancelAsync(slow, "locked");

        _never.SetResult();

        await UntilRemainAsync("locked");
        slow.RollBack();
        await UntilRemainAsync();
        Assert.Equal(ids.Append("followed").Order(), _started.Order());

        Task UntilRemainAsync(params string[] expected)
        {
            List<JobRecord> jobs = [];
            return Eventually.TrueAsync(
                async () =>
                {
                    jobs = await _queue.Store.Table.Jobs.ScanAsync(Transactions).ToListAsync();
                    return jobs.Select(job => job.Id).SequenceEqual(expected);
                },
                () => $"only [{string.Join(", ", expected)}] remain, but there are {string.Join(", ", jobs)}"
            );
        }
    }

    [Fact]
    public async Task Completion_may_take_longer_than_the_lease()
    {
        await EnqueueAsync("a");
        var lease = TimeSpan.FromSeconds(3);
        Start(new() { LeaseDuration = lease }, (job, token) =>
            job.CompleteAsync(_ => Task.Delay(2 * lease, token), null, token)
        );

        await Eventually.TrueAsync(
            async () => await Transactions.CountAsync(KeyRange.All) == 1,
            "only the definition is left"
        );
        Assert.Single(_started);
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
            _started.Enqueue(attempt.Job.Id);
            await handle(new(attempt, attempt.Job.Id), cancellationToken);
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
