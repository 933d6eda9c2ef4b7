using TiKvActors.Protocol.Common;

namespace TiKvActors.Regions.Links;

/// <summary>Tells senders how much waits in a link, and whether they may add to it. Thread-safe.</summary>
/// <param name="queuedBytes">The bytes that wait in all links of the store.</param>
internal sealed class LinkBacklog(LinkLimits limits, AtomicCounter queuedBytes)
{
    private readonly CounterContribution _queued = new(queuedBytes);
    private readonly Lock _gate = new();
    private readonly HashSet<ulong> _waiters = [];
    private long _bytes;
    private long _smallBytes;
    private long _reserved;
    private double _rate = limits.InitialWindow / limits.TargetDelay.TotalSeconds;
    private volatile bool _isSaturated;

    /// <summary>The bytes that wait, except those of snapshots, which have their own share of the link.</summary>
    public long Bytes => Volatile.Read(ref _bytes);

    /// <summary>How long newly queued data would wait. Zero unless the link is the bottleneck.</summary>
    public TimeSpan Wait => _isSaturated ? TimeFor(Bytes) : TimeSpan.Zero;

    /// <summary>True if this store's own data explains the link's delay.</summary>
    public bool IsBusy => _isSaturated && Volatile.Read(ref _rate) >= limits.MinHealthyRate;

    /// <summary>True while batches queue up in the network.</summary>
    public bool IsSaturated => _isSaturated;

    /// <summary>The bytes that a leader may have unacknowledged by a follower behind this link.</summary>
    public long InflightLimit
    {
        get
        {
            if (Bytes < Capacity)
                return long.MaxValue;
            return Volatile.Read(ref _smallBytes) < Capacity / 4 ? limits.SmallBytes : 0;
        }
    }

    /// <summary>Whether leaders may read old entries for the followers behind this link.</summary>
    public bool AdmitsCatchUp => Expected < Capacity && LeavesRoomForWrites(Expected);

    /// <summary>True if the links have used up their memory, and this one has more than its guaranteed part.</summary>
    public bool IsOutOfMemory => FreeBytes <= 0 && Bytes >= limits.MaxExcessBytes;

    private long FreeBytes => limits.MemoryBytes - queuedBytes.Value;

    /// <summary>
    /// The backlog at which senders stop. It follows the free memory, so that slow links leave room for the others
    /// (dynamic thresholds: Choudhury and Hahne, 1998).
    /// </summary>
    private long FullBytes => Math.Clamp(FreeBytes / 2, limits.MaxExcessBytes, limits.FullBytes);

    private long Expected => Bytes + Volatile.Read(ref _reserved);

    private double Capacity => Math.Min(FullBytes, 4 * limits.MaxWait.TotalSeconds * Volatile.Read(ref _rate));

    /// <summary>Returns whether a write would cross the link soon, and well before its deadline.</summary>
    /// <param name="pendingBytes">The earlier writes of the same region, which it can't overtake.</param>
    public bool Admits(long bytes, long pendingBytes, TimeSpan timeLeft)
    {
        var isSmall = pendingBytes + bytes <= limits.SmallBytes;
        var ahead = isSmall ? Volatile.Read(ref _smallBytes) : Expected;
        // The second half is kept for regions without pending writes, so that a busy region can't starve them.
        var maxWait = pendingBytes == 0 ? limits.MaxWait : limits.MaxWait / 2;
        if (ahead >= FullBytes || TimeFor(ahead) > maxWait)
            return false;
        if (!_isSaturated || ahead + bytes <= limits.SmallBytes)
            return true;
        // Later messages take up to half of the link, and its rate may fall while the write waits.
        return TimeFor(3 * ahead + 2 * bytes) + limits.MaxWait / 4 < timeLeft;
    }

    /// <summary>Returns whether the response to a forwarded read may be added.</summary>
    public bool AdmitsResponse(long bytes) =>
        Bytes < FullBytes && LeavesRoomForWrites(bytes <= limits.SmallBytes ? Volatile.Read(ref _smallBytes) : Bytes);

    /// <summary>Records a region whose writes wait, because a fast link drains long before their next tick.</summary>
    public void AddWaiter(ulong regionId)
    {
        lock (_gate)
            _waiters.Add(regionId);
    }

    /// <returns>The regions that should try again; null if none.</returns>
    public ulong[]? TakeWaitersIfEmpty()
    {
        lock (_gate)
        {
            if (_waiters.Count == 0 || Bytes > 0)
                return null;
            var regionIds = _waiters.ToArray();
            _waiters.Clear();
            return regionIds;
        }
    }

    /// <summary>Counts bytes that are about to be queued, until they are, or until the count has decayed.</summary>
    public void Reserve(long bytes) => Interlocked.Add(ref _reserved, bytes);

    // The link calls the following methods, under its lock.

    internal void Release(long bytes) => Interlocked.Add(ref _reserved, -Math.Min(bytes, Volatile.Read(ref _reserved)));

    /// <summary>Halves the reservations, because some writes fail before they reach the link.</summary>
    internal void DecayReservations() => Release((Volatile.Read(ref _reserved) + 1) / 2);

    internal void Update(LinkQueue queue, CongestionWindow window)
    {
        _queued.Set(queue.Bytes);
        Volatile.Write(ref _bytes, queue.Bytes - queue.SnapshotBytes);
        Volatile.Write(ref _smallBytes, queue.SmallBytes);
        Volatile.Write(ref _rate, window.Rate);
        _isSaturated = window.IsSaturated;
    }

    private bool LeavesRoomForWrites(long bytes) => !_isSaturated || TimeFor(bytes) < 0.75 * limits.MaxWait;

    private TimeSpan TimeFor(long bytes) => TimeSpan.FromSeconds(bytes / Volatile.Read(ref _rate));
}
