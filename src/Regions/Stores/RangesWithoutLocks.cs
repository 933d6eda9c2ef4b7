using Google.Protobuf;
using TiKvActors.Protocol.Keys;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Mvcc;

namespace TiKvActors.Regions.Stores;

/// <summary>
/// Finds the regions in which garbage collection doesn't have to look for old locks. If a region's safe timestamp has
/// passed the safe point, no transaction commits below the safe point any more, whichever peer leads. The safe
/// timestamp advances without a request to the region. It ignores locks that write nothing, so those are searched for
/// in this store's rows.
/// </summary>
internal static class RangesWithoutLocks
{
    /// <param name="snapshot">A snapshot taken after the request has arrived, or shortly before.</param>
    /// <returns>
    /// The ranges of regions that are led here and have no lock older than the safe point, by start key.
    /// </returns>
    public static IReadOnlyList<(ByteString Start, ByteString End)> Find(
        ReadProgressTable peers,
        IDataSnapshot snapshot,
        ulong safePoint
    )
    {
        var ranges = new List<(ByteString Start, ByteString End)>();
        foreach (var regionId in peers.LedRegions)
        {
            if (peers.Find(regionId) is not { } progress || progress.AsLeader() is not (var region, _))
                continue;
            if (progress.SafeTs >= safePoint - 1)
                ranges.Add((region.StartKey, region.EndKey));
            else
                progress.NoteDemand();
        }

        ranges.Sort((a, b) => KeyRanges.Compare(a.Start, b.Start));
        var locked = new HashSet<int>();
        var next = 0;
        using var reader = new MvccReader(snapshot);
        foreach (
            var (key, _) in reader.ReadLocks(ByteString.Empty, ByteString.Empty).Where(l => l.Lock.StartTs < safePoint)
        )
        {
            while (next < ranges.Count && !ranges[next].End.IsEmpty && KeyRanges.Compare(key, ranges[next].End) >= 0)
                next++;
            if (next == ranges.Count)
                break;
            if (KeyRanges.Compare(key, ranges[next].Start) >= 0)
                locked.Add(next);
        }

        return [.. ranges.Where((_, i) => !locked.Contains(i))];
    }
}
