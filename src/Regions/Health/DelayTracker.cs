using static TiKvActors.Protocol.Common.Durations;

namespace TiKvActors.Regions.Health;

/// <summary>
/// Tracks the delays of one resource, such as a disk or a link. A leaky bucket adds up the time that they cost, so it
/// fills quickly if the resource hangs, and slowly if it stutters. Not thread-safe.
/// </summary>
internal sealed class DelayTracker(HealthConfig config)
{
    private readonly Queue<(TimeSpan At, TimeSpan Delay)> _recent = new();
    private readonly Queue<(TimeSpan At, TimeSpan Delay)> _stutters = new();
    private TimeSpan _lostTime;
    private TimeSpan _sinceLastLoss = config.MaxLossPerSample;

    /// <summary>The longest delay within <see cref="HealthConfig.Window"/>.</summary>
    public TimeSpan Peak { get; private set; }

    /// <summary>The time since a sample last had a delay below <see cref="HealthConfig.MinDelay"/>.</summary>
    public TimeSpan SlowFor { get; private set; }

    /// <summary>True if the resource has lost too much time, and is still losing more.</summary>
    public bool HasLostTooMuch => _lostTime >= config.MaxLostTime && _sinceLastLoss < config.MaxLossPerSample;

    /// <summary>The longest of the recent delays if they keep recurring, however briefly; otherwise zero.</summary>
    public TimeSpan Stutter => _stutters.Count >= HealthConfig.MinStutters ? _stutters.Max(s => s.Delay) : default;

    /// <summary>Above the threshold, so that links that stutter at different moments can all be beyond it.</summary>
    private TimeSpan Capacity => config.MaxLostTime + config.MaxLossPerSample;

    /// <param name="baseline">The delay with which this one is compared; null if it must not count.</param>
    /// <param name="elapsed">The time since the last sample.</param>
    public void Add(TimeSpan delay, TimeSpan? baseline, TimeSpan elapsed, TimeSpan now)
    {
        _recent.Enqueue((now, delay));
        while (now - _recent.Peek().At > config.Window)
            _recent.Dequeue();
        Peak = _recent.Max(sample => sample.Delay);
        while (_stutters.TryPeek(out var oldest) && now - oldest.At > config.StutterWindow)
            _stutters.Dequeue();

        var wasLosing = _sinceLastLoss == TimeSpan.Zero;
        var isSlow = delay >= config.MinDelay;
        var counted = Min(elapsed, config.MaxLossPerSample);
        SlowFor = isSlow ? SlowFor + counted : TimeSpan.Zero;
        _lostTime -= Min(_lostTime, counted * HealthConfig.ToleratedShare);
        _sinceLastLoss = Min(_sinceLastLoss + elapsed, config.MaxLossPerSample);
        if (isSlow && delay >= baseline * HealthConfig.PeerFactor)
        {
            // Several samples may see the same operation, whose time must count only once.
            _lostTime = Min(_lostTime + Min(delay, _sinceLastLoss), Capacity);
            _sinceLastLoss = TimeSpan.Zero;
            if (!wasLosing)
                _stutters.Enqueue((now, delay));
        }
    }
}
