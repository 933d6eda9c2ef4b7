using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Metapb;

namespace TiKvActors.Placement.Tables;

/// <summary>
/// Checks regions that come from outside. <see cref="RegionTable"/> and the schedulers rely on these conditions.
/// </summary>
internal static class RegionValidation
{
    /// <returns>Null if the region has an id, an epoch, and a range with keys.</returns>
    public static string? ValidateRange(Region region)
    {
        if (region.Id == 0)
            return "a region needs an id other than 0";
        if (region.RegionEpoch is null)
            return $"region {region.Id} has no epoch";
        if (!region.EndKey.IsEmpty && KeyRanges.Compare(region.StartKey, region.EndKey) >= 0)
            return $"region {region.Id} has no keys: its range is {KeyRanges.Describe(region)}";
        return null;
    }

    /// <returns>Null if <see cref="ValidateRange"/> is null, and the region's peers can be a Raft group.</returns>
    public static string? Validate(Region region)
    {
        if (ValidateRange(region) is { } reason)
            return reason;
        var peers = region.Peers;
        for (var i = 0; i < peers.Count; i++)
        {
            if (peers[i].Id == 0 || peers[i].StoreId == 0 || !Enum.IsDefined(peers[i].Role))
                return $"a peer of region {region.Id} lacks an id, a store or a valid role";
            for (var j = 0; j < i; j++)
            {
                if (peers[j].Id == peers[i].Id || peers[j].StoreId == peers[i].StoreId)
                    return $"two peers of region {region.Id} have the same id or store";
            }
        }

        return peers.Any(RegionTable.Votes) ? null : $"region {region.Id} has no voter";
    }

    /// <returns>Null if all regions are valid, and can exist concurrently.</returns>
    public static string? Validate(IReadOnlyCollection<Region> regions)
    {
        if (regions.Select(Validate).FirstOrDefault(reason => reason is not null) is { } invalid)
            return invalid;
        if (regions.DistinctBy(r => r.Id).Count() < regions.Count)
            return "two regions have the same id";
        var sorted = regions
            .Order(Comparer<Region>.Create((a, b) => KeyRanges.Compare(a.StartKey, b.StartKey)))
            .ToList();
        return sorted
            .Zip(sorted.Skip(1))
            .Where(pair =>
                KeyRanges.Overlaps(pair.First.StartKey, pair.First.EndKey, pair.Second.StartKey, pair.Second.EndKey)
            )
            .Select(pair => $"regions {pair.First.Id} and {pair.Second.Id} overlap")
            .FirstOrDefault();
    }
}
