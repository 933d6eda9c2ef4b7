using TiKvActors.Client.Tables;
using TiKvActors.Protocol;

namespace TiKvActors.Client.Queues;

/// <summary>
/// Applies events to the jobs of one queue. Each change of a job writes its record, so any two of them conflict. See
/// docs/internals/queues.md. Thread-safe.
/// </summary>
internal sealed class QueueStore
{
    private readonly JobSequences _sequences;

    /// <param name="jobClass">Null for a tool, which neither enqueues nor runs jobs.</param>
    public QueueStore(string name, JobClass? jobClass = null)
    {
        Table = new QueueTable(TableSchema.CheckName(name), jobClass);
        _sequences = new JobSequences(Table);
    }

    public static TransactionOptions Pessimistic { get; } = TransactionOptions.Internal with { Pessimistic = true };

    public string Name => Table.Name;

    public QueueTable Table { get; }

    public QueueReader Reader => new(Table);

    public static bool IsName(string name) => !string.IsNullOrWhiteSpace(name) && !name.Contains('.');

    /// <returns>False if a job with its id is waiting, and stays.</returns>
    public async Task<bool> AddAsync(ITransaction transaction, JobRecord job, CancellationToken cancellation)
    {
        if (job.IdempotencyKey is not null)
            return await ApplyAsync(transaction, job.Id, new JobEvent.Enqueue(job), cancellation).ConfigureAwait(false);
        // A generated id needs no read.
        if (job.NeedsFormat2)
            await Table.OpenAsync(transaction, needsFormat2: true, cancellation).ConfigureAwait(false);
        await Table.Jobs.InsertAsync(transaction, job, cancellation).ConfigureAwait(false);
        return true;
    }

    /// <returns>False if the event has no effect.</returns>
    public Task<bool> ApplyAsync(
        ITransaction transaction,
        string id,
        JobEvent happening,
        CancellationToken cancellation
    ) => ApplyAsync(transaction, id, () => happening, cancellation);

    /// <summary>Applies an event of an attempt, in a transaction of its own.</summary>
    /// <param name="happening">Gets the present for due times.</param>
    /// <returns>False if the worker no longer has the job.</returns>
    public Task<bool> ApplyAsync(
        ITransactionClient transactions,
        string id,
        Func<DateTimeOffset, JobEvent.Claimed> happening,
        CancellationToken cancellation
    ) =>
        transactions.RunAsync(
            transaction =>
                ApplyAsync(
                    transaction,
                    id,
                    () => happening(QueueClock.Now(transaction, transaction.ReadTimestamp)),
                    cancellation
                ),
            TransactionOptions.Internal,
            cancellation
        );

    /// <returns>False if the worker no longer has the job.</returns>
    public Task<bool> RenewAsync(
        ITransactionClient transactions,
        JobRecord job,
        TimeSpan lease,
        CancellationToken cancellation
    ) =>
        transactions.RunAsync(
            transaction =>
                ApplyAsync(
                    transaction,
                    job.Id,
                    () => new JobEvent.Renew(job.Claim, TimestampLayout.TimeOf(transaction.ReadTimestamp) + lease),
                    cancellation
                ),
            TransactionOptions.Internal,
            cancellation
        );

    /// <returns>False if there is no such job.</returns>
    public Task<bool> RescheduleAsync(
        ITransaction transaction,
        string id,
        DateTimeOffset due,
        CancellationToken cancellation
    ) => ApplyAsync(transaction, id, () => new JobEvent.Reschedule(due, transaction.ReadTimestamp), cancellation);

    /// <summary>
    /// Extends a lease without writing the job, because its completion is running and would conflict with that.
    /// </summary>
    /// <param name="lease">Null deletes the extension.</param>
    /// <returns>False if the worker no longer has the job.</returns>
    public Task<bool> ExtendAsync(
        ITransactionClient transactions,
        JobRecord job,
        TimeSpan? lease,
        CancellationToken cancellation
    ) =>
        transactions.RunAsync(
            async transaction =>
            {
                var stored = await Table.Jobs.GetAsync(transaction, job.Id, cancellation).ConfigureAwait(false);
                if (lease is null || stored?.Claim != job.Claim)
                {
                    await transaction.DeleteAsync(ExtensionOf(job), cancellation).ConfigureAwait(false);
                    return false;
                }

                var end = TimestampLayout.TimeOf(transaction.ReadTimestamp) + lease.Value;
                await Table.OpenAsync(transaction, needsFormat2: false, cancellation).ConfigureAwait(false);
                await transaction.PutAsync(ExtensionOf(job), new TupleKey(end), cancellation).ConfigureAwait(false);
                return true;
            },
            TransactionOptions.Internal,
            cancellation
        );

