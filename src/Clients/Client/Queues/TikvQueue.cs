using System.Diagnostics;
using Microsoft.Extensions.Logging.Abstractions;
using TiKvActors.Client.Queues;
using TiKvActors.Client.Tables;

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

    private readonly JobClass _class;

    /// <summary>Declares a queue. Its first job creates the table <c>queue:NAME</c>.</summary>
    /// <param name="name">Identifies the queue in its keyspace. It cannot contain a dot.</param>
    public TikvQueue(string name)
    {
        _class = JobClass.Of<T>(TableSchema.CheckName(name));
        Store = new QueueStore(name, _class);
    }

    /// <summary>The queue's name.</summary>
    public string Name => Store.Name;

    /// <summary>
    /// The name under which the queue knows its class; by default its own, without a namespace.
    /// A program with another one can neither enqueue nor run jobs, so set the old name when you rename the class.
    /// </summary>
    public string ClassName
    {
        get => _class.Name;
        init => _class.Name = value ?? throw new ArgumentNullException(nameof(value));
    }

    internal QueueStore Store { get; }

    /// <summary>
    /// Declares how older jobs become those of the class. The program can run beside older ones, until
    /// <see cref="MigrateAsync"/> activates the migration.
    /// </summary>
    /// <param name="number">1 for the queue's first migration, and one more for each further one.</param>
    /// <exception cref="InvalidOperationException">The queue is in use already.</exception>
    public TableMigration Migration(int number) => _class.Values.AddMigration(number);

    /// <summary>
    /// Activates the migrations that this program declares. Programs without them can then neither enqueue nor run
    /// jobs, so deploy first. No job is rewritten, and one for which a migration fails becomes a dead letter.
    /// </summary>
    /// <exception cref="TableDefinitionException">The migrations don't lead to this class.</exception>
    public async Task MigrateAsync(ITransactionClient transactions, CancellationToken cancellationToken = default)
    {
        if (_class.Values.Codec.Newest == 0)
            return;
        var catalog = TableCatalog.Of(transactions);
        await Store.Table.CreateAsync(catalog, needsLines: false, cancellationToken).ConfigureAwait(false);
        await _class.ActivateAsync(catalog, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Adds a job, if the transaction commits.</summary>
    /// <returns>
    /// False if a job with this <see cref="JobOptions.Id"/> is waiting, and stays. Its next attempt will see the
    /// transaction's writes.
    /// </returns>
    /// <exception cref="InvalidRequestException">The job has more than 1 MiB, or the options are invalid.</exception>
    /// <exception cref="TableDefinitionException">The queue has another class.</exception>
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
        if (options?.Sequence is { Length: 0 or > MaxIdLength })
            throw new InvalidRequestException($"the sequence of a job must have 1 to {MaxIdLength} characters");
        if (options?.Sequence is { } sequence && JobKey.IsReserved(sequence))
            throw new InvalidRequestException("this sequence is reserved: don't begin its name with a null character");
        if (
            options is { Replace: true, Id: null }
            || (options is { Sequence: null } && options.Interval != TimeSpan.Zero)
        )
            throw new InvalidRequestException("Replace needs an Id, and an Interval needs a Sequence");
        if (options?.Interval < TimeSpan.Zero)
            throw new InvalidRequestException("the Interval of a job cannot be negative");
        var payload = transaction.Serializer.Serialize(job);
        if (payload.Length > MaxJobBytes)
            throw new InvalidRequestException(
                $"a job of queue {Name} has {payload.Length} bytes, and the limit is {MaxJobBytes}: "
                    + "store its data in a table, and enqueue the key"
            );
        var tables = TableTransaction.Of(transaction);
        // Otherwise a transaction that doesn't await this call could commit without the job.
        using var running = tables.Transaction.StartCall();
        var unique = $"{Guid.CreateVersion7():N}";
        var id = options?.Id ?? unique;
        QueueMonitor.Of(tables.Catalog).Add(Store.Table);
        var isAdded = await QueueTelemetry.SendAsync(Name, AddAsync).ConfigureAwait(false);
        if (isAdded && QueueTelemetry.CountsSent)
            tables.AfterCommit(Store.Table.RecordOf(id), () => QueueTelemetry.CountSent(Name));
        return isAdded;

        async Task<bool> AddAsync()
        {
            var needsLines = (options?.Sequence ?? options?.Series) is not null;
            var lease = await Store
                .Table.CreateAsync(tables.Catalog, needsLines, cancellationToken)
                .ConfigureAwait(false);
            var value = await _class
                .EncodeAsync(tables.Catalog, lease, job, payload, cancellationToken)
                .ConfigureAwait(false);
            var traceParent = Activity.Current is { IdFormat: ActivityIdFormat.W3C } span ? span.Id : null;
            var due = await QueueClock.DueAsync(transaction, options, cancellationToken).ConfigureAwait(false);
            var record = new JobRecord(id, due, value)
            {
                IdempotencyKey = options?.Id is null ? null : unique,
                TraceParent = traceParent,
                Replaces = options?.Replace ?? false,
                Sequence = options?.Sequence,
                Order = options?.Sequence is null
                    ? 0
                    : await QueueClock.NextOrderAsync(transaction, cancellationToken).ConfigureAwait(false),
                Series = options?.Series,
                Interval = QueueClock.Clamp(options?.Interval ?? default),
            };
            return await Store.AddAsync(transaction, record, cancellationToken).ConfigureAwait(false);
        }
    }

    /// <summary>
    /// Gives a job a new due time, and all its attempts again. That also retries a dead letter. If the job is running,
    /// it runs once more after that has ended, with a new <see cref="TikvJob{T}.IdempotencyKey"/>.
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

    /// <summary>
    /// Deletes the jobs of an id, or a dead letter. The worker of a running one loses it, and later jobs of its id or
    /// sequence wait for the end of that attempt.
    /// </summary>
    /// <returns>False if there is no such job.</returns>
    public Task<bool> CancelAsync(ITransaction transaction, string id, CancellationToken cancellationToken = default) =>
        Store.ApplyAsync(transaction, id, new JobEvent.Cancel(), cancellationToken);

    /// <summary>Reads the job of an id, or its dead letter. Returns null if there is none.</summary>
    public async Task<JobInfo<T>?> GetAsync(
        ITransactionalReader reader,
        string id,
        CancellationToken cancellationToken = default
    )
    {
        ArgumentNullException.ThrowIfNull(id);
        var job = await Store.Table.Jobs.GetAsync(reader, id, cancellationToken).ConfigureAwait(false);
        return job is null ? null : InfoOf(job, reader.Serializer);
    }

    /// <summary>Returns the jobs in a state, in the order of their times.</summary>
    public IAsyncEnumerable<JobInfo<T>> ScanAsync(
        ITransactionalReader reader,
        JobState state,
        ScanOptions? options = null,
        CancellationToken cancellationToken = default
    ) =>
        Store.Reader.ScanAsync(reader, state, options, cancellationToken).Select(job => InfoOf(job, reader.Serializer));

    /// <summary>Keeps all workers from starting jobs. Running ones go on, and new ones can be enqueued.</summary>
    public Task PauseAsync(ITransactionClient transactions, CancellationToken cancellationToken = default) =>
        new QueueControl(Store, transactions, cancellationToken).SetPausedAsync(true);

    /// <summary>Ends a pause.</summary>
    public Task ResumeAsync(ITransactionClient transactions, CancellationToken cancellationToken = default) =>
        new QueueControl(Store, transactions, cancellationToken).SetPausedAsync(false);

    /// <summary>
    /// Runs the queue's jobs in a test, one at a time and without their delays. That includes retries, and
    /// the jobs that the handler enqueues. Failures end in dead letters, as with a worker's default options.
    /// </summary>
    /// <param name="limit">
    /// The number of attempts after which it stops, because a job may repeat itself for ever.
    /// </param>
    /// <returns>The number of attempts.</returns>
    public async Task<int> RunAllAsync(
        ITransactionClient transactions,
        IJobHandler<T> handler,
        int limit = 1000,
        CancellationToken cancellationToken = default
    )
    {
        ArgumentNullException.ThrowIfNull(handler);
        var options = new TikvWorkerOptions { ShutdownGrace = TimeSpan.Zero };
        var worker = new WorkerContext(transactions, Store, options, HandleAsync, NullLogger.Instance);
        var attempts = 0;
        while (attempts < limit)
        {
            await Store.Keys.AdmitArrivalsAsync(transactions, cancellationToken).ConfigureAwait(false);
            var claimedAt = worker.Time.GetTimestamp();
            var claiming = new JobClaim(Store.Table, options.LeaseDuration, cancellationToken) { IgnoresTime = true };
            var claim = await claiming.RunAsync(transactions, () => 1).ConfigureAwait(false);
            if (claim is not { UntilNext: { } pause, IsPaused: false })
                break;
            await Task.Delay(pause, worker.Time, cancellationToken).ConfigureAwait(false);
            foreach (var job in claim.Jobs)
                await new JobAttempt(worker, job).RunAsync(claimedAt, cancellationToken).ConfigureAwait(false);
            attempts += claim.Jobs.Count;
        }

        return attempts;

        async Task<TimeSpan?> HandleAsync(JobAttempt attempt, CancellationToken cancellation)
        {
            var job = new TikvJob<T>(attempt, Read(attempt.Job, transactions.Serializer));
            await handler.HandleAsync(job, cancellation).ConfigureAwait(false);
            return job.SnoozedFor;
        }
    }

    /// <summary>Counts the jobs in the stores, in one snapshot. The time grows with their number.</summary>
    /// <param name="limit">The number at which each count stops; null for none.</param>
    public Task<QueueStatus> GetStatusAsync(
        ITransactionClient transactions,
        int? limit = null,
        CancellationToken cancellationToken = default
    ) => Store.Reader.GetStatusAsync(transactions, limit, cancellationToken);

    /// <summary>Returns the jobs that have used up their attempts, in the order of their last failures.</summary>
    public IAsyncEnumerable<DeadLetter> ScanDeadLettersAsync(
        ITransactionalReader reader,
        ScanOptions? options = null,
        CancellationToken cancellationToken = default
    ) => Store.Reader.ScanDeadLettersAsync(reader, options, cancellationToken);

    /// <summary>Makes all dead letters due now, with all their attempts. It uses small transactions.</summary>
    /// <returns>
    /// Their number. A job that fails again during the call is not retried twice. One whose id has a waiting job stays.
    /// </returns>
    public Task<long> RetryDeadLettersAsync(
        ITransactionClient transactions,
        CancellationToken cancellationToken = default
    ) => new QueueControl(Store, transactions, cancellationToken).RetryAsync(id: null);

    /// <summary>Deletes all dead letters, in small transactions.</summary>
    /// <returns>Their number. Those that appear during the call remain.</returns>
    public Task<long> DiscardDeadLettersAsync(
        ITransactionClient transactions,
        CancellationToken cancellationToken = default
    ) => new QueueControl(Store, transactions, cancellationToken).DiscardAsync(id: null);

    /// <inheritdoc cref="JobClass.Read"/>
    internal T Read(JobRecord job, ITikvSerializer serializer) => _class.Read<T>(job, serializer);

    private JobInfo<T> InfoOf(JobRecord job, ITikvSerializer serializer) => new(job, own => Read(own, serializer));

    private async Task<bool> RescheduleAsync(
        ITransaction transaction,
        string id,
        JobOptions time,
        CancellationToken cancellation
    )
    {
        using var running = TableTransaction.Of(transaction).Transaction.StartCall();
        var due = await QueueClock.DueAsync(transaction, time, cancellation).ConfigureAwait(false);
        return await Store
            .ApplyAsync(transaction, id, now => new JobEvent.Reschedule(due, now), cancellation)
            .ConfigureAwait(false);
    }
}
