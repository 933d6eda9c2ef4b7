namespace TiKvActors.Regions.Peers;

/// <summary>Keeps one peer's part of its store's counters up to date. Single-threaded.</summary>
internal sealed class PeerGauges(StoreCounters store)
{
    private readonly TallyShare _leaderless = new(store.Raft.Leaderless);
    private readonly TallyShare _waiting = new(store.Locks.Waiting);
    private readonly TallyShare _waits = new(store.Locks.Waits);

    public void Update(Peer peer)
    {
        _leaderless.Set(peer.IsInitialized && !peer.KnowsLeader ? 1 : 0);
        _waiting.Set(peer.Scheduler.WaitsForLocks.Count);
        _waits.Set(peer.Scheduler.LockWaitsBegun);
    }

    /// <summary>Removes what only a running peer counts for.</summary>
    public void Stop()
    {
        _leaderless.Set(0);
        _waiting.Set(0);
    }
}
