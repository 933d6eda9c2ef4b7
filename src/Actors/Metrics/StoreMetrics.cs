using TiKvActors.Actors.Diagnostics;
using TiKvActors.Actors.Stores;
using TiKvActors.Cluster.Diagnosis;
using TiKvActors.Protocol;
using TiKvActors.Regions;
using TiKvActors.Regions.Feeds;
using TiKvActors.Regions.Health;

namespace TiKvActors.Actors.Metrics;

/// <summary>The metrics of a node's data directory, its disk and its health.</summary>
internal static class StoreMetrics
{
    /// <param name="node">Returns null while the engines are closed.</param>
    public static void Publish(
        NodeInstruments metrics,
        Func<NodeState?> node,
        StoreCounters counters,
        DiskSpaceState disk,
        NodeHealth health
    )
    {
        metrics.Gauge("tikv.store.open", "1 if the store's engines are open, else 0", () => node() is null ? 0 : 1);
        metrics.Gauge(
            "tikv.store.size_bytes",
            "The disk's capacity, what is available above tikv.disk.reserve, and what the store has used",
            () => Sizes()
        );
        metrics.Gauge(
            "tikv.store.disk_full",
            "1 if the store refuses writes because its disk is almost full, else 0",
            () => disk.Full is null ? 0 : 1
        );
        metrics.Gauge(
            "tikv.node.degraded",
            "1 if the node is degraded by this cause, else 0. A degraded node gives up its leaders",
            () => Causes(isDegraded: true)
        );
        metrics.Gauge("tikv.node.slow", "1 if this cause slows the node, but doesn't degrade it, else 0", () =>
            Causes(isDegraded: false)
        );
        metrics.Gauge(
            "tikv.store.damaged",
            "1 if an SST file is damaged, so that the store must be replaced, else 0",
            () => node()?.Engines.Data.Damage is null ? 0 : 1
        );
        metrics.Gauge("tikv.store.damaged_replicas", "Damaged replicas that are not replaced yet", () =>
            counters.DamagedReplicas
        );
        metrics.Counter("tikv.store.failed_reads", "Reads for clients or snapshots that the disk has failed", () =>
            counters.FailedReads.Value
        );
        metrics.Counter("tikv.store.acknowledged_writes", "Keys whose write was acknowledged", () =>
            counters.AcknowledgedWrites.Value
        );
        metrics.Gauge("tikv.watch.subscriptions", "Subscriptions of watchers to regions", () =>
            Feeds()?.Subscriptions ?? 0
        );
        metrics.Gauge("tikv.watch.backlog_bytes", "The memory of the events that wait for watchers", () =>
            Feeds()?.Bytes ?? 0
        );
        metrics.Counter("tikv.watch.sent_rows", "Changes that were sent to watchers", () => Feeds()?.SentRows ?? 0);

        FeedStreamTotals? Feeds() => node()?.Store?.FeedTotals;

        IEnumerable<MetricSample> Causes(bool isDegraded)
        {
            var slowdown = health.Slowdown;
            foreach (var cause in Enum.GetValues<HealthCause>())
            {
                var applies = slowdown?.Cause == cause && slowdown.IsDegraded == isDegraded;
                yield return new MetricSample(applies ? 1 : 0, ("cause", SlowNodeChecks.NameOf(cause)));
            }
        }

        IEnumerable<MetricSample> Sizes()
        {
            if (disk.Capacity > 0)
            {
                yield return new MetricSample(disk.Capacity, ("type", "capacity"));
                yield return new MetricSample(disk.Available, ("type", "available"));
            }

            if (node()?.Engines is { } engines)
            {
                var families = engines.Data.Counters.ReadSizes().Concat(engines.Journal.Counters.ReadSizes());
                yield return new MetricSample(families.Sum(family => family.Value), ("type", "used"));
            }
        }
    }
}
