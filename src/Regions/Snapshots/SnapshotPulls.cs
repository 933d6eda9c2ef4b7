using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Regions.Peers;

namespace TiKvActors.Regions.Snapshots;

/// <summary>
/// Tracks the snapshots that a store is pulling. A region has at most one receiver, because receivers share the region's staging folders
/// and a new receiver first deletes them. A receiver whose peer has stopped is stopped as well. Until then, pulls by the peer's next
/// incarnation fail, and the leader offers the snapshot again. Pulls beyond the limit wait in a queue, because a leader offers a refused
/// snapshot again only after the chunk timeout. Single-threaded, deterministic.
/// </summary>
/// <param name="patience">How long a sender keeps a snapshot that isn't pulled. A pull that has waited longer fails.</param>
/// <param name="start">Starts a receiver. <see cref="ReceiverStopped"/> must be called when it has stopped for any reason.</param>
/// <param name="stop">Tells a receiver to stop. May be called again for a receiver that is already stopping.</param>
internal sealed class SnapshotPulls<TPeer, TReceiver>(
    int max, TimeSpan patience, Func<TPeer, RaftMessage, TReceiver> start, Action<TReceiver> stop,
    Action<TPeer, PeerMessage.SnapshotPullFailed> fail)
    where TPeer : class
    where TReceiver : class
{
    private readonly Dictionary<ulong, (TPeer Peer, RaftMessage Announcement, TReceiver Receiver)> _byRegion = [];
    private readonly List<(TPeer Peer, RaftMessage Announcement, TimeSpan Since)> _waiting = [];

    public IEnumerable<TReceiver> Receivers => _byRegion.Values.Select(p => p.Receiver);

    /// <summary>Pulls an announced snapshot for a peer, as soon as the limit allows it.</summary>
    public void Pull(TPeer peer, RaftMessage announcement, TimeSpan now)
    {
        if (_byRegion.ContainsKey(announcement.RegionId))
            fail(peer,
                new PeerMessage.SnapshotPullFailed(announcement, "an earlier transfer of a snapshot of the region has not ended yet"));
        else if (_byRegion.Count >= max)
            _waiting.Add((peer, announcement, now));
        else
            _byRegion.Add(announcement.RegionId, (peer, announcement, start(peer, announcement)));
    }

    public void PeerStopped(TPeer peer)
    {
        _waiting.RemoveAll(pull => pull.Peer.Equals(peer));
        foreach (var pull in _byRegion.Values)
        {
            if (pull.Peer.Equals(peer))
                stop(pull.Receiver);
        }
    }

    /// <returns>False if the actor is not a receiver.</returns>
    public bool ReceiverStopped(TReceiver receiver, TimeSpan now)
    {
        foreach (var (regionId, pull) in _byRegion)
        {
            if (!pull.Receiver.Equals(receiver))
                continue;
            _byRegion.Remove(regionId);
            // The receiver may have stopped without reporting a failure, and the peer would wait forever. In all other cases the peer
            // ignores this message.
            fail(pull.Peer, new PeerMessage.SnapshotPullFailed(pull.Announcement, "the receiver has stopped"));
            StartWaiting(now);
            return true;
        }

        return false;
    }

    private void StartWaiting(TimeSpan now)
    {
        while (_byRegion.Count < max && _waiting is [var (peer, announcement, since), ..])
        {
            _waiting.RemoveAt(0);
            if (now - since < patience)
                Pull(peer, announcement, now);
            else
                fail(peer, new PeerMessage.SnapshotPullFailed(
                    announcement, "it has waited too long for other snapshots (tikv.snapshot.max-receiving)"));
        }
    }
}
