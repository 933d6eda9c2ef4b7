using Google.Protobuf;
using TiKvActors.Protocol.Keys;

namespace TiKvActors.Placement.Tables;

/// <summary>
/// Regions in the order of their start keys. They are kept in chunks, so that an insertion moves few of them even if
/// there are millions.
/// </summary>
internal sealed class SortedRegions
{
    private const int MaxChunk = 1024;

    // No chunk is empty, unless there are no regions.
    private readonly List<List<TrackedRegion>> _chunks =
    [
        [],
    ];

    public int Count { get; private set; }

    public TrackedRegion? First => _chunks[0].FirstOrDefault();

    public TrackedRegion? Last => _chunks[^1].LastOrDefault();

    /// <summary>Returns the last region that starts at the key or before it; null if none.</summary>
    public TrackedRegion? AtOrBefore(ByteString key)
    {
        var (chunk, index) = EndOf(key, isInclusive: true);
        return index == 0 ? null : _chunks[chunk][index - 1];
    }

    /// <summary>Returns the last region that starts before the key; null if none.</summary>
    public TrackedRegion? Before(ByteString key)
    {
        var (chunk, index) = EndOf(key, isInclusive: false);
        return index == 0 ? null : _chunks[chunk][index - 1];
    }

    /// <summary>
    /// Returns the regions that start at the key or after it, preceded by the last one that starts before it.
    /// </summary>
    public IEnumerable<TrackedRegion> From(ByteString key)
    {
        var (chunk, index) = EndOf(key, isInclusive: true);
        for (index = Math.Max(index - 1, 0); chunk < _chunks.Count; chunk++, index = 0)
        {
            for (; index < _chunks[chunk].Count; index++)
                yield return _chunks[chunk][index];
        }
    }

    /// <returns>The neighbours of the inserted region; null where it has none.</returns>
    public (TrackedRegion? Left, TrackedRegion? Right) Insert(TrackedRegion info)
    {
        var (chunk, index) = EndOf(info.Region.StartKey, isInclusive: false);
        var neighbours = (index == 0 ? null : _chunks[chunk][index - 1], At(chunk, index));
        var regions = _chunks[chunk];
        regions.Insert(index, info);
        Count++;
        if (regions.Count <= MaxChunk)
            return neighbours;
        // Regions that arrive in key order leave full chunks behind.
        var kept = index == MaxChunk ? MaxChunk : MaxChunk / 2;
        _chunks.Insert(chunk + 1, regions[kept..]);
        regions.RemoveRange(kept, regions.Count - kept);
        return neighbours;
    }

    /// <returns>The regions that were the neighbours of the removed one; null where it had none.</returns>
    public (TrackedRegion? Left, TrackedRegion? Right) Remove(TrackedRegion info)
    {
        var (chunk, end) = EndOf(info.Region.StartKey, isInclusive: true);
        TrackedRegion? left = null;
        if (end > 1)
            left = _chunks[chunk][end - 2];
        else if (chunk > 0)
            left = _chunks[chunk - 1][^1];
        var right = At(chunk, end);
        _chunks[chunk].RemoveAt(end - 1);
        if (_chunks[chunk].Count == 0 && _chunks.Count > 1)
            _chunks.RemoveAt(chunk);
        Count--;
        return (left, right);
    }

    private TrackedRegion? At(int chunk, int index)
    {
        if (index < _chunks[chunk].Count)
            return _chunks[chunk][index];
        if (chunk + 1 < _chunks.Count)
            return _chunks[chunk + 1][0];
        return null;
    }

    /// <summary>
    /// Returns the position after the last region that starts before the key. The index is 0 only if there is no such
    /// region.
    /// </summary>
    /// <param name="isInclusive">Whether a region that starts at the key counts, too.</param>
    private (int Chunk, int Index) EndOf(ByteString key, bool isInclusive)
    {
        int low = 0,
            high = _chunks.Count;
        while (low < high)
        {
            var middle = (low + high) >>> 1;
            if (_chunks[middle] is [var first, ..] && IsBefore(first, key, isInclusive))
                low = middle + 1;
            else
                high = middle;
        }

        if (low == 0)
            return (0, 0);
        var regions = _chunks[low - 1];
        var from = 1;
        var to = regions.Count;
        while (from < to)
        {
            var middle = (from + to) >>> 1;
            if (IsBefore(regions[middle], key, isInclusive))
                from = middle + 1;
            else
                to = middle;
        }

        return (low - 1, from);
    }

    private static bool IsBefore(TrackedRegion info, ByteString key, bool isInclusive)
    {
        var order = KeyRanges.Compare(info.Region.StartKey, key);
        return order < 0 || (isInclusive && order == 0);
    }
}
