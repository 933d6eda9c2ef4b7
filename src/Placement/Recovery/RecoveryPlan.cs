using Google.Protobuf;
using TiKvActors.Placement.Tables;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Metapb;
using KeyRange = TiKvActors.Protocol.Pdpb.KeyRange;

namespace TiKvActors.Placement.Recovery;

/// <summary>
/// What is left of the regions after stores were lost. This is found from the peers of the remaining stores, because PD's own table may be
/// older than the last split, or newer than all remaining replicas.
/// </summary>
/// <param name="Regions">The regions that lost the majority of their voters, in the newest configuration of a remaining voter.</param>
/// <param name="Others">The regions that have a majority.</param>
/// <param name="LostRanges">The ranges of which no voter is left.</param>
/// <param name="Leftovers">The peers that don't fit to these regions.</param>
internal sealed record RecoveryPlan(
    IReadOnlyList<Region> Regions, IReadOnlyList<Region> Others, IReadOnlyList<KeyRange> LostRanges, IReadOnlyList<Leftover> Leftovers)
{
    public static readonly RecoveryPlan Empty = new([], [], [], []);

    /// <param name="peers">The regions that have a peer on each of the remaining stores, as that peer knows them.</param>
    /// <param name="isLost">Returns whether a store is destroyed.</param>
    public static RecoveryPlan Make(IReadOnlyDictionary<ulong, IReadOnlyList<Region>> peers, Func<ulong, bool> isLost)
    {
        var newest = peers.SelectMany(s => s.Value.Where(r => r.Peers.Any(p => p.StoreId == s.Key && p.Role != PeerRole.Learner)))
            .GroupBy(r => r.Id).Select(same => same.MaxBy(EpochOf)!);
        var table = new RegionTable();
        // A peer whose keys belong to a newer region missed a split, a merge or its own removal.
        foreach (var region in newest.OrderByDescending(EpochOf))
        {
            if (table.Scan(region.StartKey, region.EndKey, limit: 1).Count == 0)
                table.Put(region);
        }

        var regions = table.All.Select(r => r.Region).ToList();
        var byMajority = regions.ToLookup(r => r.IsMajority(p => !isLost(p.StoreId)));
        var leftovers = peers.SelectMany(s => LeftoversOn(s.Key, s.Value, table)).ToList();
        return new RecoveryPlan([.. byMajority[false]], [.. byMajority[true]], [.. GapsBetween(regions)], leftovers);
    }

    private static IEnumerable<Leftover> LeftoversOn(ulong storeId, IReadOnlyList<Region> known, RegionTable table)
    {
        var ids = known.Select(r => r.Id).ToHashSet();
        foreach (var region in known)
        {
            if (table.Find(region.Id) is not { Region: var newest })
                yield return new Leftover(storeId, region, IsReplaced(region, ids, table) ? LeftoverKind.Obsolete : LeftoverKind.Abandoned);
            else if (region.RegionEpoch.IsOlderThan(newest.RegionEpoch) && newest.Peers.All(p => p.StoreId != storeId))
                yield return new Leftover(storeId, region, LeftoverKind.Obsolete);
            else if (!region.StartKey.Equals(newest.StartKey) || !region.EndKey.Equals(newest.EndKey))
                yield return new Leftover(storeId, region, LeftoverKind.Late);
        }
    }

    /// <summary>Returns whether newer regions have all keys of a region.</summary>
    /// <param name="neighbours">The regions of the same store. A region that is about to merge into one of them is still needed.</param>
    private static bool IsReplaced(Region region, HashSet<ulong> neighbours, RegionTable table)
    {
        var successors = table.Scan(region.StartKey, region.EndKey, limit: 0).ConvertAll(r => r.Region);
        return successors.Count > 0
            && successors.TrueForAll(s => s.RegionEpoch.Version > region.RegionEpoch.Version && !neighbours.Contains(s.Id))
            && KeyRanges.Compare(successors[0].StartKey, region.StartKey) <= 0
            && successors.Zip(successors.Skip(1)).All(pair => pair.First.EndKey.Equals(pair.Second.StartKey))
            && (successors[^1].EndKey.IsEmpty || (!region.EndKey.IsEmpty && KeyRanges.Compare(successors[^1].EndKey, region.EndKey) >= 0));
    }

    private static (ulong Version, ulong ConfVer) EpochOf(Region region) => (region.RegionEpoch.Version, region.RegionEpoch.ConfVer);

    private static IEnumerable<KeyRange> GapsBetween(IReadOnlyList<Region> regions)
    {
        var covered = ByteString.Empty;
        foreach (var region in regions)
        {
            if (!region.StartKey.Equals(covered))
                yield return new KeyRange { StartKey = covered, EndKey = region.StartKey };
            covered = region.EndKey;
        }

        if (regions.Count == 0 || !covered.IsEmpty)
            yield return new KeyRange { StartKey = covered };
    }
}

/// <summary>A peer on a remaining store that doesn't fit to the regions of the <see cref="RecoveryPlan"/>.</summary>
/// <param name="Region">The region as the peer knows it.</param>
internal sealed record Leftover(ulong StoreId, Region Region, LeftoverKind Kind);

internal enum LeftoverKind
{
    /// <summary>The peer is a member of its region, but has yet to apply a split or a merge.</summary>
    Late,

    /// <summary>
    /// Newer regions have all keys of the peer, or its region has removed it. The stores that would have told it are lost.
    /// </summary>
    Obsolete,

    /// <summary>
    /// No voter of the region is left, or only one that missed newer regions of some of its keys. The peer stays as long as no empty region
    /// needs its place, because the reports may be from different times.
    /// </summary>
    Abandoned,
}
