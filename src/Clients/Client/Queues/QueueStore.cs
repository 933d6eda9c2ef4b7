using TiKvActors.Client.Tables;
using TiKvActors.Protocol;

namespace TiKvActors.Client.Queues;

/// <summary>Which jobs a worker asks for.</summary>
/// <param name="Skip">How many of the oldest ones it leaves to other workers. It wraps around in a short queue.</param>
/// <param name="After">It ignores the jobs that were due until then; null for none.</param>
/// <param name="Patience">How long the commit may take. It waits for any transaction that has locked a job.</param>
internal sealed record ClaimRequest(int Limit, int Skip, DateTimeOffset? After, TimeSpan Lease, TimeSpan Patience);

/// <param name="UntilNext">If no job was due, the time until the next one is; null if none waits.</param>
/// <param name="Blocked">If the commit has taken too long, the due time of its last job.</param>
internal sealed record ClaimResult(List<JobRecord> Jobs, TimeSpan? UntilNext = null, DateTimeOffset? Blocked = null);

/// <summary>
/// The transactions of one queue. Its table has a record for each job, and an index by state and time. Each change of
/// a job writes its record, so any two of them conflict. See docs/internals/queues.md. Thread-safe.
/// </summary>
internal sealed class QueueStore
{
    /// <summary>Each job has three keys, and a commit in one phase can have 128 by default.</summary>
    public const int MaxBatchJobs = 42;

    private const string TablePrefix = "queue:";
    private const int MaxBatchBytes = 1 << 20;

    private readonly TikvTable<JobRecord, string> _jobs;
    private readonly TikvIndex<JobRecord> _byState;

    public QueueStore(string name)
    {
        Name = TableSchema.CheckName(name);
        _jobs = new(TablePrefix + name, job => job.Id) { OwnSerializer = JobRecord.Serializer };
        _byState = _jobs.Index("state", job => ((int)job.State, job.LeaseEnd ?? job.Due, job.Value.Length));
    }

    public string Name { get; }

    /// <summary>The keys that change when a job begins or ceases to wait.</summary>
    public KeyRange WaitingKeys => _byState.Schema.KeysOf(All(JobState.Waiting), partition: []);

    /// <returns>Null if the table is not that of a queue.</returns>
    public static QueueStore? OfTable(string table) =>
        table.Split(TablePrefix, 2) is ["", var name] && !string.IsNullOrWhiteSpace(name) && !name.Contains('.')
            ? new QueueStore(name)
            : null;

