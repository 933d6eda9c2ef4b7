using TiKvActors.Protocol;

namespace TiKvActors.Placement.SafePoints;

/// <param name="LifeTime">How far back in time clients can read.</param>
/// <param name="Interval">The time between two advances of the safe point.</param>
internal sealed record GcPolicy(TimeSpan LifeTime, TimeSpan Interval)
{
    /// <summary>
    /// How long a new PD waits before it advances the safe point. Barriers may have expired while no PD was running;
    /// clients renew them every half minute.
    /// </summary>
    private TimeSpan Grace => LifeTime < TimeSpan.FromMinutes(1) ? LifeTime : TimeSpan.FromMinutes(1);

    /// <param name="lastTxnStart">
    /// When a transaction last started. In Unix milliseconds, like <paramref name="wall"/>.
    /// </param>
    /// <param name="uptime">How long this PD has been running.</param>
    /// <returns>The target for the transaction safe point; null if there is nothing to do.</returns>
    internal ulong? Next(SafePointTable points, long lastTxnStart, long wall, TimeSpan uptime)
    {
        var target = wall - (long)LifeTime.TotalMilliseconds;
        var reached = TimestampLayout.Physical((long)points.Txn);
        // Advance only if a transaction has started since the last advance. Otherwise there is nothing to collect, and
        // no reason to search for locks.
        if (target - reached >= Interval.TotalMilliseconds && lastTxnStart > reached && uptime >= Grace)
            return (ulong)TimestampLayout.Compose(target, 0);
        // The last run advanced the transaction safe point but didn't finish, because it failed or PD moved to another
        // node.
        return points.Gc < points.Txn ? points.Txn : null;
    }
}
