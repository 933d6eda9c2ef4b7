using TiKvActors.Protocol.Common;
using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Raft;

namespace TiKvActors.Regions.Peers;

/// <summary>
/// Counts a peer's entries that wait for disk I/O in the <see cref="StoreWritePressure"/>, and its whole log in the
/// <see cref="RaftLogSpace"/>.
/// </summary>
internal sealed class PeerBacklog(RaftNode raft, StoreWritePressure store, LogEntryLocator log, RaftLogSpace logSpace)
{
    private readonly CounterContribution _logBytes = new(logSpace.UsedBytes);
    private readonly CounterContribution _asLeader = new(store.LeaderBacklog);
    private readonly CounterContribution _asFollower = new(store.FollowerBacklog);
    private bool _isStopped;

    /// <summary>
    /// Returns whether a message must be dropped, because the store has no memory for more entries. The follower still
    /// answers heartbeats, so its leader stays, and sends the entries again.
    /// </summary>
    public bool MustDrop(Message message) =>
        message.MsgType == MessageType.MsgAppend && store.AreFollowersFull && message.Entries.Any(e => !e.Data.IsEmpty);

    public void Update()
    {
        var bytes = _isStopped ? 0 : raft.BacklogBytes;
        _asLeader.Set(raft.IsLeader ? bytes : 0);
        _asFollower.Set(raft.IsLeader ? 0 : bytes);
        _logBytes.Set(_isStopped ? 0 : log.TotalBytes);
    }

    public void Stop()
    {
        _isStopped = true;
        Update();
    }
}
