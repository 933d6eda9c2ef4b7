using TiKvActors.Client.Tables;

namespace TiKvActors.Client.Queues;

/// <summary>
/// The transactions of one queue. Its table has a record for each job, and an index by state and time. Each change of
/// a job writes its record, so any two of them conflict. See docs/internals/queues.md. Thread-safe.
/// </summary>
internal sealed class QueueStore
{
    public const int MaxBatchJobs = 64;
    private const string TablePrefix = "queue:";
    private const int MaxBatchBytes = 1 << 20;

    /// <summary>A serializable commit would validate the scan, and conflict with each new job.</summary>
    private static readonly TransactionOptions _snapshotIsolation = new() { Isolation = TransactionIsolation.Snapshot };

    private readonly TikvTable<JobRecord, string> _jobs;
    private readonly TikvIndex<JobRecord> _byState;

    public QueueStore(string name)
    {
        Name = TableSchema.CheckName(name);
        _jobs = new(TablePrefix + name, job => job.Id) { OwnSerializer = JobRecord.Serializer };
        _byState = _jobs.Index("state", job => ((int)job.State, job.LeaseEnd ?? job.Due));
    }

    public string Name { get; }

    /// <summary>The keys that change when a job begins or ceases to wait.</summary>
    public KeyRange WaitingKeys => _byState.KeysOf(All(JobState.Waiting));

    /// <returns>Null if the table is not that of a queue.</returns>
    public static QueueStore? OfTable(string table) =>
        table.Split(TablePrefix, 2) is ["", var name] && !string.IsNullOrWhiteSpace(name) && !name.Contains('.')
            ? new QueueStore(name)
            : null;

    /// <param name="mayExist">False if the id is new, which saves a read.</param>
    /// <returns>False if the id is taken.</returns>
    public async Task<bool> AddAsync(
        ITransaction transaction,
        JobRecord job,
        bool mayExist,
        CancellationToken cancellation
    )
    {
        if (!mayExist)
            await _jobs.InsertAsync(transaction, job, cancellation).ConfigureAwait(false);
        else if (await ReadForUpdateAsync(transaction, job.Id, cancellation).ConfigureAwait(false) is null)
            await _jobs.PutAsync(transaction, job, cancellation).ConfigureAwait(false);
        else
            return false;
        return true;
    }

    /// <param name="change">Returns the new record, or null to delete the job.</param>
    /// <param name="claim">The claim that the job must have; null for any.</param>
    /// <returns>False if there is no such job.</returns>
    public async Task<bool> ChangeAsync(
        ITransaction transaction,
        string id,
        Func<JobRecord, JobRecord?> change,
        CancellationToken cancellation,
        ulong? claim = null
    )
    {
        ArgumentNullException.ThrowIfNull(id);
        var job = await ReadForUpdateAsync(transaction, id, cancellation).ConfigureAwait(false);
        if (job is null || (claim is not null && job.Claim != claim))
            return false;
        await WriteAsync(transaction, [job], change, cancellation).ConfigureAwait(false);
        return true;
    }

    /// <summary>Changes a job in a transaction of its own, if the worker still has it.</summary>
    /// <param name="change">Gets the stored record and the time.</param>
    public Task<bool> ChangeClaimedAsync(
        ITransactionClient transactions,
        JobRecord claimed,
        Func<JobRecord, DateTimeOffset, JobRecord> change,
        CancellationToken cancellation
    ) =>
        transactions.RunAsync(
            transaction =>
                ChangeAsync(
                    transaction,
                    claimed.Id,
                    job => change(job, QueueClock.TimeOf(transaction.ReadTimestamp)),
                    cancellation,
                    claimed.Claim
                ),
            _snapshotIsolation,
            cancellation
        );

    /// <summary>Claims the jobs that have been due for the longest time.</summary>
    /// <param name="skip">How many of them to leave to other workers, if there are enough.</param>
    /// <returns>The jobs. If there are none, also the time until the next one is due; null if none waits.</returns>
    /// <exception cref="TxnRetryableException">Another worker was faster.</exception>
    public async Task<(List<JobRecord> Jobs, TimeSpan? UntilNext)> ClaimAsync(
        ITransactionClient transactions,
        int limit,
        int skip,
        TimeSpan lease,
        CancellationToken cancellation
    )
    {
        using var transaction = await transactions.BeginAsync(_snapshotIsolation, cancellation).ConfigureAwait(false);
        var now = QueueClock.TimeOf(transaction.StartTimestamp);
        var due = await ReadAsync(transaction, Until(JobState.Waiting, now), skip + limit, cancellation)
            .ConfigureAwait(false);
        if (due.Count == 0)
        {
            var next = await ReadAsync(transaction, After(JobState.Waiting, now), 1, cancellation)
                .ConfigureAwait(false);
            return ([], next.FirstOrDefault()?.Due - now);
        }

        var jobs = FitBatch(due.TakeLast(limit)).ConvertAll(job => job.Start(transaction.StartTimestamp, now + lease));
        await _jobs.BatchPutAsync(transaction, jobs, cancellation).ConfigureAwait(false);
        await transaction.CommitAsync(cancellation).ConfigureAwait(false);
        return (jobs, null);
    }

