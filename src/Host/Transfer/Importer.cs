using Google.Protobuf;
using TiKvActors.Host.Terminal;
using TiKvActors.Protocol;

namespace TiKvActors.Host.Transfer;

/// <summary>
/// Stores rows in batches, several at a time. If two rows have the same key, the later one wins:
/// before a key is stored again, the importer waits for its earlier batch.
/// </summary>
/// <remarks>
/// Everything up to <see cref="ImportedLines"/> is acknowledged. Puts are idempotent, so an interrupted import can
/// continue from there.
/// </remarks>
internal sealed class Importer(Importer.Put put, Action<long, long> progress)
{
    public const int BatchKeys = 256;
    public const int BatchBytes = 512 * 1024;
    public const int BatchesInFlight = 8;

    private readonly Queue<(Task Done, Batch Batch)> _inFlight = new();
    private readonly HashSet<ByteString> _keysInFlight = new(SeededHashComparer.Instance);
    private Batch _batch = new();
    private long _bytes;

    public delegate Task Put(IReadOnlyCollection<KeyValueLine> lines, CancellationToken cancellation);

    /// <summary>The line up to which all rows are certainly stored; 0 before the first.</summary>
    public long ImportedLines { get; private set; }

    /// <summary>The number of those rows.</summary>
    public long Rows { get; private set; }

    /// <summary>Whether later rows may be stored too.</summary>
    public bool HasRowsInFlight => _inFlight.Count > 0;

    /// <exception cref="CommandException">A row is malformed; all rows before it are stored.</exception>
    public async Task RunAsync(IAsyncEnumerable<ImportRow> rows, CancellationToken cancellation)
    {
        try
        {
            await foreach (var row in rows.WithCancellation(cancellation))
            {
                if (_keysInFlight.Contains(UnsafeByteOperations.UnsafeWrap(row.Pair.Key)))
                    await DrainAsync(0);
                _batch.Add(row);
                if (_batch.Rows >= BatchKeys || _batch.Bytes >= BatchBytes)
                    await SendAsync(cancellation);
            }
        }
        catch (CommandException)
        {
            await SendAsync(cancellation);
            await DrainAsync(0);
            throw;
        }

        await SendAsync(cancellation);
        await DrainAsync(0);
    }

    private async Task SendAsync(CancellationToken cancellation)
    {
        if (_batch.Rows == 0)
            return;
        await DrainAsync(BatchesInFlight - 1);
        _keysInFlight.UnionWith(_batch.Pairs.Keys);
        _inFlight.Enqueue((put(_batch.Pairs.Values, cancellation), _batch));
        _batch = new Batch();
    }

    /// <summary>Waits, oldest first, until at most this many batches are in progress.</summary>
    private async Task DrainAsync(int remaining)
    {
        while (_inFlight.Count > remaining)
        {
            var (done, batch) = _inFlight.Peek();
            await done;
            _inFlight.Dequeue();
            _keysInFlight.ExceptWith(batch.Pairs.Keys);
            _bytes += batch.Bytes;
            Rows += batch.Rows;
            ImportedLines = batch.LastLine;
            progress(Rows, _bytes);
        }
    }

    private sealed class Batch
    {
        public Dictionary<ByteString, KeyValueLine> Pairs { get; } = new(SeededHashComparer.Instance);

        public int Rows { get; private set; }

        public int Bytes { get; private set; }

        public long LastLine { get; private set; }

        public void Add(ImportRow row)
        {
            Pairs[UnsafeByteOperations.UnsafeWrap(row.Pair.Key)] = row.Pair;
            Rows++;
            Bytes += row.Pair.Key.Length + row.Pair.Value.Length;
            LastLine = row.LastLine;
        }
    }
}
