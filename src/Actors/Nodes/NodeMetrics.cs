using System.Diagnostics.Metrics;
using TiKvActors.Storage.Resources;

namespace TiKvActors.Actors.Nodes;

/// <summary>Publishes a node's metrics in the meter <c>TiKvActors</c>. Each measurement names its node, as host:port.</summary>
internal sealed class NodeMetrics : IDisposable
{
    private readonly Meter _meter = new(Telemetry.MeterName);
    private readonly KeyValuePair<string, object?> _node;

    public NodeMetrics(TikvExtension tikv)
    {
        _node = new KeyValuePair<string, object?>("node", tikv.Address);
        Gauge("tikv.store.open", "1 if the store's engines are open, else 0", () => tikv.Engines is null ? 0 : 1);
        Gauge("tikv.store.leaders", "Regions that this store leads", () => tikv.Counters.Leaders);
        Gauge("tikv.store.hibernated_regions", "Regions whose peer on this store hibernates", () => tikv.Counters.Hibernated);
        Gauge(
            "tikv.store.disk_full", "1 if the store refuses writes because its disk is almost full, else 0",
            () => tikv.Disk.Full is null ? 0 : 1);
        Gauge(
            "tikv.store.damaged", "1 if a table file is damaged, so that the store must be replaced, else 0",
            () => tikv.Engines?.Data.Damage is null ? 0 : 1);
        Gauge("tikv.store.damaged_replicas", "Damaged replicas that are not replaced yet", () => tikv.Counters.DamagedReplicas);
        Counter("tikv.store.failed_reads", "Reads for clients or snapshots that the disk has failed", () => tikv.Counters.FailedReads);
        Gauge("tikv.gateway.requests", "Requests in progress on this node", () => tikv.Node?.Requests.InFlight ?? 0);
        Gauge("tikv.gateway.response_bytes", "Memory of the responses that are being built or sent", () => tikv.ResponseMemory.Bytes);
        Counter(
            "tikv.process.refused_connections", "Connections that the process refused because file descriptors were short",
            () => FileDescriptors.RefusedConnections);
        Counter("tikv.store.acknowledged_writes", "Keys whose write was acknowledged", () => tikv.Counters.AcknowledgedWrites);
        Counter(
            "tikv.store.collected_records", "Old versions removed from regions that this store leads",
            () => tikv.Counters.CollectedRecords);
        Counter(
            "tikv.store.received_snapshot_chunks", "Snapshot chunks received from other stores",
            () => tikv.Counters.ReceivedSnapshotChunks);
        // The engines' counters restart at 0 when the engines are reopened, as counters may.
        Counter("tikv.journal.events", "Events written to the journal", () => tikv.JournalStatistics?.Events ?? 0);
        Counter("tikv.journal.batches", "Batches of events written to the journal", () => tikv.JournalStatistics?.Batches ?? 0);
        Counter("tikv.journal.syncs", "Syncs of the journal to the disk", () => tikv.JournalStatistics?.Syncs ?? 0);
    }

    public void Dispose() => _meter.Dispose();

    private void Gauge(string name, string description, Func<long> value) =>
        _meter.CreateObservableGauge(name, () => new Measurement<long>(value(), _node), unit: null, description);

    private void Counter(string name, string description, Func<long> value) =>
        _meter.CreateObservableCounter(name, () => new Measurement<long>(value(), _node), unit: null, description);
}
