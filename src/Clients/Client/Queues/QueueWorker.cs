using System.Diagnostics;
using TiKvActors.Client.Services;
using TiKvActors.Client.Watches;
using TiKvActors.Protocol.Common;

namespace TiKvActors.Client.Queues;

/// <summary>Claims a queue's jobs for its free slots, and fails those whose workers have died.</summary>
internal sealed class QueueWorker(WorkerContext worker) : IBackgroundLoop
{
    private const string LeaseEnded =
        "the lease has ended: the worker has died, has lost its connection, or took too long for CompleteAsync";

    /// <summary>To avoid other workers, a claim skips at most this many jobs for each one it could take.</summary>
    private const int MaxSpreadPerJob = 32;

    /// <summary>If skipping doesn't avoid conflicts, a worker pauses for at most this many claims' time.</summary>
    private const int MaxBackoffFactor = 16;

    /// <summary>How often a worker with free slots looks for jobs, at most. Without a watch, it polls so.</summary>
    private static readonly TimeSpan _shortestPause = TimeSpan.FromMilliseconds(25);

    /// <summary>Limits the effect of a jump of the cluster's clock.</summary>
    private static readonly TimeSpan _longestPause = TimeSpan.FromSeconds(30);

    private static readonly TimeSpan _pauseAfterError = TimeSpan.FromSeconds(1);

    private static readonly TimeSpan _shortestPatience = TimeSpan.FromSeconds(1);

    /// <summary>How long claims ignore the jobs of a claim that was blocked.</summary>
    private static readonly TimeSpan _blockTime = TimeSpan.FromSeconds(5);

    private readonly SemaphoreSlim _freeSlots = new(worker.Options.Concurrency);
    private readonly int _maxSpread = MaxSpreadPerJob * Math.Min(worker.Options.Concurrency, QueueStore.MaxBatchJobs);
    private int _spread;
    private TimeSpan _patience = _shortestPatience;
    private (DateTimeOffset Due, long At)? _blocked;

    public async Task RunAsync(CancellationToken stopping)
    {
        using var changes = new ChangeSignal(worker.Client, worker.Store.WaitingKeys, TimeProvider.System);
        await Task.WhenAll(
                RepeatAsync("claim jobs", () => DispatchAsync(changes, stopping), stopping),
                RepeatAsync("look for abandoned jobs", () => RecoverAsync(stopping), stopping)
            )
            .ConfigureAwait(false);
        for (var slot = 0; slot < worker.Options.Concurrency; slot++)
            await _freeSlots.WaitAsync(CancellationToken.None).ConfigureAwait(false);
    }

    private Task RepeatAsync(string step, Func<Task> run, CancellationToken stopping) =>
        BackgroundLoops.RepeatAsync(
            run,
            e => worker.Log.StepFailed(step, worker.Store.Name, e.Message),
            _pauseAfterError,
            stopping
        );

    /// <summary>Starts one batch of jobs, or waits until there may be one. Only this method takes slots.</summary>
    private async Task DispatchAsync(ChangeSignal changes, CancellationToken stopping)
    {
        await _freeSlots.WaitAsync(stopping).ConfigureAwait(false);
        _freeSlots.Release();
        var claimedAt = Stopwatch.GetTimestamp();
        if (await TryClaimAsync(stopping).ConfigureAwait(false) is not { Blocked: null } claim)
            return;
        foreach (var job in claim.Jobs)
            _ = RunInSlotAsync(job, claimedAt, stopping);
        if (claim.Jobs.Count > 0)
            return;
        var longest = Durations.Min(
            claim.UntilNext ?? _longestPause,
            _blocked is null ? _longestPause : _shortestPatience
        );
        await changes.WaitAsync(Durations.Min(_shortestPause, longest), longest, stopping).ConfigureAwait(false);
    }

    /// <summary>Claims jobs for the free slots, and adapts to other workers, to locks and to a slow cluster.</summary>
    /// <returns>Null if another worker was faster.</returns>
    private async Task<ClaimResult?> TryClaimAsync(CancellationToken stopping)
    {
        var began = Stopwatch.GetTimestamp();
        if (_blocked is { At: var at } && Stopwatch.GetElapsedTime(at) > _blockTime)
            _blocked = null;
        var limit = Math.Min(_freeSlots.CurrentCount, QueueStore.MaxBatchJobs);
        var skip = Random.Shared.Next(_spread + 1);
        var request = new ClaimRequest(limit, skip, _blocked?.Due, worker.Options.LeaseDuration, _patience);
        try
        {
            var claim = await worker
                .Store.ClaimAsync(worker.Client.Transactions, request, stopping)
                .ConfigureAwait(false);
            _spread = _spread * 3 / 4;
            // An empty claim commits nothing, so it doesn't show how slow commits are.
            if (claim.Jobs.Count > 0 || claim.Blocked is not null)
                _patience = Durations.Max(_shortestPatience, 2 * Stopwatch.GetElapsedTime(began));
            if (claim.Blocked is { } due)
                _blocked = (due, Stopwatch.GetTimestamp());
            return claim;
        }
        catch (TxnRetryableException)
        {
            _spread = Math.Min(4 * Math.Max(_spread, limit), _maxSpread);
            if (_spread == _maxSpread)
                await BackOffAsync(Stopwatch.GetElapsedTime(began), stopping).ConfigureAwait(false);
            return null;
        }
    }

    private static Task BackOffAsync(TimeSpan lostClaim, CancellationToken stopping)
    {
        var longest = Durations.Min(MaxBackoffFactor * lostClaim, _pauseAfterError);
        return Task.Delay(Random.Shared.NextDouble() * longest, stopping);
    }

    private async Task RunInSlotAsync(JobRecord job, long claimedAt, CancellationToken stopping)
    {
        var hasSlot = _freeSlots.Wait(0, CancellationToken.None);
        Debug.Assert(hasSlot, "a claim has no more jobs than there are free slots");
        try
        {
            await new JobAttempt(worker, job).RunAsync(claimedAt, stopping).ConfigureAwait(false);
        }
        finally
        {
            _freeSlots.Release();
        }
    }

    private async Task RecoverAsync(CancellationToken stopping)
    {
        await worker
            .Store.ChangeOverdueAsync(worker.Client.Transactions, JobState.Running, Fail, stopping, Report)
            .ConfigureAwait(false);
        await Task.Delay(worker.Options.RenewalInterval, stopping).ConfigureAwait(false);

        JobRecord Fail(JobRecord job, DateTimeOffset now) =>
            job.Fail(LeaseEnded, now, worker.Options, Random.Shared.NextDouble());

        void Report(JobRecord job) => worker.LogFailure(job, new TimeoutException(LeaseEnded));
    }
}
