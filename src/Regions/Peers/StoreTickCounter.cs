namespace TiKvActors.Regions.Peers;

/// <summary>Counts the ticks of a store. Advanced by the store, read by its peers. Thread-safe.</summary>
internal sealed class StoreTickCounter(TimeSpan interval)
{
    private TimeSpan _lastAt = TimeSpan.MinValue;
    private long _count;

    public long Count => Volatile.Read(ref _count);

    /// <summary>
    /// Counts a tick, unless it comes right after the last one. Ticks queue up while a store is blocked, and only one
    /// of them counts.
    /// </summary>
    /// <returns>False if the tick does not count.</returns>
    public bool Advance(TimeSpan now)
    {
        if (_lastAt != TimeSpan.MinValue && now - _lastAt < interval / 2)
            return false;
        _lastAt = now;
        Volatile.Write(ref _count, _count + 1);
        return true;
    }
}
