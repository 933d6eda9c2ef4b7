using TiKvActors.Storage.Journal;

namespace TiKvActors.Regions.Stores;

/// <summary>
/// Measures how slow a store's network is, on the scale of <see cref="SlowScore"/>. The store sends probes to all other
/// stores in parallel, and only the first response counts. So another store's slow network doesn't raise the score.
/// Neither do stores that don't respond: they may be down. Thread-safe.
/// </summary>
internal sealed class NetworkSlowScore
{
    private readonly Lock _gate = new();
    private readonly SlowScore _score = new();
    private TimeSpan _lastAnswered = TimeSpan.MinValue;

    /// <param name="sentAt">When the probe was sent. The probes that are sent together have the same time.</param>
    public void Answered(TimeSpan sentAt, TimeSpan now)
    {
        lock (_gate)
        {
            if (sentAt <= _lastAnswered || sentAt > now)
                return;
            _lastAnswered = sentAt;
            _score.Record(now - sentAt, now);
        }
    }

    public int At(TimeSpan now)
    {
        lock (_gate)
            return _score.At(now);
    }
}
