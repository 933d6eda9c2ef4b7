using Google.Protobuf;
using TiKvActors.Client;

namespace TiKvActors.Persistence.Rows;

/// <param name="Timestamp">Ticks in UTC.</param>
internal sealed record LoadedSnapshot(long SequenceNr, long Timestamp, Payload Payload);

/// <summary>Selects snapshots by their sequence numbers and timestamps. Both ends are included.</summary>
internal sealed record SnapshotCriteria(long From, long To, long Earliest = 0, long Latest = long.MaxValue);

/// <summary>
/// Stores each snapshot of an entity as a row and chunks, which change in one transaction. Thread-safe.
/// </summary>
internal sealed class SnapshotTable(ITransactionClient transactions, KeyLayout keys)
{
    private const int ChunkBytes = 512 << 10;

    /// <summary>Saves a snapshot in place of the one with the same sequence number.</summary>
    /// <exception cref="TxnTooLargeException">
    /// The snapshot exceeds <see cref="TikvClientOptions.MaxTransactionBytes"/>.
    /// </exception>
    /// <inheritdoc cref="ChangeAsync"/>
    public Task SaveAsync(
        string id,
        LoadedSnapshot snapshot,
        SnapshotFence? fence,
        CancellationToken cancellationToken
    ) =>
        ChangeAsync(
            id,
            fence,
            isSave: true,
            async transaction =>
            {
                var (sequenceNr, timestamp, payload) = snapshot;
                await DeleteAsync(transaction, id, new SnapshotCriteria(sequenceNr, sequenceNr), cancellationToken)
                    .ConfigureAwait(false);
                var row = new SnapshotRow
                {
                    Timestamp = timestamp,
                    Payload = new Payload(payload) { Data = ByteString.Empty },
                };
                for (var rest = payload.Data.Memory; !rest.IsEmpty; row.Chunks++)
                {
                    var chunk = rest[..Math.Min(ChunkBytes, rest.Length)];
                    await transaction.PutAsync(keys.Chunk(id, sequenceNr, row.Chunks), chunk).ConfigureAwait(false);
                    rest = rest[chunk.Length..];
                }

                await transaction.PutAsync(keys.Snapshot(id, sequenceNr), row.ToByteArray()).ConfigureAwait(false);
            },
            cancellationToken
        );

    /// <returns>The snapshot with the highest sequence number in the range; null if none.</returns>
    public async Task<LoadedSnapshot?> LoadAsync(
        string id,
        SnapshotCriteria range,
        SnapshotFence? fence,
        CancellationToken cancellationToken
    )
    {
        using var view = await transactions.SnapshotAsync(cancellationToken).ConfigureAwait(false);
        fence?.NoteLoad(await ReadHeadAsync(view, id, cancellationToken).ConfigureAwait(false), view.Timestamp);
        var (sequenceNr, row) = await Find(view, id, range, cancellationToken)
            .FirstOrDefaultAsync(cancellationToken)
            .ConfigureAwait(false);
        if (row is null)
            return null;
        fence?.NoteSequenceNr(sequenceNr);
        row.Payload.Data = await ReadDataAsync(view, id, sequenceNr, row.Chunks, int.MaxValue, cancellationToken)
            .ConfigureAwait(false);
        return new LoadedSnapshot(sequenceNr, row.Timestamp, row.Payload);
    }

    /// <summary>Returns the first chunks of a snapshot, until they have <paramref name="enoughBytes"/>.</summary>
    /// <exception cref="InvalidDataException">A chunk is missing.</exception>
    public async Task<ByteString> ReadDataAsync(
        IKeyReader reader,
        string id,
        long sequenceNr,
        int chunks,
        int enoughBytes,
        CancellationToken cancellationToken
    )
    {
        using var data = new MemoryStream();
        for (var i = 0; i < chunks && data.Length < enoughBytes; i++)
            data.Write(await ReadChunkAsync(reader, id, sequenceNr, i, cancellationToken).ConfigureAwait(false));
        return UnsafeByteOperations.UnsafeWrap(data.GetBuffer().AsMemory(0, (int)data.Length));
    }

    /// <summary>Returns the size of a snapshot that has chunks. It reads only the last one.</summary>
    /// <exception cref="InvalidDataException">That chunk is missing.</exception>
    public async Task<long> MeasureAsync(
        IKeyReader reader,
        string id,
        long sequenceNr,
        int chunks,
        CancellationToken cancellationToken
    )
    {
        var last = await ReadChunkAsync(reader, id, sequenceNr, chunks - 1, cancellationToken).ConfigureAwait(false);
        return ((chunks - 1L) * ChunkBytes) + last.Length;
    }

    /// <inheritdoc cref="ChangeAsync"/>
    public Task DeleteAsync(
        string id,
        SnapshotCriteria range,
        SnapshotFence? fence,
        CancellationToken cancellationToken
    ) =>
        ChangeAsync(
            id,
            fence,
            isSave: false,
            transaction => DeleteAsync(transaction, id, range, cancellationToken),
            cancellationToken
        );

