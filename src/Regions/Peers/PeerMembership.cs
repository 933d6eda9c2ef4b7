using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.RaftCmdpb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Raft;
using TiKvActors.Regions.Liveness;

namespace TiKvActors.Regions.Peers;

/// <summary>
/// Proposes changes of the region's members, and recovers from the loss of a majority.
/// <para>
/// If a region has lost the majority of its voters permanently, PD tells the remaining peers to ignore the lost ones.
/// They elect a leader, which removes the learners and the lost peers one by one; PD then adds new ones as usual.
/// Nothing of this is stored: after a restart PD has to tell the peer again. Compare TiKV's
/// components/raftstore/src/store/unsafe_recovery.rs.
/// </para>
/// </summary>
internal sealed class PeerMembership(
    Replica replica,
    RaftNode raft,
    RequestValidator validator,
    Proposer proposer,
    PeerMerge merge,
    PeerLiveness liveness,
    LogEntryLocator log
)
{
    /// <summary>The version that the region must have before the lost peers are removed.</summary>
    private ulong _minVersion;

    private IReadOnlyCollection<ulong> _lostStores = [];

    private WaitingChange? _waiting;

    public bool NeedsTicks => _waiting is not null || raft.IgnoredMembers.Count > 0 || (raft.IsLeader && raft.IsJoint);

    /// <summary>
    /// Returns the followers that don't respond or have not caught up. An idle one responds as long as its store does.
    /// Followers of a hot region always lack the newest entries, so one lags only if it lacks more than the leader
    /// keeps in memory.
    /// </summary>
    public IEnumerable<ulong> FindLagging()
    {
        var needed = Math.Min(
            raft.CommittedIndex,
            Math.Max(raft.TruncatedIndex, log.IndexKeeping(replica.Config.Raft.MaxCachedLogBytes))
        );
        return raft
            .Followers.Where(f => f.State != ReplicationState.Replicate || f.SilentChecks >= 2 || f.MatchIndex < needed)
            .Select(f => f.Id);
    }

    /// <summary>
    /// Proposes a change, unless it is invalid or would leave the region without a live majority. A dead store counts
    /// as responsive for an election timeout, so a change of the voters first waits for a round of heartbeats.
    /// </summary>
    public void Submit(ChangePeersRequest request)
    {
        if (CheckChange(request, minRound: 0) is { } error)
            replica.Reply(request, RegionErrors.Other(error));
        else if (CheckChange(request, minRound: ulong.MaxValue) is null)
            proposer.ProposeConfChange(request, request.Changes);
        else if (_waiting is not null)
            replica.Reply(request, replica.ErrorOf(Refusal.ConfChangePending, 0));
        else
            _waiting = new WaitingChange(request, raft.Term, raft.StartRound());
    }

    /// <summary>Proposes the waiting change if enough followers have responded, or refuses it if it can't begin.</summary>
    public void CheckWaiting()
    {
        if (_waiting is not { } waiting)
            return;
        var error = raft.Term == waiting.Term ? validator.Check(waiting.Request) : replica.NotLeader();
        if (error is null && CheckChange(waiting.Request, waiting.Round) is { } reason)
        {
            if (waiting.Ticks < replica.Config.Raft.TimeoutTicks)
                return;
            error = RegionErrors.Other(reason);
        }

        _waiting = null;
        if (error is null)
            proposer.ProposeConfChange(waiting.Request, waiting.Request.Changes);
        else
            replica.Reply(waiting.Request, error);
    }

    public void Tick()
    {
        _waiting?.Ticks += 1;
        CheckWaiting();
        if (!raft.IsLeader)
            return;
        LeaveJointConfiguration();
        Recover();
    }

    /// <summary>Refuses the waiting change, because the peer stops.</summary>
    public void Stop()
    {
        if (_waiting is { } waiting)
            replica.Reply(waiting.Request, RegionErrors.NotLeader(replica.Region.Id, null));
        _waiting = null;
    }

    /// <param name="minRound">Followers count only if they have responded to this round of heartbeats.</param>
    private string? CheckChange(ChangePeersRequest request, ulong minRound)
    {
        var lagging = FindLagging().ToList();
        var available = raft
            .Followers.Where(f => f.AckedRound >= minRound && !lagging.Contains(f.Id) && !liveness.IsHung(f.Id))
            .Select(f => f.Id)
            .Append(replica.Self.Id);
        return RegionTransitions.CheckChange(replica.Region, request.Changes, [.. available]);
    }

    /// <summary>Proposes a step that needs no live majority: the end of a joint configuration, or a recovery.</summary>
    private void Propose(ChangePeerV2Request changes)
    {
        if (RegionTransitions.ChangePeers(replica.Region, changes).Error is null)
            proposer.ProposeConfChange(null, changes);
    }

    /// <summary>
    /// Leaves a joint configuration. Every leader does so, also one that was elected after the region had entered it.
    /// If all incoming voters are on lost stores, the outgoing voters stay. Otherwise no voter would be left.
    /// </summary>
    private void LeaveJointConfiguration()
    {
        if (!raft.IsJoint)
            return;
        var incoming = replica.Region.Peers.Where(p => p.Role is PeerRole.Voter or PeerRole.IncomingVoter);
        Propose(new ChangePeerV2Request { KeepsOutgoing = incoming.All(p => _lostStores.Contains(p.StoreId)) });
    }

    /// <summary>
    /// Lets the region continue without the peers on lost stores. Does nothing if the other peers are a majority, or if
    /// the epoch is not the region's.
    /// </summary>
    /// <param name="minVersion">
    /// The version that the region needs, so that PD and clients don't consider it older than the lost peers' reports.
    /// </param>
    /// <param name="isSuccessor">True for the one learner that takes over a region without any voter.</param>
    public void IgnoreStores(
        RegionEpoch epoch,
        IReadOnlyCollection<ulong> storeIds,
        ulong minVersion,
        bool isSuccessor = false
    )
    {
        // Other learners don't help to elect the leader. It removes them.
        if (
            replica.State != PeerState.Normal
            || (replica.Self.Role == PeerRole.Learner && !isSuccessor)
            || !epoch.Equals(replica.Region.RegionEpoch)
            || storeIds.Contains(replica.Config.StoreId)
            || replica.Region.IsMajority(p => !storeIds.Contains(p.StoreId))
        )
            return;

        _lostStores = storeIds;
        _minVersion = minVersion;
        // A remaining learner may have entries that were committed by the lost voters alone, and so contradict the next
        // leader's log.
        var ignored = replica.Region.Peers.Where(p =>
            p.Id != replica.Self.Id && (isSuccessor || storeIds.Contains(p.StoreId) || p.Role == PeerRole.Learner)
        );
        raft.Ignore([.. ignored.Select(p => p.Id)]);
    }

    /// <summary>
    /// Takes the leader's next step: raises the region's version, becomes a voter, or removes an ignored peer.
    /// </summary>
    private void Recover()
    {
        // A region that is about to merge keeps its peers and its version. The merge will be rolled back.
        if (raft.IgnoredMembers.Count == 0 || replica.IsMerging || merge.IsStepPending)
            return;
        if (replica.Region.RegionEpoch.Version < _minVersion)
            merge.ProposeNextVersion();
        else if (replica.Self.Role == PeerRole.Learner)
            Propose(ConfChangeType.AddNode, replica.Self);
        else if (NextToRemove() is { } gone)
            Propose(ConfChangeType.RemoveNode, gone);
    }

    // Learners go first. If this leader restarts when the lost voters are gone, it ignores no peer any more.
    private MetaPeer? NextToRemove() =>
        replica.Region.Peers.Where(p => raft.IgnoredMembers.Contains(p.Id)).MaxBy(p => p.Role == PeerRole.Learner);

    private void Propose(ConfChangeType type, MetaPeer peer)
    {
        var change = new ChangePeerRequest { ChangeType = type, Peer = peer };
        Propose(new ChangePeerV2Request { Changes = { change } });
    }

    /// <summary>A change that waits for the responses to a round of heartbeats.</summary>
    private sealed record WaitingChange(ChangePeersRequest Request, ulong Term, ulong Round)
    {
        public int Ticks { get; set; }
    }
}
