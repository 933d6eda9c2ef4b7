using TiKvActors.Protocol.Common;

namespace TiKvActors.Regions.Snapshots;

/// <summary>
/// Limits the bytes per second of all snapshots that a store sends, or of all that it receives, by pauses between their
/// chunks. Thread-safe.
/// </summary>
public sealed class SnapshotRate(SnapshotSettings settings)
{
    /// <summary>
    /// The most unused time that later chunks may make up for. Timers are often late by about this much.
    /// </summary>
    private static readonly TimeSpan _maxCredit = TimeSpan.FromMilliseconds(30);

    private readonly TokenBucket _bucket = new(_maxCredit);

    /// <summary>Counts a chunk.</summary>
    /// <returns>
    /// How long its snapshot has to pause. That is at most a quarter of the chunk timeout: exceeding the rate is better
    /// than never finishing.
    /// </returns>
    public TimeSpan Add(int bytes, TimeSpan now)
    {
        var maxDebt = settings.MaxRate * settings.ChunkTimeout.TotalSeconds / 4;
        var debt = _bucket.Take(settings.MaxRate * _maxCredit.TotalSeconds, now, bytes, maxDebt);
        return TimeSpan.FromSeconds(debt / settings.MaxRate);
    }
}
