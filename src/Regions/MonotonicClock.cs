namespace TiKvActors.Regions;

/// <summary>
/// The time source for the state machines: a monotonic clock with an arbitrary origin, and the wall clock for expiry.
/// </summary>
internal sealed class MonotonicClock(TimeProvider time)
{
    private readonly long _origin = time.GetTimestamp();

    public TimeSpan Now => time.GetElapsedTime(_origin);

    public ulong UnixSeconds => (ulong)time.GetUtcNow().ToUnixTimeSeconds();

    public long UtcTicks => time.GetUtcNow().UtcTicks;

    public long UnixMilliseconds => time.GetUtcNow().ToUnixTimeMilliseconds();
}
