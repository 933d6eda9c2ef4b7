namespace TiKvActors.Regions.Stores;

/// <summary>
/// The current time according to PD: the time that PD last reported, plus the time since. This machine's own clock may be wrong.
/// Thread-safe.
/// </summary>
internal sealed class PdTime(MonotonicClock clock)
{
    private const long Unknown = long.MinValue;

    /// <summary>The difference between PD's time and the monotonic clock, in milliseconds.</summary>
    private long _offset = Unknown;

    /// <summary>The milliseconds since 1970 UTC; null until PD has reported its time.</summary>
    public long? Milliseconds => Volatile.Read(ref _offset) is not Unknown and var offset ? Now + offset : null;

    private long Now => (long)clock.Now.TotalMilliseconds;

    /// <param name="milliseconds">0 has no effect: PD of an earlier version does not report its time.</param>
    public void Learn(long milliseconds)
    {
        if (milliseconds != 0)
            Volatile.Write(ref _offset, milliseconds - Now);
    }
}