    /// <summary>Returns whether a snapshot from a sequence number on may have been saved since a load.</summary>
    public async Task<bool> HasMissedAsync(string id, SnapshotFence fence, long fromSequenceNr)
    {
        using var view = await transactions.SnapshotAsync().ConfigureAwait(false);
        var head = await ReadHeadAsync(view, id, CancellationToken.None).ConfigureAwait(false);
        var later = Find(view, id, new SnapshotCriteria(fromSequenceNr, long.MaxValue), CancellationToken.None);
        return fence.HasChangedSinceLoad(head) && await later.AnyAsync().ConfigureAwait(false);
    }

    /// <summary>Records a deletion of events as a change of the snapshots, but leaves them as they are.</summary>
    /// <exception cref="WriterFencedException">The incarnation is stale.</exception>
    public Task ClaimAsync(string id, SnapshotFence fence, CancellationToken cancellationToken) =>
        transactions.RunAsync(
            transaction => PassFenceAsync(transaction, id, fence, isSave: false, cancellationToken),
            TransactionOptions.Internal,
            cancellationToken
        );

    /// <param name="fence">Null for a caller that is no incarnation of the entity.</param>
    /// <exception cref="WriterFencedException">The incarnation is stale; nothing has changed.</exception>
    private Task ChangeAsync(
        string id,
        SnapshotFence? fence,
        bool isSave,
        Func<ITransaction, Task> change,
        CancellationToken cancellationToken
    ) =>
        transactions.RunAsync(
            async transaction =>
            {
                await change(transaction).ConfigureAwait(false);
                if (fence is not null && transaction.PrimaryKey is not null)
                    await PassFenceAsync(transaction, id, fence, isSave, cancellationToken).ConfigureAwait(false);
            },
            TransactionOptions.Internal,
            cancellationToken
        );

    private async Task PassFenceAsync(
        ITransaction transaction,
        string id,
        SnapshotFence fence,
        bool isSave,
        CancellationToken cancellationToken
    )
    {
        var last = await ReadHeadAsync(transaction, id, cancellationToken).ConfigureAwait(false);
        var isAdmitted = fence.Admits(last) || (isSave && fence.Supersedes(last));
        if (!isAdmitted)
            throw WriterFencedException.BySnapshots(id);
        var head = fence.NextHead(transaction.ReadTimestamp);
        await transaction.PutAsync(keys.SnapshotHead(id), head.ToByteArray(), cancellationToken).ConfigureAwait(false);
    }

    private async Task<byte[]> ReadChunkAsync(
        IKeyReader reader,
        string id,
        long sequenceNr,
        int chunk,
        CancellationToken cancellationToken
    ) =>
        await reader.GetAsync(keys.Chunk(id, sequenceNr, chunk), cancellationToken).ConfigureAwait(false)
        ?? throw new InvalidDataException($"chunk {chunk} of snapshot {sequenceNr} of \"{id}\" is missing");

    private async Task<SnapshotHead> ReadHeadAsync(IKeyReader reader, string id, CancellationToken cancellationToken) =>
        SnapshotHead.Parser.ParseFrom(
            await reader.GetAsync(keys.SnapshotHead(id), cancellationToken).ConfigureAwait(false) ?? []
        );

    private async Task DeleteAsync(
        ITransaction transaction,
        string id,
        SnapshotCriteria range,
        CancellationToken cancellationToken
    )
    {
        await foreach (var (sequenceNr, row) in Find(transaction, id, range, cancellationToken).ConfigureAwait(false))
        {
            await transaction.DeleteAsync(keys.Snapshot(id, sequenceNr), cancellationToken).ConfigureAwait(false);
            for (var i = 0; i < row.Chunks; i++)
                await transaction.DeleteAsync(keys.Chunk(id, sequenceNr, i), cancellationToken).ConfigureAwait(false);
        }
    }

    /// <summary>Returns the rows in a range, the highest sequence number first.</summary>
    private IAsyncEnumerable<(long SequenceNr, SnapshotRow Row)> Find(
        IKeyReader reader,
        string id,
        SnapshotCriteria range,
        CancellationToken cancellationToken
    )
    {
        if (range.To < Math.Max(0, range.From))
            return AsyncEnumerable.Empty<(long, SnapshotRow)>();
        var start = keys.Snapshot(id, range.From);
        var end = KeyLayout.After(keys.Snapshot(id, range.To));
        return reader
            .ScanAsync(start, end, new ScanOptions { Reverse = true }, cancellationToken)
            .Select(pair => (KeyLayout.NumberOf(pair.Key), Row: SnapshotRow.Parser.ParseFrom(pair.Value)))
            .Where(found => found.Row.Timestamp >= range.Earliest && found.Row.Timestamp <= range.Latest);
    }
}
