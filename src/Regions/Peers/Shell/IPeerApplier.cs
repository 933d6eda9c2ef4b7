using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Regions.Apply;
using TiKvActors.Regions.Stores;

namespace TiKvActors.Regions.Peers.Shell;

/// <summary>The applier that writes a peer's committed entries to the data engine.</summary>
internal interface IPeerApplier
{
    void Register(RegionApplier applier);

    /// <summary>
    /// Unregisters the region from its applier. Completes with <see cref="PeerMessage.ApplierReleased"/>, after all
    /// other messages of the applier.
    /// </summary>
    void Unregister();

    /// <summary>
    /// Applies committed entries. Completes with <see cref="PeerMessage.Applied"/> or
    /// <see cref="PeerMessage.ApplyFailed"/>.
    /// </summary>
    /// <param name="isAwaited">True if a request waits for these entries or for earlier ones.</param>
    void Apply(IReadOnlyList<Entry> entries, bool isAwaited);

    /// <summary>
    /// Asks the applier which locks exist, to advance the region's safe timestamp. The response goes to the store:
    /// <see cref="SafeTsAdvancer.Resolved"/>.
    /// </summary>
    void Resolve(ResolveTsRequest request);
}
