using TiKvActors.Placement.Tables;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Placement.Access;

/// <summary>
/// Sums the sizes of the regions of keyspaces that have a limit. Every node asks for them, so they are cached briefly,
/// and as long as no size changes.
/// </summary>
internal sealed class KeyspaceSizes(RegionTable regions)
{
    private static readonly TimeSpan _maxAge = TimeSpan.FromSeconds(2);

    private (ulong Version, long SizesVersion, TimeSpan At, Dictionary<uint, ulong> Sizes)? _last;

    /// <returns>Bytes by the keyspace's id.</returns>
    public Dictionary<uint, ulong> Of(AccessPolicy policy, TimeSpan now)
    {
        if (
            _last is { } last
            && last.Version == policy.Version
            && (now - last.At < _maxAge || last.SizesVersion == regions.SizesVersion)
        )
            return last.Sizes;
        var sizes = policy
            .Limits.Select(limit => limit.KeyspaceId)
            .Distinct()
            .ToDictionary(id => id, id => SizeOf(id, policy.ApiVersion));
        _last = (policy.Version, regions.SizesVersion, now, sizes);
        return sizes;
    }

    private ulong SizeOf(uint keyspace, APIVersion mode)
    {
        if (mode != APIVersion.V2)
            return Sum(regions.All);
        var id = new KeyspaceId(keyspace);
        return Sum(Within(new RawKeySpace(mode, id)).Concat(Within(new TxnKeySpace(mode, id))));
    }

    private IEnumerable<TrackedRegion> Within(KeySpace keys)
    {
        var start = keys.ToRegionKey(keys.ToRequestStart([]));
        var end = keys.ToRegionKey(keys.ToRequestEnd([]));
        // A new keyspace still shares a region with the one before it.
        return regions.Scan(start, end, limit: 0).Where(info => KeyRanges.Compare(info.Region.StartKey, start) >= 0);
    }

    private static ulong Sum(IEnumerable<TrackedRegion> all) =>
        all.Aggregate(0ul, (sum, info) => sum + info.Statistics.ApproximateSize);
}
