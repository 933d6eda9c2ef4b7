using TiKvActors.Raft;
using TiKvActors.Regions.Links;
using TiKvActors.Regions.Liveness;

namespace TiKvActors.Regions.Peers;

/// <summary>A leader's view of the links to the stores of its followers.</summary>
/// <param name="links">The store's links, by the id of the other store.</param>
internal sealed class FollowerLinks(
    Replica replica,
    RaftNode raft,
    PeerLiveness liveness,
    IReadOnlyDictionary<ulong, LinkFlowControl> links
) : IFollowerLinks
{
    /// <summary>While true, the leader's links have no room for new writes.</summary>
    public bool IsDraining { get; set; }

    public bool IsAnySaturated => replica.Region.Peers.Any(peer => BacklogOf(peer) is { IsSaturated: true });

    public long InflightLimit(ulong followerId) => BacklogOf(followerId)?.InflightLimit ?? long.MaxValue;

    public bool AdmitsCatchUp(ulong followerId) => BacklogOf(followerId)?.AdmitsCatchUp ?? true;

    /// <summary>Reserves room for a write in the links that will carry it, if those to a majority have it.</summary>
    /// <inheritdoc cref="LinkBacklog.Admits"/>
    public bool TryReserve(long bytes, long pendingBytes, TimeSpan timeLeft)
    {
        if (IsDraining && raft.IsLeader)
            return false;
        var peers = replica.Region.Peers;
        var allAdmit = true;
        for (var i = 0; i < peers.Count; i++)
            allAdmit &= BacklogOf(peers[i])?.Admits(bytes, pendingBytes, timeLeft) ?? true;
        if (!allAdmit && !MajorityAdmits(bytes, pendingBytes, timeLeft))
        {
            WaitForRoom(bytes, pendingBytes, timeLeft);
            return false;
        }

        for (var i = 0; i < peers.Count; i++)
        {
            if (raft.GetsNewEntries(peers[i].Id))
                BacklogOf(peers[i])?.Reserve(bytes);
        }

        return true;
    }

    /// <summary>Reserves room for the entries that are being read for a follower, at the log's average size.</summary>
    public void Reserve(LogReadRequest read, long logBytes)
    {
        var share = (read.LastIndex - read.FirstIndex + 1.0) / Math.Max(1, raft.LastIndex - raft.TruncatedIndex);
        BacklogOf(read.For)?.Reserve(Math.Min(read.MaxBytes, (long)(share * logBytes)));
    }

    private void WaitForRoom(long bytes, long pendingBytes, TimeSpan timeLeft)
    {
        foreach (var peer in replica.Region.Peers)
        {
            if (BacklogOf(peer) is { } backlog && !backlog.Admits(bytes, pendingBytes, timeLeft))
                backlog.AddWaiter(replica.Region.Id);
        }
    }

    private bool MajorityAdmits(long bytes, long pendingBytes, TimeSpan timeLeft) =>
        !raft.IsLeader
        || raft.CanCommitWith(id =>
            !liveness.IsHung(id) && BacklogOf(id)?.Admits(bytes, pendingBytes, timeLeft) != false
        );

    private LinkBacklog? BacklogOf(ulong peerId) =>
        RegionTransitions.FindPeer(replica.Region, peerId) is { } peer ? BacklogOf(peer) : null;

    private LinkBacklog? BacklogOf(MetaPeer peer) => links.GetValueOrDefault(peer.StoreId)?.Backlog;
}