    /// <summary>
    /// Changes the dead letters, or the running jobs whose leases have ended, as of the beginning of the call.
    /// </summary>
    /// <param name="change">Gets a record and the time. Returns it in another state, or null to delete it.</param>
    /// <returns>The number of changed jobs.</returns>
    public async Task<long> ChangeOverdueAsync(
        ITransactionClient transactions,
        JobState state,
        Func<JobRecord, DateTimeOffset, JobRecord?> change,
        CancellationToken cancellation
    )
    {
        var now = await NowAsync(transactions, cancellation).ConfigureAwait(false);
        var total = 0L;
        while (true)
        {
            var changed = await transactions
                .RunAsync(ChangeBatchAsync, _snapshotIsolation, cancellation)
                .ConfigureAwait(false);
            if (changed == 0)
                return total;
            total += changed;
        }

        async Task<int> ChangeBatchAsync(ITransaction transaction)
        {
            var overdue = await ReadAsync(transaction, Until(state, now), MaxBatchJobs, cancellation)
                .ConfigureAwait(false);
            var batch = FitBatch(overdue);
            await WriteAsync(transaction, batch, job => change(job, now), cancellation).ConfigureAwait(false);
            return batch.Count;
        }
    }

    /// <inheritdoc cref="TikvQueue{T}.GetStatusAsync"/>
    public async Task<QueueStatus> GetStatusAsync(
        ITransactionClient transactions,
        int? limit,
        CancellationToken cancellation
    )
    {
        using var snapshot = await transactions.SnapshotAsync(cancellation).ConfigureAwait(false);
        var now = QueueClock.TimeOf(snapshot.Timestamp);
        var oldest = await ReadAsync(snapshot, Until(JobState.Waiting, now), 1, cancellation).ConfigureAwait(false);
        return new QueueStatus(
            Backlog: await CountAsync(Until(JobState.Waiting, now)).ConfigureAwait(false),
            OldestDue: now - oldest.FirstOrDefault()?.Due,
            Scheduled: await CountAsync(After(JobState.Waiting, now)).ConfigureAwait(false),
            Running: await CountAsync(All(JobState.Running)).ConfigureAwait(false),
            DeadLetters: await CountAsync(All(JobState.Dead)).ConfigureAwait(false)
        );

        Task<long> CountAsync(TupleRange range) => _byState.CountAsync(snapshot, range, limit, cancellation);
    }

    /// <inheritdoc cref="TikvQueue{T}.ScanDeadLettersAsync"/>
    public IAsyncEnumerable<DeadLetter> ScanDeadLettersAsync(
        ITransactionalReader reader,
        ScanOptions? options,
        CancellationToken cancellation
    ) =>
        _byState
            .ScanAsync(reader, All(JobState.Dead), options, cancellation)
            .Select(job => new DeadLetter(job.Id, job.Attempts, job.Error ?? "", job.Value));

    private static TupleRange All(JobState state) => new((int)state);

    private static TupleRange Until(JobState state, DateTimeOffset now) => new((int)state) { Before = now.AddTicks(1) };

    private static TupleRange After(JobState state, DateTimeOffset now) => new((int)state) { From = now.AddTicks(1) };

    private static async Task<DateTimeOffset> NowAsync(ITransactionClient transactions, CancellationToken cancellation)
    {
        using var snapshot = await transactions.SnapshotAsync(cancellation).ConfigureAwait(false);
        return QueueClock.TimeOf(snapshot.Timestamp);
    }

    /// <summary>Returns as many of the first jobs as one transaction should write, and at least one.</summary>
    private static List<JobRecord> FitBatch(IEnumerable<JobRecord> jobs)
    {
        var batch = new List<JobRecord>();
        var bytes = 0;
        foreach (var job in jobs.TakeWhile(_ => bytes < MaxBatchBytes))
        {
            batch.Add(job);
            bytes += job.Value.Length;
        }

        return batch;
    }

    private ValueTask<List<JobRecord>> ReadAsync(
        ITransactionalReader reader,
        TupleRange range,
        int limit,
        CancellationToken cancellation
    ) => _byState.ScanAsync(reader, range, new ScanOptions { Limit = limit }, cancellation).ToListAsync(cancellation);

    private Task<JobRecord?> ReadForUpdateAsync(ITransaction transaction, string id, CancellationToken cancellation) =>
        TableTransaction.Of(transaction).Transaction.IsPessimistic
            ? _jobs.LockAsync(transaction, id, wait: null, cancellation)
            : _jobs.GetAsync(transaction, id, cancellation);

    private async Task WriteAsync(
        ITransaction transaction,
        List<JobRecord> jobs,
        Func<JobRecord, JobRecord?> change,
        CancellationToken cancellation
    )
    {
        foreach (var job in jobs)
        {
            var write = change(job) is { } changed
                ? _jobs.PutAsync(transaction, changed, cancellation)
                : _jobs.DeleteAsync(transaction, job.Id, cancellation);
            await write.ConfigureAwait(false);
        }
    }
}
