using System.Collections.Concurrent;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Common;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Cluster.Access;

/// <summary>
/// Rate-limits the calls to PD by which one user could harm all others. PD's time moves a millisecond for every 262,144
/// timestamps, and never goes back, so a flood of them would expire all locks. And PD persists every change of a
/// barrier. Thread-safe.
/// </summary>
internal sealed class PdRateLimiter
{
    private const int TimestampsPerSecond = 1_000_000;
    private const int BarrierChangesPerSecond = 20;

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
                Math.Min(tso.Count, TimestampLayout.LogicalCount),
                now
            ),
            SetGCBarrierRequest or DeleteGCBarrierRequest or UpdateServiceGCSafePointRequest => TryTake(
                caller,
                BarrierChangesPerSecond,
                1,
                now
            ),
            _ => true,
        };

    private bool TryTake(Caller caller, int perSecond, double count, TimeSpan now) =>
        _buckets.GetOrAdd((caller.Name, perSecond), _ => TokenBucket.PerSecond()).TryTake(perSecond, now, count: count);
}
