using System.Runtime.CompilerServices;
using Akka.Persistence.Journal;
using Akka.Persistence.Query;
using TiKvActors.Client.Watches;
using TiKvActors.Persistence.Rows;

namespace TiKvActors.Persistence.Plugins;

/// <summary>A stored event at its offset in an index.</summary>
/// <param name="ReadEvents">Deserializes and adapts it. That gives no event if it was deleted, and may throw.</param>
internal sealed record IndexedEvent(
    long Offset,
    Pointer Pointer,
    bool IsDeleted,
    Func<IEnumerable<EventEnvelope>> ReadEvents
);

/// <summary>Produces the results of queries, page by page. Thread-safe.</summary>
/// <param name="refreshInterval">
/// The shortest time between two polls for new events. Null: a query ends when it has caught up.
/// </param>
internal sealed class JournalQueries(PluginTables store, EventAdapters adapters, TimeSpan? refreshInterval)
{
    public IAsyncEnumerable<IEnumerable<string>> PersistenceIds() =>
        FollowAsync(IndexName.PersistenceIds, NoOffset.Instance)
            .Select(page => page.Pointers.Select(pointer => pointer.PersistenceId));

    public IAsyncEnumerable<IEnumerable<EventEnvelope>> EventsOfIndexAsync(IndexName index, Offset? offset) =>
        EntriesOfIndexAsync(index, offset).Select(page => page.SelectMany(entry => entry.ReadEvents()));

    public async IAsyncEnumerable<List<IndexedEvent>> EntriesOfIndexAsync(
        IndexName index,
        Offset? offset,
        [EnumeratorCancellation] CancellationToken cancellationToken = default
    )
    {
        await foreach (var (first, pointers) in FollowAsync(index, offset, cancellationToken).ConfigureAwait(false))
        {
            var rows = await store
                .RetryAsync(() => store.Events.ReadAsync(pointers, cancellationToken), cancellationToken)
                .ConfigureAwait(false);
            yield return [.. rows.Select((row, i) => ToEntry(first + i, pointers[i], row))];
        }

        IndexedEvent ToEntry(long position, Pointer pointer, EventRow? row)
        {
            var own = new QueryOffset(position, pointer.Stamp).Value;
            return new IndexedEvent(own, pointer, IsDeleted: row is null, () =>
                row is null ? [] : Envelopes(own, pointer.PersistenceId, pointer.SequenceNr, row)
            );
        }
    }

    /// <summary>
    /// Returns the number of events that an index has after a position, including deleted ones, and when the oldest one
    /// was written.
    /// </summary>
    public async Task<(long Events, DateTimeOffset? Oldest)> MeasureAfterAsync(
        IndexName index,
        long position,
        CancellationToken cancellationToken
    )
    {
        var head = await store.Indexes.NumberAsync(index, cancellationToken).ConfigureAwait(false);
        if (head <= position)
            return (0, null);
        var next = await store.Indexes.ReadAsync(index, position, head, cancellationToken).ConfigureAwait(false);
        return (head - position, await store.Events.FindFirstTimeAsync(next, cancellationToken).ConfigureAwait(false));
    }

    /// <summary>Returns whether an offset is that of an event in this index, and not in another one.</summary>
    public async Task<bool> HasOffsetAsync(IndexName index, long offset, CancellationToken cancellationToken)
    {
        var (position, stamp) = QueryOffset.Of(offset);
        if (position > await store.Indexes.NumberAsync(index, cancellationToken).ConfigureAwait(false))
            return false;
        var pointers = await store
            .Indexes.ReadAsync(index, position - 1, position, cancellationToken)
            .ConfigureAwait(false);
        return pointers[0].Stamp == stamp;
    }

    /// <summary>Returns the offset of the last event that is deleted, or older than a recent time; 0 if none.</summary>
    public async Task<long> FindOffsetBeforeAsync(
        IndexName index,
        DateTimeOffset time,
        CancellationToken cancellationToken
    )
    {
        var head = await store.Indexes.NumberAsync(index, cancellationToken).ConfigureAwait(false);
        for (var position = head; position > 0; position--)
        {
            var pointers = await store
                .Indexes.ReadAsync(index, position - 1, position, cancellationToken)
                .ConfigureAwait(false);
            var rows = await store.Events.ReadAsync([pointers[0]], cancellationToken).ConfigureAwait(false);
            if (rows[0] is not { } row || row.Timestamp < time.UtcTicks)
                return new QueryOffset(position, pointers[0].Stamp).Value;
        }

        return 0;
    }

