using TiKvActors.Protocol.Commands;
using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.Pdpb;
using TiKvActors.Protocol.RaftCmdpb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Raft;

namespace TiKvActors.Regions.Peers;

// What PD and the store ask of a region: splits, membership changes, leadership transfers, and the recovery of a lost
// majority.
internal sealed partial class Peer
{
    /// <summary>The number of splits that wait for ids from PD.</summary>
    private int _splitsWithoutIds;

    /// <summary>
    /// The number of splits, and of merges into another region, that are proposed and not applied yet.
    /// </summary>
    private int _rangeChangesInLog;

    /// <summary>Whether the store is about to shut down, so that this peer gives up its leadership.</summary>
    private bool _handsOver;

    /// <summary>A voter that lacks more committed entries is the last choice in a hand-over, wherever it is.</summary>
    private const ulong MaxHandOverLag = 256;

    /// <summary>The term in which the hand-over began.</summary>
    private ulong _handOverTerm;

    /// <summary>The version that the region must have before the lost peers are removed.</summary>
    private ulong _minVersion;

    private IReadOnlyCollection<ulong> _lostStores = [];

    // ---- splits

    /// <summary>
    /// Proposes a split with the ids that PD has assigned. Called in answer to <see cref="PeerOutput.SplitIdsWanted"/>.
    /// </summary>
    /// <param name="ids">Null if PD did not give any, for the reason <paramref name="refusal"/>.</param>
    public void ProposeSplit(SplitRequest request, IReadOnlyList<SplitID>? ids, string refusal = "")
    {
        _splitsWithoutIds--;
        if (ids is null)
        {
            Reply(request, RegionErrors.Other($"region {Region.Id} cannot be split: {refusal}"));
            return;
        }

        if (Check(request) is { } error)
        {
            Reply(request, error);
            return;
        }

        var splits = new BatchSplitRequest { RightDerive = true };
        for (var i = 0; i < request.SplitKeys.Count; i++)
        {
            // The region has been split there before.
            if (request.SplitKeys[i].Equals(Region.StartKey))
                continue;
            splits.Requests.Add(
                new Protocol.RaftCmdpb.SplitRequest
                {
                    SplitKey = request.SplitKeys[i],
                    NewRegionId = ids[i].NewRegionId,
                    NewPeerIds = { ids[i].NewPeerIds },
                }
            );
        }

        if (splits.Requests.Count == 0)
        {
            Reply(request, null, new[] { Region });
            return;
        }

        if (RegionState.Split(Region, splits).Error is { } invalid)
        {
            Reply(request, RegionErrors.Other(invalid));
            return;
        }

        ProposeRangeChange(request, new AdminRequest { CmdType = AdminCmdType.BatchSplit, Splits = splits });
    }

    /// <summary>Proposes a command that gives keys to other regions: a split, or the first step of a merge.</summary>
    private void ProposeRangeChange(RegionRequest request, AdminRequest command)
    {
        // The accepted writes carry the old epoch, so they go first.
        ProposeOpenBatch();
        // The other regions take over only the rows. So the locks that are only in memory have to be replicated.
        Scheduler.ProposeMemoryLocks();
        _rangeChangesInLog++;
        Propose([request], new RaftCmdRequest { AdminRequest = command });
    }

    // ---- membership changes

    private void ProposeChangePeers(ChangePeersRequest? request, ChangePeerV2Request changes)
    {
        var nowhere = changes.Changes.FirstOrDefault(c => c.Peer is null or { Id: 0 } or { StoreId: 0 });
        var error = nowhere is null
            ? RegionState.ChangePeers(Region, changes).Error
            : $"a membership change of region {Region.Id} lacks the peer's id or store: {nowhere}";
        if (error is { } invalid)
        {
            if (request is not null)
                Reply(request, RegionErrors.Other(invalid));
            return;
        }

        var command = new RaftCmdRequest
        {
            Header = Header(),
            AdminRequest = new AdminRequest { CmdType = AdminCmdType.ChangePeerV2, ChangePeerV2 = changes },
        };
        var result = _raft.ProposeConfChange(RegionState.ToConfChange(changes), 0, RaftCommandCodec.Encode(command));
        Track(result, request is null ? [] : [request], 0);
    }

