using TiKvActors.Protocol.Keys;

namespace TiKvActors.Regions.Transactions.Reads;

/// <summary>
/// Bounds the memory of the rows that a store's coprocessor plans compute at the same time. A third of it is divided
/// among the readers. A row that outgrows its reader's part waits for a permit, which covers the largest possible row.
/// So a row never waits twice, and rows can't deadlock. Thread-safe.
/// </summary>
internal sealed class RowMemory
{
    private const long LargestRowBytes = 128 << 20;

    private readonly object _gate = new();
    private readonly List<KeyspaceId?> _holders = [];

    /// <summary>Half of all permits.</summary>
    private readonly long _permitsPerKeyspace;

    public RowMemory(long totalBytes, int readers)
    {
        var third = totalBytes / 3;
        BytesWithoutPermit = third / readers;
        MaxRowBytes = Math.Min(third, LargestRowBytes);
        _permitsPerKeyspace = third / MaxRowBytes;
    }

    public long BytesWithoutPermit { get; }

    public long MaxRowBytes { get; }

    /// <summary>Takes a permit. If none is free, it waits until one is released, or for a timeout.</summary>
    public bool TryAcquire(KeyspaceId? keyspace, TimeSpan timeout)
    {
        lock (_gate)
        {
            if (!HasPermitFor(keyspace))
                Monitor.Wait(_gate, timeout);
            if (!HasPermitFor(keyspace))
                return false;
            _holders.Add(keyspace);
            return true;
        }
    }

    public void Release(KeyspaceId? keyspace)
    {
        lock (_gate)
        {
            _holders.Remove(keyspace);
            Monitor.PulseAll(_gate);
        }
    }

    private bool HasPermitFor(KeyspaceId? keyspace) =>
        _holders.Count < 2 * _permitsPerKeyspace && _holders.Count(holder => holder == keyspace) < _permitsPerKeyspace;
}
