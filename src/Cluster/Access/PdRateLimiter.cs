using System.Collections.Concurrent;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Common;
using TiKvActors.Protocol.Keyspacepb;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Cluster.Access;

/// <summary>
/// Rate-limits the calls to PD by which one user could harm all others. PD's time moves a millisecond for every 262,144
/// timestamps, and never goes back, so a flood of them would expire all locks. And PD persists every change of a
/// barrier. All other calls count by their lookups, because one thread serves them for the whole cluster. Thread-safe.
/// </summary>
internal sealed class PdRateLimiter
{
    private const int TimestampsPerSecond = 1_000_000;
    private const int BarrierChangesPerSecond = 20;
    private const int LookupsPerSecond = 100_000;

    // What a request costs, however little it asks for.
    private const int MinTimestamps = 20;
    private const int MinLookups = 5;

    /// <summary>What a listing without a limit pays in advance.</summary>
    private const int LookupsOfListing = 20_000;

    /// <summary>A store checks each of its regions to find its safe timestamp.</summary>
    private const int LookupsOfSafeTs = 500;

    private readonly ConcurrentDictionary<(string User, int PerSecond), TokenBucket> _buckets = new();

    /// <param name="now">Monotonic.</param>
    /// <returns>False if the request has to wait.</returns>
    public bool TryAdmit(IndexedAccessPolicy rules, Caller caller, object request, TimeSpan now) =>
        request switch
        {
            _ when rules.Allow(caller, AccessLevel.Admin) => true,
            // PD refuses a larger count.
            TsoRequest tso => TryTake(
                caller,
                TimestampsPerSecond,
                Math.Clamp(tso.Count, MinTimestamps, TimestampLayout.LogicalCount),
                now
            ),
            SetGCBarrierRequest or DeleteGCBarrierRequest or UpdateServiceGCSafePointRequest => TryTake(
                caller,
                BarrierChangesPerSecond,
                1,
                now
            ),
            _ => TryTake(caller, LookupsPerSecond, Math.Min(LookupsOf(request), LookupsPerSecond), now),
        };

    /// <summary>Corrects what an admitted listing has paid in advance by the length of its response.</summary>
    public void Settle(IndexedAccessPolicy rules, Caller caller, object request, object response, TimeSpan now)
    {
        int? listed = response switch
        {
            ScanRegionsResponse scan => scan.Regions.Count,
            BatchScanRegionsResponse { Header.Error: null } scan => scan.Regions.Count,
            GetAllKeyspacesResponse all => all.Keyspaces.Count,
            _ => null,
        };
        if (listed is not null && !rules.Allow(caller, AccessLevel.Admin))
            BucketOf(caller, LookupsPerSecond).Take(LookupsPerSecond, now, listed.Value - AdvanceOf(request));
    }

    private static long LookupsOf(object request) =>
        MinLookups
        + AdvanceOf(request)
        + request switch
        {
            QueryRegionRequest query => query.Keys.Count + query.PrevKeys.Count + query.Ids.Count,
            BatchScanRegionsRequest scan => scan.Ranges.Count,
            // PD skips the keyspaces before the start one by one.
            GetAllKeyspacesRequest all => Math.Min(all.StartId, LookupsOfListing),
            Protocol.Kvrpcpb.StoreSafeTSRequest => LookupsOfSafeTs,
            _ => 0L,
        };

    private static long AdvanceOf(object request)
    {
        long? limit = request switch
        {
            ScanRegionsRequest scan => scan.Limit,
            BatchScanRegionsRequest scan => scan.Limit,
            GetAllKeyspacesRequest all => all.Limit,
            _ => null,
        };
        return limit is <= 0 or > LookupsOfListing ? LookupsOfListing : limit ?? 0;
    }

    private bool TryTake(Caller caller, int perSecond, double count, TimeSpan now) =>
        BucketOf(caller, perSecond).TryTake(perSecond, now, count: count);

    private TokenBucket BucketOf(Caller caller, int perSecond) =>
        _buckets.GetOrAdd((caller.Name, perSecond), _ => TokenBucket.PerSecond());
}
