namespace TiKvActors.Client.Queues;

/// <summary>Renews the claim of one attempt, until a step ends it.</summary>
internal sealed class JobLease(WorkerContext worker, JobRecord job)
{
    /// <summary>Taken by the step that ends the claim.</summary>
    private readonly SemaphoreSlim _releasing = new(1);

    private volatile bool _isRenewed;

    /// <summary>True once the job is completed or snoozed, so that it needs no lease.</summary>
    public bool IsReleased { get; private set; }

    /// <summary>Runs the step that ends the claim.</summary>
    /// <exception cref="InvalidOperationException">An earlier step has ended it.</exception>
    public async Task ReleaseAsync(Func<Task> step, CancellationToken cancellation)
    {
        await _releasing.WaitAsync(cancellation).ConfigureAwait(false);
        try
        {
            if (IsReleased)
                throw new InvalidOperationException($"job {job.Id} of queue {worker.Store.Name} is completed already");
            await step().ConfigureAwait(false);
            IsReleased = true;
        }
        finally
        {
            _releasing.Release();
        }
    }

    /// <summary>
    /// Renews the lease until the token is cancelled. Returns earlier only if the worker has lost it.
    /// </summary>
    /// <param name="claimedAt">The worker's time before the claim began.</param>
    public async Task KeepAsync(long claimedAt, CancellationToken ended)
    {
        var options = worker.Options;
        var renewedAt = claimedAt;
        for (var triedAt = claimedAt; ; )
        {
            var pause = IsReleased ? Timeout.InfiniteTimeSpan : worker.RestOf(options.RenewalInterval, triedAt);
            await Task.Delay(pause, worker.Time, ended).ConfigureAwait(false);
            triedAt = worker.Time.GetTimestamp();
            var renewal = RenewAsync(ended);
            await ((Task)renewal)
                .WaitAsync(worker.RestOf(options.LeaseDuration, renewedAt), worker.Time, ended)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            var isHeld = renewal.IsCompleted ? await renewal.ConfigureAwait(false) : null;
            if (isHeld == true)
                renewedAt = triedAt;
            else if (!IsReleased && (isHeld == false || worker.Time.GetElapsedTime(renewedAt) >= options.LeaseDuration))
                return;
        }
    }

    /// <summary>Deletes what the renewals have left.</summary>
    public Task CleanUpAsync()
    {
        return _isRenewed
            ? worker.TryAsync($"end the lease of job {job.Id}", EndAsync, CancellationToken.None)
            : Task.CompletedTask;

        async Task<bool> EndAsync(CancellationToken cancellation)
        {
            await worker
                .Transactions.RunAsync(
                    transaction => worker.Store.Leases.EndAsync(transaction, job, cancellation),
                    TransactionOptions.Internal,
                    cancellation
                )
                .ConfigureAwait(false);
            return false;
        }
    }

    /// <returns>Whether the worker still has the job; null if that is unknown.</returns>
    private async Task<bool?> RenewAsync(CancellationToken ended)
    {
        _isRenewed = true;
        var lease = worker.Options.LeaseDuration;
        var isHeld = await worker
            .TryAsync(
                $"renew the lease of job {job.Id}",
                token => worker.Store.Leases.RenewAsync(worker.Transactions, job, lease, token),
                ended
            )
            .ConfigureAwait(false);
        // The completion may have deleted the job.
        return isHeld == false && _releasing.CurrentCount == 0 ? null : isHeld;
    }
}
