using TiKvActors.Protocol;
using TiKvActors.Protocol.Common;
using TiKvActors.Protocol.Pdpb;
using TiKvActors.Raft;
using TiKvActors.Regions.Scheduler;
using TiKvActors.Regions.Splits;

namespace TiKvActors.Regions.Peers.Shell;

/// <summary>
/// Reports a peer's state to its store's counters, and a leader's region to PD after a change. The store sends the
/// short heartbeats, from the <see cref="SharedLeaderState"/>.
/// </summary>
internal sealed class PeerReporter(
    PeerContext context,
    Replica replica,
    RaftNode raft,
    RegionSizeTracker size,
    RegionLoad load,
    IPeerTransport transport
)
{
    private readonly LeadershipTable _leaderships = context.Counters.Leaderships;
    private readonly CounterContribution _leaderless = new(context.Counters.Leaderless);
    private readonly CounterContribution _waiting = new(context.Counters.LockWaiters);
    private readonly CounterContribution _waits = new(context.Counters.LockWaits);

    /// <summary>
    /// The peers to which this leader cannot append yet, because they lack data or have not responded.
    /// </summary>
    private MetaPeer[] _pending = [];

    /// <summary>Null unless the peer leads.</summary>
    private SharedLeaderState? _leadership;

    public bool CountsAsLeader => _leadership is not null;

    public void Update(TxnScheduler scheduler)
    {
        _leaderless.Set(replica.IsInitialized && raft.LeaderId == 0 ? 1 : 0);
        _waiting.Set(scheduler.WaitsForLocks.Count);
        _waits.Set(scheduler.LockWaitsBegun);
    }

    public void BeginLeadership() => _leadership = _leaderships.Begin(replica.Region, load, context.Now);

    public void EndLeadership()
    {
        _leaderships.End(replica.Region.Id);
        _leadership = null;
    }

    /// <summary>Publishes a leader's current range and size to other threads.</summary>
    public void UpdateLeadership()
    {
        if (_leadership is null)
            return;
        if (_leadership.Version != replica.Region.RegionEpoch.Version)
            BeginLeadership();
        _leadership.SetSize(size.IsKnown ? size.Size : null);
    }

    /// <summary>Removes a stopped peer's contribution to the gauges.</summary>
    public void Stop()
    {
        _leaderless.Set(0);
        _waiting.Set(0);
        if (CountsAsLeader)
            EndLeadership();
    }

    public void ReportRegion()
    {
        if (!raft.IsLeader)
            return;
        UpdateHeartbeat();
        transport.TellPd(
            new RegionHeartbeatRequest
            {
                Header = context.PdHeader(),
                Region = replica.Region,
                Leader = replica.Self,
                Term = raft.Term,
                PendingPeers = { _pending },
                ApproximateSize = (ulong)size.Size.Bytes,
                ApproximateKeys = (ulong)size.Size.Rows,
            }
        );
    }

    /// <summary>
    /// Updates the list of pending replicas. Reports to PD immediately when a replica has caught up, because the next
    /// step of an operator may depend on it.
    /// </summary>
    public void FollowReplicas()
    {
        if (!raft.IsLeader || _leadership is not { } leadership)
            return;
        leadership.LogLag = (long)raft.LogLag;
        var hasCaughtUp = _pending.Length > 0 && !_pending.All(p => raft.IsPending(p.Id));
        if (hasCaughtUp || CountPending() != _pending.Length)
            UpdateHeartbeat();
        if (hasCaughtUp)
            SendHeartbeat();
    }

    /// <summary>Tells PD the size. The heartbeats of a new leader don't contain it until it is measured.</summary>
    public void ReportSize()
    {
        UpdateLeadership();
        SendHeartbeat();
    }

    public void ReportHash(PeerMessage.Hashed hashed)
    {
        transport.TellPd(
            new ReportHashRequest
            {
                Header = context.PdHeader(),
                VerificationId = hashed.Wanted.Command.VerificationId,
                Index = hashed.Wanted.Index,
                Region = hashed.Wanted.Region,
                Replica = new ReplicaHash(hashed.Hash) { Peer = replica.Self },
            }
        );
    }

    private void SendHeartbeat() => transport.TellStore(new StoreMessage.HeartbeatDue(context.RegionId));

    private void UpdateHeartbeat()
    {
        _pending = [.. replica.Region.Peers.Where(p => raft.IsPending(p.Id))];
        _leadership?.SetHeartbeat(
            new RegionHeartbeat
            {
                RegionId = context.RegionId,
                Epoch = replica.Region.RegionEpoch,
                LeaderId = replica.Self.Id,
                Term = raft.Term,
                PendingPeerIds = { _pending.Select(p => p.Id) },
            }
        );
    }

    private int CountPending()
    {
        var count = 0;
        for (var i = 0; i < replica.Region.Peers.Count; i++)
            count += raft.IsPending(replica.Region.Peers[i].Id) ? 1 : 0;
        return count;
    }
}
