using System.Diagnostics;
using System.Runtime.ExceptionServices;
using Microsoft.Extensions.Logging;
using TiKvActors.Protocol.Common;

namespace TiKvActors.Client.Queues;

/// <summary>What the attempts of one worker share.</summary>
/// <param name="Handle">Deserializes the job, and calls the application's handler.</param>
internal sealed record WorkerContext(
    ITikvClient Client,
    QueueStore Store,
    TikvWorkerOptions Options,
    Func<JobAttempt, CancellationToken, Task> Handle,
    ILogger Log
)
{
    /// <param name="job">The job as it was while it ran.</param>
    public void LogFailure(JobRecord job, Exception failure)
    {
        if (job.Attempts < Options.MaxAttempts)
            Log.AttemptFailed(job.Id, Store.Name, job.Attempts, failure);
        else
            Log.DeadLetter(job.Id, Store.Name, job.Attempts, failure);
    }
}

/// <summary>Runs the handler of a claimed job, renews its lease meanwhile, and stores the outcome.</summary>
internal sealed class JobAttempt(WorkerContext worker, JobRecord job)
{
    /// <summary>How long a shutdown waits for a cancelled handler, which may be nearly done.</summary>
    private static readonly TimeSpan _shutdownGrace = TimeSpan.FromSeconds(5);

    /// <summary>Keeps a renewal from conflicting with the first run of the completion.</summary>
    private readonly SemaphoreSlim _writing = new(1);

    /// <summary>The transaction of that run; null unless a completion has begun one, and is still running.</summary>
    private volatile ITransaction? _firstRun;
    private volatile bool _isCompleted;
    private volatile ExceptionDispatchInfo? _completionFailure;
    private bool _isLost;

    public JobRecord Job => job;

    private string Queue => worker.Store.Name;

    /// <param name="claimedAt">The <see cref="Stopwatch"/>'s time before the claim began.</param>
    public async Task RunAsync(long claimedAt, CancellationToken stopping)
    {
        using var cancellation = CancellationTokenSource.CreateLinkedTokenSource(stopping);
        CancelAtLeaseEnd(cancellation, claimedAt);
        var token = cancellation.Token;
        var handling = Task.Run(() => QueueTelemetry.ProcessAsync(Queue, job, () => HandleAsync(token)), stopping);
        var renewedAt = claimedAt;
        while (
            !await EndsAsync(handling, RestOf(worker.Options.RenewalInterval, renewedAt), stopping)
                .ConfigureAwait(false)
        )
        {
            if (stopping.IsCancellationRequested)
                break;
            renewedAt = Stopwatch.GetTimestamp();
            await RenewAsync(cancellation, stopping).ConfigureAwait(false);
        }

        try
        {
            await handling.WaitAsync(_shutdownGrace, CancellationToken.None).ConfigureAwait(false);
        }
        catch (Exception e) when (_isCompleted)
        {
            worker.Log.FailedAfterCompletion(job.Id, Queue, e);
        }
        catch (Exception) when (stopping.IsCancellationRequested)
        {
            await TryChangeAsync("hand back", (stored, _) => stored.HandBack(), CancellationToken.None)
                .ConfigureAwait(false);
        }
        catch (Exception e)
        {
            await FailAsync(e).ConfigureAwait(false);
        }
    }

    /// <inheritdoc cref="TikvJob{T}.CompleteAsync"/>
    public async Task CompleteAsync(
        Func<ITransaction, Task> body,
        TransactionOptions? options,
        CancellationToken cancellation
    )
    {
        await _writing.WaitAsync(cancellation).ConfigureAwait(false);
        try
        {
            if (_isCompleted)
                throw new InvalidOperationException($"job {job.Id} of queue {Queue} is completed already");
            var last = await worker
                .Client.Transactions.RunAsync(DeleteAndWriteAsync, options, cancellation)
                .ConfigureAwait(false);
            if (last.CommitTimestamp is null)
                throw new InvalidOperationException($"the completion of job {job.Id} of queue {Queue} was rolled back");
            _isCompleted = true;
        }
        catch (Exception e)
        {
            _completionFailure = ExceptionDispatchInfo.Capture(e);
            throw;
        }
        finally
        {
            _firstRun = null;
            _writing.Release();
        }

        async Task<ITransaction> DeleteAndWriteAsync(ITransaction transaction)
        {
            _firstRun ??= transaction;
            var deletion = worker.Store.ChangeAsync(transaction, job.Id, _ => null, cancellation, job.Claim);
            if (!await deletion.ConfigureAwait(false))
                throw new JobLostException(
                    $"the worker has lost job {job.Id} of queue {Queue}: "
                        + "it was cancelled or rescheduled, or its lease has ended"
                );
            await body(transaction).ConfigureAwait(false);
            return transaction;
        }
    }

