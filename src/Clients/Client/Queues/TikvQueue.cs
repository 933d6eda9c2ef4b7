using System.Diagnostics;
using TiKvActors.Client.Queues;

namespace TiKvActors.Client;

/// <summary>
/// Stores jobs of one type until a worker has completed them (<see cref="TikvQueueServices.AddTikvWorker"/>). They
/// change in the caller's transaction, together with its data. The object is only a declaration, and works with any
/// client. Thread-safe.
/// </summary>
/// <typeparam name="T">The class of the jobs. The client's serializer stores it.</typeparam>
public sealed class TikvQueue<T>
    where T : notnull
{
    private const int MaxIdLength = 512;

    /// <summary>A claim rewrites several jobs in one transaction, which must never be too large.</summary>
    private const int MaxJobBytes = 1 << 20;

    /// <summary>Declares a queue. Its first job creates the table <c>queue:NAME</c>.</summary>
    /// <param name="name">Identifies the queue in its keyspace. It cannot contain a dot.</param>
    public TikvQueue(string name) => Store = new QueueStore(name);

    /// <summary>The queue's name.</summary>
    public string Name => Store.Name;

    internal QueueStore Store { get; }

    /// <summary>Adds a job, if the transaction commits.</summary>
    /// <returns>
    /// False if a job with this <see cref="JobOptions.Id"/> is waiting, running or a dead letter. It stays as it is.
    /// Only a waiting one is certain to see the transaction's writes; reschedule it if you depend on that.
    /// </returns>
    /// <exception cref="InvalidRequestException">The job has more than 1 MiB, or the options are invalid.</exception>
    public async Task<bool> EnqueueAsync(
        ITransaction transaction,
        T job,
        JobOptions? options = null,
        CancellationToken cancellationToken = default
    )
    {
        ArgumentNullException.ThrowIfNull(transaction);
        ArgumentNullException.ThrowIfNull(job);
        if (options?.Id is { Length: 0 or > MaxIdLength })
            throw new InvalidRequestException($"the id of a job must have 1 to {MaxIdLength} characters");
        var payload = transaction.Serializer.Serialize(job);
        if (payload.Length > MaxJobBytes)
            throw new InvalidRequestException(
                $"a job of queue {Name} has {payload.Length} bytes, and the limit is {MaxJobBytes}: "
                    + "store its data in a table, and enqueue the key"
            );
        return await QueueTelemetry.SendAsync(Name, AddAsync).ConfigureAwait(false);

        async Task<bool> AddAsync()
        {
            var traceParent = Activity.Current is { IdFormat: ActivityIdFormat.W3C } span ? span.Id : null;
            var due = await QueueClock.DueAsync(transaction, options, cancellationToken).ConfigureAwait(false);
            var unique = $"{Guid.CreateVersion7():N}";
            var record = new JobRecord(options?.Id ?? unique, due, payload)
            {
                IdempotencyKey = options?.Id is null ? null : unique,
                TraceParent = traceParent,
            };
            return await Store.AddAsync(transaction, record, cancellationToken).ConfigureAwait(false);
        }
    }

    /// <summary>
    /// Gives a job a new due time, and all its attempts again. That also retries a dead letter. If the job is running,
    /// its worker loses it, and it gets a new <see cref="TikvJob{T}.IdempotencyKey"/>.
    /// </summary>
    /// <param name="delay">From now on, by the cluster's clock.</param>
    /// <returns>False if there is no such job.</returns>
    public Task<bool> RescheduleAsync(
        ITransaction transaction,
        string id,
        TimeSpan delay,
        CancellationToken cancellationToken = default
    ) => RescheduleAsync(transaction, id, new JobOptions { Delay = delay }, cancellationToken);

    /// <summary>Reschedules a job to a time of the cluster's clock.</summary>
    /// <returns>False if there is no such job.</returns>
    public Task<bool> RescheduleAsync(
        ITransaction transaction,
        string id,
        DateTimeOffset at,
        CancellationToken cancellationToken = default
    ) => RescheduleAsync(transaction, id, new JobOptions { At = at }, cancellationToken);

    /// <summary>Deletes a job or a dead letter. If the job is running, its worker loses it.</summary>
    /// <returns>False if there is no such job.</returns>
    public Task<bool> CancelAsync(ITransaction transaction, string id, CancellationToken cancellationToken = default) =>
        Store.ChangeAsync(transaction, id, _ => null, cancellationToken);

    /// <summary>Counts the jobs in the stores, in one snapshot. The time grows with their number.</summary>
    /// <param name="limit">The number at which each count stops; null for none.</param>
    public Task<QueueStatus> GetStatusAsync(
        ITransactionClient transactions,
        int? limit = null,
        CancellationToken cancellationToken = default
    ) => Store.GetStatusAsync(transactions, limit, cancellationToken);

    /// <summary>Returns the jobs that have used up their attempts, in the order of their last failures.</summary>
    public IAsyncEnumerable<DeadLetter> ScanDeadLettersAsync(
        ITransactionalReader reader,
        ScanOptions? options = null,
        CancellationToken cancellationToken = default
    ) => Store.ScanDeadLettersAsync(reader, options, cancellationToken);

    /// <summary>Makes all dead letters due now, with all their attempts. It uses small transactions.</summary>
    /// <returns>Their number. A job that fails again during the call is not retried twice.</returns>
    public Task<long> RetryDeadLettersAsync(
        ITransactionClient transactions,
        CancellationToken cancellationToken = default
    ) => Store.ChangeOverdueAsync(transactions, JobState.Dead, (job, now) => job.Reschedule(now), cancellationToken);

    /// <summary>Deletes all dead letters, in small transactions.</summary>
    /// <returns>Their number. Those that appear during the call remain.</returns>
    public Task<long> DiscardDeadLettersAsync(
        ITransactionClient transactions,
        CancellationToken cancellationToken = default
    ) => Store.ChangeOverdueAsync(transactions, JobState.Dead, (_, _) => null, cancellationToken);

    private async Task<bool> RescheduleAsync(
        ITransaction transaction,
        string id,
        JobOptions time,
        CancellationToken cancellation
    )
    {
        var due = await QueueClock.DueAsync(transaction, time, cancellation).ConfigureAwait(false);
        return await Store.ChangeAsync(transaction, id, job => job.Reschedule(due), cancellation).ConfigureAwait(false);
    }
}

