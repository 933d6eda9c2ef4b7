using Google.Protobuf;
using TiKvActors.Client;
using TiKvActors.Client.Admin;
using TiKvActors.Protocol;

namespace TiKvActors.WebConsole.Cluster;

/// <summary>The regions of the cluster in key order, as PD knew them at some time. Immutable.</summary>
/// <param name="IsComplete">False if the cluster has more than <see cref="MaxRegions"/>.</param>
internal sealed record RegionList(IReadOnlyList<RegionStatus> Regions, bool IsComplete, DateTimeOffset ReadAt)
{
    public const int MaxRegions = 100_000;

    /// <summary>A page is small, so that PD's timestamps never wait long behind it.</summary>
    private const int PageSize = 1000;

    /// <summary>
    /// Whether the list can still be shown. A long list is read less often, because PD has to describe each region.
    /// </summary>
    public bool IsFresh => DateTimeOffset.UtcNow - ReadAt < TimeSpan.FromMilliseconds(Math.Max(500, Regions.Count));

    /// <exception cref="TikvException">PD does not respond.</exception>
    public static async Task<RegionList> ReadAsync(AdminApi admin, CancellationToken cancellation)
    {
        var regions = new List<RegionStatus>();
        for (var start = ByteString.Empty; ; start = regions[^1].Region.EndKey)
        {
            var (page, hasMore) = await admin.Regions.ListAsync(
                new RegionFilter { StartKey = start, Limit = PageSize },
                cancellation
            );
            regions.AddRange(page.Select(region => region.Status!));
            if (!hasMore || page.Count == 0 || regions.Count >= MaxRegions)
                return new RegionList(regions, IsComplete: !hasMore, DateTimeOffset.UtcNow);
        }
    }
}
