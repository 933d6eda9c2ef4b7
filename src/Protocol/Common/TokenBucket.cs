namespace TiKvActors.Protocol.Common;

/// <summary>
/// Limits a rate. The bucket begins full, holds <c>limit</c> tokens, and gains as many in each period. Callers pass the
/// limit, which may change, and a monotonic time, which the simulation controls. Thread-safe.
/// </summary>
internal sealed class TokenBucket(TimeSpan period)
{
    private readonly Lock _gate = new();
    private double _tokens = double.PositiveInfinity;
    private TimeSpan _filledAt;

    public static TokenBucket PerSecond() => new(TimeSpan.FromSeconds(1));

    /// <summary>Returns the number of tokens, which is negative while the bucket is in debt.</summary>
    public double Available(double limit, TimeSpan now)
    {
        lock (_gate)
            return TokensAt(limit, now);
    }

    /// <summary>Takes tokens if there are enough.</summary>
    /// <param name="mayBorrow">True allows a debt of up to one period's worth, which later calls pay back.</param>
    public bool TryTake(double limit, TimeSpan now, bool mayBorrow = false, double count = 1)
    {
        lock (_gate)
        {
            // A debt from the time of a higher limit must not last longer than a period.
            Set(Math.Max(TokensAt(limit, now), -limit), now);
            if (_tokens - count < (mayBorrow ? -limit : 0))
                return false;
            _tokens -= count;
            return true;
        }
    }

    /// <summary>Takes tokens, and goes into debt if there are too few.</summary>
    /// <param name="maxDebt">Any debt above this number of tokens is forgiven.</param>
    /// <returns>The debt, in tokens.</returns>
    public double Take(double limit, TimeSpan now, double count, double maxDebt = double.PositiveInfinity)
    {
        lock (_gate)
        {
            Set(Math.Max(TokensAt(limit, now) - count, -maxDebt), now);
            return Math.Max(0, -_tokens);
        }
    }

    // Threads read the clock before they get the lock, so its readings may arrive out of order.
    private double TokensAt(double limit, TimeSpan now) =>
        Math.Min(limit, _tokens + Math.Max(0, (now - _filledAt) / period) * limit);

    private void Set(double tokens, TimeSpan now)
    {
        _tokens = tokens;
        if (now > _filledAt)
            _filledAt = now;
    }
}
