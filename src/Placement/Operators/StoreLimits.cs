using TiKvActors.Placement.Tables;
using TiKvActors.Protocol.Common;

namespace TiKvActors.Placement.Operators;

/// <summary>
/// Limits how many new peers a store gets in a minute. A store that got none for a while may get as many as a minute's
/// worth at once. Not durable.
/// </summary>
internal sealed class StoreLimits
{
    /// <summary>A region below this size in bytes counts as a fifth of a peer.</summary>
    private const ulong SmallRegion = 20 << 20;

    private readonly Dictionary<ulong, TokenBucket> _stores = [];

    /// <param name="perMinute">The store's limit.</param>
    public bool Allows(ulong storeId, double perMinute, ulong regionSize, TimeSpan now)
    {
        var cost = CostOf(regionSize);
        return cost == 0 || BucketOf(storeId).Available(perMinute, now) >= Math.Min(cost, perMinute);
    }

    public void Take(ulong storeId, double perMinute, ulong regionSize, TimeSpan now) =>
        BucketOf(storeId).Take(perMinute, now, CostOf(regionSize));

    private TokenBucket BucketOf(ulong storeId)
    {
        if (!_stores.ContainsKey(storeId))
            _stores[storeId] = new TokenBucket(TimeSpan.FromMinutes(1));
        return _stores[storeId];
    }

    /// <summary>Returns how many peers the region counts for.</summary>
    public static double CostOf(ulong regionSize)
    {
        if (regionSize <= RegionTable.SmallestSize)
            return 0;
        if (regionSize <= SmallRegion)
            return 0.2;
        return 1;
    }
}
