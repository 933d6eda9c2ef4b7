using TiKvActors.Client.Tables;
using TiKvActors.Protocol;

namespace TiKvActors.Client.Queues;

/// <summary>Counts and lists the jobs of a queue, without their class.</summary>
internal sealed class QueueReader(QueueTable table)
{
    /// <inheritdoc cref="TikvQueue{T}.GetStatusAsync"/>
    public async Task<QueueStatus> GetStatusAsync(
        ITransactionClient transactions,
        int? limit,
        CancellationToken cancellation
    )
    {
        using var snapshot = await transactions.SnapshotAsync(cancellation).ConfigureAwait(false);
        var now = TimestampLayout.TimeOf(snapshot.Timestamp);
        var backlog = 0L;
        var oldest = new List<StoredEntry>();
        // A job whose lease has ended waits for a worker too.
        foreach (var due in new[] { QueueTable.Until(JobState.Waiting, now), QueueTable.Until(JobState.Running, now) })
        {
            backlog += await CountAsync(due).ConfigureAwait(false);
            oldest.AddRange(
                await table
                    .ByState.Query.ScanEntriesAsync(snapshot, due, after: null, limit: 1, cancellation)
                    .ConfigureAwait(false)
            );
        }

        return new QueueStatus(
            Backlog: Math.Min(backlog, limit ?? long.MaxValue),
            OldestDue: oldest.Count > 0 ? now - oldest.Min(QueueTable.TimeOf) : null,
            Scheduled: await CountAsync(QueueTable.After(JobState.Waiting, now)).ConfigureAwait(false),
            Running: await CountAsync(QueueTable.After(JobState.Running, now)).ConfigureAwait(false),
            DeadLetters: await CountAsync(QueueTable.All(JobState.Dead)).ConfigureAwait(false)
        )
        {
            Blocked = await CountAsync(QueueTable.All(JobState.Blocked)).ConfigureAwait(false),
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
            .Select(job => job.State == state ? job : job.Next! with { State = JobState.Blocked });

    /// <inheritdoc cref="TikvQueue{T}.ScanDeadLettersAsync"/>
    public IAsyncEnumerable<DeadLetter> ScanDeadLettersAsync(
        ITransactionalReader reader,
        ScanOptions? options,
        CancellationToken cancellation
    ) =>
        ScanAsync(reader, JobState.Dead, options, cancellation)
            .Select(job => new DeadLetter(job.Id, job.Attempts, job.Error ?? "", job.Value));
}
