using TiKvActors.Backup.Cluster;
using TiKvActors.Protocol;

namespace TiKvActors.Backup.Imports;

/// <summary>How many rows an import puts into a region.</summary>
internal readonly record struct TargetRegionSize(long Keys, long Bytes)
{
    /// <summary>
    /// Returns somewhat less than half of the size at which the cluster splits a region. Rows are larger in a store.
    /// </summary>
    public static async Task<TargetRegionSize> OfAsync(BulkClient cluster, CancellationToken cancellation)
    {
        var identity = await cluster.AskPdAsync<GetClusterIdentityResponse>(
            "asking for the size of regions",
            () => new GetClusterIdentityRequest(),
            cancellation
        );
        return new TargetRegionSize(identity.SplitRows * 3 / 7, identity.SplitBytes * 3 / 7);
    }
}
