using TiKvActors.Protocol.Common;

namespace TiKvActors.Regions.Links;

/// <summary>
/// Limits a link's unacknowledged bytes to what it delivers in its base round trip plus the target delay. The window
/// follows FAST TCP (Wei et al., 2006), and the base round trip is renewed as in BBR's ProbeRTT (Cardwell et al.,
/// 2016). Acknowledgements are cumulative, so a later batch frees the window of a lost one. Not thread-safe.
/// </summary>
/// <param name="start">The first position. It is random, so that those of an earlier process don't match.</param>
internal sealed class CongestionWindow(LinkLimits limits, uint start)
{
    /// <summary>A batch that the receiver acknowledges immediately.</summary>
    private readonly record struct Sample(long Position, long InFlight, TimeSpan SentAt);

    private const int MaxSamples = 1024;

    private readonly Queue<Sample> _samples = new();
    private long _sent = start;
    private long _acknowledged = start;
    private long _lastRequested = start;
    private double _window = limits.InitialWindow;
    private TimeSpan? _baseRoundTrip;
    private TimeSpan _leastSinceDrain = TimeSpan.MaxValue;
    private TimeSpan _roundTrip;
    private TimeSpan _sampledAt;
    private TimeSpan _progressAt;
    private TimeSpan? _saturatedSince;

    /// <summary>The end of the last batch in the stream of all batches. It wraps around.</summary>
    public uint Position => unchecked((uint)_sent);

    public long Room => Size - InFlight;

    public int BatchBytes => (int)Math.Clamp(Size, limits.MinWindow, limits.MaxExcessBytes) / 4;

    /// <summary>The largest message that is sent without chunks, whose copies would slow a fast link down.</summary>
    public int MaxWholeBytes =>
        Size >= limits.MaxExcessBytes ? limits.MaxExcessBytes + limits.MinWindow : BatchBytes + BatchBytes / 2;

    /// <summary>A cautious estimate of the bytes per second. It rises only as fast as data arrives.</summary>
    public double Rate =>
        _window / Math.Max(_roundTrip.TotalSeconds, (TargetRoundTrip + limits.TargetDelay / 2).TotalSeconds);

    /// <summary>True while batches queue up in the network. Otherwise <see cref="Rate"/> is a lower bound.</summary>
    public bool IsSaturated => _saturatedSince is not null;

    private long InFlight => _sent - _acknowledged;

    private long Size => IsDraining ? limits.MinWindow / 4 : (long)CappedWindow;

    private double CappedWindow =>
        Math.Min(_window, limits.MaxExcessBytes + _window * (BaseRoundTrip / TargetRoundTrip));

    private TimeSpan BaseRoundTrip => _baseRoundTrip ?? TimeSpan.Zero;

    private TimeSpan TargetRoundTrip => BaseRoundTrip + limits.TargetDelay;

    /// <summary>
    /// A lasting delay may have another cause than this link's data, and only an empty link can tell. All links of a
    /// node drain at the same times, because they may share a queue.
    /// </summary>
    private bool IsDraining =>
        _sampledAt.Ticks / limits.DrainInterval.Ticks > _saturatedSince?.Ticks / limits.DrainInterval.Ticks;

    /// <summary>Returns how long batches have been in flight without any acknowledgement.</summary>
    public TimeSpan SilenceAt(TimeSpan now) => InFlight > 0 ? now - _progressAt : TimeSpan.Zero;

    /// <param name="isAwaited">Whether other messages wait for the acknowledgement.</param>
    /// <returns>True if the receiver must acknowledge the batch immediately, instead of with its next batch.</returns>
    public bool Send(int bytes, bool isAwaited, TimeSpan now)
    {
        if (InFlight == 0)
            _progressAt = now;
        _sent += bytes;
        var isFilling = InFlight >= Size / 2 && _sent - _lastRequested >= BatchBytes;
        if (!isAwaited && !isFilling)
            return false;
        _lastRequested = _sent;
        if (_samples.Count == 0)
            _progressAt = now;
        if (_samples.Count == MaxSamples)
            _samples.Dequeue();
        _samples.Enqueue(new Sample(_sent, InFlight, now));
        return true;
    }

    public void Acknowledge(uint position, TimeSpan now)
    {
        var bytes = unchecked(position - (uint)_acknowledged);
        if (bytes == 0 || bytes > InFlight)
            return;
        _acknowledged += bytes;
        _progressAt = now;
        Sample? newest = null;
        while (_samples.TryPeek(out var oldest) && oldest.Position <= _acknowledged)
            newest = _samples.Dequeue();
        if (newest is not { } sample || now <= sample.SentAt)
            return;
        MeasureRoundTrip(sample, now);
        Resize(sample.InFlight, bytes);
    }

    /// <summary>Resets a window that is not in use, because the link may narrow meanwhile (RFC 2861).</summary>
    public void ResetIfIdle(TimeSpan now)
    {
        if (_samples.Count > 0 || now - _sampledAt < limits.MaxWait)
            return;
        _window = Math.Min(_window, limits.InitialWindow);
        _roundTrip = TimeSpan.Zero;
        _saturatedSince = null;
    }

    private void MeasureRoundTrip(Sample sample, TimeSpan now)
    {
        _roundTrip = now - sample.SentAt;
        var isDrained = IsDraining && sample.InFlight <= limits.MinWindow;
        var measured = Durations.Min(_roundTrip, limits.MaxBaseRoundTrip);
        _baseRoundTrip = Durations.Min(_baseRoundTrip ?? measured, measured);
        _leastSinceDrain = Durations.Min(_leastSinceDrain, measured);
        if (isDrained)
        {
            // Another link may have kept a shared queue full during this drain. With too high a base, this link would
            // starve that one, so the base rises only if the last drain agrees.
            _baseRoundTrip = _leastSinceDrain;
            _leastSinceDrain = measured;
        }

        _sampledAt = now;
        if (isDrained)
            _saturatedSince = now;
        else if (_roundTrip < BaseRoundTrip + limits.TargetDelay / 2)
            _saturatedSince = null;
        else
            _saturatedSince ??= now;
    }

    /// <summary>Moves the window towards its target. Within a round trip, it at most doubles or halves.</summary>
    private void Resize(long inFlight, long acknowledged)
    {
        // The constant term makes links that share a bottleneck converge to equal shares.
        var target = inFlight * (TargetRoundTrip / _roundTrip) + limits.MinWindow;
        // Slow start: the target alone would grow only slightly in each round trip of a long link.
        if (_roundTrip < BaseRoundTrip + limits.TargetDelay / 4)
            target = Math.Max(target, 1.5 * inFlight + limits.MinWindow);
        var least = _roundTrip > TargetRoundTrip ? CappedWindow - acknowledged / 2.0 : CappedWindow;
        var most = inFlight >= CappedWindow / 2 ? _window + acknowledged : _window;
        _window = Math.Min(Math.Clamp(target, least, most), limits.FullBytes);
    }
}
