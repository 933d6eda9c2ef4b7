using TiKvActors.Client.Tables;

namespace TiKvActors.Client.Queues;

/// <summary>What an operator does to a queue. Each call has transactions of its own, and needs no class.</summary>
internal sealed class QueueControl(QueueStore store, ITransactionClient transactions, CancellationToken cancellation)
{
    /// <summary>Spares the dead letters that have failed after this time of <see cref="QueueClock"/>.</summary>
    public DateTimeOffset? Until { get; init; }

    /// <summary>Returns a control for the dead letters that exist now, for a change that waits for a user.</summary>
    public async Task<QueueControl> LimitToPresentAsync()
    {
        using var snapshot = await transactions.SnapshotAsync(cancellation).ConfigureAwait(false);
        return new(store, transactions, cancellation) { Until = QueueClock.Now(snapshot, snapshot.Timestamp) };
    }

    /// <summary>Counts the dead letters that it would change, up to <see cref="QueueReader.MaxCountedJobs"/>.</summary>
    public Task<long> CountDeadLettersAsync()
    {
        var letters = Until is { } until ? QueueTable.Until(JobState.Dead, until) : QueueTable.All(JobState.Dead);
        return store.Table.ByState.CountAsync(transactions, letters, QueueReader.MaxCountedJobs, cancellation);
    }

    /// <summary>Pauses the queue, or resumes it.</summary>
    public Task SetPausedAsync(bool isPaused) =>
        TableCatalog
            .Of(transactions)
            .RunAsync(
                async transaction =>
                {
                    var table = store.Table;
                    await table.OpenAsync(transaction, needsFormat2: isPaused, cancellation).ConfigureAwait(false);
                    var writing = isPaused
                        ? transaction.PutAsync(table.Paused, "", cancellation)
                        : transaction.DeleteAsync(table.Paused, cancellation);
                    await writing.ConfigureAwait(false);
                },
                cancellation
            );

    /// <param name="id">Null for all dead letters.</param>
    /// <returns>The number of dead letters that wait again. One whose id has a waiting job stays.</returns>
    public Task<long> RetryAsync(string? id) =>
        ChangeAsync(id, JobState.Dead, now => new JobEvent.Reschedule(QueueClock.Now(transactions, now), now));

    /// <param name="id">Null for all dead letters.</param>
    /// <param name="state">The state that the job of the id must have, because a later job may have taken it.</param>
    /// <returns>The number of deleted records.</returns>
    public Task<long> DiscardAsync(string? id, JobState state = JobState.Dead) =>
        ChangeAsync(id, state, _ => new JobEvent.Cancel());

    /// <param name="decide">Gets a timestamp of the present.</param>
    private Task<long> ChangeAsync(string? id, JobState state, Func<ulong, JobEvent> decide) =>
        id is null
            ? store.ChangeOverdueAsync(transactions, JobState.Dead, (_, now) => decide(now), cancellation, until: Until)
            : transactions.RunAsync(
                own => ChangeAsync(own, id, state, decide),
                TransactionOptions.Internal,
                cancellation
            );

    private async Task<long> ChangeAsync(
        ITransaction transaction,
        string id,
        JobState state,
        Func<ulong, JobEvent> decide
    )
    {
        var job = await store.Table.Jobs.GetAsync(transaction, id, cancellation).ConfigureAwait(false);
        if (job?.State != state || (state == JobState.Dead && job.Due > Until))
            return 0;
        var happening = decide(transaction.ReadTimestamp);
        return await store.ApplyAsync(transaction, id, happening, cancellation).ConfigureAwait(false) ? 1 : 0;
    }
}
