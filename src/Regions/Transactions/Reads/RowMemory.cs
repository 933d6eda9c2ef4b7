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
    private readonly List<Permit> _granted = [];
    private readonly List<Permit> _waiting = [];

    /// <summary>Half of all permits. Data outside keyspaces belongs to no tenant, and may use all.</summary>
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

    /// <summary>Queues for a permit. The caller must release it, even if it was never granted.</summary>
    public Permit Request(KeyspaceId? keyspace)
    {
        var permit = new Permit(keyspace);
        lock (_gate)
        {
            _waiting.Add(permit);
            GrantNext();
        }

        return permit;
    }

    /// <returns>True if the permit is granted. False may be returned before the timeout.</returns>
    public bool WaitFor(Permit permit, TimeSpan timeout)
    {
        lock (_gate)
        {
            if (!_granted.Contains(permit))
                Monitor.Wait(_gate, timeout);
            return _granted.Contains(permit);
        }
    }

    public void Release(Permit permit)
    {
        lock (_gate)
        {
            _waiting.Remove(permit);
            _granted.Remove(permit);
            GrantNext();
        }
    }

    private void GrantNext()
    {
        if (_granted.Count == 2 * _permitsPerKeyspace || _waiting.Find(IsWithinShare) is not { } next)
            return;
        _waiting.Remove(next);
        _granted.Add(next);
        Monitor.PulseAll(_gate);
    }

    private bool IsWithinShare(Permit permit) =>
        permit.Keyspace is null || _granted.Count(other => other.Keyspace == permit.Keyspace) < _permitsPerKeyspace;

    internal sealed class Permit(KeyspaceId? keyspace)
    {
        public KeyspaceId? Keyspace => keyspace;
    }
}