    /// <summary>
    /// Leaves a joint configuration. Every leader does so, also one that was elected after the region had entered it.
    /// If all incoming voters are on lost stores, the outgoing voters stay. Otherwise no voter would be left.
    /// </summary>
    private void LeaveJointConfiguration()
    {
        if (!Region.Peers.Any(p => p.Role is PeerRole.IncomingVoter or PeerRole.DemotingVoter))
            return;
        var incoming = Region.Peers.Where(p => p.Role is PeerRole.Voter or PeerRole.IncomingVoter);
        ProposeChangePeers(
            null,
            new ChangePeerV2Request { KeepsOutgoing = incoming.All(p => _lostStores.Contains(p.StoreId)) }
        );
    }

    // ---- leadership transfers

    private void TransferLeader(TransferLeaderRequest request)
    {
        Scheduler.ProposeMemoryLocks();
        var refusal = _raft.TransferLeader(request.To.Id);
        Reply(request, refusal == Refusal.None ? null : ErrorOf(refusal, 0));
    }

    /// <summary>
    /// Gives up the leadership, now and whenever this peer is elected again. The new leader is the nearest, most
    /// up-to-date voter of those that have responded lately and need no snapshot. A transfer that fails is tried again
    /// with each tick, until <see cref="HasHandedOver"/> or until the store stops waiting.
    /// </summary>
    public void HandOver(TimeSpan now)
    {
        if (IsLeader)
            Hibernation.NoteActivity(now);
        _handsOver = true;
        _handOverTerm = Term;
        ContinueHandOver();
    }

    /// <summary>
    /// True if the store may stop this peer without an interruption for clients: the peer knows the new leader, and
    /// everything that it had proposed is answered. A peer that knows no leader may still be elected.
    /// </summary>
    public bool HasHandedOver =>
        !_handsOver
        || State == PeerState.Tombstone
        || !HasSuccessor
        || (!IsLeader && (IsAsleep || Leader is not null) && _proposals.Count == 0);

    private bool HasSuccessor => Region.Peers.Any(p => p.Id != Self.Id && p.Role != PeerRole.Learner);

    private void ContinueHandOver()
    {
        if (!_handsOver || !IsLeader)
            return;
        ProposeOpenBatch();
        Scheduler.ProposeMemoryLocks();
        var candidates = _raft
            .Followers.Where(f => f is { IsLearner: false, RecentlyActive: true, State: ReplicationState.Replicate })
            .OrderBy(f => f.MatchIndex + MaxHandOverLag < CommittedIndex)
            .ThenBy(f => HandOverRank(f.Id))
            .ThenByDescending(f => f.MatchIndex);
        foreach (var candidate in candidates)
        {
            if (_raft.TransferLeader(candidate.Id) != Refusal.InvalidTarget)
                return;
        }
    }

    /// <summary>
    /// Keeps the leadership in its site, or else near it. If it has come here during the hand-over, the whole site may
    /// be stopping.
    /// </summary>
    private TimeSpan HandOverRank(ulong peerId)
    {
        if (RegionState.FindPeer(Region, peerId) is { StoreId: var id } && _config.Topology.IsRemote(id))
            return _config.Topology.RoundTripTo(id);
        if (Term == _handOverTerm)
            return TimeSpan.MinValue;
        return TimeSpan.MaxValue;
    }

