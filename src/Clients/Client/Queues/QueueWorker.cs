using System.Collections.Concurrent;
using System.Diagnostics;
using TiKvActors.Client.Services;
using TiKvActors.Client.Tables;
using TiKvActors.Client.Watches;
using TiKvActors.Protocol.Common;

namespace TiKvActors.Client.Queues;

/// <summary>Claims a queue's jobs for its free slots, and fails those whose workers have died.</summary>
internal sealed class QueueWorker(ITikvClient client, WorkerContext worker) : IBackgroundLoop
{
    /// <summary>How often a worker with free slots looks for jobs, at most. Without a watch, it polls so.</summary>
    private static readonly TimeSpan _shortestPause = TimeSpan.FromMilliseconds(25);

    /// <summary>Limits the effect of a jump of the cluster's clock.</summary>
    private static readonly TimeSpan _longestPause = TimeSpan.FromSeconds(30);

    private static readonly TimeSpan _pauseAfterError = TimeSpan.FromSeconds(1);

    private readonly SemaphoreSlim _freeSlots = new(worker.Options.Concurrency);
    private readonly ConcurrentDictionary<Task, bool> _attempts = [];

    /// <summary>The number of handlers that run on after their attempts.</summary>
    private int _abandoned;

    /// <summary>The attempt of the last job that may kill the process.</summary>
    private Task _suspect = Task.CompletedTask;

    public async Task RunAsync(CancellationToken stopping)
    {
        QueueMonitor.Of(TableCatalog.Of(worker.Transactions)).Add(worker.Store.Table);
        var waiting = worker.Store.Table.ByState.Schema.KeysOf(QueueTable.All(JobState.Waiting), partition: default);
        using var changes = new ChangeSignal(client, waiting, worker.Time);
        await Task.WhenAll(
                RepeatAsync("claim jobs", () => DispatchAsync(changes, stopping), stopping),
                RepeatAsync("look for abandoned jobs", () => RecoverAsync(stopping), stopping)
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
            };
            claim = await claiming.RunAsync(worker.Transactions, _freeSlots.CurrentCount).ConfigureAwait(false);
        }
        catch (TxnRetryableException)
        {
            // The next claim has a newer snapshot.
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
        await running.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        _attempts.TryRemove(running, out _);
        if (running.Exception is { } error)
            worker.Log.StepFailed($"run job {job.Id}", worker.Store.Name, error.Message);
        if (attempt.Handling.IsCompleted)
            _freeSlots.Release();
        else
            await AwaitAbandonedAsync(attempt.Handling).ConfigureAwait(false);
    }

    /// <summary>Gives a handler's slot to another job, unless so many hang that they could fill the memory.</summary>
    private async Task AwaitAbandonedAsync(Task handling)
    {
        var keepsSlot = Interlocked.Increment(ref _abandoned) > worker.Options.Concurrency;
        if (keepsSlot)
            worker.Log.TooManyAbandoned(worker.Store.Name);
        else
            _freeSlots.Release();
        await handling.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        Interlocked.Decrement(ref _abandoned);
        if (keepsSlot)
            _freeSlots.Release();
    }

    private async Task RecoverAsync(CancellationToken stopping)
    {
        await worker
            .Store.ChangeOverdueAsync(worker.Transactions, JobState.Running, Fail, stopping, Report)
            .ConfigureAwait(false);
        await Task.Delay(worker.Options.RenewalInterval, worker.Time, stopping).ConfigureAwait(false);

        JobEvent Fail(JobRecord job, ulong now) =>
            worker.FailureOf(job, JobRecord.LeaseEnded, QueueClock.Now(worker.Transactions, now));

        void Report(JobRecord job) => worker.LogFailure(job, new TimeoutException(JobRecord.LeaseEnded));
    }
}