    public async IAsyncEnumerable<IEnumerable<EventEnvelope>> EventsOfEntityAsync(
        string id,
        long from,
        long to,
        [EnumeratorCancellation] CancellationToken cancellationToken = default
    )
    {
        from = Math.Max(1, from);
        Delivered? delivered = null;
        using var changes = store.SignalOf(id);
        do
        {
            var last = Math.Min(to, await store.ReadHeadAsync(id, cancellationToken).ConfigureAwait(false));
            if (last < delivered?.Pointer.SequenceNr)
                throw Reverted(delivered.Pointer);
            while (from <= last)
            {
                // Each page has its own snapshot, because the consumer may take longer than a snapshot lasts.
                var page = await store
                    .ReadEventsAsync(id, from, last, cancellationToken)
                    .FirstOrDefaultAsync(cancellationToken)
                    .ConfigureAwait(false);
                await CheckAsync(delivered, cancellationToken).ConfigureAwait(false);
                if (page is not null)
                    delivered = new Delivered(
                        new Pointer { PersistenceId = id, SequenceNr = page[^1].SequenceNr },
                        page[^1].Row
                    );
                from = (page?[^1].SequenceNr ?? last) + 1;
                yield return page?.SelectMany(stored => Envelopes(stored.SequenceNr, id, stored.SequenceNr, stored.Row))
                    ?? [];
            }
        } while (from <= to && await WaitAsync(changes, cancellationToken).ConfigureAwait(false));
    }

    private async IAsyncEnumerable<(long FirstOffset, Pointer[] Pointers)> FollowAsync(
        IndexName index,
        Offset? offset,
        [EnumeratorCancellation] CancellationToken cancellationToken = default
    )
    {
        var head = await NumberAsync().ConfigureAwait(false);
        var after = Resolve(offset, head);
        using var changes = store.SignalOf(index);
        while (true)
        {
            foreach (
                var some in EventBatching.Of(
                    await ReadAfterAsync(index, after, head, cancellationToken).ConfigureAwait(false),
                    p => p.Bytes
                )
            )
            {
                yield return (after.Position + 1, some);
                after = new QueryOffset(after.Position + some.Length, some[^1].Stamp);
            }

            while (after.Position == head)
            {
                if (!await WaitAsync(changes, cancellationToken).ConfigureAwait(false))
                    yield break;
                head = await NumberAsync().ConfigureAwait(false);
            }
        }

        Task<long> NumberAsync() =>
            store.RetryAsync(() => store.Indexes.NumberAsync(index, cancellationToken), cancellationToken);
    }

    /// <summary>
    /// Returns the next pointers. Reads that of the offset with them, to check that all are of the same history.
    /// </summary>
    private async Task<List<Pointer>> ReadAfterAsync(
        IndexName index,
        QueryOffset after,
        long head,
        CancellationToken cancellationToken
    )
    {
        if (after.Position == 0)
            return head == 0 ? [] : await ReadAsync(0).ConfigureAwait(false);
        var pointers = after.Position <= head ? await ReadAsync(after.Position - 1).ConfigureAwait(false) : [];
        var isComplete = pointers.Count > (after.Position < head ? 1 : 0);
        if (isComplete && (after.Stamp is null || after.Stamp == pointers[0].Stamp))
            return pointers[1..];
        throw new InvalidDataException(
            $"offset {after.Value} is from another tag or journal, or the journal was reverted and has lost its event: "
                + "rebuild the state derived from the query's events"
        );

        Task<List<Pointer>> ReadAsync(long position) =>
            store.RetryAsync(
                () => store.Indexes.ReadAsync(index, position, head, cancellationToken),
                cancellationToken
            );
    }

    /// <summary>
    /// Checks that the last event of a query is unchanged or deleted, so that the next ones are of the same history.
    /// </summary>
    private async Task CheckAsync(Delivered? delivered, CancellationToken cancellationToken)
    {
        if (delivered is null)
            return;
        var rows = await store
            .RetryAsync(() => store.Events.ReadAsync([delivered.Pointer], cancellationToken), cancellationToken)
            .ConfigureAwait(false);
        if (rows[0] is { } row && !row.Equals(delivered.Row))
            throw Reverted(delivered.Pointer);
    }

    private static InvalidDataException Reverted(Pointer last) =>
        new(
            $"the journal was reverted: it no longer has event {last.SequenceNr} of {last.PersistenceId} as the query "
                + "has delivered it. Rebuild the state derived from the query's events"
        );

    /// <summary>Returns the offset after which a query begins.</summary>
    private static QueryOffset Resolve(Offset? offset, long head) =>
        offset switch
        {
            null or NoOffset => new QueryOffset(0),
            FromEnd last => new QueryOffset(Math.Max(0, head - last.Count)),
            Sequence given => QueryOffset.Of(given.Value),
            _ => throw new ArgumentException(
                $"an offset of the type {offset.GetType().Name} is not supported: use Offset.Sequence"
            ),
        };

    private IEnumerable<EventEnvelope> Envelopes(long offset, string id, long sequenceNr, EventRow row)
    {
        var stored = store.Codec.FromRow(id, sequenceNr, row);
        return adapters
            .Get(stored.Payload.GetType())
            .FromJournal(stored.Payload, stored.Manifest)
            .Events.Select(adapted => new EventEnvelope(
                new Sequence(offset),
                id,
                sequenceNr,
                adapted,
                row.Timestamp,
                [.. row.Tags]
            ));
    }

    /// <returns>False if the query is not live.</returns>
    private async Task<bool> WaitAsync(ChangeSignal changes, CancellationToken cancellationToken)
    {
        if (refreshInterval is { } shortest)
            await changes.WaitAsync(shortest, Timeout.InfiniteTimeSpan, cancellationToken).ConfigureAwait(false);
        return refreshInterval is not null;
    }

    private sealed record Delivered(Pointer Pointer, EventRow Row);
}