    /// <summary>
    /// Changes the dead letters, or the running jobs whose leases have ended, as of the beginning of the call. It skips
    /// those that another transaction has locked.
    /// </summary>
    /// <param name="decide">Gets a job and a timestamp of the present.</param>
    /// <param name="report">Gets each job as it was, once its change is committed.</param>
    /// <returns>The number of changed jobs.</returns>
    public async Task<long> ChangeOverdueAsync(
        ITransactionClient transactions,
        JobState state,
        Func<JobRecord, ulong, JobEvent> decide,
        CancellationToken cancellation,
        Action<JobRecord>? report = null,
        DateTimeOffset? until = null
    )
    {
        ulong start;
        using (var snapshot = await transactions.SnapshotAsync(cancellation).ConfigureAwait(false))
            start = snapshot.Timestamp;
        var now =
            state == JobState.Running ? TimestampLayout.TimeOf(start) : until ?? QueueClock.Now(transactions, start);
        var total = 0L;
        for (byte[]? last = null; ; )
        {
            var entries = await Table
                .ByState.Query.ScanEntriesAsync(
                    transactions,
                    QueueTable.Until(state, now),
                    last,
                    QueueTable.MaxBatchJobs,
                    cancellation
                )
                .ConfigureAwait(false);
            if (entries.Count == 0)
                return total;
            var batch = QueueTable.FirstBatchOf(entries);
            var changed = await transactions
                .RunAsync(transaction => ChangeAsync(transaction, batch), Pessimistic, cancellation)
                .ConfigureAwait(false);
            total += changed.Count;
            changed.ForEach(job => report?.Invoke(job));
            last = batch[^1].Pair.Key;
        }

        async Task<List<JobRecord>> ChangeAsync(ITransaction transaction, List<StoredEntry> entries)
        {
            // A lock of an extended job would make its completion conflict.
            var overdue = new List<StoredEntry>();
            foreach (var entry in entries)
            {
                if (state != JobState.Running || !await IsExtendedAsync(transaction, entry).ConfigureAwait(false))
                    overdue.Add(entry);
            }

            var changed = new List<JobRecord>();
            foreach (
                var job in await Table.LockAvailableAsync(transaction, overdue, cancellation).ConfigureAwait(false)
            )
            {
                if (await ApplyAsync(transaction, job.Id, decide(job, start), cancellation).ConfigureAwait(false))
                    changed.Add(job);
            }

            return changed;
        }

        // It also deletes the extensions that have ended.
        async Task<bool> IsExtendedAsync(ITransaction transaction, StoredEntry entry)
        {
            var prefix = Table.KeyOf("lease", entry.Owner.Get<string>(0));
            await foreach (
                var (key, end) in transactions.ScanPrefixAsync(prefix, null, cancellation).ConfigureAwait(false)
            )
            {
                if (TupleKey.FromBytes(end).Get<DateTimeOffset>(0) > now)
                    return true;
                await transaction.DeleteAsync(key, cancellation).ConfigureAwait(false);
            }

            return false;
        }
    }

    private TupleKey ExtensionOf(JobRecord job) => Table.KeyOf("lease", job.Id, job.Claim);

    /// <param name="decide">Runs once the transaction has a snapshot.</param>
    private async Task<bool> ApplyAsync(
        ITransaction transaction,
        string id,
        Func<JobEvent> decide,
        CancellationToken cancellation
    )
    {
        ArgumentNullException.ThrowIfNull(id);
        // The lock also keeps a waiting job from running before this commit.
        var job = await Table.Jobs.LockAsync(transaction, id, wait: null, cancellation).ConfigureAwait(false);
        var happening = decide();
        var tables = TableTransaction.Of(transaction);
        if (
            job is null
            && happening is JobEvent.Reschedule later
            && tables.Note is Completion done
            && (done.Queue, done.Job.Id) == (Name, id)
        )
            happening = new JobEvent.Enqueue(JobTransitions.Repeat(done.Job, later));
        if (JobTransitions.Apply(job, happening) is not { } change)
            return false;
        if (happening is JobEvent.Complete)
            tables.Note = new Completion(Name, job!);
        if (happening is JobEvent.Cancel && job is { Sequence: { } sequence, LeaseEnd: { } leaseEnd })
        {
            var rest = leaseEnd - TimestampLayout.TimeOf(transaction.ReadTimestamp);
            var until = QueueClock.Now(transaction, transaction.ReadTimestamp) + rest;
            await _sequences.HoldAsync(transaction, sequence, until, cancellation).ConfigureAwait(false);
        }

        // A dead letter that is retried takes its id back, unless another job waits under it.
        if (change.Job is { Origin: { } origin, State: JobState.Waiting } retried)
        {
            if (
                !await AddAsync(transaction, retried with { Id = origin, Origin = null }, cancellation)
                    .ConfigureAwait(false)
            )
                return false;
            change = new JobChange(Job: null);
        }

        await WriteAsync(transaction, id, job, change, cancellation).ConfigureAwait(false);
        return true;
    }

    private async Task WriteAsync(
        ITransaction transaction,
        string id,
        JobRecord? before,
        JobChange change,
        CancellationToken cancellation
    )
    {
        if (change is { Job.NeedsFormat2: true } or { SetAside: not null })
            await Table.OpenAsync(transaction, needsFormat2: true, cancellation).ConfigureAwait(false);
        if (change.SetAside is { } letter)
            await Table.Jobs.PutAsync(transaction, letter, cancellation).ConfigureAwait(false);
        var writing = change.Job is { } job
            ? Table.Jobs.PutAsync(transaction, job, cancellation)
            : Table.Jobs.DeleteAsync(transaction, id, cancellation);
        await writing.ConfigureAwait(false);
        var left = before?.Places.Except(change.Job?.Places ?? []) ?? [];
        foreach (var sequence in left.Select(place => place.Sequence).Distinct())
            await _sequences.AdvanceAsync(transaction, sequence, wait: null, cancellation).ConfigureAwait(false);
    }

    /// <summary>The job that a transaction has completed, which it may still reschedule.</summary>
    private sealed record Completion(string Queue, JobRecord Job);
}
