using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Raft;

namespace TiKvActors.Regions.Peers;

// Raft messages: checks the sender and the receiver, and tells stale peers that they were removed.
internal sealed partial class Peer
{
    private int _ticksWithoutLeader;

    /// <summary>
    /// Handles a message for this region. Any message may be lost, late, repeated or meant for an earlier peer.
    /// </summary>
    public void Step(RaftMessage message, TimeSpan now)
    {
        if (
            State == PeerState.Tombstone
            || message.FromPeer is null
            || message.ToPeer is null
            || message.ToPeer.StoreId != _config.StoreId
        )
            return;
        if (message.ToPeer.Id != Self.Id)
        {
            // The message is for a newer peer of this region on this store. This peer was removed and has not heard of
            // it.
            if (message.ToPeer.Id > Self.Id && IsNewerConfiguration(message))
                BecomeTombstone();
            return;
        }

        if (message.IsTombstone)
        {
            if (IsNewerConfiguration(message))
                BecomeTombstone();
            return;
        }

        // Some of these come from a peer of another region.
        if (message.Merge is not null)
        {
            Merge.Step(message, now);
            return;
        }

        if (IsFromStalePeer(message))
        {
            if (
                message.Message is null or { MsgType: MessageType.MsgRequestVote or MessageType.MsgRequestPreVote }
                || IsFromFormerLeader(message.Message)
            )
                Out.Messages.Add(TombstoneReply(message));
            return;
        }

        if (message.DelegatedSnapshot is { } delegated)
            _delegates.Step(message.FromPeer, delegated);
        // A message without content asks whether its sender is still a member. This one is, so it needs no answer: it
        // will hear from the next leader.
        if (message.ExtraMsg is { } extra)
            Hibernation.Step(message.FromPeer, extra, now);
        if (message.Message is null || !Hibernation.WakeByMessage(message.Message, now))
            return;
        if (message.Message.MsgType is MessageType.MsgAppend or MessageType.MsgHeartbeat or MessageType.MsgSnapshot)
        {
            _ticksWithoutLeader = 0;
            Hibernation.OnLeaderHeard();
        }

        _peersSeen[message.FromPeer.Id] = message.FromPeer;
        if (message.Message.MsgType == MessageType.MsgSnapshot)
            OnSnapshotAnnounced(message, now);
        else if (!Reads.TryStep(message.Message, now))
            _raft.Step(message.Message, now);
        if (message.SnapshotIsUrgent && _pulling is not null)
            Out.ExpeditePull = true;
    }

    /// <summary>Notes that messages to a store get lost because it cannot be reached.</summary>
    public void ReportUnreachable(ulong storeId)
    {
        foreach (var peer in Region.Peers)
        {
            if (peer.StoreId == storeId && peer.Id != Self.Id)
                _raft.ReportUnreachable(peer.Id);
        }
    }

    /// <summary>
    /// Reacts when no leader was heard for a long time. A removed voter learns of its removal when it campaigns. A
    /// learner never campaigns: if it missed its removal, it would keep its range blocked for regions that come to this
    /// store later. So a learner asks the other members. An uninitialised peer knows no members, and stops. That is
    /// safe: it has never voted, its promises to a leader have expired, and its journal keeps its term in case a
    /// message creates it again.
    /// </summary>
    private void CheckLeaderSilence()
    {
        if (IsInitialized && Self.Role != PeerRole.Learner)
            return;
        _ticksWithoutLeader++;
        if (_ticksWithoutLeader < 4 * _config.Raft.ElectionTimeoutTicks)
            return;
        _ticksWithoutLeader = 0;
        if (IsInitialized)
            AskWhetherStillMember();
        else if (_pulling is null)
            Out.GiveUp = true;
    }

    private void AskWhetherStillMember()
    {
        foreach (var peer in Region.Peers)
        {
            if (peer.Id != Self.Id)
                Out.Messages.Add(
                    new RaftMessage
                    {
                        RegionId = Region.Id,
                        FromPeer = Self,
                        ToPeer = peer,
                        RegionEpoch = Region.RegionEpoch,
                    }
                );
        }
    }

    private bool IsNewerConfiguration(RaftMessage message) =>
        message.RegionEpoch is { } epoch && (Region.RegionEpoch is null || epoch.ConfVer > Region.RegionEpoch.ConfVer);

    private bool IsFromStalePeer(RaftMessage message) =>
        IsInitialized
        && message.RegionEpoch is { } epoch
        && epoch.IsOlderThan(Region.RegionEpoch)
        && RegionState.FindPeer(Region, message.FromPeer.Id) is null;

    /// <summary>
    /// Returns whether a peer still leads although the region has another leader. Peers that were given up for lost can
    /// form a majority of their old configuration if they return, and then never campaign.
    /// </summary>
    private bool IsFromFormerLeader(Message message) =>
        message.MsgType == MessageType.MsgHeartbeat && _raft.LeaderId != 0 && _raft.LeaderId != message.From;

    private RaftMessage TombstoneReply(RaftMessage message) =>
        new()
        {
            RegionId = Region.Id,
            FromPeer = Self,
            ToPeer = message.FromPeer,
            RegionEpoch = Region.RegionEpoch,
            IsTombstone = true,
        };

    private void Send(Message message)
    {
        Hibernation.OnSend(message);
        var to = RegionState.FindPeer(Region, message.To) ?? _peersSeen.GetValueOrDefault(message.To);
        // The receiver was removed after the message was made. If it got the message, it would only be told that it is
        // removed.
        if (to is null)
            return;
        var envelope = new RaftMessage
        {
            RegionId = Region.Id,
            FromPeer = Self,
            ToPeer = to,
            Message = message,
        };
        if (Region.RegionEpoch is not null)
            envelope.RegionEpoch = Region.RegionEpoch;
        // A peer snapshot means that no leader can be elected without it. Heartbeats tell a follower that a snapshot
        // has become urgent.
        if (message.MsgType is MessageType.MsgSnapshot or MessageType.MsgHeartbeat)
            envelope.SnapshotIsUrgent = RaftNode.IsPeerSnapshot(message) || _raft.IsSnapshotUrgent(message.To);
        if (message.Snapshot is { Metadata.Index: var index })
            envelope.SnapshotStoreId = _delegates.SourceOf(message.To, index);
        if (IsInitialized && MayCreatePeer(message))
        {
            // A store without this peer sees from the range whether to create the peer or to wait for its own split,
            // which creates it.
            envelope.StartKey = Region.StartKey;
            envelope.EndKey = Region.EndKey;
        }

        Out.Messages.Add(envelope);
    }

    /// <summary>Returns whether a store that has no peer for the message creates one.</summary>
    public static bool MayCreatePeer(Message message) =>
        message.MsgType is MessageType.MsgRequestVote or MessageType.MsgRequestPreVote
        || (message.MsgType == MessageType.MsgHeartbeat && message.Commit == 0);
}
