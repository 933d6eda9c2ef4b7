using Akka.Event;
using TiKvActors.Cluster.History;
using TiKvActors.Raft;
using TiKvActors.Regions;
using TiKvActors.Storage;
using Kind = TiKvActors.Protocol.NodeEvent.Types.Kind;

namespace TiKvActors.Actors.Diagnostics;

/// <summary>Logs the events of regions.</summary>
/// <param name="events">
/// Records elections, splits and merges, each on one node only. Null for callers that are not peers.
/// </param>
/// <param name="storeId">The id of the peer's store, or of its meta group member.</param>
internal sealed class RegionLog(ILoggingAdapter log, EventLog? events = null, ulong storeId = 0) : IRegionEventListener
{
    public void BecameLeader(ulong regionId, ulong peerId, ulong term, bool isFirst)
    {
        log.RegionInfo("TKA201 Region {RegionId}: peer {PeerId} became leader in term {Term}", regionId, peerId, term);
        if (regionId == MetaRegion.Id)
            events?.Record(Kind.Election, $"Member {storeId} became leader of the meta group in term {term}");
        else if (!isFirst)
            events?.Record(
                Kind.Election,
                $"Store {storeId} became leader of region {regionId} in term {term}",
                regionId
            );
    }

    public void PeerStarted(ulong regionId, ulong peerId, ulong term, ulong appliedIndex, ulong lastIndex) =>
        log.RegionDebug(
            "TKA202 Region {RegionId}: peer {PeerId} started in term {Term}, "
                + "with applied index {AppliedIndex} and last index {LastIndex}",
            regionId,
            peerId,
            term,
            appliedIndex,
            lastIndex
        );

    public void ApplyFailed(ulong regionId, ulong peerId, ulong appliedIndex, Exception cause) =>
        log.RegionError(
            cause,
            "TKA204 Region {RegionId}: peer {PeerId} cannot apply the entries after index {AppliedIndex}: {Reason}",
            regionId,
            peerId,
            appliedIndex,
            cause.Message
        );

    public void PeerRestarts(ulong regionId, ulong peerId, TimeSpan backoff) =>
        log.RegionWarning(
            "TKA205 Region {RegionId}: peer {PeerId} restarts in {BackoffMilliseconds} ms",
            regionId,
            peerId,
            (long)backoff.TotalMilliseconds
        );

    public void RegionSplit(ulong regionId, ulong peerId, IReadOnlyCollection<ulong> regionIds, bool isLeader)
    {
        var ids = string.Join(", ", regionIds);
        log.Info(
            "TKA206 Region {RegionId}: peer {PeerId} applied a split into {RegionCount} regions: {RegionIds}",
            regionId,
            peerId,
            regionIds.Count,
            ids
        );
        if (isLeader)
            events?.Record(Kind.Split, $"Region {regionId} was split into {regionIds.Count} regions: {ids}", regionId);
    }

    public void RegionMerged(ulong regionId, ulong peerId, ulong sourceId, bool isLeader)
    {
        log.Info(
            "TKA223 Region {RegionId}: peer {PeerId} took over the range of region {SourceId}, "
                + "which was merged into this region",
            regionId,
            peerId,
            sourceId
        );
        if (isLeader)
            events?.Record(Kind.Merge, $"Region {sourceId} was merged into region {regionId}", regionId);
    }

    public void MergePrepared(ulong regionId, ulong targetId) =>
        log.Info(
            "TKA224 Region {RegionId} stops serving requests until it is merged into region {TargetId}",
            regionId,
            targetId
        );

    public void MergeRolledBack(ulong regionId) =>
        log.Warning(
            "TKA222 Region {RegionId} serves requests again: "
                + "it could not merge, because a replica did not respond or the other region has changed",
            regionId
        );

    public void PeerDestroyed(ulong regionId, ulong peerId) =>
        log.RegionInfo(
            "TKA207 Region {RegionId}: peer {PeerId} was removed from the region, and its data is deleted",
            regionId,
            peerId
        );

    /// <remarks>
    /// The replica's log and data contradict each other, and PD replaces it. Replace the node, too: see
    /// docs/operating/recovery.md#a-node-has-lost-writes.
    /// </remarks>
    public void PeerDamaged(ulong regionId, ulong peerId, string reason) =>
        log.RegionError(
            "TKA208 Region {RegionId}: peer {PeerId} is damaged and neither votes nor serves until it is replaced: "
                + "{Reason}",
            regionId,
            peerId,
            reason
        );

    public void SnapshotInstalling(ulong regionId, ulong peerId, ulong index, ulong term) =>
        log.RegionInfo(
            "TKA209 Region {RegionId}: peer {PeerId} is installing a snapshot at index {Index} of term {Term}",
            regionId,
            peerId,
            index,
            term
        );

    public void SnapshotInstalled(ulong regionId, ulong peerId, ulong index) =>
        log.RegionInfo(
            "TKA210 Region {RegionId}: peer {PeerId} installed the snapshot at index {Index}",
            regionId,
            peerId,
            index
        );

    public void LogTruncationFailed(ulong regionId, ulong peerId, Exception cause) =>
        log.RegionWarning(
            "TKA211 Region {RegionId}: peer {PeerId} could not truncate its Raft log and keeps the old entries for "
                + "now: {Reason}",
            regionId,
            peerId,
            cause.Message
        );

