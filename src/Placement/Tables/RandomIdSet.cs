namespace TiKvActors.Placement.Tables;

/// <summary>A set of region ids from which a random one can be picked in constant time.</summary>
internal sealed class RandomIdSet
{
    private readonly List<ulong> _ids = [];
    private readonly Dictionary<ulong, int> _positions = [];

    public int Count => _ids.Count;

    public IEnumerable<ulong> All => _ids;

    public void Add(ulong id)
    {
        if (_positions.TryAdd(id, _ids.Count))
            _ids.Add(id);
    }

    public void Remove(ulong id)
    {
        if (!_positions.Remove(id, out var position))
            return;
        var last = _ids[^1];
        _ids.RemoveAt(_ids.Count - 1);
        if (last == id)
            return;
        _ids[position] = last;
        _positions[last] = position;
    }

    /// <summary>Returns up to <paramref name="count"/> distinct, adjacent ids from a random position.</summary>
    public IEnumerable<ulong> Pick(Random random, int count)
    {
        var start = _ids.Count == 0 ? 0 : random.Next(_ids.Count);
        for (var i = 0; i < Math.Min(count, _ids.Count); i++)
            yield return _ids[(start + i) % _ids.Count];
    }
}
