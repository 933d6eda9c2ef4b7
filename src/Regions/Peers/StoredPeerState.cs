using TiKvActors.Protocol;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Storage.Sst;

namespace TiKvActors.Regions.Peers;

/// <summary>What the data engine holds about a peer when it starts.</summary>
/// <param name="State">Null for an uninitialised peer.</param>
/// <param name="Apply">Null for an uninitialised peer.</param>
/// <param name="Applying">The installation that a crash interrupted, if the state is Applying.</param>
/// <param name="Campaign">
/// True for a new peer of a split on the store that led the parent region: it campaigns immediately.
/// </param>
internal sealed record StoredPeerState(
    ulong RegionId,
    MetaPeer Self,
    RegionLocalState? State = null,
    RaftApplyState? Apply = null,
    ApplyingSnapshot? Applying = null,
    bool Campaign = false
)
{
    /// <summary>The region's directories of imports in staging/.</summary>
    public IEnumerable<StagingId> ImportedFiles { get; init; } = [];

    /// <inheritdoc cref="Raft.RaftInitialState.HeadStartTicks"/>
    public int HeadStartTicks { get; init; }
}

/// <summary>Stops a peer that cannot continue. After a pause, its store starts a new incarnation.</summary>
internal sealed class PeerFailedException(string message, Exception? cause = null) : Exception(message, cause);
