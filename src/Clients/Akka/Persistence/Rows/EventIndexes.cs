using System.Collections.Concurrent;
using Google.Protobuf;
using TiKvActors.Client;
using TiKvActors.Client.Transactions;
using TiKvActors.Protocol;

namespace TiKvActors.Persistence.Rows;

/// <summary>
/// Orders the events of each index so that a reader never skips one. Writers leave pointers in the index's outbox. Any
/// reader moves them to numbered pages, and two that try concurrently conflict on the head. So a late commit gets a
/// later offset, and every snapshot shows the offsets without gaps. Thread-safe.
/// </summary>
internal sealed class EventIndexes(ITransactionClient transactions, KeyLayout keys)
{
    private const int PointersPerRow = 256;
    private const int RowsPerNumbering = 256;
    private const int PagesPerRead = 32;
    private const int MaxWatermarks = 10_000;

    /// <summary>
    /// How long after its start a writer may commit. Part of the format: all writers and readers must agree on it.
    /// </summary>
    private static readonly long _commitWindow = TimestampLayout.Compose(10_000, 0);

    /// <summary>
    /// The start timestamp below which each outbox is empty permanently. Scans begin there. Otherwise each one would
    /// pass over all the rows that were deleted since the last GC.
    /// </summary>
    private readonly ConcurrentDictionary<IndexName, Watermark> _watermarks = new();

    /// <summary>Adds pointers to their outboxes, and limits the commit. The transaction has its timestamp.</summary>
    public async Task AddAsync(
        ILayeredTransaction transaction,
        IEnumerable<(IndexName Index, Pointer Pointer)> pointers
    )
    {
        var startTs = (long)transaction.ReadTimestamp;
        foreach (var index in pointers.GroupBy(entry => entry.Index, entry => entry.Pointer))
        {
            foreach (var (row, some) in index.Chunk(PointersPerRow).Index())
                await transaction.PutAsync(keys.Outbox(index.Key, startTs, row), Encode(some)).ConfigureAwait(false);
        }

        transaction.LimitCommit((ulong)(startTs + _commitWindow));
    }

    /// <summary>
    /// Gives an offset to every event that was committed before the call. May be retried after any failure.
    /// </summary>
    /// <returns>The highest offset.</returns>
    public async Task<long> NumberAsync(IndexName index, CancellationToken cancellationToken)
    {
        long? began = null;
        while (true)
        {
            // A watermark is true only for snapshots that are taken after it was read.
            var watermark = _watermarks.GetValueOrDefault(index);
            var (head, snapshotTs, reached) = await transactions
                .RunAsync(
                    transaction => NumberOldestAsync(transaction, index, watermark, cancellationToken),
                    TransactionOptions.Internal,
                    cancellationToken
                )
                .ConfigureAwait(false);
            if (_watermarks.Count >= MaxWatermarks)
                _watermarks.Clear();
            // A writer that this snapshot has missed commits after it, and so began within the window.
            _watermarks[index] = new Watermark(Math.Min(reached, snapshotTs - _commitWindow), head);
            began ??= snapshotTs;
            if (reached >= began)
                return head;
        }
    }

    /// <summary>
    /// Returns the pointers that follow an offset: at least one, and none beyond <paramref name="last"/>.
    /// </summary>
    /// <param name="last">An offset that exists, and is above <paramref name="after"/>.</param>
    public async Task<List<Pointer>> ReadAsync(
        IndexName index,
        long after,
        long last,
        CancellationToken cancellationToken
    )
    {
        using var snapshot = await transactions.SnapshotAsync(cancellationToken).ConfigureAwait(false);
        var pages = snapshot.ScanAsync(
            keys.Page(index, after + 1),
            keys.Page(index, long.MaxValue),
            new ScanOptions { Limit = PagesPerRead },
            cancellationToken
        );
        var pointers = new List<Pointer>();
        await foreach (var page in pages.ConfigureAwait(false))
        {
            var items = Pointers.Parser.ParseFrom(page.Value).Items;
            var unread = KeyLayout.NumberOf(page.Key) - after - pointers.Count;
            if (unread > items.Count)
                break;
            pointers.AddRange(items.TakeLast((int)unread));
        }

        return pointers.Count > 0
            ? pointers[..(int)Math.Min(pointers.Count, last - after)]
            : throw new InvalidDataException(
                $"offset {after + 1} is missing: were the journal's keys deleted or restored?"
            );
    }

    /// <returns>
    /// The new head, the transaction's timestamp, and the start timestamp below which it has taken every visible row.
    /// </returns>
    private async Task<(long Head, long SnapshotTs, long Reached)> NumberOldestAsync(
        ITransaction transaction,
        IndexName index,
        Watermark watermark,
        CancellationToken cancellationToken
    )
    {
        var head = Head.Decode(await transaction.GetAsync(keys.Head(index), cancellationToken).ConfigureAwait(false));
        // In a journal that was reverted to an older state, rows that had their offsets are in the outbox again.
        var from = head < watermark.Head ? 0 : watermark.StartTs;
        var outbox = transaction.ScanAsync(
            keys.Outbox(index, from, 0),
            keys.Outbox(index, long.MaxValue, 0),
            new() { Limit = RowsPerNumbering },
            cancellationToken
        );
        var rows = await outbox.ToListAsync(cancellationToken).ConfigureAwait(false);
        foreach (var page in rows.SelectMany(row => Pointers.Parser.ParseFrom(row.Value).Items).Chunk(PointersPerRow))
        {
            head += page.Length;
            await transaction.PutAsync(keys.Page(index, head), Encode(page), cancellationToken).ConfigureAwait(false);
        }

        if (rows.Count > 0)
            await transaction.PutAsync(keys.Head(index), Head.Encode(head), cancellationToken).ConfigureAwait(false);
        foreach (var row in rows)
            await transaction.DeleteAsync(row.Key, cancellationToken).ConfigureAwait(false);
        var snapshotTs = (long)transaction.ReadTimestamp;
        return (head, snapshotTs, rows.Count < RowsPerNumbering ? snapshotTs : KeyLayout.StartTsOf(rows[^1].Key));
    }

    private static byte[] Encode(Pointer[] pointers) => new Pointers { Items = { pointers } }.ToByteArray();

    /// <param name="Head">The highest offset when the outbox was empty below <paramref name="StartTs"/>.</param>
    private readonly record struct Watermark(long StartTs, long Head);
}
