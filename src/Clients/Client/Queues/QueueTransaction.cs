using System.Collections.Concurrent;
using TiKvActors.Client.Tables;
using TiKvActors.Client.Transactions;

namespace TiKvActors.Client.Queues;

/// <summary>What queues keep in one transaction. Thread-safe.</summary>
internal sealed class QueueTransaction(TxnContext context)
{
    private readonly CallQueue _calls = new(context, isOrdered: true);

    /// <summary>The job that the transaction has completed, which it may still reschedule; null if none.</summary>
    public (string Queue, JobRecord Job)? Completed { get; set; }

    /// <summary>The place of the first job that the transaction has added to each sequence.</summary>
    public ConcurrentDictionary<(string Queue, JobKey Sequence), ulong> Arrivals =>
        LazyInitializer.EnsureInitialized(ref field, static () => []);

    public static QueueTransaction Of(ITransaction transaction) =>
        TableTransaction.Of(transaction).GetLayer(static own => new QueueTransaction(own.Transaction.Context));

    /// <summary>Waits for earlier changes of jobs. Disposing of the result lets the next one run.</summary>
    public ValueTask<IDisposable?> EnterAsync(CancellationToken cancellation) =>
        _calls.EnterAsync(cancellation, context.Options.MaxTransactionTime);
}

/// <summary>Locks and writes several keys with the requests of a single one.</summary>
internal static class QueueTransactionExtensions
{
    /// <summary>Locks the key of each item, and returns the items with the values of their keys.</summary>
    /// <param name="skipsLocked">True to leave out the items for which a pessimistic transaction would wait.</param>
    public static async Task<List<(T Item, byte[]? Value)>> LockEachAsync<T>(
        this ITransaction transaction,
        List<T> items,
        Func<T, TikvBytes> keyOf,
        bool skipsLocked,
        CancellationToken cancellation
    )
    {
        if (items.Count == 0)
            return [];
        try
        {
            var values = await transaction
                .LockAsync([.. items.Select(keyOf)], skipsLocked ? TimeSpan.Zero : null, cancellation)
                .ConfigureAwait(false);
            return [.. items.Zip(values)];
        }
        catch (LockTimeoutException) when (skipsLocked)
        {
            // The call has locked nothing.
            var locked = new List<(T, byte[]?)>();
            List<T>[] halves = items.Count > 1 ? [items[..(items.Count / 2)], items[(items.Count / 2)..]] : [];
            foreach (var half in halves)
                locked.AddRange(
                    await transaction.LockEachAsync(half, keyOf, skipsLocked, cancellation).ConfigureAwait(false)
                );
            return locked;
        }
    }

    /// <inheritdoc cref="ILayeredTransaction.WriteAllAsync"/>
    public static Task WriteAllAsync(
        this ITransaction transaction,
        IEnumerable<KeyWrite> writes,
        CancellationToken cancellation
    ) =>
        writes.ToList() is [_, ..] all
            ? TableTransaction.Of(transaction).Transaction.WriteAllAsync(all, cancellation)
            : Task.CompletedTask;
}
