namespace TiKvActors.Regions.Scheduler;

/// <summary>
/// The async and one-phase commits that wait for a timestamp from PD, such as the first ones of a new leader. They have
/// read their keys and keep their latches. If PD doesn't respond in time, they fall back to two phases, and no commit
/// waits until PD has answered again.
/// </summary>
internal sealed class TsoWaitQueue(TimeSpan limit)
{
    private List<LatchedRequest> _waiting = [];
    private TimeSpan _until;
    private bool _isPdSilent;

    public bool IsEmpty => _waiting.Count == 0;

    /// <returns>False if the request should not wait.</returns>
    public bool TryAdd(LatchedRequest request, TimeSpan now)
    {
        if (_isPdSilent)
            return false;
        if (IsEmpty)
            _until = now + limit;
        _waiting.Add(request);
        return true;
    }

    /// <summary>Removes and returns all requests, because PD has answered or the peer no longer leads.</summary>
    public IReadOnlyList<LatchedRequest> TakeAll()
    {
        var all = _waiting;
        _waiting = [];
        _isPdSilent = false;
        return all;
    }

    /// <summary>Removes and returns all requests if the oldest has waited too long.</summary>
    public IReadOnlyList<LatchedRequest> TakeExpired(TimeSpan now)
    {
        if (IsEmpty || now < _until)
            return [];
        var all = TakeAll();
        _isPdSilent = true;
        return all;
    }
}
