using Google.Protobuf;
using TiKvActors.Client;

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

    private readonly Queue<Batch> _waiting = new();
    private Batch? _newest;
    private int _running;

    /// <summary>
    /// Writes events atomically, and makes <paramref name="last"/> the entity's highest sequence number.
    /// </summary>
    /// <param name="previous">The entity's highest sequence number, as the writer knows it.</param>
    /// <exception cref="WriterFencedException">
    /// The entity has another highest sequence number; nothing was written.
    /// </exception>
    /// <exception cref="TikvException">The transaction has failed, or its outcome is unknown.</exception>
    public Task WriteAsync(string id, long previous, long last, IReadOnlyList<LoadedEvent> events)
    {
        var write = new Write(id, keys.Head(id), previous, last, events);
        Enqueue(write);
        while (TakeBatch() is { } batch)
            _ = RunBatchesAsync(batch);
        return write.Done.Task;
    }

    private void Enqueue(Write write)
    {
        // Beyond the head's bytes, a key has the keyspace, and perhaps a sequence number.
        var keyBytes = (write.HeadKey.Length + 12L) * (write.Events.Count + 1);
        var valueBytes = write.Events.Sum(stored => stored.Bytes);
        lock (_waiting)
        {
            if (
                _newest is null
                || _newest.KeyBytes + keyBytes > BatchKeyBytes
                || _newest.ValueBytes + valueBytes > BatchValueBytes
                || _newest.Writes.Exists(other => other.Id == write.Id)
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
                var heads = await transactions
                    .RunAsync(transaction => AppendAsync(transaction, batch.Writes), TransactionOptions.Internal)
                    .ConfigureAwait(false);
                foreach (var (write, head) in batch.Writes.Zip(heads))
                    write.Complete(head);
            }
            catch (Exception e)
            {
                batch.Writes.ForEach(write => write.Done.SetException(e));
            }

            lock (_waiting)
                _running--;
        }
    }

    /// <returns>The highest sequence number that each entity had before.</returns>
    private async Task<long[]> AppendAsync(ITransaction transaction, List<Write> writes)
    {
        var values = await transaction
            .BatchGetAsync(writes.ConvertAll(write => (TikvBytes)write.HeadKey))
            .ConfigureAwait(false);
        var heads = values.Select(Head.Decode).ToArray();
        var stamp = (uint)(transaction.ReadTimestamp % StampModulus);
        var pointers = new List<(IndexName, Pointer)>();
        foreach (var (write, head) in writes.Zip(heads))
        {
            if (write.IsFencedBy(head))
                continue;
            await transaction.PutAsync(write.HeadKey, Head.Encode(write.Last)).ConfigureAwait(false);
            if (head == 0)
                pointers.Add((IndexName.PersistenceIds, new Pointer { PersistenceId = write.Id, Stamp = stamp }));
            foreach (var (sequenceNr, row) in write.Events)
            {
                var value = row.ToByteArray();
                await transaction.PutAsync(keys.Event(write.Id, sequenceNr), value).ConfigureAwait(false);
                var pointer = new Pointer
                {
                    PersistenceId = write.Id,
                    SequenceNr = sequenceNr,
                    Bytes = value.Length,
                    Stamp = stamp,
                };
                pointers.AddRange(row.Tags.Select(tag => (IndexName.OfTag(tag), pointer)));
                if (listsAllEvents)
                    pointers.Add((IndexName.AllEvents, pointer));
            }
        }

        await indexes.CommitAsync(transaction, pointers).ConfigureAwait(false);
        return heads;
    }

    private sealed record Write(string Id, byte[] HeadKey, long Previous, long Last, IReadOnlyList<LoadedEvent> Events)
    {
        public TaskCompletionSource Done { get; } = new();

        public bool IsFencedBy(long head) => head != Previous;

        public void Complete(long head)
        {
            if (IsFencedBy(head))
                Done.SetException(WriterFencedException.ByEvents(Id, Previous, head));
            else
                Done.SetResult();
        }
    }

    private sealed class Batch
    {
        public List<Write> Writes { get; } = [];

        public long KeyBytes { get; set; }

        public long ValueBytes { get; set; }
    }
}
