using System.Collections.Concurrent;
using TiKvActors.Protocol.Metapb;

namespace TiKvActors.Regions;

/// <summary>The regions that a store leads. Each region is changed only by its own peer. Thread-safe.</summary>
internal sealed class LeadershipTable
{
    /// <summary>
    /// The maximum number of ended leaderships that are kept until the next call of <see cref="TakeAll"/>.
    /// </summary>
    private const int MaxEnded = 10_000;

    private readonly ConcurrentDictionary<ulong, SharedLeaderState> _current = new();
    private readonly ConcurrentQueue<SharedLeaderState> _ended = new();
    private readonly Lock _gate = new();
    private HashSet<ulong> _changed = [];

    // Counted here, because the dictionary takes all its locks to count.
    private int _count;
    private long _begun;

    public int Count => Volatile.Read(ref _count);

    /// <summary>How many leaderships have started. A new one is among the current ones before it counts here.</summary>
    public long Begun => Volatile.Read(ref _begun);

    public IEnumerable<ulong> RegionIds => _current.Select(entry => entry.Key);

    /// <summary>Enumerates without a lock and without a copy.</summary>
    public IEnumerable<SharedLeaderState> Current => _current.Select(entry => entry.Value);

    public bool Contains(ulong regionId) => _current.ContainsKey(regionId);

    public SharedLeaderState? Find(ulong regionId) => _current.GetValueOrDefault(regionId);

    /// <summary>
    /// Returns the regions that have changed since the last call. The caller must take their heartbeats, or it doesn't
    /// learn of further changes.
    /// </summary>
    internal HashSet<ulong> TakeChanged()
    {
        lock (_gate)
        {
            var changed = _changed;
            _changed = [];
            return changed;
        }
    }

    internal void NoteChange(ulong regionId)
    {
        lock (_gate)
            _changed.Add(regionId);
    }

    /// <summary>Adds a leadership, and ends the region's previous one.</summary>
    public SharedLeaderState Begin(Region region, RegionLoad load, TimeSpan now)
    {
        if (Find(region.Id) is { } previous)
            Retire(previous);
        else
            Interlocked.Increment(ref _count);
        var leadership = new SharedLeaderState(this, region, load, now);
        _current[region.Id] = leadership;
        Interlocked.Increment(ref _begun);
        load.Leadership = leadership;
        return leadership;
    }

    public void End(ulong regionId)
    {
        if (!_current.TryRemove(regionId, out var previous))
            return;
        Interlocked.Decrement(ref _count);
        Retire(previous);
    }

    /// <summary>
    /// Returns the current leaderships, and those that have ended since the last call with load that was not taken.
    /// </summary>
    public List<SharedLeaderState> TakeAll()
    {
        var all = Current.ToList();
        while (_ended.TryDequeue(out var ended))
            all.Add(ended);
        return all;
    }

    private void Retire(SharedLeaderState leadership)
    {
        if (leadership.End() && _ended.Count < MaxEnded)
            _ended.Enqueue(leadership);
    }
}
