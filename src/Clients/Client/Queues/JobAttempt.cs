using System.Runtime.ExceptionServices;
using TiKvActors.Protocol.Common;

namespace TiKvActors.Client.Queues;

/// <summary>Runs the handler of a claimed job, and stores the outcome.</summary>
internal sealed class JobAttempt(WorkerContext worker, JobRecord job)
{
    /// <summary>How long a handler may take to end after its token is cancelled.</summary>
    private static readonly TimeSpan _cancellationGrace = TimeSpan.FromSeconds(5);

    private readonly JobLease _lease = new(worker, job);

    // Neither has a timer, and an abandoned handler may still use them, so they are not disposed of.
    private readonly CancellationTokenSource _interrupted = new();
    private readonly CancellationTokenSource _abandoned = new();

    private readonly TaskCompletionSource _returned = new();
    private volatile ExceptionDispatchInfo? _completionFailure;

    private enum Interruption
    {
        None,
        Timeout,
        Shutdown,
        LostLease,
    }

    public JobRecord Job => job;

    /// <summary>The handler, which runs on after <see cref="RunAsync"/> if it has ignored its token.</summary>
    public Task Handling { get; private set; } = Task.CompletedTask;

    /// <summary>Completes if the handler returns, and leaves it to the attempt to end the job.</summary>
    public Task Returned => _returned.Task;

    private string Queue => worker.Store.Name;

    /// <param name="claimedAt">The worker's time before the claim began.</param>
    public async Task RunAsync(long claimedAt, CancellationToken stopping)
    {
        if (stopping.IsCancellationRequested)
        {
            await HandBackAsync(_ => job.Due).ConfigureAwait(false);
            return;
        }

        Handling = Task.Run(() => QueueTelemetry.ProcessAsync(Queue, job, HandleAsync), CancellationToken.None);
        // Most jobs end before they need anything else.
        var quiet = worker.RestOf(Durations.Min(worker.Options.RenewalInterval, worker.Options.Timeout), claimedAt);
        await Handling.WaitAsync(quiet, worker.Time, stopping).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        var interruption = Handling.IsCompleted
            ? Interruption.None
            : await SuperviseAsync(claimedAt, stopping).ConfigureAwait(false);
        await StoreOutcomeAsync(interruption).ConfigureAwait(false);
        await _lease.CleanUpAsync().ConfigureAwait(false);
    }

    /// <inheritdoc cref="TikvJob{T}.CompleteAsync"/>
    public async Task CompleteAsync(
        Func<ITransaction, Task> body,
        TransactionOptions? options,
        CancellationToken cancellation
    )
    {
        // The transaction of a handler that hangs must not keep the job locked.
        using var linked = CancellationTokenSource.CreateLinkedTokenSource(cancellation, _abandoned.Token);
        try
        {
            await _lease.ReleaseAsync(CommitAsync, linked.Token).ConfigureAwait(false);
        }
        catch (Exception e)
        {
            _completionFailure = ExceptionDispatchInfo.Capture(e);
            throw;
        }

        async Task CommitAsync()
        {
            var last = await worker
                .Transactions.RunAsync(DeleteAndWriteAsync, options, linked.Token)
                .ConfigureAwait(false);
            if (last.CommitTimestamp is null)
                throw new InvalidOperationException($"the completion of job {job.Id} of queue {Queue} was rolled back");
        }

        async Task<ITransaction> DeleteAndWriteAsync(ITransaction transaction)
        {
            var completion = new JobEvent.Complete(job.Claim);
            if (!await worker.Store.ApplyAsync(transaction, job.Id, completion, linked.Token).ConfigureAwait(false))
                throw Lost();
            await body(transaction).ConfigureAwait(false);
            return transaction;
        }
    }

    private JobLostException Lost() =>
        new($"the worker has lost job {job.Id} of queue {Queue}: it was cancelled, or its lease has ended");

    private async Task HandleAsync()
    {
        var snooze = await worker.Handle(this, _interrupted.Token).ConfigureAwait(false);
        if (_lease.IsReleased)
            return;
        // A handler that has caught one of these has not done its work.
        _completionFailure?.Throw();
        if (snooze is null)
            _interrupted.Token.ThrowIfCancellationRequested();
        _returned.SetResult();
        await _lease.ReleaseAsync(() => EndAsync(snooze), _abandoned.Token).ConfigureAwait(false);
    }

