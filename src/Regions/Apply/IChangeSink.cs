using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.RaftCmdpb;

namespace TiKvActors.Regions.Apply;

/// <summary>Receives the writes of regions from their appliers. Thread-safe.</summary>
internal interface IChangeSink
{
    /// <summary>Called for a replica that was opened, or has installed a snapshot.</summary>
    void Register(Region region, ulong appliedIndex);

    void Unregister(ulong regionId);

    /// <summary>Called after a batch is written, and before the region's next one. Must not wait.</summary>
    /// <param name="region">The region after the batch.</param>
    /// <param name="after">The applied index before the batch.</param>
    /// <param name="newestTs">The region's newest write record after the batch, by its MVCC statistics.</param>
    /// <param name="commands">
    /// The commands whose writes were not refused. The list is valid only during the call.
    /// </param>
    void Publish(
        Region region,
        ulong after,
        ulong appliedIndex,
        ulong newestTs,
        IReadOnlyList<RaftCmdRequest> commands
    );
}
