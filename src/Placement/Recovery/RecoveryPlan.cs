using Google.Protobuf;
using TiKvActors.Placement.Tables;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Metapb;
using KeyRange = TiKvActors.Protocol.Pdpb.KeyRange;

namespace TiKvActors.Placement.Recovery;

/// <summary>
/// The regions that survive the loss of stores. They are derived from the peers of the remaining stores, because PD's
/// own table may be older than the last split, or newer than all remaining replicas.
/// </summary>
/// <param name="Regions">
/// The regions that lost the majority of their voters, in the configuration of the best remaining peer.
/// </param>
/// <param name="Others">The regions that have a majority.</param>
/// <param name="LostRanges">The ranges of which no replica is left.</param>
/// <param name="Leftovers">The peers that don't fit to these regions.</param>
internal sealed record RecoveryPlan(
    IReadOnlyList<Region> Regions,
    IReadOnlyList<Region> Others,
    IReadOnlyList<KeyRange> LostRanges,
    IReadOnlyList<StalePeer> Leftovers
)
{
    public static readonly RecoveryPlan Empty = new([], [], [], []);

    /// <summary>
    /// The store whose learner takes over, for each region without a voter. That learner has applied the most.
    /// </summary>
    public IReadOnlyDictionary<ulong, ulong> Successors { get; private init; } = new Dictionary<ulong, ulong>();

    /// <param name="peers">
    /// The regions that have a peer on each of the remaining stores, as that peer knows them.
    /// </param>
    /// <param name="learnerIndex">Returns the applied index of a store's learner of a region.</param>
    public static RecoveryPlan Make(
        IReadOnlyDictionary<ulong, IReadOnlyList<Region>> peers,
        Func<ulong, bool> isLost,
        Func<ulong, ulong, ulong> learnerIndex
    )
    {
        var best = peers
            .SelectMany(s =>
                s.Value.SelectMany(r => r.Peers.Where(p => p.StoreId == s.Key).Select(p => (Peer: p, Region: r)))
            )
            .Where(own => HasVote(own.Peer) || !own.Region.IsMajority(p => !isLost(p.StoreId)))
            .GroupBy(own => own.Region.Id)
            .Select(same =>
                same.MaxBy(own =>
                    (
                        HasVote(own.Peer),
                        HasVote(own.Peer) ? 0 : learnerIndex(own.Peer.StoreId, same.Key),
                        EpochOf(own.Region),
                        own.Peer.StoreId
                    )
                )
            )
            .ToList();
        var table = new RegionTable();
        // A peer whose keys belong to a newer region missed a split, a merge or its own removal. Learners get only the
        // keys that no voter has.
        foreach (
            var region in best.OrderByDescending(own => (HasVote(own.Peer), EpochOf(own.Region)))
                .Select(own => own.Region)
        )
        {
            if (table.Scan(region.StartKey, region.EndKey, limit: 1).Count == 0)
                table.Put(region);
        }

        var regions = table.All.Select(r => r.Region).ToList();
        var byMajority = regions.ToLookup(r => r.IsMajority(p => !isLost(p.StoreId)));
        var leftovers = peers.SelectMany(s => LeftoversOn(s.Key, s.Value, table)).ToList();
        return new RecoveryPlan([.. byMajority[false]], [.. byMajority[true]], [.. GapsBetween(regions)], leftovers)
        {
            Successors = best.Where(own => !HasVote(own.Peer))
                .ToDictionary(own => own.Region.Id, own => own.Peer.StoreId),
        };
    }

    /// <summary>Returns true also for a voter that a joint change is about to demote.</summary>
    public static bool HasVote(Peer peer) => peer.Role != PeerRole.Learner;

    private static IEnumerable<StalePeer> LeftoversOn(ulong storeId, IReadOnlyList<Region> known, RegionTable table)
    {
        var ids = known.Select(r => r.Id).ToHashSet();
        foreach (var region in known)
        {
            if (table.Find(region.Id) is not { Region: var newest })
                yield return new StalePeer(
                    storeId,
                    region,
                    IsReplaced(region, ids, table) ? StalePeerKind.Obsolete : StalePeerKind.Abandoned
                );
            else if (region.RegionEpoch.IsOlderThan(newest.RegionEpoch) && !newest.HasPeerOn(storeId))
                yield return new StalePeer(storeId, region, StalePeerKind.Obsolete);
            else if (!region.StartKey.Equals(newest.StartKey) || !region.EndKey.Equals(newest.EndKey))
                yield return new StalePeer(storeId, region, StalePeerKind.Late);
        }
    }

    /// <summary>Returns whether newer regions have all keys of a region.</summary>
    /// <param name="neighbours">
    /// The regions of the same store. A region that is about to merge into one of them is still needed.
    /// </param>
    private static bool IsReplaced(Region region, HashSet<ulong> neighbours, RegionTable table)
    {
        var successors = table.Scan(region.StartKey, region.EndKey, limit: 0).ConvertAll(r => r.Region);
        return successors.Count > 0
            && successors.TrueForAll(s =>
                s.RegionEpoch.Version > region.RegionEpoch.Version && !neighbours.Contains(s.Id)
            )
            && KeyRanges.Compare(successors[0].StartKey, region.StartKey) <= 0
            && successors.Zip(successors.Skip(1)).All(pair => pair.First.EndKey.Equals(pair.Second.StartKey))
            && (
                successors[^1].EndKey.IsEmpty
                || (!region.EndKey.IsEmpty && KeyRanges.Compare(successors[^1].EndKey, region.EndKey) >= 0)
            );
    }

    private static (ulong Version, ulong ConfVer) EpochOf(Region region) =>
        (region.RegionEpoch.Version, region.RegionEpoch.ConfVer);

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

/// <summary>A peer on a remaining store that doesn't match the regions of the <see cref="RecoveryPlan"/>.</summary>
/// <param name="Region">The region as the peer knows it.</param>
internal sealed record StalePeer(ulong StoreId, Region Region, StalePeerKind Kind);

internal enum StalePeerKind
{
    /// <summary>The peer is a member of its region, but has yet to apply a split or a merge.</summary>
    Late,

    /// <summary>
    /// Newer regions have all keys of the peer, or its region has removed it. The stores that would have told it are
    /// lost.
    /// </summary>
    Obsolete,

    /// <summary>
    /// The peer cannot take its region over, or it has missed newer regions of some of its keys. The peer stays as long
    /// as no empty region replaces it, because the reports may be from different times.
    /// </summary>
    Abandoned,
}
