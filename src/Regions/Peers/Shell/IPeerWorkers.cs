using TiKvActors.Protocol;
using TiKvActors.Raft;
using TiKvActors.Regions.Scheduler;
using TiKvActors.Regions.Splits;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Regions.Peers.Shell;

/// <summary>The store's workers, which wait for the data engine so that a peer never does.</summary>
internal interface IPeerWorkers
{
    /// <summary>
    /// Takes a snapshot of the data engine now. Answers the reads from it, and lets the latched requests decide on it.
    /// Completes with <see cref="PeerMessage.Decided"/>.
    /// </summary>
    void Read(IReadOnlyList<ReadTask> reads, IReadOnlyList<EvaluateCommandTask> decisions);

    /// <summary>
    /// Runs an ingestion, an installation or a destruction. The store runs one such job at a time. Completes with the
    /// result of the work, or <see cref="JobFailed"/>.
    /// </summary>
    void RunSlow(string what, Func<object> work);

    /// <summary>
    /// Runs a sync of the data engine, without waiting for slow jobs. Completes with the result of the work, or
    /// <see cref="JobFailed"/>.
    /// </summary>
    void RunSync(string what, Func<object> work);

    /// <summary>
    /// Runs a step of an upload, after the region's earlier ones. Completes with the result of the work, or
    /// <see cref="JobFailed"/>.
    /// </summary>
    void RunUpload(string what, Func<object> work);

    /// <summary>
    /// Measures the region's data, without making slow jobs wait. Completes with <see cref="SplitCheckResult"/>,
    /// <see cref="PeerMessage.DamageFound"/> or <see cref="JobFailed"/>.
    /// </summary>
    /// <param name="splitAt">Null for an estimate. Otherwise all rows are read, to find split keys.</param>
    void Measure(Region region, RegionLimits? splitAt);

    /// <summary>
    /// Creates a snapshot of the region for a follower. Completes with <see cref="PeerMessage.SnapshotMade"/>, and
    /// <see cref="PeerMessage.SnapshotDelivered"/> when the snapshot is dropped.
    /// </summary>
    void MakeSnapshot(SnapshotRequest request);
}
