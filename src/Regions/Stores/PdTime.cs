using TiKvActors.Storage.Raw;

namespace TiKvActors.Regions.Stores;

/// <summary>
/// The current time according to PD: the time that PD last reported, plus the time since. This machine's own clock may
/// be wrong. Thread-safe.
/// </summary>
internal sealed class PdTime(MonotonicClock clock)
{
    private const long Unknown = long.MinValue;

    /// <summary>The difference between PD's time and the monotonic clock, in milliseconds.</summary>
    private long _offset = Unknown;

    /// <summary>The time that most stores had reached at PD's last report, in Unix seconds.</summary>
    private long _majoritySeconds;

    /// <summary>
    /// The time before which raw values must have expired to be dropped from the disk, in Unix milliseconds; negative
    /// until PD has reported. This store's clock and those of most stores have passed it, so one clock that is far
    /// ahead destroys nothing, not even that of PD's node.
    /// </summary>
    public long DropExpiredBefore =>
        Math.Min(clock.UnixMilliseconds, Volatile.Read(ref _majoritySeconds) * 1000)
        - (long)RawValue.ExpiryGrace.TotalMilliseconds;

    /// <summary>The Unix milliseconds; null until PD has reported its time.</summary>
    public long? Milliseconds
    {
        get
        {
            var offset = Volatile.Read(ref _offset);
            return offset == Unknown ? null : Now + offset;
        }
    }

    private long Now => (long)clock.Now.TotalMilliseconds;

    public void Learn(long milliseconds) => Volatile.Write(ref _offset, milliseconds - Now);

    /// <param name="seconds">
    /// The time that the clocks of most stores have reached, since 1970 UTC; 0 if PD doesn't know it.
    /// </param>
    public void LearnMajority(long seconds) => Volatile.Write(ref _majoritySeconds, seconds);
}
