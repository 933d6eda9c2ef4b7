using Google.Protobuf;
using TiKvActors.Protocol.Keys;

namespace TiKvActors.Protocol.Routing;

/// <summary>
/// The regions that the client knows, sorted and without overlaps. It also keeps invalidated regions for ranges about
/// which nothing better is known. They are used while PD is unavailable. Thread-safe; each read sees a consistent
/// state. Compare client-go's internal/locate/region_cache.go.
/// </summary>
internal sealed class RegionCache
{
    private readonly Lock _writing = new();
    private volatile CachedRegion[] _byStart = [];
    private volatile CachedRegion[] _stale = [];

    public int Count => _byStart.Length;

    public CachedRegion? Find(ByteString requestKey) => Find(_byStart, requestKey);

    public CachedRegion? FindStale(ByteString requestKey) => Find(_stale, requestKey);

    private static CachedRegion? Find(CachedRegion[] regions, ByteString requestKey)
    {
        var index = LastStartingAtOrBefore(regions, requestKey.Span);
        return index >= 0 && regions[index].Contains(requestKey) ? regions[index] : null;
    }

    /// <summary>
    /// Returns the region of the keys just below <paramref name="end"/>; null if none is known. An empty end is the end
    /// of all keys.
    /// </summary>
    public CachedRegion? FindBelow(ByteString end) => FindBelow(_byStart, end);

    public CachedRegion? FindStaleBelow(ByteString end) => FindBelow(_stale, end);

    private static CachedRegion? FindBelow(CachedRegion[] regions, ByteString end)
    {
        var index = regions.Length - 1;
        if (!end.IsEmpty)
        {
            index = LastStartingAtOrBefore(regions, end.Span);
            if (index >= 0 && regions[index].Start.Span.SequenceEqual(end.Span))
                index--;
        }
        return index >= 0 && regions[index].ContainsBelow(end) ? regions[index] : null;
    }

    /// <summary>Adds a region and removes all regions that it overlaps, unless one of them is newer.</summary>
    /// <returns>False if a newer region is known.</returns>
    public bool Insert(CachedRegion region)
    {
        lock (_writing)
        {
            var (first, count) = Overlapping(_byStart, region);
            foreach (var known in _byStart.AsSpan(first, count))
            {
                if (IsNewer(known, region))
                    return false;
            }
            // Most regions that are loaded were known before. They need no copy of the array.
            if (count == 1 && _byStart[first].Start == region.Start && _byStart[first].End == region.End)
                Volatile.Write(ref _byStart[first], region);
            else
                _byStart = Replace(_byStart, first, count, region);
            (first, count) = Overlapping(_stale, region);
            if (count > 0)
                _stale = Replace(_stale, first, count);
            return true;
        }
    }

    /// <summary>Invalidates a region. Does nothing if a newer version has replaced it.</summary>
    public void Drop(CachedRegion region)
    {
        lock (_writing)
        {
            var index = LastStartingAtOrBefore(_byStart, region.Start.Span);
            if (index < 0 || _byStart[index] != region)
                return;
            _byStart = Replace(_byStart, index, 1);
            var (first, count) = Overlapping(_stale, region);
            _stale = Replace(_stale, first, count, region);
        }
    }

    /// <summary>
    /// Returns the position and the number of the regions that overlap the given one. They are neighbours.
    /// </summary>
    private static (int First, int Count) Overlapping(CachedRegion[] regions, CachedRegion region)
    {
        var first = LastStartingAtOrBefore(regions, region.Start.Span);
        if (first < 0 || !Overlap(regions[first], region))
            first++;
        var end = first;
        while (end < regions.Length && Overlap(regions[end], region))
            end++;
        return (first, end - first);
    }

    private static CachedRegion[] Replace(
        CachedRegion[] regions,
        int first,
        int count,
        params ReadOnlySpan<CachedRegion> by
    ) => [.. regions.AsSpan(0, first), .. by, .. regions.AsSpan(first + count)];

    private static bool Overlap(CachedRegion a, CachedRegion b) => KeyRanges.Overlaps(a.Start, a.End, b.Start, b.End);

    /// <summary>
    /// Compares two overlapping regions. Their versions are comparable, because a split gives all resulting regions a
    /// higher version than the original region had.
    /// </summary>
    private static bool IsNewer(CachedRegion known, CachedRegion other)
    {
        var a = known.Region.RegionEpoch;
        var b = other.Region.RegionEpoch;
        return a.Version > b.Version
            || (known.Region.Id == other.Region.Id && a.Version == b.Version && a.ConfVer > b.ConfVer);
    }

    private static int LastStartingAtOrBefore(CachedRegion[] regions, ReadOnlySpan<byte> key)
    {
        int low = 0,
            high = regions.Length - 1;
        while (low <= high)
        {
            var middle = (low + high) >>> 1;
            if (regions[middle].Start.Span.SequenceCompareTo(key) <= 0)
                low = middle + 1;
            else
                high = middle - 1;
        }
        return high;
    }
}
