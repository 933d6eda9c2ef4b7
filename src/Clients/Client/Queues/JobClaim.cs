using TiKvActors.Client.Reads;
using TiKvActors.Client.Tables;
using TiKvActors.Protocol;

namespace TiKvActors.Client.Queues;

/// <param name="UntilNext">If no job has started, how long until one may; null if none waits.</param>
internal sealed record ClaimResult(List<JobRecord> Jobs, TimeSpan? UntilNext = null, bool IsPaused = false);

/// <summary>One transaction that starts the jobs that have been due for the longest time.</summary>
internal sealed class JobClaim(QueueTable table, TimeSpan lease, CancellationToken cancellation)
{
    /// <summary>Neither the end of a lock nor that of a pause wakes a worker.</summary>
    public static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(250);

    private static readonly TimeSpan _suspectDelay = TimeSpan.FromSeconds(1);

    private readonly JobKeys _keys = new(table);
    private readonly List<JobRecord> _changed = [];
    private readonly List<JobRecord> _started = [];

    /// <summary>True to start jobs before their times.</summary>
    public bool IgnoresTime { get; init; }

    /// <summary>
    /// True to take no locks, which is cheaper, and fails if another transaction changes one of the jobs. Otherwise the
    /// claim skips those that are locked.
    /// </summary>
    public bool IsOptimistic { get; init; }

    /// <summary>
    /// True once the worker has a job that <see cref="JobRecord.IsSuspect"/>. Others must wait, or the jobs that have
    /// died together would do so again and again, until all of them are dead letters.
    /// </summary>
    public bool HasSuspect { get; set; }

    /// <param name="freeSlots">Returns the most jobs to start. It is called late, because the number grows.</param>
    /// <exception cref="TxnRetryableException">Another transaction has changed one of the jobs or keys.</exception>
    /// <exception cref="TableDefinitionException">The queue has another class.</exception>
    public async Task<ClaimResult> RunAsync(ITransactionClient transactions, Func<int> freeSlots)
    {
        var catalog = TableCatalog.Of(transactions);
        if (await table.FindAsync(catalog, cancellation).ConfigureAwait(false) is not { } definition)
            return new ClaimResult([]);
        await table.Class!.CheckAsync(catalog, definition, cancellation).ConfigureAwait(false);
        var pause = transactions.GetAsync(table.Paused, cancellation);
        await using var transaction = await transactions
            .BeginAsync(IsOptimistic ? QueueStore.Yielding : QueueStore.Pessimistic, cancellation)
            .ConfigureAwait(false);
        if (await pause.ConfigureAwait(false) is not null)
            return new ClaimResult([], PollInterval, IsPaused: true);
        var now = QueueClock.Now(transaction, transaction.StartTimestamp);
        // A shutdown lets the commit end. Otherwise the client would warn of a lost response.
        if (await TakeJobsAsync(transaction, freeSlots(), now).ConfigureAwait(false))
            await transaction.CommitAsync(CancellationToken.None).ConfigureAwait(false);
        if (_changed.Count > 0)
            return new ClaimResult(_started, TimeSpan.Zero);
        var next = await table
            .ByState.Query.ScanEntriesAsync(
                transactions,
                QueueTable.All(JobState.Waiting),
                after: null,
                limit: 1,
                cancellation
            )
            .ConfigureAwait(false);
        if (next is not [var first])
            return new ClaimResult([]);
        var time = QueueTable.TimeOf(first);
        var untilDue = catalog.Client.Context.Options.LimitWait(time - now);
        return new ClaimResult([], time > now && !IgnoresTime ? untilDue : PollInterval);
    }

    /// <returns>False if no job is due.</returns>
    private async Task<bool> TakeJobsAsync(ITransaction transaction, int limit, DateTimeOffset now)
    {
        var due = IgnoresTime ? QueueTable.All(JobState.Waiting) : QueueTable.Until(JobState.Waiting, now);
        byte[]? last = null;
        while (_started.Count < limit && _changed.Count < QueueTable.SmallBatchJobs)
        {
            var wanted = Math.Min(limit - _started.Count, QueueTable.MaxBatchJobs);
            var entries = await ReadEntriesAsync(transaction, due, last, wanted).ConfigureAwait(false);
            if (entries.Count == 0)
                break;
            var batch = QueueTable.FirstBatchOf(entries, QueueTable.SizeOf);
            var jobs = await table.LockAvailableAsync(transaction, batch, cancellation).ConfigureAwait(false);
            await DecideAsync(transaction, jobs, now).ConfigureAwait(false);
            last = batch[^1].Pair.Key;
            if (batch.Count < wanted || _changed.Sum(job => job.Value.Length) > TableJob.MaxBatchBytes)
                break;
        }

        return last is not null;
    }

    private async Task<List<StoredEntry>> ReadEntriesAsync(
        ITransaction transaction,
        TupleRange due,
        byte[]? after,
        int limit
    )
    {
        var index = table.ByState.Schema;
        var range = index.KeysOf(due, partition: default);
        range = after is null ? range : ContinuationToken.RestAfter(range, after);
        // TiKV cannot skip locks, so its workers find out at the records.
        var pairs =
            IsOptimistic || ReaderHandle.Open(transaction).Context.IsTikv
                ? await transaction
                    .ScanAsync(range, new() { Limit = limit }, cancellation)
                    .ToListAsync(cancellation)
                    .ConfigureAwait(false)
                : await transaction.LockAvailableAsync(range, limit, cancellation).ConfigureAwait(false);
        return [.. pairs.Select(pair => new StoredEntry(index, pair))];
    }

    private async Task DecideAsync(ITransaction transaction, List<StoredJob> jobs, DateTimeOffset now)
    {
        var claim = transaction.StartTimestamp;
        var start = new JobEvent.Start(claim, TimestampLayout.TimeOf(claim) + lease);
        var keys = jobs.SelectMany(stored => stored.Job.ContestedKeys).Distinct().ToList();
        var turns = await _keys.AdvanceAsync(transaction, keys, skipsLocked: true, cancellation).ConfigureAwait(false);
        var writes = new List<JobWrite>(jobs.Count);
        foreach (var stored in jobs)
        {
            if (Decide(stored.Job) is not { } decision)
                continue;
            HasSuspect |= decision is JobEvent.Start && stored.Job.IsSuspect;
            writes.Add(stored.After(decision));
        }

        var changed = writes.ConvertAll(write => write.After!);
        var started = changed.FindAll(job => job.State == JobState.Running);
        await table.WriteAsync(transaction, writes, cancellation).ConfigureAwait(false);
        await _keys.NoteStartsAsync(transaction, started, now, cancellation).ConfigureAwait(false);
        _changed.AddRange(changed);
        _started.AddRange(started);

        // Returns null if another transaction is changing one of the job's keys.
        JobEvent? Decide(JobRecord job)
        {
            var from = job.IsSuspect && HasSuspect ? now + _suspectDelay : now;
            foreach (var key in job.ContestedKeys)
            {
                if (!turns.TryGetValue(key, out var turn))
                    return null;
                if (turn.First != job.Id)
                    return new JobEvent.Block();
                from = turn.From > from && !IgnoresTime ? turn.From : from;
            }

            return from > now ? new JobEvent.Admit(from) : start;
        }
    }
}
