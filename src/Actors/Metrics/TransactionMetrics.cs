using TiKvActors.Actors.Diagnostics;
using TiKvActors.Actors.Stores;
using TiKvActors.Regions;

namespace TiKvActors.Actors.Metrics;

/// <summary>The metrics of a store's locks and GC.</summary>
internal static class TransactionMetrics
{
    /// <param name="node">Returns null while the engines are closed.</param>
    public static void Publish(NodeInstruments metrics, Func<NodeState?> node, StoreCounters counters)
    {
        metrics.Gauge(
            "tikv.lock_wait_queue_entries_gauge_vec",
            "Requests that wait for the lock of another transaction",
            () => [new MetricSample(counters.LockWaiters.Value, ("type", "waiters"))]
        );
        metrics.CounterWithoutSuffix("tikv.lock_manager.task_counter", "Waits for locks that have begun", () =>
            [new MetricSample(counters.LockWaits.Value, ("type", "wait_for"))]
        );
        metrics.CounterWithoutSuffix("tikv.lock_manager.error_counter", "Deadlocks that were found", () =>
            [new MetricSample(counters.Deadlocks.Value, ("type", "deadlock"))]
        );
        metrics.Counter(
            "tikv.store.expired_locks",
            "Expired locks that the store has found by itself, and resolved unless their transaction is alive",
            () => counters.ExpiredLocks.Value
        );
        metrics.Gauge(
            "tikv.gcworker.autogc_safe_point",
            "The GC safe point as this store knows it, as a timestamp",
            () => node()?.SafePoints.Gc ?? 0
        );
        metrics.Counter("tikv.store.collected_records", "Old versions removed from regions that this store leads", () =>
            counters.CollectedRecords.Value
        );
    }
}