    public void SplitRefused(ulong regionId, string reason) =>
        log.Warning("TKA212 Region {RegionId}: PD refused to split the region: {Reason}", regionId, reason);

    public void PeerGivesUp(ulong regionId, ulong peerId) =>
        log.RegionInfo(
            "TKA213 Region {RegionId}: peer {PeerId} stops because it never received data and hears from no leader",
            regionId,
            peerId
        );

    public void RaftDecided(ulong regionId, ulong peerId, RaftDebugEvent decision)
    {
        if (!log.IsDebugEnabled)
            return;
        var (kind, reason, state, otherPeerId, message) = decision;
        switch (kind)
        {
            case RaftDebugEventKind.VoteRefused:
                log.RegionDebug(
                    "TKA214 Region {RegionId}: peer {PeerId} refused {MessageType} of term {MessageTerm} from peer "
                        + "{OtherPeerId}: {Reason}",
                    regionId,
                    peerId,
                    message?.MsgType,
                    message?.Term,
                    otherPeerId,
                    reason
                );
                break;
            case RaftDebugEventKind.MessageIgnored:
                log.RegionDebug(
                    "TKA215 Region {RegionId}: peer {PeerId} in term {Term} ignored {MessageType} of term "
                        + "{MessageTerm} from peer {OtherPeerId}",
                    regionId,
                    peerId,
                    state.Term,
                    message?.MsgType,
                    message?.Term,
                    otherPeerId
                );
                break;
            case RaftDebugEventKind.CampaignRefused:
                log.RegionDebug(
                    "TKA216 Region {RegionId}: peer {PeerId} did not campaign in term {Term}: {Reason}",
                    regionId,
                    peerId,
                    state.Term,
                    reason
                );
                break;
            case RaftDebugEventKind.AppendRejected:
                log.RegionDebug(
                    "TKA217 Region {RegionId}: peer {PeerId} rejected entries from peer {OtherPeerId} "
                        + "that follow entry {Index} of term {EntryTerm}: {Reason}",
                    regionId,
                    peerId,
                    otherPeerId,
                    message?.Index,
                    message?.LogTerm,
                    reason
                );
                break;
            case RaftDebugEventKind.SteppedDown when message is not null:
                log.RegionDebug(
                    "TKA218 Region {RegionId}: peer {PeerId} stepped down as {Role} of term {Term} "
                        + "after a message from peer {OtherPeerId}: {Reason}",
                    regionId,
                    peerId,
                    state.Role,
                    state.Term,
                    otherPeerId,
                    reason
                );
                break;
            case RaftDebugEventKind.SteppedDown:
                log.RegionDebug(
                    "TKA218 Region {RegionId}: peer {PeerId} stepped down as {Role} of term {Term}: {Reason}",
                    regionId,
                    peerId,
                    state.Role,
                    state.Term,
                    reason
                );
                break;
            case RaftDebugEventKind.TransferAborted:
                log.RegionDebug(
                    "TKA219 Region {RegionId}: peer {PeerId} aborted the leader transfer to peer {OtherPeerId} in "
                        + "term {Term}: {Reason}",
                    regionId,
                    peerId,
                    otherPeerId,
                    state.Term,
                    reason
                );
                break;
        }
    }

    public void SplitRequested(ulong regionId, ulong peerId, int parts, string reason) =>
        log.Info(
            "TKA220 Region {RegionId}: peer {PeerId} splits the region into {PartCount} parts, because {Reason}",
            regionId,
            peerId,
            parts,
            reason
        );

    /// <remarks>
    /// If this repeats, the usual reasons are a full disk, a flashback, or PD being unavailable. The region serves
    /// meanwhile.
    /// </remarks>
    public void SplitFailed(ulong regionId, string reason) =>
        log.Info(
            "TKA221 Region {RegionId}: the region was not split and may be split later: {Reason}",
            regionId,
            reason
        );

    public void SnapshotReady(ulong regionId, ulong storeId, ulong index) =>
        log.RegionInfo(
            "TKA303 Region {RegionId}: a snapshot at index {Index} is ready for store {StoreId}",
            regionId,
            index,
            storeId
        );

    public void SnapshotSourceFailed(ulong regionId, string reason) =>
        log.RegionWarning("TKA305 Region {RegionId}: cannot provide a snapshot yet: {Reason}", regionId, reason);

    public void PdStepFailed(ulong regionId, string step, string reason) =>
        log.Debug("TKA412 Region {RegionId}: PD's request to {Step} failed: {Reason}", regionId, step, reason);

    public void ReadFailed(ulong regionId, string request, Exception cause) =>
        log.RegionError(
            cause,
            "TKA501 Region {RegionId}: {Request} failed: {Reason}",
            regionId,
            request,
            cause.Message
        );

    public void ResponseTooLarge(string response, int bytes, int maxBytes) =>
        log.Warning(
            "TKA502 Sending an error instead of a {Response} of {Bytes} bytes: "
                + "the client accepts at most {MaxBytes} bytes (max_response_bytes)",
            response,
            bytes,
            maxBytes
        );
}
