using TiKvActors.Placement.Tables;
using TiKvActors.Protocol.Common;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Placement.Operators;

/// <summary>
/// Limits how fast each store gets new peers. The bytes in flight to a store are capped, so it fills only as fast as it
/// receives snapshots. TiKV's limit of peers per minute also applies, with a burst of one minute's worth. Not durable.
/// Compare PD's pkg/core/storelimit.
/// </summary>
internal sealed class StoreLimits
{
    /// <summary>The bytes that may be in flight for each snapshot that a store can receive at a time.</summary>
    private const long BytesPerReceiver = 256 << 20;

    /// <summary>The number of such snapshots for a store that has not reported it.</summary>
    private const uint DefaultReceivers = 2;

    /// <summary>A region below this size in bytes counts as a fifth of a peer.</summary>
    private const ulong SmallRegion = 20 << 20;

    private readonly Dictionary<ulong, TokenBucket> _stores = [];
    private readonly Dictionary<ulong, List<(RegionOperator Operator, long Bytes)>> _incoming = [];

    /// <summary>
    /// Returns the incoming bytes at which a store gets no further peer. Balancing only keeps its receivers busy.
    /// Repairs may add as much again, so they are never starved, and wait for about one transfer.
    /// </summary>
    public static long WindowOf(StoreStats? stats, bool isBalancing)
    {
        var receivers = stats is { MaxReceivingSnapCount: > 0 } ? stats.MaxReceivingSnapCount : DefaultReceivers;
        return receivers * BytesPerReceiver * (isBalancing ? 1 : 2);
    }

    /// <summary>Returns the size of the store's new peers whose operators have neither ended nor got stuck.</summary>
    public long IncomingBytes(ulong storeId)
    {
        if (!_incoming.TryGetValue(storeId, out var peers))
            return 0;
        peers.RemoveAll(peer => !peer.Operator.IsCounted || peer.Operator.CountedStore != storeId);
        return peers.Sum(peer => peer.Bytes);
    }

    /// <param name="perMinute">The store's limit.</param>
    public bool Allows(ulong storeId, double perMinute, ulong regionSize, TimeSpan now)
    {
        var cost = CostOf(regionSize);
        return cost == 0 || BucketOf(storeId).Available(perMinute, now) >= Math.Min(cost, perMinute);
    }

    /// <summary>Counts the peer that an operator adds to its <see cref="RegionOperator.CountedStore"/>.</summary>
    public void Take(RegionOperator adding, double perMinute, ulong regionSize, TimeSpan now)
    {
        var cost = CostOf(regionSize);
        if (cost == 0)
            return;
        var storeId = adding.CountedStore;
        BucketOf(storeId).Take(perMinute, now, cost);
        _incoming.TryAdd(storeId, []);
        // Even a small snapshot has a fixed cost, and even a large one takes only one receiver.
        _incoming[storeId].Add((adding, (long)Math.Clamp(regionSize, SmallRegion, BytesPerReceiver)));
    }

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
