using Google.Protobuf;
using TiKvActors.Client;
using TiKvActors.Client.Transactions;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Persistence.Rows;

/// <summary>
/// Appends events. Entities that write concurrently share a transaction. No write waits for a timer: batches form while
/// earlier ones commit. Thread-safe.
/// </summary>
internal sealed class EventWriter(
    ITransactionClient transactions,
    KeyLayout keys,
    EventIndexes indexes,
    bool listsAllEvents
)
{
    // The client commits in one round trip up to 4 KiB of keys and 1 MiB. These limits leave room for a few outbox
    // rows.
    private const int BatchKeyBytes = 3500;
    private const int BatchValueBytes = 512 << 10;

    /// <summary>While this many transactions run, only a full batch starts another one.</summary>
    private const int EagerTransactions = 2;

    private const int MaxTransactions = 32;

    /// <summary>The largest prime of six digits, so that a stamp depends on all bits of a timestamp.</summary>
    private const uint StampModulus = 999_983;

    private static readonly TransactionOptions _options = TransactionOptions.Internal with { IsPrepared = true };

    private readonly Queue<Batch> _waiting = new();
    private Batch? _newest;
    private int _running;

    /// <exception cref="WriterFencedException">
    /// The entity has another highest sequence number; nothing was written.
    /// </exception>
    /// <exception cref="TikvException">The transaction has failed, or its outcome is unknown.</exception>
    public Task WriteAsync(Append append)
    {
        var write = new Write(append, new TaskCompletionSource());
        Enqueue(write);
        while (TakeBatch() is { } batch)
            _ = RunBatchesAsync(batch);
        return write.Done.Task;
    }

    /// <summary>
    /// Adds the appends of distinct entities to a transaction, without a read. Its commit throws a
    /// <see cref="WriterFencedException"/> if one of them has another highest sequence number.
    /// </summary>
    public async Task AddAsync(ILayeredTransaction transaction, IEnumerable<Append> appends)
    {
        var snapshot = await transaction.FixSnapshotAsync(CancellationToken.None).ConfigureAwait(false);
        var stamp = (uint)(snapshot.Timestamp % StampModulus);
        var rows = new List<KeyWrite>();
        var pointers = new List<(IndexName, Pointer)>();
        foreach (var append in appends)
        {
            rows.Add(new KeyWrite(Op.Put, keys.Head(append.Id), Head.Encode(append.Last), FenceOf(append)));
            if (append.Previous == 0)
                pointers.Add((IndexName.PersistenceIds, new Pointer { PersistenceId = append.Id, Stamp = stamp }));
            foreach (var (sequenceNr, row) in append.Events)
            {
                var value = row.ToByteArray();
                rows.Add(new KeyWrite(Op.Put, keys.Event(append.Id, sequenceNr), value));
                var pointer = new Pointer
                {
                    PersistenceId = append.Id,
                    SequenceNr = sequenceNr,
                    Bytes = value.Length,
                    Stamp = stamp,
                };
                pointers.AddRange(row.Tags.Select(tag => (IndexName.OfTag(tag), pointer)));
                if (listsAllEvents)
                    pointers.Add((IndexName.AllEvents, pointer));
            }
        }

        await transaction.WriteAllAsync(rows, CancellationToken.None).ConfigureAwait(false);
        await indexes.AddAsync(transaction, pointers).ConfigureAwait(false);
    }

    private KeyCondition FenceOf(Append append) => new(Head.ToCondition(append.Previous), async cancellation =>
        {
            var head = await transactions.GetAsync(keys.Head(append.Id), cancellation).ConfigureAwait(false);
            return WriterFencedException.ByEvents(append.Id, append.Previous, Head.Decode(head));
        });

    private void Enqueue(Write write)
    {
        // Beyond the head's bytes, a key has the keyspace, and perhaps a sequence number.
        var keyBytes = (keys.Head(write.Append.Id).Length + 12L) * (write.Append.Events.Count + 1);
        var valueBytes = write.Append.Events.Sum(stored => stored.Bytes);
        lock (_waiting)
        {
            if (
                _newest is null
                || _newest.KeyBytes + keyBytes > BatchKeyBytes
                || _newest.ValueBytes + valueBytes > BatchValueBytes
                || _newest.Writes.Exists(other => other.Append.Id == write.Append.Id)
            )
                _waiting.Enqueue(_newest = new Batch());
            _newest.Writes.Add(write);
            _newest.KeyBytes += keyBytes;
            _newest.ValueBytes += valueBytes;
        }
    }

    private Batch? TakeBatch()
    {
        lock (_waiting)
        {
            if (
                _running >= (_waiting.Count > 1 ? MaxTransactions : EagerTransactions)
                || !_waiting.TryDequeue(out var batch)
            )
                return null;
            if (batch == _newest)
                _newest = null;
            _running++;
            return batch;
        }
    }

    /// <summary>Commits a batch, and then those that have waited for its slot.</summary>
    private async Task RunBatchesAsync(Batch first)
    {
        for (var batch = first; batch is not null; batch = TakeBatch())
        {
            try
            {
                await CommitAsync(batch.Writes).ConfigureAwait(false);
                batch.Writes.ForEach(write => write.Done.SetResult());
            }
            catch (Exception e)
            {
                batch.Writes.ForEach(write => write.Done.SetException(e));
            }

            lock (_waiting)
                _running--;
        }
    }

    /// <summary>
    /// Commits a batch. A write whose head is stale fails and is removed from the list, and the rest is committed.
    /// </summary>
    private async Task CommitAsync(List<Write> writes)
    {
        while (writes.Count > 0)
        {
            try
            {
                await transactions.RunAsync(AddAllAsync, _options).ConfigureAwait(false);
                return;
            }
            catch (WriterFencedException) when (writes.Count > 1)
            {
                // A commit names only one stale head, but a node that has lost its shards has many.
                await FailStaleAsync(writes).ConfigureAwait(false);
            }
        }

        Task AddAllAsync(ITransaction transaction) =>
            AddAsync(ReaderHandle.Open(transaction).Transaction!, writes.Select(write => write.Append));
    }

    private async Task FailStaleAsync(List<Write> writes)
    {
        var heads = await transactions
            .BatchGetAsync(writes.ConvertAll(write => (TikvBytes)keys.Head(write.Append.Id)))
            .ConfigureAwait(false);
        foreach (var ((append, done), head) in writes.Zip(heads))
        {
            if (!Head.ToCondition(append.Previous).HoldsFor(head is null ? null : ByteString.CopyFrom(head)))
                done.SetException(WriterFencedException.ByEvents(append.Id, append.Previous, Head.Decode(head)));
        }

        writes.RemoveAll(write => write.Done.Task.IsCompleted);
    }

    private sealed record Write(Append Append, TaskCompletionSource Done);

    private sealed class Batch
    {
        public List<Write> Writes { get; } = [];

        public long KeyBytes { get; set; }

        public long ValueBytes { get; set; }
    }
}
