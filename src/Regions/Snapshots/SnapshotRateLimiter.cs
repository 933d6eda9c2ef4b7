using TiKvActors.Protocol.Common;

namespace TiKvActors.Regions.Snapshots;

/// <summary>
/// Limits the bytes per second of all snapshots that a store sends, or of all that it receives, by pauses between their
/// chunks. Snapshots get the spare capacity: the limit falls while requests queue up, and rises otherwise. Thread-safe.
/// </summary>
/// <param name="load">Returns the number of client requests in progress per core.</param>
internal sealed class SnapshotRateLimiter(SnapshotSettings settings, Func<double> load)
{
    /// <summary>The maximum burst credit. Timers are often late.</summary>
    private static readonly TimeSpan _maxCredit = TimeSpan.FromMilliseconds(60);

    private static readonly TimeSpan _round = TimeSpan.FromMilliseconds(200);

    private readonly Lock _gate = new();
    private readonly TokenBucket _bucket = new(_maxCredit);
    private readonly double _minRate = Math.Min(settings.MinRate, settings.MaxRate);
    private double _rate = Math.Min(settings.MinRate, settings.MaxRate);

    private TimeSpan _roundBegan;
    private long _roundBytes;
    private double _loadSum;
    private int _loadSamples;

    /// <summary>Counts a chunk.</summary>
    /// <returns>
    /// How long its snapshot has to pause. That is at most a quarter of the chunk timeout: exceeding the rate is better
    /// than never finishing.
    /// </returns>
    public TimeSpan Add(int bytes, TimeSpan now)
    {
        lock (_gate)
        {
            _roundBytes += bytes;
            _loadSum += load();
            _loadSamples++;
            if (now - _roundBegan >= _round)
                EndRound(now);
            var maxDebt = _rate * settings.ChunkTimeout.TotalSeconds / 4;
            var debt = _bucket.Take(_rate * _maxCredit.TotalSeconds, now, bytes, maxDebt);
            return TimeSpan.FromSeconds(debt / _rate);
        }
    }

    private void EndRound(TimeSpan now)
    {
        // The limit follows what was used. A limit far above that would take many rounds to have an effect.
        var used = _roundBytes / (now - _roundBegan).TotalSeconds;
        var isQueueing = _loadSum / _loadSamples > 1;
        var next = isQueueing ? used / 2 : Math.Max(_rate / 2, used * 1.5);
        _rate = Math.Clamp(next, _minRate, settings.MaxRate);
        _roundBegan = now;
        _roundBytes = 0;
        _loadSum = 0;
        _loadSamples = 0;
    }
}
