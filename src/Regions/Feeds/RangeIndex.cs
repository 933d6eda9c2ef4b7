using Google.Protobuf;
using TiKvActors.Protocol.Keys;

namespace TiKvActors.Regions.Feeds;

/// <summary>A range of keys. An empty end is the end of all keys.</summary>
internal interface IKeyRange
{
    ByteString Start { get; }

    ByteString End { get; }
}

/// <summary>
/// Finds the ranges that contain a key. It is an interval tree over a sorted list: the middle of each part of the list
/// is the part's root, and knows the greatest end in the part.
/// </summary>
internal sealed class RangeIndex<T>
    where T : class, IKeyRange
{
    private static readonly Comparer<T> _byStart = Comparer<T>.Create((a, b) => KeyRanges.Compare(a.Start, b.Start));

    private readonly List<T> _ranges = [];
    private ByteString[] _greatestEnds = [];
    private bool _isIndexed;

    public IReadOnlyList<T> All => _ranges;

    public void Add(T range)
    {
        var at = _ranges.BinarySearch(range, _byStart);
        _ranges.Insert(at < 0 ? ~at : at, range);
        _isIndexed = false;
    }

    public void RemoveAll(Predicate<T> match) => _isIndexed &= _ranges.RemoveAll(match) == 0;

    /// <summary>Replaces the content of <paramref name="found"/> by the ranges that contain the key.</summary>
    public void Find(ReadOnlySpan<byte> key, List<T> found)
    {
        if (!_isIndexed)
        {
            Array.Resize(ref _greatestEnds, _ranges.Capacity);
            Index(0, _ranges.Count);
            _isIndexed = true;
        }

        found.Clear();
        Find(key, 0, _ranges.Count, found);
    }

    private ByteString? Index(int from, int to)
    {
        if (from == to)
            return null;
        var root = (from + to) / 2;
        return _greatestEnds[root] = Greater(Greater(_ranges[root].End, Index(from, root)), Index(root + 1, to));

        static ByteString Greater(ByteString end, ByteString? other) =>
            other is null || RegionKeys.CompareEnds(end.Span, other.Span) >= 0 ? end : other;
    }

    private void Find(ReadOnlySpan<byte> key, int from, int to, List<T> found)
    {
        var root = (from + to) / 2;
        if (from == to || !RegionKeys.Contains(_ranges[from].Start.Span, _greatestEnds[root].Span, key))
            return;
        Find(key, from, root, found);
        if (RegionKeys.Contains(_ranges[root].Start.Span, _ranges[root].End.Span, key))
            found.Add(_ranges[root]);
        Find(key, root + 1, to, found);
    }
}