    /// <returns>False if the id is taken.</returns>
    public async Task<bool> AddAsync(ITransaction transaction, JobRecord job, CancellationToken cancellation)
    {
        // A generated id needs no read. Otherwise the lock keeps a waiting job from running before this commit.
        if (job.IdempotencyKey is null)
            await _jobs.InsertAsync(transaction, job, cancellation).ConfigureAwait(false);
        else if (await _jobs.LockAsync(transaction, job.Id, wait: null, cancellation).ConfigureAwait(false) is null)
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
        var job = await _jobs.LockAsync(transaction, id, wait: null, cancellation).ConfigureAwait(false);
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
                    job => change(job, TimestampLayout.TimeOf(transaction.ReadTimestamp)),
                    cancellation,
                    claimed.Claim
                ),
            TransactionOptions.Internal,
            cancellation
        );

    /// <summary>Claims the jobs that have been due for the longest time.</summary>
    /// <exception cref="TxnRetryableException">Another worker was faster.</exception>
    public async Task<ClaimResult> ClaimAsync(
        ITransactionClient transactions,
        ClaimRequest request,
        CancellationToken cancellation
    )
    {
        using var transaction = await transactions
            .BeginAsync(TransactionOptions.Internal, cancellation)
            .ConfigureAwait(false);
        var now = TimestampLayout.TimeOf(transaction.StartTimestamp);
        var range = Until(JobState.Waiting, now, request.After);
        var due = await ScanAsync(transaction, range, request.Skip + request.Limit, cancellation).ConfigureAwait(false);
        if (due.Count == 0)
        {
            var next = await ScanAsync(transaction, After(JobState.Waiting, now), 1, cancellation)
                .ConfigureAwait(false);
            return new ClaimResult([], UntilNext: next is [var first] ? TimeOf(first) - now : null);
        }

        var count = Math.Min(request.Limit, due.Count);
        var chosen = due.Slice(request.Skip % (due.Count - count + 1), count);
        var waiting = await LoadBatchAsync(transaction, chosen, cancellation).ConfigureAwait(false);
        var jobs = waiting.ConvertAll(job => job.Start(transaction.StartTimestamp, now + request.Lease));
        await _jobs.BatchPutAsync(transaction, jobs, cancellation).ConfigureAwait(false);
        // A shutdown lets the commit end. Otherwise the client would warn of a lost response.
        using var patience = new CancellationTokenSource(request.Patience);
        try
        {
            await transaction.CommitAsync(patience.Token).ConfigureAwait(false);
            return new ClaimResult(jobs);
        }
        catch (OperationCanceledException) when (patience.IsCancellationRequested)
        {
            return new ClaimResult([], Blocked: TimeOf(chosen[^1]));
        }
    }

    /// <summary>
    /// Changes the dead letters, or the running jobs whose leases have ended, as of the beginning of the call.
    /// </summary>
    /// <param name="change">Gets a record and the time. Returns it in another state, or null to delete it.</param>
    /// <param name="report">Gets each job as it was, once its change is committed.</param>
    /// <returns>The number of changed jobs.</returns>
    public async Task<long> ChangeOverdueAsync(
        ITransactionClient transactions,
        JobState state,
        Func<JobRecord, DateTimeOffset, JobRecord?> change,
        CancellationToken cancellation,
        Action<JobRecord>? report = null
    )
    {
        var now = await NowAsync(transactions, cancellation).ConfigureAwait(false);
        var total = 0L;
        while (true)
        {
            var changed = await transactions
                .RunAsync(ChangeBatchAsync, TransactionOptions.Internal, cancellation)
                .ConfigureAwait(false);
            if (changed.Count == 0)
                return total;
            total += changed.Count;
            changed.ForEach(job => report?.Invoke(job));
        }

        async Task<List<JobRecord>> ChangeBatchAsync(ITransaction transaction)
        {
            var overdue = await ScanAsync(transaction, Until(state, now), MaxBatchJobs, cancellation)
                .ConfigureAwait(false);
            var batch = await LoadBatchAsync(transaction, overdue, cancellation).ConfigureAwait(false);
            await WriteAsync(transaction, batch, job => change(job, now), cancellation).ConfigureAwait(false);
            return batch;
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
        var now = TimestampLayout.TimeOf(snapshot.Timestamp);
        var oldest = await ScanAsync(snapshot, Until(JobState.Waiting, now), 1, cancellation).ConfigureAwait(false);
        return new QueueStatus(
            Backlog: await CountAsync(Until(JobState.Waiting, now)).ConfigureAwait(false),
            OldestDue: oldest is [var first] ? now - TimeOf(first) : null,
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

    private static DateTimeOffset TimeOf(StoredEntry entry) => entry.Value.Get<DateTimeOffset>(1);

    private static TupleRange All(JobState state) => new((int)state);

    private static TupleRange Until(JobState state, DateTimeOffset now, DateTimeOffset? after = null) =>
        new((int)state) { From = after?.AddTicks(1), Before = now.AddTicks(1) };

    private static TupleRange After(JobState state, DateTimeOffset now) => new((int)state) { From = now.AddTicks(1) };

    private static async Task<DateTimeOffset> NowAsync(ITransactionClient transactions, CancellationToken cancellation)
    {
        using var snapshot = await transactions.SnapshotAsync(cancellation).ConfigureAwait(false);
        return TimestampLayout.TimeOf(snapshot.Timestamp);
    }

    /// <summary>Reads only the index, so that its caller can pass over jobs of any size.</summary>
    private Task<List<StoredEntry>> ScanAsync(
        ITransactionalReader reader,
        TupleRange range,
        int limit,
        CancellationToken cancellation
    ) => _byState.Query.ScanEntriesAsync(reader, range, limit, cancellation);

    /// <summary>Reads as many of the first jobs as one transaction should write, and at least one.</summary>
    private async Task<List<JobRecord>> LoadBatchAsync(
        ITransaction transaction,
        IEnumerable<StoredEntry> entries,
        CancellationToken cancellation
    )
    {
        var ids = new List<string>();
        var bytes = 0;
        foreach (var entry in entries.TakeWhile(_ => bytes < MaxBatchBytes))
        {
            ids.Add(entry.Owner.Get<string>(0));
            bytes += entry.Value.Get<int>(2);
        }

        if (ids.Count == 0)
            return [];
        var jobs = await _jobs.BatchGetAsync(transaction, ids, cancellation).ConfigureAwait(false);
        return [.. ids.Zip(jobs, (id, job) => job ?? throw Damaged(id))];

        InvalidDataException Damaged(string id) =>
            new($"job {id} of queue {Name} is in the index, but its record was deleted directly");
    }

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
