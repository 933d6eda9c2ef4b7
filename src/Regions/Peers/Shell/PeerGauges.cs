using TiKvActors.Raft;
using TiKvActors.Regions.Scheduler;
using TiKvActors.Regions.Splits;

namespace TiKvActors.Regions.Peers.Shell;

/// <summary>Keeps one peer's part of its store's counters up to date. Single-threaded.</summary>
internal sealed class PeerGauges(
    StoreCounters store,
    MonotonicClock clock,
    Replica replica,
    RaftNode raft,
    RegionLoad load
)
{
    private readonly TallyShare _leaderless = new(store.Raft.Leaderless);
    private readonly TallyShare _waiting = new(store.Locks.Waiting);
    private readonly TallyShare _waits = new(store.Locks.Waits);

    /// <summary>Null unless the peer leads.</summary>
    public Leadership? Leadership { get; private set; }

    public bool CountsAsLeader => Leadership is not null;

    public void Update(TxnScheduler scheduler)
    {
        _leaderless.Set(replica.IsInitialized && raft.LeaderId == 0 ? 1 : 0);
        _waiting.Set(scheduler.WaitsForLocks.Count);
        _waits.Set(scheduler.LockWaitsBegun);
    }

    public void BeginLeadership() => Leadership = store.Leaderships.Begin(replica.Region, load, clock.Now);

    public void EndLeadership()
    {
        store.Leaderships.End(replica.Region.Id);
        Leadership = null;
    }

    /// <summary>Shows a leader's present range and size to other threads.</summary>
    public void UpdateLeadership(SizeWatch size)
    {
        if (Leadership is null)
            return;
        if (Leadership.Version != replica.Region.RegionEpoch.Version)
            BeginLeadership();
        Leadership.SetSize(size.IsKnown ? size.Size : null);
    }

    /// <summary>Removes what only a running peer counts for.</summary>
    public void Stop()
    {
        _leaderless.Set(0);
        _waiting.Set(0);
        if (CountsAsLeader)
            EndLeadership();
    }
}
