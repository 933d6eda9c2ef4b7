namespace TiKvActors.Placement;

/// <summary>
/// Records when a node first saw the last event of PD's journal. A lease for timestamps began before its event was
/// stored, so a new incarnation of PD doesn't have to wait for all of it (docs/internals/adr/0004-timestamps.md).
/// Thread-safe.
/// </summary>
/// <param name="clock">The monotonic clock that PD on this node uses, too.</param>
internal sealed class JournalTailTracker(Func<TimeSpan> clock)
{
    private sealed record Event(long Number, TimeSpan Seen);

    private volatile Event _last = new(0, clock());

    /// <summary>Called repeatedly, always by the same actor.</summary>
    /// <param name="number">The number of the last event that the node has found in the journal.</param>
    public void Saw(long number)
    {
        if (number != _last.Number)
            _last = new Event(number, clock());
    }

    /// <summary>
    /// Returns a time at which the journal certainly contained this event. This is now if the node has last seen
    /// another event.
    /// </summary>
    public TimeSpan StoredBy(long number)
    {
        var last = _last;
        return number == last.Number ? last.Seen : clock();
    }
}
