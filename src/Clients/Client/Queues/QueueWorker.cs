using System.Collections.Concurrent;
using System.Diagnostics;
using TiKvActors.Client.Services;
using TiKvActors.Client.Tables;
using TiKvActors.Client.Watches;
using TiKvActors.Protocol.Common;

namespace TiKvActors.Client.Queues;

/// <summary>Claims a queue's jobs for its free slots, and does the queue's upkeep.</summary>
internal sealed class QueueWorker(ITikvClient client, WorkerContext worker) : IBackgroundLoop
{
    /// <summary>How often a worker with free slots looks for jobs, at most. Without a watch, it polls so.</summary>
    private static readonly TimeSpan _shortestPause = TimeSpan.FromMilliseconds(25);

    /// <summary>Limits the effect of a jump of the cluster's clock.</summary>
    private static readonly TimeSpan _longestPause = TimeSpan.FromSeconds(30);

    private static readonly TimeSpan _pauseAfterError = TimeSpan.FromSeconds(1);

    /// <summary>How long claims take locks after a conflict, which shows that others want the same jobs.</summary>
    private static readonly TimeSpan _contentionMemory = TimeSpan.FromSeconds(10);

    private readonly SemaphoreSlim _freeSlots = new(worker.Options.Concurrency);

    /// <summary>
    /// A job moves to one of these slots when its handler returns, so the next claim need not wait for its completion.
    /// They have room for the batch that is being committed, and for the next one.
    /// </summary>
    private readonly SemaphoreSlim _endingSlots = new((int)Math.Min(2L * worker.Options.Concurrency, int.MaxValue));

    private readonly QueueSweeper _sweeper = new(worker.Store.Table, worker.Transactions);
    private readonly ConcurrentDictionary<Task, bool> _attempts = [];

    /// <summary>The number of handlers that run on after their attempts.</summary>
    private int _abandoned;

    /// <summary>The attempt of the last job that may kill the process.</summary>
    private Task _suspect = Task.CompletedTask;

    /// <summary>The worker's time at the last conflict of a claim; null if none.</summary>
    private long? _conflictAt;

    public async Task RunAsync(CancellationToken stopping)
    {
        QueueMonitor.Of(TableCatalog.Of(worker.Transactions)).Add(worker.Store.Table);
        var waiting = worker.Store.Table.ByState.Schema.KeysOf(QueueTable.All(JobState.Waiting), partition: default);
        using var changes = new ChangeSignal(client, waiting, worker.Time);
        using var arrivals = new ChangeSignal(client, KeyRange.Prefix(worker.Store.Table.Arrivals), worker.Time);
        await Task.WhenAll(
                RepeatAsync("claim jobs", () => DispatchAsync(changes, stopping), stopping),
                RepeatAsync("advance the sequences", () => AdmitAsync(arrivals, stopping), stopping),
                RepeatAsync("look for abandoned jobs", () => RescueAsync(stopping), stopping),
                RepeatAsync("delete the ended holds", () => SweepAsync(stopping), stopping)
            )
            .ConfigureAwait(false);
        await Task.WhenAll(_attempts.Keys).ConfigureAwait(false);
    }

    private Task RepeatAsync(string step, Func<Task> run, CancellationToken stopping) =>
        BackgroundLoops.RepeatAsync(
            run,
            e => worker.Log.StepFailed(step, worker.Store.Name, e.Message),
            _pauseAfterError,
            worker.Time,
            stopping
        );

