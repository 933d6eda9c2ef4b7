using TiKvActors.Raft;

namespace TiKvActors.Regions;

/// <summary>
/// The events that regions, their peers and the store's workers report. They know no logger: the node logs these
/// events, the simulation ignores them. Thread-safe.
/// </summary>
internal interface IRegionEventListener
{
    static readonly IRegionEventListener None = new Ignored();

    void PeerStarted(ulong regionId, ulong peerId, ulong term, ulong appliedIndex, ulong lastIndex) { }

    /// <param name="isFirst">Whether this is the first term of a new region.</param>
    void BecameLeader(ulong regionId, ulong peerId, ulong term, bool isFirst) { }

    /// <summary>Explains a decision of the peer's Raft node.</summary>
    void RaftDecided(ulong regionId, ulong peerId, RaftDebugEvent decision) { }

    /// <param name="regionIds">The ids of all regions that resulted from the split.</param>
    void RegionSplit(ulong regionId, ulong peerId, IReadOnlyCollection<ulong> regionIds, bool isLeader) { }

    /// <summary>The leader wants to split its region without having been asked.</summary>
    void SplitRequested(ulong regionId, ulong peerId, int parts, string reason) { }

    /// <summary>
    /// A split that the leader wanted did not happen. If it is still necessary, the leader retries later.
    /// </summary>
    void SplitFailed(ulong regionId, string reason) { }

    /// <summary>
    /// The region serves no requests until it is merged into another one, or the merge is rolled back.
    /// </summary>
    void MergePrepared(ulong regionId, ulong targetId) { }

    void MergeRolledBack(ulong regionId) { }

    /// <summary>The peer has taken over the range of another region.</summary>
    void RegionMerged(ulong regionId, ulong peerId, ulong sourceId, bool isLeader) { }

    void SplitRefused(ulong regionId, string reason) { }

    void PeerRestarts(ulong regionId, ulong peerId, TimeSpan backoff) { }

    void PeerDestroyed(ulong regionId, ulong peerId) { }

    /// <summary>The peer neither votes nor serves until it is replaced.</summary>
    void PeerDamaged(ulong regionId, ulong peerId, string reason) { }

    /// <summary>The peer stops because it never received data and hears from no leader.</summary>
    void PeerGivesUp(ulong regionId, ulong peerId) { }

    void ApplyFailed(ulong regionId, ulong peerId, ulong appliedIndex, Exception cause) { }

    /// <summary>The peer keeps its old log entries for now.</summary>
    void LogTruncationFailed(ulong regionId, ulong peerId, Exception cause) { }

    void SnapshotInstalling(ulong regionId, ulong peerId, ulong index, ulong term) { }

    void SnapshotInstalled(ulong regionId, ulong peerId, ulong index) { }

    /// <summary>A snapshot waits for another store to pull it.</summary>
    void SnapshotReady(ulong regionId, ulong storeId, ulong index) { }

    void SnapshotSourceFailed(ulong regionId, string reason) { }

    /// <summary>A step that PD asked for was refused. PD sees that from the next heartbeat.</summary>
    void PdStepFailed(ulong regionId, string step, string reason) { }

    /// <param name="request">The type of the request that could not read.</param>
    void ReadFailed(ulong regionId, string request, Exception cause) { }

    /// <summary>A response was replaced by an error, because the caller accepts fewer bytes.</summary>
    void ResponseTooLarge(string response, int bytes, int maxBytes) { }

    private sealed class Ignored : IRegionEventListener;
}
