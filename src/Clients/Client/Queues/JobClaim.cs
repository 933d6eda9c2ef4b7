using TiKvActors.Client.Reads;
using TiKvActors.Client.Tables;
using TiKvActors.Protocol;

namespace TiKvActors.Client.Queues;

/// <param name="UntilNext">If no job has started, how long until one may; null if none waits.</param>
internal sealed record ClaimResult(List<JobRecord> Jobs, TimeSpan? UntilNext = null, bool IsPaused = false);

/// <summary>
/// One transaction that starts the jobs that have been due for the longest time, and skips locked ones.
/// </summary>
internal sealed class JobClaim(QueueTable table, TimeSpan lease, CancellationToken cancellation)
{
    /// <summary>Neither the end of a lock nor that of a pause wakes a worker.</summary>
    private static readonly TimeSpan _pollInterval = TimeSpan.FromMilliseconds(250);

    private static readonly TimeSpan _suspectDelay = TimeSpan.FromSeconds(1);

    private readonly JobSequences _sequences = new(table);
    private readonly List<JobRecord> _changed = [];
    private readonly List<JobRecord> _started = [];

    /// <summary>True to start jobs before their times.</summary>
    public bool IgnoresTime { get; init; }

    /// <summary>
    /// True once the worker has a job that <see cref="JobRecord.IsSuspect"/>. Others must wait, or the jobs that have
    /// died together would do so again and again, until all of them are dead letters.
    /// </summary>
    public bool HasSuspect { get; set; }

    /// <exception cref="TxnRetryableException">Another transaction has changed one of the sequences.</exception>
    /// <exception cref="TableDefinitionException">The queue has another class.</exception>
    public async Task<ClaimResult> RunAsync(ITransactionClient transactions, int limit)
    {
        var catalog = TableCatalog.Of(transactions);
        if (await table.FindAsync(catalog, cancellation).ConfigureAwait(false) is not { } definition)
            return new ClaimResult([]);
        await table.Class!.CheckAsync(catalog, definition, cancellation).ConfigureAwait(false);
        if (await transactions.GetAsync(table.Paused, cancellation).ConfigureAwait(false) is not null)
            return new ClaimResult([], _pollInterval, IsPaused: true);
        await using var transaction = await transactions
            .BeginAsync(QueueStore.Pessimistic, cancellation)
            .ConfigureAwait(false);
        var now = QueueClock.Now(transaction, transaction.StartTimestamp);
        var due = IgnoresTime ? QueueTable.All(JobState.Waiting) : QueueTable.Until(JobState.Waiting, now);
        byte[]? last = null;
        var hasLockedJobs = false;
        while (_started.Count < limit && _changed.Count < QueueTable.MaxBatchJobs)
        {
            var wanted = Math.Min(limit - _started.Count, QueueTable.MaxBatchJobs - _changed.Count);
            var entries = await LockEntriesAsync(transaction, due, last, wanted).ConfigureAwait(false);
            if (entries.Count == 0)
                break;
            var batch = QueueTable.FirstBatchOf(entries);
            var jobs = await table.LockAvailableAsync(transaction, batch, cancellation).ConfigureAwait(false);
            await DecideAsync(transaction, jobs, now).ConfigureAwait(false);
            hasLockedJobs = true;
            last = batch[^1].Pair.Key;
            if (batch.Count < wanted || _changed.Sum(job => job.Value.Length) > TableJob.MaxBatchBytes)
                break;
        }

        // A shutdown lets the commit end. Otherwise the client would warn of a lost response.
        if (hasLockedJobs)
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
        return new ClaimResult([], time > now && !IgnoresTime ? untilDue : _pollInterval);
    }

    private async Task<List<StoredEntry>> LockEntriesAsync(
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
        var pairs = ReaderHandle.Open(transaction).Context.IsTikv
            ? await transaction
                .ScanAsync(range, new() { Limit = limit }, cancellation)
                .ToListAsync(cancellation)
                .ConfigureAwait(false)
            : await transaction.LockAvailableAsync(range, limit, cancellation).ConfigureAwait(false);
        return [.. pairs.Select(pair => new StoredEntry(index, pair))];
    }

    private async Task DecideAsync(ITransaction transaction, List<JobRecord> jobs, DateTimeOffset now)
    {
        var claim = transaction.StartTimestamp;
        var start = new JobEvent.Start(claim, TimestampLayout.TimeOf(claim) + lease);
        var changed = new List<JobRecord>();
        foreach (var group in jobs.GroupBy(job => job.Sequence))
        {
            (string? First, DateTimeOffset From) turn = default;
            try
            {
                if (group.Key is { } sequence)
                    turn = await _sequences
                        .AdvanceAsync(transaction, sequence, TimeSpan.Zero, cancellation)
                        .ConfigureAwait(false);
            }
            catch (LockTimeoutException)
            {
                // Another transaction is changing this sequence, so its jobs stay as they are.
                continue;
            }

            foreach (var job in group)
            {
                JobEvent decision =
                    job.Sequence is not null && turn.First != job.Id ? new JobEvent.Block()
                    : turn.From > now && !IgnoresTime ? new JobEvent.Admit(turn.From)
                    : job.IsSuspect && HasSuspect ? new JobEvent.Admit(now + _suspectDelay)
                    : start;
                changed.Add(JobTransitions.Apply(job, decision)!.Job!);
                HasSuspect |= decision == start && job.IsSuspect;
                if (decision == start && job.Sequence is not null)
                    await _sequences.NoteStartAsync(transaction, job, now, cancellation).ConfigureAwait(false);
            }
        }

        if (changed.Count > 0)
            await table.Jobs.BatchPutAsync(transaction, changed, cancellation).ConfigureAwait(false);
        _changed.AddRange(changed);
        _started.AddRange(changed.Where(job => job.State == JobState.Running));
    }
}
