using TiKvActors.Raft;
using TiKvActors.Regions.Scheduler;
using TiKvActors.Storage.Data;

namespace TiKvActors.Regions.Peers.Shell;

/// <summary>Keeps one peer's part of its store's counters up to date. Single-threaded.</summary>
internal sealed class PeerGauges(StoreCounters store, Replica replica, RaftNode raft, RegionLoad load)
{
    private readonly TallyShare _leaderless = new(store.Raft.Leaderless);
    private readonly TallyShare _waiting = new(store.Locks.Waiting);
    private readonly TallyShare _waits = new(store.Locks.Waits);

    /// <summary>Null unless the peer leads.</summary>
    private Leadership? _leadership;

    public bool CountsAsLeader => _leadership is not null;

    public void Update(TxnScheduler scheduler)
    {
        _leaderless.Set(replica.IsInitialized && raft.LeaderId == 0 ? 1 : 0);
        _waiting.Set(scheduler.WaitsForLocks.Count);
        _waits.Set(scheduler.LockWaitsBegun);
    }

    public void BeginLeadership()
    {
        _leadership = new Leadership(replica.Region, load);
        store.Leaderships.Begin(_leadership);
    }

    public void EndLeadership()
    {
        store.Leaderships.End(replica.Region.Id);
        _leadership = null;
    }

    /// <summary>Shows a leader's present range and size to other threads.</summary>
    public void UpdateLeadership(RangeSize size)
    {
        if (_leadership is null)
            return;
        if (_leadership.Version != replica.Region.RegionEpoch.Version)
            BeginLeadership();
        _leadership.Bytes = size.Bytes;
    }

    /// <summary>
    /// Counts the entries that the slowest follower lacks, among those that have answered this leader.
    /// </summary>
    public void UpdateLogLag() =>
        _leadership?.LogLag = (long)
            raft
                .Followers.Where(f => f.MatchIndex > 0)
                .Select(f => raft.LastIndex - f.MatchIndex)
                .DefaultIfEmpty()
                .Max();

    /// <summary>Removes what only a running peer counts for.</summary>
    public void Stop()
    {
        _leaderless.Set(0);
        _waiting.Set(0);
        if (CountsAsLeader)
            EndLeadership();
    }
}