    /// <summary>Starts one batch of jobs, or waits until there may be one. Only this method takes slots.</summary>
    private async Task DispatchAsync(ChangeSignal changes, CancellationToken stopping)
    {
        await _freeSlots.WaitAsync(stopping).ConfigureAwait(false);
        _freeSlots.Release();
        var claimedAt = worker.Time.GetTimestamp();
        ClaimResult claim;
        try
        {
            var claiming = new JobClaim(worker.Store.Table, worker.Options.LeaseDuration, stopping)
            {
                HasSuspect = !_suspect.IsCompleted,
                IsOptimistic = _conflictAt is not { } last || worker.Time.GetElapsedTime(last) > _contentionMemory,
            };
            claim = await claiming.RunAsync(worker.Transactions, () => _freeSlots.CurrentCount).ConfigureAwait(false);
        }
        catch (TxnRetryableException)
        {
            // The next claim has a newer snapshot.
            _conflictAt = worker.Time.GetTimestamp();
            return;
        }

        foreach (var job in claim.Jobs)
            _ = RunInSlotAsync(job, claimedAt, stopping);
        var longest = Durations.Min(claim.UntilNext ?? _longestPause, _longestPause);
        if (longest > TimeSpan.Zero)
            await changes.WaitAsync(Durations.Min(_shortestPause, longest), longest, stopping).ConfigureAwait(false);
    }

    private async Task RunInSlotAsync(JobRecord job, long claimedAt, CancellationToken stopping)
    {
        var hasSlot = _freeSlots.Wait(0, CancellationToken.None);
        Debug.Assert(hasSlot, "a claim has no more jobs than there are free slots");
        var attempt = new JobAttempt(worker, job);
        var running = attempt.RunAsync(claimedAt, stopping);
        _attempts[running] = true;
        if (job.IsSuspect)
            _suspect = running;
        await Task.WhenAny(running, attempt.Returned).ConfigureAwait(false);
        var slots = _freeSlots;
        if (!running.IsCompleted && _endingSlots.Wait(0, CancellationToken.None))
        {
            _freeSlots.Release();
            slots = _endingSlots;
        }

        await running.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        _attempts.TryRemove(running, out _);
        if (running.Exception is { } error)
            worker.Log.StepFailed($"run job {job.Id}", worker.Store.Name, error.Message);
        if (attempt.Handling.IsCompleted)
            slots.Release();
        else
            await AwaitAbandonedAsync(attempt.Handling, slots).ConfigureAwait(false);
    }

    /// <summary>Gives a handler's slot to another job, unless so many hang that they could fill the memory.</summary>
    private async Task AwaitAbandonedAsync(Task handling, SemaphoreSlim slots)
    {
        var keepsSlot = Interlocked.Increment(ref _abandoned) > worker.Options.Concurrency;
        if (keepsSlot)
            worker.Log.TooManyAbandoned(worker.Store.Name);
        else
            slots.Release();
        await handling.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        Interlocked.Decrement(ref _abandoned);
        if (keepsSlot)
            slots.Release();
    }

    private async Task AdmitAsync(ChangeSignal arrivals, CancellationToken stopping)
    {
        var isDone = await worker.Store.Keys.AdmitArrivalsAsync(worker.Transactions, stopping).ConfigureAwait(false);
        await arrivals
            .WaitAsync(_shortestPause, isDone ? _longestPause : JobClaim.PollInterval, stopping)
            .ConfigureAwait(false);
    }

    private async Task RescueAsync(CancellationToken stopping)
    {
        await foreach (var job in worker.Store.RescueAsync(worker.Transactions, Fail, stopping).ConfigureAwait(false))
            worker.LogFailure(job, new TimeoutException(JobRecord.LeaseEnded));
        await Task.Delay(worker.Options.RenewalInterval, worker.Time, stopping).ConfigureAwait(false);

        JobEvent.Fail Fail(JobRecord job, ulong now) =>
            worker.FailureOf(job, JobRecord.LeaseEnded, QueueClock.Now(worker.Transactions, now));
    }

    private async Task SweepAsync(CancellationToken stopping)
    {
        await _sweeper.RunAsync(stopping).ConfigureAwait(false);
        await Task.Delay(worker.Options.RenewalInterval, worker.Time, stopping).ConfigureAwait(false);
    }
}
