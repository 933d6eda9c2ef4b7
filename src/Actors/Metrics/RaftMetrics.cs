using TiKvActors.Actors.Diagnostics;
using TiKvActors.Actors.Stores;
using TiKvActors.Regions;
using TiKvActors.Regions.Links;

namespace TiKvActors.Actors.Metrics;

/// <summary>The metrics of a store's replicas. The meta group isn't among them.</summary>
internal static class RaftMetrics
{
    /// <param name="store">Returns null while the store doesn't serve.</param>
    public static void Publish(NodeInstruments metrics, Func<StoreHandle?> store, StoreCounters counters)
    {
        metrics.Gauge(
            "tikv.raftstore.region_count",
            "The store's replicas (region), and the leaders among them (leader)",
            () =>
                [new MetricSample(Peers(), ("type", "region")), new MetricSample(counters.Leaders, ("type", "leader"))]
        );
        metrics.Gauge(
            "tikv.raftstore.active_peers",
            "Replicas with unfinished work, such as a write or an election",
            () => store()?.Router.Active ?? 0
        );
        metrics.Counter("tikv.raftstore.ticks", "Ticks that replicas have received; idle ones get none", () =>
            counters.Ticks.Value
        );
        metrics.Gauge("tikv.raftstore.supported_stores", "Other stores with which this one exchanges heartbeats", () =>
            store()?.Context.Liveness.SupportedStores ?? 0
        );
        metrics.Gauge("tikv.raftstore.leader_missing", "Replicas that know no leader", () => counters.Leaderless.Value);
        metrics.Counter("tikv.raftstore.elections_won", "Elections that replicas on this store have won", () =>
            counters.ElectionsWon.Value
        );
        metrics.Gauge(
            "tikv.raftstore.max_log_lag",
            "The largest number of entries that a follower of this store's leaders lacks; those of 0.4 s are normal",
            () => counters.Leaderships.Current.Select(leadership => leadership.LogLag).DefaultIfEmpty().Max()
        );
        metrics.Gauge("tikv.raftstore.unapplied_entries", "Committed entries that wait for an applier", () =>
            store()?.Queues.Applying.Now ?? 0
        );
        metrics.Counter("tikv.raftstore.admin_cmd", "Applied splits (batch_split) and merges (commit_merge)", () =>
            [
                new MetricSample(counters.Splits.Value, ("type", "batch_split"), ("status", "success")),
                new MetricSample(counters.Merges.Value, ("type", "commit_merge"), ("status", "success")),
            ]
        );
        metrics.Counter(
            "tikv.raftstore.snapshot",
            "Snapshots that this store has made (generate), failed to receive, or installed (apply)",
            () =>
                [
                    new MetricSample(counters.SnapshotsMade.Value, ("type", "generate"), ("status", "success")),
                    new MetricSample(counters.SnapshotsNotReceived.Value, ("type", "receive"), ("status", "fail")),
                    new MetricSample(counters.SnapshotsInstalled.Value, ("type", "apply"), ("status", "success")),
                ]
        );
        metrics.Counter("tikv.store.received_snapshot_chunks", "Snapshot chunks received from other stores", () =>
            counters.ReceivedSnapshotChunks.Value
        );
        metrics.Gauge("tikv.raftstore.link_queued_bytes", "Data that waits for the link to another store", () =>
            PerLink(backlog => backlog.Bytes)
        );
        metrics.Gauge(
            "tikv.raftstore.link_wait_seconds",
            "How long new data would wait for the link to another store; 0 unless the link is saturated",
            () => PerLink(backlog => backlog.Wait.TotalSeconds)
        );

        IEnumerable<MetricSample> PerLink(Func<LinkBacklog, double> read) =>
            store()
                ?.Context.Resources.Links.Select(link => new MetricSample(
                    read(link.Value.Backlog),
                    ("to_store", $"{link.Key}")
                ))
            ?? [];

        int Peers() => store()?.Router.Serving ?? 0;
    }
}
