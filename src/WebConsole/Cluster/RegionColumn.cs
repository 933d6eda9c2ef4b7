using Google.Protobuf;
using TiKvActors.Protocol;

namespace TiKvActors.WebConsole.Cluster;

/// <summary>
/// A column of the map of regions: one region, or several adjacent ones if the map has no room for each.
/// </summary>
internal sealed class RegionColumn(RegionStatus[] regions)
{
    private const int MaxColumns = 96;

    private readonly Dictionary<ulong, int> _replicas = regions
        .SelectMany(r => r.Region.Peers)
        .CountBy(p => p.StoreId)
        .ToDictionary();
    private readonly Dictionary<ulong, int> _leaders = regions.CountBy(r => r.Leader?.StoreId ?? 0).ToDictionary();

    public IReadOnlyList<RegionStatus> Regions => regions;

    public ByteString Start => regions[0].Region.StartKey;

    public ByteString End => regions[^1].Region.EndKey;

    public bool HasFault => regions.Any(region => region.Faults.Any());

    public double RequestsPerSecond { get; } = regions.Sum(region => region.ReadsPerSecond + region.WritesPerSecond);

    public static List<RegionColumn> Of(IReadOnlyList<RegionStatus> regions) =>
        [
            .. regions
                .Chunk(Math.Max(1, (regions.Count + MaxColumns - 1) / MaxColumns))
                .Select(chunk => new RegionColumn(chunk)),
        ];

    public int ReplicasOn(ulong storeId) => _replicas.GetValueOrDefault(storeId);

    public int LeadersOn(ulong storeId) => _leaders.GetValueOrDefault(storeId);

    /// <summary>
    /// Returns whether an operator is bringing a replica or the leadership of one of the regions to a store.
    /// </summary>
    public bool MovesTo(ulong storeId) =>
        regions.Any(region =>
            region.Operator is { } move
            && (
                (move.LeaderStoreId == storeId && region.Leader?.StoreId != storeId)
                || (move.StoreIds.Contains(storeId) && !region.IsOn(storeId))
            )
        );
}
