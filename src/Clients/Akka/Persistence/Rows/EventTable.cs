using TiKvActors.Client;

namespace TiKvActors.Persistence.Rows;

internal readonly record struct LoadedEvent(long SequenceNr, EventRow Row)
{
    public long Bytes => Row.CalculateSize();
}

/// <summary>
/// Reads and deletes the events of entities. Ranges are inclusive. Every call may be retried. Thread-safe.
/// </summary>
internal sealed class EventTable(ITransactionClient transactions, KeyLayout keys)
{
    private const int EventsPerRead = 4096;
    private const int BytesPerRead = 4 << 20;
    private const int EventsPerDeletion = 1024;

    /// <summary>
    /// Returns the entity's highest sequence number, which deletions don't lower; 0 if it has never written.
    /// </summary>
    public async Task<long> ReadHeadAsync(string id, CancellationToken cancellationToken)
    {
        using var snapshot = await transactions.SnapshotAsync(cancellationToken).ConfigureAwait(false);
        return Head.Decode(await snapshot.GetAsync(keys.Head(id), cancellationToken).ConfigureAwait(false));
    }

    /// <summary>Returns the first events of a range; none only if the range has none.</summary>
    public async Task<List<LoadedEvent>> ReadAsync(
        ISnapshot snapshot,
        string id,
        long from,
        long to,
        CancellationToken cancellationToken
    )
    {
        var events = new List<LoadedEvent>();
        var bytes = 0;
        await foreach (
            var pair in Scan(snapshot, id, from, to, new() { Limit = EventsPerRead }, cancellationToken)
                .ConfigureAwait(false)
        )
        {
            events.Add(new LoadedEvent(KeyLayout.NumberOf(pair.Key), EventRow.Parser.ParseFrom(pair.Value)));
            bytes += pair.Value.Length;
            if (bytes >= BytesPerRead)
                break;
        }

        return events;
    }

    /// <returns>The event of each pointer; null if it is deleted.</returns>
    public async Task<EventRow?[]> ReadAsync(Pointer[] pointers, CancellationToken cancellationToken)
    {
        using var snapshot = await transactions.SnapshotAsync(cancellationToken).ConfigureAwait(false);
        var wanted = Array.ConvertAll(pointers, pointer =>
            (TikvBytes)keys.Event(pointer.PersistenceId, pointer.SequenceNr)
        );
        var values = await snapshot.BatchGetAsync(wanted, cancellationToken).ConfigureAwait(false);
        return [.. values.Select(value => value is null ? null : EventRow.Parser.ParseFrom(value))];
    }

    /// <summary>Returns when the first of some events that is not deleted was written; null if all are.</summary>
    public async Task<DateTimeOffset?> FindFirstTimeAsync(List<Pointer> pointers, CancellationToken cancellationToken)
    {
        // The first event is usually enough.
        var runs = pointers.Take(1).Chunk(1).Concat(EventBatching.Of(pointers.Skip(1), pointer => pointer.Bytes));
        foreach (var run in runs)
        {
            var rows = await ReadAsync(run, cancellationToken).ConfigureAwait(false);
            if (rows.OfType<EventRow>().FirstOrDefault() is { } first)
                return new DateTimeOffset(first.Timestamp, TimeSpan.Zero);
        }

        return null;
    }

    /// <summary>Deletes events, the oldest first. So a failure leaves no hole in the entity's history.</summary>
    public async Task DeleteAsync(string id, long to, CancellationToken cancellationToken)
    {
        for (var done = 0L; done < to; )
            done = await transactions
                .RunAsync(
                    transaction => DeleteSomeAsync(transaction, done + 1),
                    TransactionOptions.Internal,
                    cancellationToken
                )
                .ConfigureAwait(false);

        async Task<long> DeleteSomeAsync(ITransaction transaction, long from)
        {
            var pairs = await Scan(
                    transaction,
                    id,
                    from,
                    to,
                    new() { Limit = EventsPerDeletion, KeysOnly = true },
                    cancellationToken
                )
                .ToListAsync(cancellationToken)
                .ConfigureAwait(false);
            foreach (var pair in pairs)
                await transaction.DeleteAsync(pair.Key, cancellationToken).ConfigureAwait(false);
            return pairs.Count < EventsPerDeletion ? to : KeyLayout.NumberOf(pairs[^1].Key);
        }
    }

    private IAsyncEnumerable<Pair> Scan(
        IKeyReader reader,
        string id,
        long from,
        long to,
        ScanOptions options,
        CancellationToken cancellationToken
    ) => reader.ScanAsync(keys.Event(id, from), KeyLayout.After(keys.Event(id, to)), options, cancellationToken);
}
