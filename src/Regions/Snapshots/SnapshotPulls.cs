using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Regions.Peers;

namespace TiKvActors.Regions.Snapshots;

/// <summary>
/// Tracks the snapshots that a store is pulling. A region has at most one receiver, because receivers share the
/// region's staging directories and a new receiver first deletes them. A receiver whose peer has stopped is stopped as
/// well. Until then, pulls by the peer's next incarnation fail, and the leader offers the snapshot again. Pulls beyond
/// the limit wait in a queue, because a leader offers a refused snapshot again only after the chunk timeout. An urgent
/// pull waits only if the running urgent pulls alone reach the limit. Single-threaded, deterministic.
/// </summary>
/// <param name="timeout">
/// How long a sender keeps a snapshot that isn't pulled. A pull that has waited longer fails.
/// </param>
/// <param name="start">
/// Starts a receiver, and tells it whether its pull is urgent. <see cref="ReceiverStopped"/> must be called when it has
/// stopped for any reason.
/// </param>
/// <param name="stop">Tells a receiver to stop. May be called again for a receiver that is already stopping.</param>
internal sealed class SnapshotPulls<TPeer, TReceiver>(
    int max,
    TimeSpan timeout,
    Func<TPeer, RaftMessage, bool, TReceiver> start,
    Action<TReceiver> stop,
    Action<TPeer, PeerMessage.SnapshotPullFailed> fail
)
    where TPeer : class
    where TReceiver : class
{
    private readonly Dictionary<ulong, (TPeer Peer, RaftMessage Announcement, TReceiver Receiver)> _byRegion = [];
    private readonly List<(TPeer Peer, RaftMessage Announcement, TimeSpan Since)> _waiting = [];

    /// <summary>The peers whose pull, running or waiting, is urgent.</summary>
    private readonly HashSet<TPeer> _urgent = [];

    public IEnumerable<TReceiver> Receivers => _byRegion.Values.Select(p => p.Receiver);

    /// <summary>Pulls an announced snapshot for a peer, as soon as the limit allows it.</summary>
    public void Pull(TPeer peer, RaftMessage announcement, TimeSpan now)
    {
        if (_byRegion.ContainsKey(announcement.RegionId))
        {
            Fail(peer, announcement, "an earlier transfer of a snapshot of the region has not ended yet");
            return;
        }

        if (announcement.SnapshotIsUrgent)
            _urgent.Add(peer);
        if (!HasRoomFor(peer))
            _waiting.Add((peer, announcement, now));
        else
            _byRegion.Add(
                announcement.RegionId,
                (peer, announcement, start(peer, announcement, _urgent.Contains(peer)))
            );
    }

    /// <summary>Marks a peer's pull as urgent, and starts it if it waits only for pulls that are not.</summary>
    /// <returns>
    /// The pull's receiver, which has to ignore the rate limit from now on; null if the pull isn't running.
    /// </returns>
    public TReceiver? Expedite(TPeer peer, TimeSpan now)
    {
        if ((ReceiverOf(peer) is not null || _waiting.Exists(pull => pull.Peer.Equals(peer))) && _urgent.Add(peer))
            StartWaiting(now);
        return ReceiverOf(peer);
    }

    /// <summary>Stops a peer's pull. The peer is told that it has failed as soon as it can begin another one.</summary>
    public void Cancel(TPeer peer)
    {
        foreach (var pull in _waiting.Where(pull => pull.Peer.Equals(peer)))
            Fail(peer, pull.Announcement, "it is no longer needed");
        PeerStopped(peer);
    }

    public void PeerStopped(TPeer peer)
    {
        _urgent.Remove(peer);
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
            _urgent.Remove(pull.Peer);
            // The receiver may have stopped without reporting a failure, and the peer would wait forever. In all other
            // cases the peer ignores this message.
            Fail(pull.Peer, pull.Announcement, "the receiver has stopped");
            StartWaiting(now);
            return true;
        }

        return false;
    }

    private void StartWaiting(TimeSpan now)
    {
        foreach (var pull in _waiting.OrderByDescending(pull => _urgent.Contains(pull.Peer)).ToList())
        {
            if (!HasRoomFor(pull.Peer))
                continue;
            _waiting.Remove(pull);
            if (now - pull.Since < timeout)
            {
                Pull(pull.Peer, pull.Announcement, now);
                continue;
            }

            _urgent.Remove(pull.Peer);
            Fail(
                pull.Peer,
                pull.Announcement,
                "it has waited too long for other snapshots (tikv.snapshot.max-receiving)"
            );
        }
    }

    private bool HasRoomFor(TPeer peer) =>
        (_urgent.Contains(peer) ? _byRegion.Values.Count(pull => _urgent.Contains(pull.Peer)) : _byRegion.Count) < max;

    private TReceiver? ReceiverOf(TPeer peer) =>
        _byRegion.Values.FirstOrDefault(pull => pull.Peer.Equals(peer)).Receiver;

    private void Fail(TPeer peer, RaftMessage announcement, string reason) => fail(peer, new(announcement, reason));
}