    private static TimeSpan RestOf(TimeSpan time, long since) =>
        Durations.Remaining(time, Stopwatch.GetElapsedTime(since));

    private static async Task<bool> EndsAsync(Task task, TimeSpan timeout, CancellationToken cancellation)
    {
        await task.WaitAsync(timeout, cancellation).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return task.IsCompleted;
    }

    private async Task HandleAsync(CancellationToken cancellation)
    {
        await worker.Handle(this, cancellation).ConfigureAwait(false);
        if (_isCompleted)
            return;
        // A handler that has caught one of these has not done its work.
        _completionFailure?.Throw();
        cancellation.ThrowIfCancellationRequested();
        await CompleteAsync(_ => Task.CompletedTask, TransactionOptions.Internal, CancellationToken.None)
            .ConfigureAwait(false);
    }

    private void CancelAtLeaseEnd(CancellationTokenSource cancellation, long requestedAt) =>
        cancellation.CancelAfter(RestOf(worker.Options.LeaseDuration, requestedAt));

    private async Task RenewAsync(CancellationTokenSource cancellation, CancellationToken stopping)
    {
        if (_isLost)
            return;
        // Retries may outlast the lease, so they don't hold up a renewal. It costs them at most one more run.
        var isAlone = _writing.Wait(0, CancellationToken.None);
        if (!isAlone && _firstRun is not { IsOpen: false })
            return;
        try
        {
            if (_isCompleted)
            {
                cancellation.CancelAfter(Timeout.InfiniteTimeSpan);
                return;
            }

            var requestedAt = Stopwatch.GetTimestamp();
            var isHeld = await TryChangeAsync("renew the lease of", Extend, stopping).ConfigureAwait(false);
            // Otherwise the completion may have deleted the job.
            _isLost = isHeld == false && isAlone;
            if (_isLost)
                cancellation.CancelAfter(TimeSpan.Zero);
            else if (isHeld == true)
                CancelAtLeaseEnd(cancellation, requestedAt);
        }
        finally
        {
            if (isAlone)
                _writing.Release();
        }

        JobRecord Extend(JobRecord stored, DateTimeOffset now) =>
            stored with
            {
                LeaseEnd = now + worker.Options.LeaseDuration,
            };
    }

    private async Task FailAsync(Exception failure)
    {
        var isHeld = await TryChangeAsync("record the failure of", Fail, CancellationToken.None).ConfigureAwait(false);
        if (isHeld == false)
            worker.Log.JobLost(job.Id, Queue);
        else
            worker.LogFailure(job, failure);

        JobRecord Fail(JobRecord stored, DateTimeOffset now) =>
            stored.Fail($"{failure}", now, worker.Options, Random.Shared.NextDouble());
    }

    /// <returns>
    /// Whether the worker still had the job. Null if the call has failed: the lease then ends by itself.
    /// </returns>
    private async Task<bool?> TryChangeAsync(
        string step,
        Func<JobRecord, DateTimeOffset, JobRecord> change,
        CancellationToken cancellation
    )
    {
        try
        {
            return await worker
                .Store.ChangeClaimedAsync(worker.Client.Transactions, job, change, cancellation)
                .ConfigureAwait(false);
        }
        catch (Exception e)
        {
            if (!cancellation.IsCancellationRequested)
                worker.Log.StepFailed($"{step} job {job.Id}", Queue, e.Message);
            return null;
        }
    }
}
