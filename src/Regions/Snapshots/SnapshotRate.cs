namespace TiKvActors.Regions.Snapshots;

/// <summary>
/// Limits the bytes per second of all snapshots that a store sends, or of all that it receives, by pauses between their
/// chunks. Thread-safe.
/// </summary>
internal sealed class SnapshotRate(SnapshotSettings settings)
{
    /// <summary>
    /// The most unused time that later chunks may make up for. Timers are often late by about this much.
    /// </summary>
    private static readonly TimeSpan _maxCredit = TimeSpan.FromMilliseconds(30);

    private readonly Lock _lock = new();

    /// <summary>The time at which all chunks so far would be through at the allowed rate.</summary>
    private TimeSpan _freeAt;

    /// <summary>Counts a chunk.</summary>
    /// <returns>
    /// How long its snapshot has to pause. That is at most a quarter of the chunk timeout: exceeding the rate is better
    /// than never finishing.
    /// </returns>
    public TimeSpan Add(int bytes, TimeSpan now)
    {
        lock (_lock)
        {
            var start = _freeAt > now - _maxCredit ? _freeAt : now - _maxCredit;
            var end = start + TimeSpan.FromSeconds((double)bytes / settings.MaxRate);
            var latest = now + settings.ChunkTimeout / 4;
            _freeAt = end < latest ? end : latest;
            return _freeAt > now ? _freeAt - now : TimeSpan.Zero;
        }
    }
}
