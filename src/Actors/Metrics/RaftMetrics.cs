using TiKvActors.Actors.Regions;
using TiKvActors.Regions;

namespace TiKvActors.Actors.Metrics;

/// <summary>The metrics of a store's replicas. The meta group isn't among them.</summary>
internal static class RaftMetrics
{
    /// <param name="services">Returns null while the store doesn't serve.</param>
    public static void Publish(NodeInstruments metrics, Func<StoreServices?> services, StoreCounters counters)
    {
        var raft = counters.Raft;
        metrics.Gauge(
            "tikv.raftstore.region_count",
            "Regions with a replica on this store, and those that it leads",
            () => [new Sample(Peers(), ("type", "region")), new Sample(counters.Leaders, ("type", "leader"))]
        );
        metrics.Gauge("tikv.raftstore.hibernated_peer_state", "Replicas that hibernate, and those that are awake", () =>
        {
            var peers = Peers();
            var hibernated = Math.Min(peers, counters.Hibernated);
            return
            [
                new Sample(hibernated, ("state", "hibernated")),
                new Sample(peers - hibernated, ("state", "awaken")),
            ];
        });
        metrics.Gauge("tikv.raftstore.leader_missing", "Replicas that know no leader", () => raft.Leaderless.Value);
        metrics.Counter("tikv.raftstore.elections_won", "Elections that replicas on this store have won", () =>
            raft.ElectionsWon.Value
        );
        metrics.Gauge(
            "tikv.raftstore.max_log_lag",
            "The most entries that a follower lacks, in the regions that this store leads",
            () => counters.Leaderships.Current.Select(leadership => leadership.LogLag).DefaultIfEmpty().Max()
        );
        metrics.Gauge("tikv.raftstore.unapplied_entries", "Committed entries that wait for an applier", () =>
            services()?.Queues.Applying.Now ?? 0
        );
        metrics.Gauge(
            "tikv.raftstore.slow_score",
            "How slow the store's disk or network is, from 1 (good) to 100",
            () => services()?.SlowScore ?? 1
        );
        metrics.Counter("tikv.raftstore.admin_cmd", "Splits and merges that replicas on this store have applied", () =>
            [
                new Sample(raft.Splits.Value, ("type", "batch_split"), ("status", "success")),
                new Sample(raft.Merges.Value, ("type", "commit_merge"), ("status", "success")),
            ]
        );
        metrics.Counter(
            "tikv.raftstore.snapshot",
            "Snapshots that this store has made, failed to receive, or installed",
            () =>
                [
                    new Sample(raft.SnapshotsMade.Value, ("type", "generate"), ("status", "success")),
                    new Sample(raft.SnapshotsNotReceived.Value, ("type", "receive"), ("status", "fail")),
                    new Sample(raft.SnapshotsInstalled.Value, ("type", "apply"), ("status", "success")),
                ]
        );
        metrics.Counter("tikv.store.received_snapshot_chunks", "Snapshot chunks received from other stores", () =>
            counters.ReceivedSnapshotChunks
        );

        int Peers() => services()?.Router.Serving ?? 0;
    }
}