/// <summary>The options of one job. By default it is due at once, and has a new id.</summary>
public sealed record JobOptions
{
    /// <summary>
    /// Names the job, so that it is enqueued only once, and can be rescheduled or cancelled. The id is free again once
    /// the job is completed or cancelled. Up to 512 characters.
    /// </summary>
    public string? Id { get; init; }

    /// <summary>How long after the call the job is due, by the cluster's clock.</summary>
    public TimeSpan? Delay { get; init; }

    /// <summary>When the job is due, by the cluster's clock. It excludes <see cref="Delay"/>.</summary>
    public DateTimeOffset? At { get; init; }
}

/// <summary>The numbers of a queue's jobs.</summary>
/// <param name="Backlog">The jobs that are due, and wait for a worker.</param>
/// <param name="OldestDue">How long the first of those has been due; null if there is none.</param>
/// <param name="Scheduled">The jobs that are due later, including those that wait for a retry.</param>
/// <param name="Running">The jobs that workers have claimed.</param>
/// <param name="DeadLetters">The jobs that have used up their attempts.</param>
public sealed record QueueStatus(long Backlog, TimeSpan? OldestDue, long Scheduled, long Running, long DeadLetters);

/// <summary>A job that has used up its attempts.</summary>
/// <param name="Id">Names it for a rescheduling or a cancellation.</param>
/// <param name="Attempts">How often it has failed.</param>
/// <param name="Error">The last failure, with its stack trace. Cut after 4,000 characters.</param>
/// <param name="Value">The job as it is stored, because its class may no longer read it.</param>
public sealed record DeadLetter(string Id, int Attempts, string Error, TikvBytes Value);
