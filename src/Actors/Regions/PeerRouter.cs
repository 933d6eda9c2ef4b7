using System.Collections.Concurrent;
using Akka.Actor;
using TiKvActors.Regions.Peers;

namespace TiKvActors.Actors.Regions;

/// <summary>
/// Maps each region to its peer on this store. Updated by the peers, read by the gateway on every request. Thread-safe.
/// </summary>
internal sealed class PeerRouter
{
    private readonly ConcurrentDictionary<ulong, IActorRef> _peers = new();

    /// <summary>
    /// The peers that wait for a tick. Idle peers are not among them, so a tick costs nothing for those.
    /// </summary>
    private readonly ConcurrentDictionary<IActorRef, PeerTickFilter> _ticking = new();

    private readonly ConcurrentDictionary<ulong, byte> _hasFailed = new();
    private readonly ConcurrentDictionary<IActorRef, byte> _withLockWaits = new();

    public int Serving => _peers.Count;

    /// <summary>The number of peers that have failed and don't serve again yet.</summary>
    public int Failed => _hasFailed.Keys.Count(regionId => !_peers.ContainsKey(regionId));

    public IReadOnlyCollection<KeyValuePair<ulong, IActorRef>> Peers => _peers.ToArray();

    /// <summary>The number of peers that have something outstanding.</summary>
    public int Active => _ticking.Count;

    /// <summary>The peers that need the last tick of the store. Each is returned once.</summary>
    public IEnumerable<IActorRef> PeersToTick => _ticking.Where(p => p.Value.IsDue()).Select(p => p.Key);

    /// <summary>The peers at which transactions wait for locks.</summary>
    public IEnumerable<IActorRef> PeersWithLockWaits => _withLockWaits.Keys;

    public IActorRef? Find(ulong regionId) => _peers.GetValueOrDefault(regionId);

    public void Add(ulong regionId, IActorRef peer) => _peers[regionId] = peer;

    public void Remove(ulong regionId, IActorRef peer)
    {
        // Another peer of the region may have started meanwhile.
        _peers.TryRemove(KeyValuePair.Create(regionId, peer));
        StopTicks(peer);
        NoteLockWaits(peer, hasWaits: false);
    }

    public void NoteLockWaits(IActorRef peer, bool hasWaits)
    {
        if (hasWaits)
            _withLockWaits[peer] = 0;
        else
            _withLockWaits.TryRemove(peer, out _);
    }

    public void NoteFailure(ulong regionId) => _hasFailed[regionId] = 0;

    /// <summary>Called when the region's peer has left the store permanently.</summary>
    public void ForgetFailure(ulong regionId) => _hasFailed.TryRemove(regionId, out _);

    public void StartTicks(IActorRef peer, PeerTickFilter ticks) => _ticking[peer] = ticks;

    public void StopTicks(IActorRef peer) => _ticking.TryRemove(peer, out _);
}
