using TiKvActors.Client;
using TiKvActors.Client.Transactions;
using TiKvActors.Persistence.Rows;

namespace TiKvActors.Persistence.Plugins;

/// <summary>
/// The function of a <c>PersistWith</c>. The actor defers it directly after its events, so it reaches the journal with
/// them, but no adapter, serializer or recovery.
/// </summary>
internal sealed record AttachedWrites(Func<ITransaction, Task> WriteAsync);

/// <summary>Commits events with the application's writes, in a transaction of their own. Thread-safe.</summary>
/// <param name="application">Its client, whose isolation and serializer the writes expect.</param>
internal sealed class AttachedWriter(ITikvClient journal, Lazy<ITikvClient> application, EventWriter writer)
{
    private static readonly TransactionOptions _options = new() { IgnoresAmbientTransaction = true };

    /// <summary>A function that takes longer has failed. While it hangs, its entity can't even recover.</summary>
    private static readonly TimeSpan _functionTimeout = TimeSpan.FromMinutes(1);

    /// <returns>Why neither the events nor the writes are stored; null if both are.</returns>
    /// <inheritdoc cref="EventWriter.WriteAsync" path="/exception"/>
    public async Task<Exception?> WriteAsync(Append append, AttachedWrites attached)
    {
        try
        {
            await CommitAsync(append, attached).ConfigureAwait(false);
            return null;
        }
        catch (CommitTooLateException)
        {
            throw new CommitTooLateException(
                "the transaction of PersistWith must commit within 10 s of its first call, but its function or the "
                    + "cluster was too slow in each attempt: do slow work before the call, or in a job"
            );
        }
        catch (Exception e)
            when (e is not (WriterFencedException or UndeterminedException or TikvException { IsTransient: true }))
        {
            // The sequence numbers stay used. This write also passes the fence, which proves that the events are not
            // stored, and that no other incarnation has caused the refusal.
            await writer.WriteAsync(append with { Events = [] }).ConfigureAwait(false);
            return e;
        }
    }

    private async Task CommitAsync(Append append, AttachedWrites attached)
    {
        var transactions = application.Value.Transactions;
        var context = ReaderHandle.Open(transactions).Context;
        var own = ReaderHandle.Open(journal.Transactions).Context;
        if (!await context.HasSameKeysAsync(own, CancellationToken.None).ConfigureAwait(false))
            throw new InvalidOperationException(
                "PersistWith needs the journal and the application's data in one transaction, but their clients have "
                    + "different clusters or keyspaces: remove the journal's connection string, or use a projection"
            );
        await transactions.RunAsync(AddBothAsync, _options).ConfigureAwait(false);

        async Task AddBothAsync(ITransaction handle)
        {
            var transaction = ReaderHandle.Open(handle).Transaction!;
            try
            {
                await CallAsync(attached, transaction).ConfigureAwait(false);
                await writer.AddAsync(transaction, [append]).ConfigureAwait(false);
            }
            catch (InvalidOperationException e) when (!transaction.IsOpen)
            {
                throw new InvalidOperationException(
                    "the function of PersistWith must not commit its transaction, roll it back, or catch an error "
                        + "that ends it",
                    e
                );
            }
        }
    }

    private static async Task CallAsync(AttachedWrites attached, ILayeredTransaction transaction)
    {
        // This refuses a commit by the function, which would store its writes without the events.
        using var running = transaction.StartCall();
        var call = attached.WriteAsync(transaction);
        try
        {
            await call.WaitAsync(_functionTimeout, transaction.Context.Time).ConfigureAwait(false);
        }
        catch (TimeoutException) when (!call.IsCompleted)
        {
            throw new TimeoutException("the function of PersistWith has not returned within a minute");
        }
    }
}
