using TiKvActors.Client.Tables;
using TiKvActors.Protocol;

namespace TiKvActors.Client.Queues;

/// <summary>What an operator does to a queue. Each call has transactions of its own, and needs no class.</summary>
internal sealed class QueueControl(QueueStore store, ITransactionClient transactions, CancellationToken cancellation)
{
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
        ChangeAsync(id, JobState.Dead, now => new JobEvent.Reschedule(TimestampLayout.TimeOf(now), now));

    /// <param name="id">Null for all dead letters.</param>
    /// <param name="state">The state that the job of the id must have, because a later job may have taken it.</param>
    /// <returns>The number of deleted records.</returns>
    public Task<long> DiscardAsync(string? id, JobState state = JobState.Dead) =>
        ChangeAsync(id, state, _ => new JobEvent.Cancel());

    /// <param name="decide">Gets a timestamp of the present.</param>
    private Task<long> ChangeAsync(string? id, JobState state, Func<ulong, JobEvent> decide) =>
        id is null
            ? store.ChangeOverdueAsync(transactions, JobState.Dead, (_, now) => decide(now), cancellation)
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
        if (job?.State != state)
            return 0;
        var happening = decide(transaction.ReadTimestamp);
        return await store.ApplyAsync(transaction, id, happening, cancellation).ConfigureAwait(false) ? 1 : 0;
    }
}
