namespace TiKvActors.Regions.Access;

/// <summary>Limits a rate, and allows bursts of one second's worth. It begins full. Thread-safe.</summary>
internal sealed class TokenBucket
{
    private readonly Lock _gate = new();
    private double _tokens = double.PositiveInfinity;
    private TimeSpan _filledAt;

    /// <param name="now">Monotonic.</param>
    /// <param name="mayBorrow">True allows a debt of up to one second's worth, which later calls pay back.</param>
    public bool TryTake(double perSecond, TimeSpan now, bool mayBorrow = false, double count = 1)
    {
        lock (_gate)
        {
            // Threads read the clock before they get the lock, so its readings may arrive out of order.
            var elapsed = now > _filledAt ? now - _filledAt : TimeSpan.Zero;
            _filledAt += elapsed;
            _tokens = Math.Clamp(_tokens + (elapsed.TotalSeconds * perSecond), -perSecond, perSecond);
            if (_tokens - count < (mayBorrow ? -perSecond : 0))
                return false;
            _tokens -= count;
            return true;
        }
    }
}
