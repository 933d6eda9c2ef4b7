using Google.Protobuf;
using TiKvActors.Protocol;

namespace TiKvActors.WebConsole.Cluster;

/// <summary>
/// A column of the map of regions: one region, or several adjacent ones if the map has no space for each.
/// </summary>
public sealed class RegionColumn
{
    private const int MaxColumns = 96;

    private readonly Dictionary<ulong, int> _replicas;
    private readonly Dictionary<ulong, int> _leaders;

    private RegionColumn(RegionStatus[] regions)
    {
        Regions = regions;
        _replicas = regions.SelectMany(r => r.Region.Peers).CountBy(p => p.StoreId).ToDictionary();
        _leaders = regions.CountBy(r => r.Leader?.StoreId ?? 0).ToDictionary();
    }

    internal IReadOnlyList<RegionStatus> Regions { get; }

    public ByteString Start => Regions[0].Region.StartKey;

    public ByteString End => Regions[^1].Region.EndKey;

    public bool HasFault => Regions.Any(region => region.Faults.Any());

    public double RequestsPerSecond => Regions.Sum(region => region.ReadsPerSecond + region.WritesPerSecond);

    internal static List<RegionColumn> Of(IReadOnlyList<RegionStatus> regions) =>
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
        Regions.Any(region =>
            region.Operator is { } move
            && (
                (move.LeaderStoreId == storeId && region.Leader?.StoreId != storeId)
                || (move.StoreIds.Contains(storeId) && !region.IsOn(storeId))
            )
        );
}
