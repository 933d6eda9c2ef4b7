using System.IO.Hashing;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Raft;
using TiKvActors.Regions.Liveness;

namespace TiKvActors.Regions.Peers;

/// <summary>
/// Transfers leadership to another voter: on request, before a shutdown, away from a degraded node, or after a disk
/// error.
/// </summary>
internal sealed class LeadershipTransfer(
    Replica replica,
    RaftNode raft,
    PeerRequestDispatcher requests,
    PeerLiveness liveness,
    StoreTopology topology
)
{
    /// <summary>
    /// A voter that lacks more committed entries is the last choice for a leader transfer, wherever it is.
    /// </summary>
    private const ulong MaxHandOverLag = 256;

    private const int MaxBackoffDoublings = 5;

    /// <summary>For how many election timeouts a leader that leaves a slow network holds writes back.</summary>
    private const int MaxDrainTimeouts = 8;

    // The transfers that this peer has tried since its node became degraded, and the pause before the next one.
    private int _evictionAttempts;
    private int _backoffTicks;

    /// <summary>The ticks for which writes are still held back.</summary>
    private int _drainTicks;

    /// <summary>The term in which this peer was told to transfer its leadership.</summary>
    private ulong _handOverTerm;

    /// <summary>Whether the store is about to shut down, so that this peer transfers its leadership.</summary>
    public bool IsHandingOver => raft.IsRetiring;

    /// <summary>
    /// True if the store may stop this peer without an interruption for clients: the peer knows the new leader, and
    /// everything that it had proposed is answered. A peer that knows no leader may still be elected.
    /// </summary>
    public bool HasHandedOver =>
        !IsHandingOver
        || replica.State == PeerState.Tombstone
        || !HasSuccessor
        || (!raft.IsLeader && replica.Leader is not null && requests.Proposals.IsEmpty && IsSuccessorReady);

    public bool NeedsTicks => !HasHandedOver || MustLeaveDegradedNode || _drainTicks > 0;

    /// <summary>
    /// True if this peer leads on a degraded node, and a healthier voter can take over. Otherwise a slow leader is
    /// better than transfers that keep failing.
    /// </summary>
    private bool MustLeaveDegradedNode =>
        liveness.DegradedBy is { } cause && HealthierSuccessors().Any() && CanElect(cause);

    /// <summary>A new leader needs a timestamp once it has committed an entry, and PD may stop with this store.</summary>
    private bool IsSuccessorReady => raft.Term == _handOverTerm || raft.KnowsCommitInTerm;

    private bool HasSuccessor => replica.Region.Peers.Any(p => p.Id != replica.Self.Id && p.Role != PeerRole.Learner);

    public void Submit(TransferLeaderRequest request)
    {
        if (liveness.HealthOf(request.To.Id) > liveness.Health)
        {
            var reason = $"store {request.To.StoreId} is degraded, and leads no region until it has recovered";
            replica.Reply(request, RegionErrors.Other(reason));
            return;
        }

        requests.Scheduler.ProposeMemoryLocks();
        var refusal = raft.TransferLeader(request.To.Id);
        replica.Reply(request, refusal == Refusal.None ? null : replica.ErrorOf(refusal, 0));
    }

    /// <summary>
    /// Transfers leadership, now and whenever this peer is elected again. The new leader is the nearest, most
    /// up-to-date voter of those that have responded lately and need no snapshot. A transfer that fails is retried with
    /// each tick, until <see cref="HasHandedOver"/> or until the store stops waiting.
    /// </summary>
    public void HandOver()
    {
        raft.IsRetiring = true;
        _handOverTerm = raft.Term;
        ContinueHandOver();
    }

    public void Tick()
    {
        if (IsHandingOver)
            ContinueHandOver();
        else if (liveness.Health == HealthLevel.Healthy)
            _evictionAttempts = _backoffTicks = _drainTicks = 0;
        else if (!raft.IsTransferring && MustLeaveDegradedNode)
            LeaveDegradedNode();

        var hasLeft = raft.LeaderId != 0 && !raft.IsLeader;
        _drainTicks = hasLeft ? 0 : Math.Max(0, _drainTicks - 1);
        requests.Links.IsDraining = _drainTicks > 0;
    }

    private void ContinueHandOver()
    {
        if (!raft.IsLeader)
            return;
        var candidates = Successors()
            .OrderByDescending(HasCaughtUp)
            .ThenBy(f => (liveness.HealthOf(f.Id), HandOverRank(f.Id)))
            .ThenByDescending(f => f.MatchIndex);
        TransferToFirst(candidates);
    }

    /// <summary>A transfer blocks the region's writes, so the pauses between failed attempts grow.</summary>
    private void LeaveDegradedNode()
    {
        // New writes would keep the links so full that no successor could catch up before a transfer times out.
        if (_evictionAttempts == 0 && liveness.DegradedBy == HealthCause.Network)
            _drainTicks = MaxDrainTimeouts * replica.Config.Raft.ElectionTimeoutTicks;
        if (_backoffTicks > 0 && _drainTicks == 0)
        {
            _backoffTicks--;
            return;
        }

        var ranked = HealthierSuccessors()
            .OrderBy(f => (liveness.HealthOf(f.Id), HandOverRank(f.Id), TieBreaker(f.Id)))
            .ToList();
        TransferToFirst(ranked.Skip(_evictionAttempts % ranked.Count));
        var timeouts = (1 << Math.Min(_evictionAttempts, MaxBackoffDoublings)) - 1;
        _backoffTicks = timeouts * replica.Config.Raft.ElectionTimeoutTicks;
        _evictionAttempts++;
    }

    /// <summary>Spreads leaders over equal successors, whose ids have the same order in most regions.</summary>
    private static ulong TieBreaker(ulong peerId) => XxHash3.HashToUInt64(BitConverter.GetBytes(peerId));

    private void TransferToFirst(IEnumerable<FollowerStatus> candidates)
    {
        requests.Proposer.ProposeOpenBatch();
        requests.Scheduler.ProposeMemoryLocks();
        foreach (var candidate in candidates)
        {
            if (raft.TransferLeader(candidate.Id) != Refusal.InvalidTarget)
                return;
        }
    }

    private IEnumerable<FollowerStatus> Successors() =>
        raft.Followers.Where(f => f is { IsLearner: false, RecentlyActive: true, State: ReplicationState.Replicate });

    private IEnumerable<FollowerStatus> HealthierSuccessors() =>
        Successors().Where(f => HasCaughtUp(f) && liveness.HealthOf(f.Id) < liveness.Health);

    private bool HasCaughtUp(FollowerStatus follower) => follower.MatchIndex + MaxHandOverLag >= raft.CommittedIndex;

    /// <summary>Returns whether a majority can vote. This peer does not count if its disk may hang.</summary>
    private bool CanElect(HealthCause cause) =>
        raft.IsMajority(id =>
            id == raft.Id ? cause != HealthCause.DiskWrites : raft.Followers.Any(f => f.Id == id && f.RecentlyActive)
        );

    /// <summary>
    /// Keeps the leadership in its site, or else near it. If this peer was elected while its store was evicting
    /// leaders, the whole site may be stopping.
    /// </summary>
    private TimeSpan HandOverRank(ulong peerId)
    {
        if (RegionTransitions.FindPeer(replica.Region, peerId) is { StoreId: var id } && topology.IsRemote(id))
            return topology.RoundTripTo(id);
        if (!IsHandingOver || raft.Term == _handOverTerm)
            return TimeSpan.MinValue;
        return TimeSpan.MaxValue;
    }

    /// <summary>
    /// Tries once to transfer the leadership, because this replica cannot read some rows. Without another voter that
    /// responds it continues leading, and serves what it can. The voters are tried in id order, so two damaged replicas
    /// can't keep a good one out.
    /// </summary>
    public void YieldLeadership()
    {
        if (!raft.IsLeader || raft.IsTransferring)
            return;
        var successors = raft
            .Followers.Where(f => f is { IsLearner: false, SilentChecks: < 2, State: ReplicationState.Replicate })
            .OrderBy(f => (liveness.HealthOf(f.Id), f.SilentChecks, f.Id < replica.Self.Id, f.Id))
            .ToList();
        if (successors.Count > 0)
            TransferToFirst(successors);
    }
}
