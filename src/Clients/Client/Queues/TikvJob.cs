using TiKvActors.Client.Queues;

namespace TiKvActors.Client;

/// <summary>Does the work of a queue's jobs. Each attempt gets an instance from a new scope of services.</summary>
public interface IJobHandler<T>
    where T : notnull
{
    /// <summary>
    /// Runs one attempt. If it returns before its token is cancelled, the job is completed. If it throws, the job is
    /// retried later. The same job may run again, even at the same time, so only the writes in
    /// <see cref="TikvJob{T}.CompleteAsync"/> happen exactly once.
    /// </summary>
    /// <param name="cancellationToken">Cancelled when the application stops, or the worker loses the job.</param>
    Task HandleAsync(TikvJob<T> job, CancellationToken cancellationToken);
}

/// <summary>One attempt of a job, which a worker has claimed. Thread-safe.</summary>
public sealed class TikvJob<T>
    where T : notnull
{
    private readonly JobAttempt _attempt;

    internal TikvJob(JobAttempt attempt, T value)
    {
        _attempt = attempt;
        Value = value;
    }

    /// <summary>The object that was enqueued.</summary>
    public T Value { get; }

    /// <summary>The job's <see cref="JobOptions.Id"/>, which a later job may have again; or a generated one.</summary>
    public string Id => _attempt.Job.Id;

    /// <summary>The same in all attempts, and in no other job. Other systems can ignore repetitions by it.</summary>
    public string IdempotencyKey => _attempt.Job.IdempotencyKey ?? Id;

    /// <summary>1 for the first attempt. Those that a shutdown has interrupted don't count.</summary>
    public int Attempt => _attempt.Job.Attempts;

    /// <summary>
    /// Completes the job, in one transaction with other writes. Of all attempts, only one commits such a transaction.
    /// The job's id is free in it, so it can enqueue a successor. Do slow work first: renewals of the lease wait for
    /// the first run of <paramref name="body"/>.
    /// </summary>
    /// <param name="body">Runs as in <see cref="ITransactionClient.RunAsync"/>, so again after a conflict.</param>
    /// <exception cref="JobLostException">The worker no longer has the job. Nothing was written.</exception>
    /// <exception cref="InvalidOperationException">The job is completed already, or the body rolled back.</exception>
    /// <exception cref="CommitUndeterminedException">The job runs again unless this has committed.</exception>
    public Task CompleteAsync(
        Func<ITransaction, Task> body,
        TransactionOptions? options = null,
        CancellationToken cancellationToken = default
    )
    {
        ArgumentNullException.ThrowIfNull(body);
        return _attempt.CompleteAsync(body, options, cancellationToken);
    }
}

/// <summary>The worker has lost its job: the job was cancelled or rescheduled, or its lease has ended.</summary>
public sealed class JobLostException(string message) : TikvException(message);
