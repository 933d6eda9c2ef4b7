using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Raft;

namespace TiKvActors.Regions.Peers;

/// <summary>Addresses the messages of a peer's Raft node to other stores, and adds them to the output.</summary>
internal sealed class RaftSender(
    Replica replica,
    RaftNode raft,
    OutgoingSnapshots snapshots,
    LogEntryLocator segments,
    Func<ulong, bool> mayUseReserve
)
{
    /// <summary>The senders of earlier messages, by peer id. An uninitialised peer knows no other peers.</summary>
    private readonly Dictionary<ulong, MetaPeer> _peersSeen = [];

    public void Remember(MetaPeer sender) => _peersSeen[sender.Id] = sender;

    public MetaPeer? Find(ulong id) =>
        RegionTransitions.FindPeer(replica.Region, id) ?? _peersSeen.GetValueOrDefault(id);

    public void Send(Message message)
    {
        var to = Find(message.To);
        // The receiver was removed after the message was made. If it got the message, it would only be told that it is
        // removed.
        if (to is null)
            return;
        var envelope = replica.MessageTo(to);
        envelope.Message = message;
        envelope.MayUseReserve = mayUseReserve(message.To) || RaftNode.IsPeerSnapshot(message);
        // A peer snapshot means that no leader can be elected without it. Heartbeats tell a follower that a snapshot
        // has become urgent.
        if (message.MsgType is MessageType.MsgSnapshot or MessageType.MsgHeartbeat)
            envelope.SnapshotIsUrgent =
                RaftNode.IsPeerSnapshot(message) || raft.IsSnapshotUrgent(message.To) || IsOutrun(message.To);
        if (message.Snapshot is { Metadata.Index: var index })
            envelope.SnapshotStoreId = snapshots.SourceOf(message.To, index);
        if (replica.IsInitialized && MayCreatePeer(message))
        {
            // A store without this peer sees from the range whether to create the peer or to wait for its own split,
            // which creates it.
            envelope.StartKey = replica.Region.StartKey;
            envelope.EndKey = replica.Region.EndKey;
        }

        replica.Out.Messages.Add(envelope);
    }

    /// <summary>
    /// Returns whether so much was written since a follower's snapshot that the log may not keep it all.
    /// </summary>
    private bool IsOutrun(ulong to)
    {
        var bytes = Math.Max(replica.Config.LogLimitBytes, replica.Config.CatchUpLogLimitBytes / 8);
        return segments.TotalBytes > bytes
            && raft.Followers.Any(f =>
                f.Id == to && f.PendingSnapshotIndex != 0 && f.PendingSnapshotIndex < segments.IndexKeeping(bytes)
            );
    }

    /// <summary>Returns whether a store that has no peer for the message creates one.</summary>
    public static bool MayCreatePeer(Message message) =>
        message.MsgType is MessageType.MsgRequestVote or MessageType.MsgRequestPreVote
        || (message.MsgType == MessageType.MsgHeartbeat && message.Commit == 0);
}
