using TiKvActors.Protocol;

namespace TiKvActors.Client.Queues;

/// <summary>Counts and lists the jobs of a queue, without their class.</summary>
internal sealed class QueueReader(QueueTable table)
{
    /// <summary>The number at which the counts of tools and gauges stop.</summary>
    public const int MaxCountedJobs = 100_000;

    /// <inheritdoc cref="QueueStatus.FindProblem"/>
    public async Task<string?> FindProblemAsync(ITransactionClient transactions, CancellationToken cancellation) =>
        (await GetStatusAsync(transactions, limit: 1, cancellation).ConfigureAwait(false)).FindProblem(table.Name);

    /// <inheritdoc cref="TikvQueue{T}.GetStatusAsync"/>
    public async Task<QueueStatus> GetStatusAsync(
        ITransactionClient transactions,
        int? limit,
        CancellationToken cancellation
    )
    {
        using var snapshot = await transactions.SnapshotAsync(cancellation).ConfigureAwait(false);
        var now = QueueClock.Now(snapshot, snapshot.Timestamp);
        var leaseNow = TimestampLayout.TimeOf(snapshot.Timestamp);
        var due = QueueTable.Until(JobState.Waiting, now);
        var oldest = await table
            .ByState.Query.ScanEntriesAsync(snapshot, due, after: null, limit: 1, cancellation)
            .ConfigureAwait(false);
        var leases = await new QueueLeases(table).ListAsync(snapshot, cancellation).ConfigureAwait(false);
        var running = leases.FindAll(lease => lease.End > leaseNow);
        // A job whose lease has ended waits for a worker too.
        var abandoned = leases.FindAll(lease => lease.End <= leaseNow);
        List<TimeSpan?> ages =
        [
            .. oldest.Select(entry => now - QueueTable.TimeOf(entry)),
            .. abandoned.Select(lease => leaseNow - lease.End),
        ];
        var longest = running is [var (first, _), ..]
            ? await table.Jobs.GetAsync(snapshot, QueueTable.IdOf(first), cancellation).ConfigureAwait(false)
            : null;
        var most = limit ?? long.MaxValue;
        return new QueueStatus(
            Backlog: Math.Min(await CountAsync(due).ConfigureAwait(false) + abandoned.Count, most),
            OldestDue: ages.Max(),
            Scheduled: await CountAsync(QueueTable.After(JobState.Waiting, now)).ConfigureAwait(false),
            Running: Math.Min(running.Count, most),
            DeadLetters: await CountAsync(QueueTable.All(JobState.Dead)).ConfigureAwait(false)
        )
        {
            Blocked = await CountAsync(QueueTable.All(JobState.Blocked)).ConfigureAwait(false),
            Abandoned = abandoned.Count,
            OldestRunning = leaseNow - longest?.Time,
            IsPaused = await snapshot.GetAsync(table.Paused, cancellation).ConfigureAwait(false) is not null,
        };

        Task<long> CountAsync(TupleRange range) => table.ByState.CountAsync(snapshot, range, limit, cancellation);
    }

    /// <summary>Returns the jobs in a state, in the order of their times.</summary>
    public IAsyncEnumerable<JobRecord> ScanAsync(
        ITransactionalReader reader,
        JobState state,
        ScanOptions? options,
        CancellationToken cancellation
    ) =>
        table
            .ByState.ScanAsync(reader, QueueTable.All(state), options, cancellation)
            .Select(job => InState(job, state));

    /// <summary>Returns a page of the jobs in a state. Dead letters begin with the newest.</summary>
    public async Task<Page<JobRecord>> PageAsync(
        ITransactionalReader reader,
        JobState state,
        string? token,
        int limit,
        CancellationToken cancellation
    )
    {
        var options = new ScanOptions { Limit = limit, Reverse = state == JobState.Dead };
        var page = await table
            .ByState.PageAsync(reader, QueueTable.All(state), token, options, cancellation)
            .ConfigureAwait(false);
        return new([.. page.Items.Select(job => InState(job, state))], page.ContinuationToken);
    }

    /// <inheritdoc cref="TikvQueue{T}.ScanDeadLettersAsync"/>
    public IAsyncEnumerable<DeadLetter> ScanDeadLettersAsync(
        ITransactionalReader reader,
        ScanOptions? options,
        CancellationToken cancellation
    ) =>
        ScanAsync(reader, JobState.Dead, options, cancellation)
            .Select(job => new DeadLetter(job.Id, job.Attempts, job.Error ?? "", job.Value));

    /// <summary>A running job's record also has the entry of its successor.</summary>
    private static JobRecord InState(JobRecord job, JobState state) =>
        job.State == state ? job : job.Next! with { State = JobState.Blocked };
}
