using System.Collections.Concurrent;
using TiKvActors.Protocol;

namespace TiKvActors.Regions;

/// <summary>The regions that a store leads. Each region is changed only by its own peer. Thread-safe.</summary>
public sealed class Leaderships
{
    /// <summary>The most ended leaderships that are kept until the next call of <see cref="TakeAll"/>.</summary>
    private const int MaxEnded = 10_000;

    private readonly ConcurrentDictionary<ulong, Leadership> _current = new();
    private readonly ConcurrentQueue<Leadership> _ended = new();

    public int Count => _current.Count;

    public IEnumerable<ulong> RegionIds => _current.Keys;

    /// <summary>Enumerates without a lock and without a copy.</summary>
    public IEnumerable<Leadership> Current => _current.Select(entry => entry.Value);

    public bool Contains(ulong regionId) => _current.ContainsKey(regionId);

    public IEnumerable<RegionHeartbeat> TakeHeartbeats(TimeSpan now) =>
        Current.Select(leadership => leadership.TakeHeartbeat(now)).OfType<RegionHeartbeat>();

    /// <summary>Adds a leadership, and ends the region's previous one.</summary>
    public void Begin(Leadership leadership)
    {
        _current.TryGetValue(leadership.RegionId, out var previous);
        _current[leadership.RegionId] = leadership;
        Retire(previous);
    }

    public void End(ulong regionId)
    {
        _current.TryRemove(regionId, out var previous);
        Retire(previous);
    }

    /// <summary>
    /// Returns the current leaderships, and those that have ended since the last call with load that was not taken.
    /// </summary>
    public List<Leadership> TakeAll()
    {
        var all = Current.ToList();
        while (_ended.TryDequeue(out var ended))
            all.Add(ended);
        return all;
    }

    private void Retire(Leadership? leadership)
    {
        if (leadership is not null && leadership.End() && _ended.Count < MaxEnded)
            _ended.Enqueue(leadership);
    }
}
