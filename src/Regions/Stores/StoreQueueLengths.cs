namespace TiKvActors.Regions.Stores;

/// <summary>
/// Counts what is waiting in the mailboxes between a store's actors. The mailboxes themselves refuse nothing; they are
/// bounded by the limits of their senders. These counters show whether the limits hold.
/// </summary>
internal sealed class StoreQueueLengths
{
    /// <summary>
    /// Committed entries that wait for an applier. Raft limits the bytes of entries that are handed out but not
    /// applied.
    /// </summary>
    public QueueLength Applying { get; } = new();

    /// <summary>
    /// Reads, and the reads of writes that depend on them, that wait for a reader. Limited by the number of requests
    /// that the gateway admits.
    /// </summary>
    public QueueLength Reading { get; } = new();
}

/// <summary>The current and the highest length of a queue. Thread-safe.</summary>
internal sealed class QueueLength
{
    private int _now;
    private int _most;

    public int Now => Volatile.Read(ref _now);

    public int Most => Volatile.Read(ref _most);

    public void Enter(int count)
    {
        var now = Interlocked.Add(ref _now, count);
        int most;
        do most = Most;
        while (now > most && Interlocked.CompareExchange(ref _most, now, most) != most);
    }

    public void Leave(int count) => Interlocked.Add(ref _now, -count);
}
