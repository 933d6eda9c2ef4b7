using System.Net.Http.Headers;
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
    /// <param name="cancellationToken">
    /// Cancelled after the worker's timeout, after the grace of a shutdown, or when the worker loses the job.
    /// </param>
    Task HandleAsync(TikvJob<T> job, CancellationToken cancellationToken);
}

/// <summary>One attempt of a job, which a worker has claimed. Thread-safe.</summary>
public sealed class TikvJob<T>
    where T : notnull
{
    /// <summary>The snooze for a response that names no time.</summary>
    private static readonly TimeSpan _defaultSnooze = TimeSpan.FromSeconds(10);

    private readonly Func<Func<ITransaction, Task>, TransactionOptions?, CancellationToken, Task> _complete;

    /// <summary>Creates a job that belongs to no queue, for the test of a handler.</summary>
    /// <param name="transactions">Runs the body of <see cref="CompleteAsync"/>; null if the handler has none.</param>
    public TikvJob(T value, ITransactionClient? transactions = null)
    {
        Value = value;
        _complete = transactions is null
            ? (_, _, _) => throw new InvalidOperationException("to complete this job, pass a client to its constructor")
            : transactions.RunAsync;
    }

    internal TikvJob(JobAttempt attempt, T value)
    {
        _complete = attempt.CompleteAsync;
        Value = value;
        Id = attempt.Job.Id;
        IdempotencyKey = attempt.Job.IdempotencyKey ?? Id;
        Attempt = attempt.Job.Attempts;
    }

    /// <summary>The object that was enqueued.</summary>
    public T Value { get; }

    /// <summary>The job's <see cref="JobOptions.Id"/>, which a later job may have again; or a generated one.</summary>
    public string Id { get; init; } = "test";

    /// <summary>The same in all attempts, and in no other job. Other systems can ignore repetitions by it.</summary>
    public string IdempotencyKey { get; init; } = "test";

    /// <summary>1 for the first attempt. Those that are snoozed, or that a shutdown interrupts, don't count.</summary>
    public int Attempt { get; init; } = 1;

    /// <summary>The delay that the handler has asked for with <see cref="Snooze(TimeSpan)"/>; null if none.</summary>
    public TimeSpan? SnoozedFor { get; private set; }

    /// <summary>
    /// Lets the job run again later, with the same attempt and idempotency key. That takes effect when the handler
    /// returns, unless it has completed the job.
    /// </summary>
    public void Snooze(TimeSpan delay) => SnoozedFor = QueueClock.Clamp(delay);

    /// <summary>Snoozes the job for as long as a response's <c>Retry-After</c> says, or for ten seconds.</summary>
    public void Snooze(RetryConditionHeaderValue? retryAfter) =>
        Snooze(retryAfter?.Delta ?? retryAfter?.Date - TimeProvider.System.GetUtcNow() ?? _defaultSnooze);

    /// <summary>
    /// Completes the job, in one transaction with other writes. Of all attempts, only one commits such a transaction.
    /// The job has ended in it, so it can enqueue or reschedule its own id.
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
        return _complete(body, options, cancellationToken);
    }
}

/// <summary>The worker has lost its job: the job was cancelled, or its lease has ended.</summary>
public sealed class JobLostException(string message) : TikvException(message);
