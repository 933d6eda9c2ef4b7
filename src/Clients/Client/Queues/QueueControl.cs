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
                    await table.OpenAsync(transaction, cancellation).ConfigureAwait(false);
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
        ChangeAsync(id, JobState.Dead, now => new JobEvent.Retry(QueueClock.Now(transactions, now)));

    /// <param name="id">Null for all dead letters.</param>
    /// <param name="state">Tells the job from the other one of its id, which stays.</param>
    /// <returns>The number of deleted jobs.</returns>
    public Task<long> DiscardAsync(string? id, JobState state = JobState.Dead) =>
        ChangeAsync(id, state, _ => new JobEvent.Discard(state));

    /// <param name="decide">Gets a timestamp of the present.</param>
    private Task<long> ChangeAsync(string? id, JobState state, Func<ulong, JobEvent> decide) =>
        id is null
            ? ChangeDeadLettersAsync(decide)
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
        if (state == JobState.Dead && job?.Due > Until)
            return 0;
        return await store.ApplyAsync(transaction, id, decide, cancellation).ConfigureAwait(false) ? 1 : 0;
    }

    private async Task<long> ChangeDeadLettersAsync(Func<ulong, JobEvent> decide)
    {
        var until = Until ?? (await LimitToPresentAsync().ConfigureAwait(false)).Until!.Value;
        var letters = QueueTable.Until(JobState.Dead, until);
        var total = 0L;
        for (byte[]? last = null; ; )
        {
            var entries = await store
                .Table.ByState.Query.ScanEntriesAsync(
                    transactions,
                    letters,
                    last,
                    QueueTable.MaxBatchJobs,
                    cancellation
                )
                .ConfigureAwait(false);
            if (entries.Count == 0)
                return total;
            total += await store
                .ChangeAvailableAsync(transactions, entries, (_, now) => decide(now), cancellation)
                .CountAsync(cancellation)
                .ConfigureAwait(false);
            last = entries[^1].Pair.Key;
        }
    }
}
