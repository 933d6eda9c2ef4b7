namespace TiKvActors.Regions.Stores;

/// <summary>
/// Decides in which of the regions led by this store the garbage collector has to look for old versions: only in those
/// that may have any. Not durable: a store that becomes leader of a region looks through it once. Does no I/O; not
/// thread-safe.
/// </summary>
public sealed class CollectedRegions
{
    /// <param name="AppliedIndex">The applied index before the region was looked through.</param>
    private readonly record struct Visit(ulong SafePoint, ulong AppliedIndex, bool MoreLater);

    private readonly Dictionary<ulong, Visit> _visits = [];
    private readonly Queue<ulong> _due = new();
    private ulong _safePoint;
    private long _leaderships;

    /// <summary>The number of regions of the last run that were neither looked through nor found unchanged.</summary>
    private int _unfinished;

    /// <summary>The number of regions that <see cref="Next"/> has not returned yet.</summary>
    public int Due => _due.Count;

    /// <summary>
    /// Starts a new run over the regions that the store leads now. Does nothing while regions of the last run are still
    /// due, or if that run was complete and nothing has changed since.
    /// </summary>
    /// <param name="leaderships">The value of <see cref="Leaderships.Begun"/>.</param>
    public void Begin(IEnumerable<ulong> led, long leaderships, ulong safePoint)
    {
        if (_due.Count > 0 || (_unfinished == 0 && leaderships == _leaderships && safePoint == _safePoint))
            return;
        _leaderships = leaderships;
        _safePoint = safePoint;
        var known = led.ToHashSet();
        foreach (var id in _visits.Keys.Where(id => !known.Contains(id)).ToList())
            _visits.Remove(id);
        foreach (var id in known.Where(id => !_visits.TryGetValue(id, out var last) || last.SafePoint < safePoint))
            _due.Enqueue(id);
        _unfinished = _due.Count;
    }

    /// <param name="appliedIndexOf">
    /// Returns the applied index of a region; null if the store has no such region.
    /// </param>
    /// <returns>The next region to look through; null if there is none.</returns>
    public (ulong RegionId, ulong SafePoint, ulong AppliedIndex)? Next(Func<ulong, ulong?> appliedIndexOf)
    {
        while (_due.TryDequeue(out var id))
        {
            if (appliedIndexOf(id) is not { } applied)
                continue;
            // Nothing has been written since the last visit, and what was kept then doesn't become garbage later. Skip
            // the region.
            if (_visits.TryGetValue(id, out var last) && !last.MoreLater && last.AppliedIndex == applied)
                Done(id, _safePoint, applied, moreLater: false);
            else
                return (id, _safePoint, applied);
        }

        return null;
    }

    /// <param name="moreLater">Whether some of the kept records become garbage when the safe point advances.</param>
    public void Done(ulong regionId, ulong safePoint, ulong appliedIndex, bool moreLater)
    {
        _visits[regionId] = new Visit(safePoint, appliedIndex, moreLater);
        _unfinished--;
    }
}
