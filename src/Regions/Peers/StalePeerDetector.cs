using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Raft;

namespace TiKvActors.Regions.Peers;

/// <summary>
/// Detects that this peer is no longer a member of its region, even if it has missed its removal, and tells other stale
/// peers of theirs.
/// </summary>
internal sealed class StalePeerDetector(Replica replica, RaftNode raft, PeerRequestDispatcher requests)
{
    private int _ticksWithoutLeader;

    /// <summary>
    /// True while <see cref="CheckLeaderSilence"/> counts ticks. A peer with a promise is released if it is removed.
    /// </summary>
    public bool NeedsTicks => (!replica.IsInitialized || replica.Self.Role == PeerRole.Learner) && !raft.IsPromised;

    /// <summary>Fails all requests and requests the peer's destruction.</summary>
    public void BecomeTombstone()
    {
        if (replica.State == PeerState.Tombstone)
            return;
        replica.State = PeerState.Tombstone;
        replica.Out.Destroy = true;
        requests.FailAll(
            $"peer {replica.Self.Id} of {replica.RegionName} was removed before it could confirm the write"
        );
    }

    /// <summary>
    /// Destroys the peer if it still has this epoch. PD has found that other regions have its keys, or will get them.
    /// The peers that would have told this one are lost.
    /// </summary>
    public void GiveUp(RegionEpoch epoch)
    {
        if (replica.State == PeerState.Normal && !raft.IsLeader && epoch.Equals(replica.Region.RegionEpoch))
            BecomeTombstone();
    }

    /// <summary>
    /// Handles a tombstone message, or a message for another peer of the region on this store. If that peer is newer,
    /// this one was removed and has not heard of it.
    /// </summary>
    public void CheckRemoved(RaftMessage message)
    {
        if (message.ToPeer.Id >= replica.Self.Id && IsNewerConfiguration(message))
            BecomeTombstone();
    }

    private bool IsNewerConfiguration(RaftMessage message) =>
        message.RegionEpoch is { } epoch
        && (replica.Region.RegionEpoch is null || epoch.ConfVer > replica.Region.RegionEpoch.ConfVer);

    public void ResetLeaderSilence() => _ticksWithoutLeader = 0;

    /// <summary>
    /// Reacts when the peer has not heard from a leader for a long time. A removed voter learns of its removal when it
    /// campaigns. A learner never campaigns: if it missed its removal, it would keep its range blocked for regions that
    /// come to this store later. So a learner asks the other members. An uninitialised peer knows no members, and
    /// stops. That is safe: it has never voted, its store keeps its promise, and its journal keeps its term in case a
    /// message creates it again.
    /// </summary>
    public void CheckLeaderSilence(bool isPullingSnapshot)
    {
        if (!NeedsTicks)
            return;
        _ticksWithoutLeader++;
        if (_ticksWithoutLeader < 4 * replica.Config.Raft.ElectionTimeoutTicks)
            return;
        _ticksWithoutLeader = 0;
        if (replica.IsInitialized)
            AskWhetherStillMember();
        else if (!isPullingSnapshot)
            replica.Out.GiveUp = true;
    }

    /// <summary>Asks the other members. Their stores respond only if this peer was removed or merged.</summary>
    public void AskWhetherStillMember()
    {
        foreach (var peer in replica.Region.Peers)
        {
            if (peer.Id != replica.Self.Id)
                replica.Out.Messages.Add(replica.MessageTo(peer));
        }
    }

    public bool IsFromStalePeer(RaftMessage message) =>
        replica.IsInitialized
        && message.RegionEpoch is { } epoch
        && epoch.IsOlderThan(replica.Region.RegionEpoch)
        && RegionTransitions.FindPeer(replica.Region, message.FromPeer.Id) is null;

    /// <summary>Tells a stale peer that it was removed, if it asks, campaigns or still leads.</summary>
    public void AnswerStalePeer(RaftMessage message)
    {
        if (
            message.Message is null or { MsgType: MessageType.MsgRequestVote or MessageType.MsgRequestPreVote }
            || IsFromFormerLeader(message.Message)
        )
        {
            var reply = replica.MessageTo(message.FromPeer);
            reply.IsTombstone = true;
            replica.Out.Messages.Add(reply);
        }
    }

    /// <summary>
    /// Returns whether a peer still leads although the region has another leader. Peers that were declared lost can
    /// form a majority of their old configuration if they return, and then never campaign.
    /// </summary>
    private bool IsFromFormerLeader(Message message) =>
        message.MsgType == MessageType.MsgHeartbeat && raft.LeaderId != 0 && raft.LeaderId != message.From;
}
