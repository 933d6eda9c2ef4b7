using TiKvActors.Protocol;
using TiKvActors.Protocol.Errorpb;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Raft;
using TiKvActors.Regions.Liveness;

namespace TiKvActors.Regions.Peers;

/// <summary>Finds the region error, if any, for which a peer must refuse a request.</summary>
internal sealed class RequestValidator(Replica replica, RaftNode raft, PeerLiveness liveness, Func<StoreSpace> space)
{
    /// <summary>The reason why the store accepts no more data; null if it does accept data.</summary>
    public string? DiskFull { get; set; }

    /// <summary>
    /// Checks store, peer, leadership, term, epoch, key range and size, in this order. Clients rely on the order.
    /// </summary>
    public Error? Check(RegionRequest request)
    {
        var context = request.Context;
        if (context.Peer is not { } peer || peer.StoreId != replica.Config.StoreId)
            return RegionErrors.StoreNotMatch(context.Peer?.StoreId ?? 0, replica.Config.StoreId);
        if (peer.Id != replica.Self.Id)
            return RegionErrors.MismatchPeerId(peer.Id, replica.Self.Id);
        if (!replica.IsInitialized || replica.State != PeerState.Normal)
            return RegionErrors.RegionNotInitialized(replica.Region.Id);
        if (!raft.IsLeader && !CanServeAsFollower(request))
            return replica.NotLeader();
        if (context.Term != 0 && raft.Term > context.Term + 1)
            return RegionErrors.StaleCommand(
                $"the request has term {context.Term}, but the leader has term {raft.Term}"
            );
        if (Recheck(request) is { } epoch)
            return epoch;
        if (replica.IsMerging)
            return RegionErrors.ProposalInMergingMode(replica.Region.Id);
        if (request.CheckKeys(replica.Region) is { } keys)
            return keys;
        var bytes = BytesOf(request);
        if (bytes > replica.Config.MaxEntryBytes)
            return RegionErrors.RaftEntryTooLarge(replica.Region.Id, (ulong)bytes, (ulong)replica.Config.MaxEntryBytes);
        return DiskFull is { } reason && NeedsRoom(request)
            ? RegionErrors.DiskFull(replica.Config.StoreId, reason + ExplainReserve(request))
            : null;
    }

    /// <summary>Returns whether the request needs free space above the reserves of the replicas' disks.</summary>
    public bool NeedsRoom(RegionRequest request) =>
        AddsData(request)
        && !(request is LatchedRequest { MayUseReserve: true } && space().HasReserveLeft && liveness.HaveReserveLeft);

    /// <summary>Returns what an error must add if the request would have been accepted with some reserve left.</summary>
    public static string ExplainReserve(RegionRequest request) =>
        request is LatchedRequest { MayUseReserve: true }
            ? ". A replica's reserve is too low even for the deletions of transactions, which take space until GC has run"
            : "";

    private bool CanServeAsFollower(RegionRequest request)
    {
        if (replica.Leader is null)
            return PeerReads.IsStaleRead(request);
        // On a degraded node the leader is faster, except that stale reads need neither network nor disk space.
        if (PeerReads.IsStaleRead(request))
            return liveness.DegradedBy is null or HealthCause.Network or HealthCause.DiskSpace;
        return PeerReads.IsReplicaRead(request) && liveness.DegradedBy is null;
    }

    /// <summary>Checks again what may have changed in the region while the request waited.</summary>
    public Error? Recheck(RegionRequest request) => EpochMismatch(request) ?? request.CheckOpen(replica.Region);

    public static int BytesOf(RegionRequest request) =>
        request switch
        {
            WriteRequest write => write.Bytes,
            MetaWriteRequest meta => meta.Bytes,
            _ => 0,
        };

    /// <summary>
    /// Returns whether the request needs disk space. Removing rows frees space in the end, so a full disk does not stop
    /// that.
    /// </summary>
    public static bool AddsData(RegionRequest request) =>
        request switch
        {
            WriteRequest write => write.IsImport || write.Mutations.Any(m => m.Put is not null),
            LatchedRequest { AddsData: var adds } => adds,
            SplitRequest or SstUploadRequest => true,
            _ => false,
        };

    /// <summary>
    /// Checks the request's epoch. A command on keys needs the current range; a command that changes range or
    /// membership needs the whole epoch.
    /// </summary>
    private Error? EpochMismatch(RegionRequest request)
    {
        var epoch = request.Context.RegionEpoch;
        var matches =
            epoch is not null
            && epoch.Version == replica.Region.RegionEpoch.Version
            && (
                request is not (SplitRequest or MergeRequest or ChangePeersRequest)
                || epoch.ConfVer == replica.Region.RegionEpoch.ConfVer
            );
        return matches ? null : RegionErrors.EpochNotMatch(epoch, [replica.Region]);
    }
}