    /// <summary>Completes or snoozes the job of a handler that has returned.</summary>
    private async Task EndAsync(TimeSpan? snooze)
    {
        if (snooze is null && await worker.Completer.TryCompleteAsync(job).ConfigureAwait(false))
            return;
        var ending = worker.Store.EndAsync(
            worker.Transactions,
            job,
            now =>
                snooze is { } delay ? new JobEvent.HandBack(job.Claim, now + delay) : new JobEvent.Complete(job.Claim),
            _abandoned.Token
        );
        if (!await ending.ConfigureAwait(false))
            throw Lost();
    }

    /// <summary>Keeps the lease until the handler has ended, or has ignored a cancellation.</summary>
    private async Task<Interruption> SuperviseAsync(long claimedAt, CancellationToken stopping)
    {
        using var ended = new CancellationTokenSource();
        using var shutdown = new CancellationTokenSource(Timeout.InfiniteTimeSpan, worker.Time);
        await using var registration = stopping
            .Register(() => shutdown.CancelAfter(worker.Options.ShutdownGrace))
            .ConfigureAwait(false);
        var lost = _lease.KeepAsync(claimedAt, ended.Token);
        var rest = worker.RestOf(worker.Options.Timeout, claimedAt);
        await ((Task)Task.WhenAny(Handling, lost))
            .WaitAsync(rest, worker.Time, shutdown.Token)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        var interruption =
            Handling.IsCompleted ? Interruption.None
            : lost.IsCompleted ? Interruption.LostLease
            : shutdown.IsCancellationRequested ? Interruption.Shutdown
            : Interruption.Timeout;
        if (interruption != Interruption.None)
        {
            // The handler's callbacks may hang too.
            _ = _interrupted.CancelAsync();
            await Handling
                .WaitAsync(_cancellationGrace, worker.Time, CancellationToken.None)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        await ended.CancelAsync().ConfigureAwait(false);
        await lost.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return interruption;
    }

    private async Task StoreOutcomeAsync(Interruption interruption)
    {
        if (!Handling.IsCompleted)
        {
            _ = _abandoned.CancelAsync();
            worker.Log.Abandoned(job.Id, Queue);
            var cause =
                interruption == Interruption.Timeout ? "its timeout"
                : interruption == Interruption.Shutdown ? "a shutdown"
                : "the end of its lease";
            if (!_lease.IsReleased)
                await FailAsync(new TimeoutException($"the handler has ignored its token after {cause}"))
                    .ConfigureAwait(false);
            return;
        }

        try
        {
            await Handling.ConfigureAwait(false);
        }
        catch (Exception e) when (_lease.IsReleased)
        {
            worker.Log.FailedAfterCompletion(job.Id, Queue, e);
        }
        catch (Exception) when (interruption == Interruption.Shutdown)
        {
            // Other jobs get their turns first, in case this one always hangs.
            await HandBackAsync(now => now).ConfigureAwait(false);
        }
        catch (Exception e)
        {
            var message = $"the attempt has taken longer than the worker's Timeout of {worker.Options.Timeout}";
            await FailAsync(interruption == Interruption.Timeout ? new TimeoutException(message, e) : e)
                .ConfigureAwait(false);
        }
    }

    private Task<bool?> HandBackAsync(Func<DateTimeOffset, DateTimeOffset> due) =>
        TryEndAsync("hand back", now => new JobEvent.HandBack(job.Claim, due(now)));

    private async Task FailAsync(Exception failure)
    {
        var isHeld = await TryEndAsync("record the failure of", now => worker.FailureOf(job, $"{failure}", now))
            .ConfigureAwait(false);
        if (isHeld == false)
            worker.Log.JobLost(job.Id, Queue);
        else
            worker.LogFailure(job, failure);
    }

    private Task<bool?> TryEndAsync(string step, Func<DateTimeOffset, JobEvent.Claimed> happening) =>
        worker.TryAsync(
            $"{step} job {job.Id}",
            token => worker.Store.EndAsync(worker.Transactions, job, happening, token),
            CancellationToken.None
        );
}
