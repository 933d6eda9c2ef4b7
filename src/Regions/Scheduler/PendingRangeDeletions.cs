namespace TiKvActors.Regions.Scheduler;

/// <summary>
/// The range deletions that have latched their range and are not applied yet. Each gets a timestamp that PD issues
/// after that, and the region's safe timestamp stops advancing meanwhile. So a deletion is ordered among the commits as
/// a transaction would be.
/// </summary>
internal sealed class PendingRangeDeletions
{
    private static readonly TimeSpan _timestampTimeout = TimeSpan.FromSeconds(1);

    private readonly List<RangeDeletionRequest> _all = [];
    private readonly Queue<RangeDeletionRequest> _unstamped = [];
    private TimeSpan? _waitingSince;

    public bool IsEmpty => _all.Count == 0;

    public bool HasUnstamped => _unstamped.Count > 0;

    /// <summary>The deletions that are in the open batch or in the log.</summary>
    public IEnumerable<RangeDeletionRequest> Proposed => _all.Except(_unstamped);

    public void Add(RangeDeletionRequest request)
    {
        _all.Add(request);
        _unstamped.Enqueue(request);
    }

    /// <summary>Records that a deletion was applied or has failed.</summary>
    public void Remove(RangeDeletionRequest request) => _all.Remove(request);

    /// <summary>Returns the first deletion that waits for a timestamp; null if none. It stays pending.</summary>
    public RangeDeletionRequest? TakeNextUnstamped()
    {
        _waitingSince = null;
        return _unstamped.TryDequeue(out var next) ? next : null;
    }

    /// <summary>
    /// Returns the deletions that wait for a timestamp, if PD has been unresponsive for too long. They stay pending.
    /// </summary>
    public IReadOnlyList<RangeDeletionRequest> TakeExpired(TimeSpan now)
    {
        if (!HasUnstamped)
            return [];
        _waitingSince ??= now;
        return now - _waitingSince >= _timestampTimeout ? TakeUnstamped() : [];
    }

    public void Clear()
    {
        _all.Clear();
        TakeUnstamped();
    }

    private RangeDeletionRequest[] TakeUnstamped()
    {
        var taken = _unstamped.ToArray();
        _unstamped.Clear();
        _waitingSince = null;
        return taken;
    }
}