    /// <summary>
    /// Tries once to transfer the leadership, because this replica cannot read some rows. Without another voter that
    /// responds it goes on leading, and serves what it can. The voters take turns in the order of their ids, so two
    /// damaged replicas can't keep a good one out.
    /// </summary>
    public void StepAside(TimeSpan now)
    {
        if (!IsLeader || _raft.IsTransferring)
            return;
        var successors = _raft
            .Followers.Where(f => f is { IsLearner: false, SilentChecks: < 2, State: ReplicationState.Replicate })
            .OrderBy(f => (f.SilentChecks, f.Id < Self.Id, f.Id))
            .ToList();
        if (successors.Count == 0)
            return;
        Hibernation.NoteActivity(now);
        ProposeOpenBatch();
        Scheduler.ProposeMemoryLocks();
        _raft.TransferLeader(successors[0].Id);
    }

    // ---- recovery from the loss of a majority

    // If a region has lost the majority of its voters for good, PD tells the remaining peers to ignore the lost ones.
    // They elect a leader, which removes the learners and the lost peers one by one; PD then adds new ones as usual.
    // Nothing of this is stored: after a restart PD has to tell the peer again.

    /// <summary>
    /// Lets the region go on without the peers on lost stores. Does nothing if the other peers are a majority,
    /// or if the epoch is not the region's.
    /// </summary>
    /// <param name="minVersion">
    /// The version that the region needs, so that PD and clients don't take it for older than the lost peers' reports.
    /// </param>
    /// <param name="isHeir">True for the one learner that takes over a region without any voter.</param>
    public void IgnoreStores(
        RegionEpoch epoch,
        IReadOnlyCollection<ulong> storeIds,
        ulong minVersion,
        TimeSpan now,
        bool isHeir = false
    )
    {
        // Other learners don't help to elect the leader. It removes them.
        if (
            State != PeerState.Normal
            || (Self.Role == PeerRole.Learner && !isHeir)
            || !epoch.Equals(Region.RegionEpoch)
            || storeIds.Contains(_config.StoreId)
            || Region.IsMajority(p => !storeIds.Contains(p.StoreId))
        )
            return;
        Hibernation.Wake(now, wakeLeader: false);
        _lostStores = storeIds;
        _minVersion = minVersion;
        // A remaining learner may have entries that were committed by the lost voters alone, and so contradict the next
        // leader's log.
        var ignored = Region.Peers.Where(p =>
            p.Id != Self.Id && (isHeir || storeIds.Contains(p.StoreId) || p.Role == PeerRole.Learner)
        );
        _raft.Ignore([.. ignored.Select(p => p.Id)]);
    }

    /// <summary>
    /// Destroys the peer if it still has this epoch. PD has found that other regions have its keys, or will get them.
    /// The peers that would have told this one are lost.
    /// </summary>
    public void GiveUp(RegionEpoch epoch)
    {
        if (State == PeerState.Normal && !IsLeader && epoch.Equals(Region.RegionEpoch))
            BecomeTombstone();
    }

    /// <summary>
    /// Takes the leader's next step: raises the region's version, becomes a voter, or removes an ignored peer.
    /// </summary>
    private void Recover()
    {
        // A region that is about to merge keeps its peers and its version. The merge will be rolled back.
        if (_raft.IgnoredMembers.Count == 0 || Merge.IsPrepared || Merge.IsStepPending)
            return;
        if (Region.RegionEpoch.Version < _minVersion)
            Merge.ProposeNextVersion();
        else if (Self.Role == PeerRole.Learner)
            ProposeChangePeers(
                null,
                new ChangePeerV2Request
                {
                    Changes =
                    {
                        new ChangePeerRequest { ChangeType = ConfChangeType.AddNode, Peer = Self },
                    },
                }
            );
        // Learners go first. If this leader restarts when the lost voters are gone, it ignores no peer any more.
        else if (
            Region.Peers.Where(p => _raft.IgnoredMembers.Contains(p.Id)).MaxBy(p => p.Role == PeerRole.Learner) is
            { } gone
        )
            ProposeChangePeers(
                null,
                new ChangePeerV2Request
                {
                    Changes =
                    {
                        new ChangePeerRequest { ChangeType = ConfChangeType.RemoveNode, Peer = gone },
                    },
                }
            );
    }
}
