namespace TiKvActors.Regions.Peers;

/// <summary>
/// Decides which ticks of its store a peer gets as messages. Most ticks would only make the peer's counters larger. So
/// the peer asks for the next tick that does more, and counts the earlier ones when that tick or another message comes.
/// A store with thousands of regions would otherwise spend most of its time on ticks. Only <see cref="IsDue"/> is
/// thread-safe; the peer calls everything else.
/// </summary>
internal sealed class PeerTickFilter(StoreTickCounter store)
{
    /// <summary>The next tick that the store must deliver; <see cref="long.MaxValue"/> for none.</summary>
    private long _wanted = long.MaxValue;

    /// <summary>
    /// The last tick that the peer has asked for. If the store has reached it, its message is in flight.
    /// </summary>
    private long _asked = long.MaxValue;

    private long _counted = store.Count;

    /// <summary>
    /// True if the peer has asked for a tick. Only then does the store have to call <see cref="IsDue"/>.
    /// </summary>
    public bool AreNeeded => _asked != long.MaxValue;

    /// <summary>
    /// Called by the store after each tick. Returns true, once, if the peer needs <see cref="PeerMessage.Tick"/> now.
    /// </summary>
    public bool IsDue()
    {
        var wanted = Volatile.Read(ref _wanted);
        return wanted <= store.Count && Interlocked.CompareExchange(ref _wanted, long.MaxValue, wanted) == wanted;
    }

    /// <summary>
    /// Returns the number of ticks that have passed, not counting the one that the peer has asked for.
    /// </summary>
    public int TakePassed() => Take(Math.Min(store.Count, _asked - 1));

    /// <summary>
    /// Returns the number of ticks to count when <see cref="PeerMessage.Tick"/> arrives. Ticks that have passed while
    /// the message waited don't count, because a leader's messages may be waiting behind it.
    /// </summary>
    public int TakeDue()
    {
        if (store.Count < _asked)
            return TakePassed();
        var ticks = Take(_asked);
        _counted = store.Count;
        _asked = long.MaxValue;
        return ticks;
    }

    /// <param name="idleTicks">
    /// The number of ticks that would only be counted; <see cref="int.MaxValue"/> if the peer needs no ticks.
    /// </param>
    public void Skip(int idleTicks)
    {
        if (_asked <= store.Count)
            return;
        var next = idleTicks == int.MaxValue ? long.MaxValue : _counted + 1 + idleTicks;
        if (next == _asked)
            return;
        _asked = next;
        Volatile.Write(ref _wanted, next);
    }

    private int Take(long last)
    {
        // A peer that needs no ticks doesn't count them either.
        var ticks = _asked == long.MaxValue ? 0 : (int)(last - _counted);
        _counted = last;
        return ticks;
    }
}
