namespace TiKvActors.Regions;

/// <summary>
/// Flow control: admits writes in FIFO order, at a rate that halves with each tenth of pressure: from 1 GiB a second at
/// 0 to 1 MiB at 1. So the pressure settles where the rate is what the store can sustain. Thread-safe. Compare TiKV's
/// src/storage/txn/flow_controller.
/// </summary>
internal sealed class WriteRateLimiter(Func<double> pressure)
{
    private const double MaxBytesPerSecond = 1 << 30;
    private const double BurstSeconds = 0.1;

    private readonly Lock _gate = new();

    // Two positions in the sequence of all bytes: the end of the queue, and how far writes may pass.
    private double _queued;
    private double _passed;
    private TimeSpan _advancedAt;

    /// <returns>The write's position, for <see cref="IsDue"/>.</returns>
    public double Enqueue(int bytes, TimeSpan now)
    {
        lock (_gate)
        {
            Advance(now);
            var position = _queued;
            _queued += bytes;
            return position;
        }
    }

    public bool IsDue(double position, TimeSpan now)
    {
        lock (_gate)
        {
            Advance(now);
            return position <= _passed;
        }
    }

    /// <summary>Returns the budget of a write that has left the queue to the writes behind it.</summary>
    public void Refund(int bytes)
    {
        lock (_gate)
            _passed += bytes;
    }

    private void Advance(TimeSpan now)
    {
        var rate = MaxBytesPerSecond * Math.Pow(2, -10 * pressure());
        // Threads read the clock before they get the lock, so its readings may arrive out of order.
        if (now > _advancedAt)
        {
            _passed = Math.Min(_passed + (rate * (now - _advancedAt).TotalSeconds), _queued + (rate * BurstSeconds));
            _advancedAt = now;
        }
    }
}
