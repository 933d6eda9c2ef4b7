using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.RaftCmdpb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Raft;
using TiKvActors.Regions.Apply;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Regions.Peers;

/// <summary>
/// Merges a peer's region into an adjacent one, or an adjacent one into it. The source's leader drives a merge with
/// each tick, until the target has taken over the range or the merge is rolled back. See "Merging regions" in
/// docs/internals/architecture.md. Compare PrepareMerge and CommitMerge in TiKV's
/// components/raftstore/src/store/fsm/apply.rs.
/// <code>
///   source   PrepareMerge ── all replicas have stored it ──┐                 ┌── RollbackMerge
///                                                          ▼                 │
///   target                                            CommitMerge,  or any change of its epoch
/// </code>
/// </summary>
/// <param name="initial">The merge that the region had prepared when the peer started; null if none.</param>
internal sealed class PeerMerge(
    Replica replica,
    RaftNode raft,
    RequestValidator validator,
    Proposer proposer,
    StalePeerDetector removal,
    MergeState? initial
)
{
    /// <summary>
    /// The peers that have reported to this leader that they have stored the entry at <see cref="UnsettledIndex"/>.
    /// </summary>
    private readonly HashSet<ulong> _storedBy = [];

    /// <summary>The merge into another region that this region has prepared; null if none.</summary>
    private MergeState? _prepared = initial;

    /// <summary>
    /// The index of the last merge entry in the region's log that this peer has applied and synced; 0 if none. A store
    /// that opens, and one that restarts a failed peer, have synced everything that they read.
    /// </summary>
    private ulong _storedIndex = UnsettledIndexOf(replica.Region, initial);

    /// <summary>The index of the last entry that this peer has proposed to commit or to end a merge.</summary>
    private ulong _stepIndex;

    private int _ticksSincePrepare;

    /// <summary>The number of requested merges for which the target's state is being read.</summary>
    private int _pendingRequests;

    /// <summary>Whether the target has changed, so that the merge can never be committed.</summary>
    private bool _isOutdated;

    /// <summary>
    /// Whether another store has reported that the merge is committed. The target's peer here may still have to do so.
    /// </summary>
    private bool _isCommitted;

    /// <summary>True if the region takes part in no merge, and none is requested.</summary>
    public bool IsIdle => UnsettledIndex == 0 && _pendingRequests == 0;

    /// <summary>
    /// Whether the last proposed step is still to be applied. After a change of leader it may be gone from the log. In
    /// an idle region no other entry would ever be applied at its index.
    /// </summary>
    public bool IsStepPending => _stepIndex > replica.AppliedIndex && _stepIndex <= raft.LastIndex;

    /// <summary>
    /// True while no follower may need a snapshot because of a compaction: a snapshot could lead it past a merge that
    /// it has not applied, and its store would keep the other region's peer. A new leader doesn't know whether there is
    /// such a merge until it has applied its own entry.
    /// </summary>
    public bool MustKeepLog => UnsettledIndex != 0 || IsStepPending || !raft.HasAppliedInTerm;

    /// <summary>The index of the merge entry in the region's log that all replicas have to store; 0 if none.</summary>
    public ulong UnsettledIndex => UnsettledIndexOf(Region, _prepared);

    private Region Region => replica.Region;

    private static ulong UnsettledIndexOf(Region region, MergeState? prepared) =>
        prepared?.Commit ?? (region.MergeIsUnsettled ? region.MergeIndex : 0);

    // ---- requests

    /// <summary>
    /// Accepts a request that the peer has checked, and requests the target's state. Completes with
    /// <see cref="Propose"/>.
    /// </summary>
    public void Submit(MergeRequest request)
    {
        _pendingRequests++;
        replica.Out.MergesWanted = [.. replica.Out.MergesWanted, request];
    }

    /// <summary>
    /// Proposes to merge the region into another one. Called in response to <see cref="PeerOutput.MergesWanted"/>. If
    /// the caller's record of the other region is out of date, the merge would only interrupt the service and be rolled
    /// back.
    /// </summary>
    /// <param name="target">The other region's state on this store; null if none.</param>
    public void Propose(MergeRequest request, RegionLocalState? target)
    {
        _pendingRequests--;
        if (validator.Check(request) is { } refusal)
        {
            replica.Reply(request, refusal);
            return;
        }

        var error =
            target is { State: PeerState.Normal } && target.Region.RegionEpoch.Equals(request.Target.RegionEpoch)
                ? RegionTransitions.CheckMerge(Region, target.Region)
                : $"region {Region.Id} cannot merge into region {request.Target.Id}, which has changed";
        if (error is null && !raft.Followers.All(f => f is { State: ReplicationState.Replicate, SilentChecks: < 2 }))
            error =
                $"region {Region.Id} cannot merge into region {request.Target.Id} while a replica is behind or does "
                + "not respond";
        if (error is not null)
        {
            replica.Reply(request, RegionErrors.Other(error));
            return;
        }

        var prepare = new PrepareMergeRequest { Target = target!.Region };
        proposer.ProposeRangeChange(
            request,
            new AdminRequest { CmdType = AdminCmdType.PrepareMerge, PrepareMerge = prepare }
        );
    }

    // ---- changes of the peer

    /// <summary>Records that the source has applied PrepareMerge.</summary>
    public void OnPrepared(ApplyEffect.MergePrepared prepared)
    {
        Reset(prepared.Merge);
        replica.Out.SyncMerge = prepared.Index;
    }

    /// <summary>Records that the target has applied CommitMerge, and so has taken over the source's range.</summary>
    public void OnMerged(ApplyEffect.Merged merged)
    {
        Reset(null);
        replica.Out.RangeChanges =
        [
            .. replica.Out.RangeChanges,
            new MergeResult(merged.Region, merged.Source, merged.PreparedAt),
        ];
        replica.Out.SyncMerge = merged.Index;
    }

    /// <summary>Records that the merge is rolled back, or that all replicas of the target have stored it.</summary>
    public void OnEnded() => Reset(null);

    /// <summary>Records that a snapshot has replaced the region's state, and is synced.</summary>
    public void OnSnapshotInstalled()
    {
        Reset(null);
        _storedIndex = Region.MergeIndex;
    }

    /// <summary>
    /// Records that the role, the term or the leader has changed. The followers report to the new leader again.
    /// </summary>
    public void OnLeaderChanged() => _storedBy.Clear();

    /// <summary>
    /// Transfers the leadership to an older replica if a follower needs a snapshot, but has yet to apply a merge. The
    /// follower can't install the snapshot: its store still has the other region's peer. This leader's log begins after
    /// the merge, because the replica was added later.
    /// </summary>
    public void OnSnapshotNeeded(ulong follower)
    {
        if (!Region.MergeIsUnsettled || follower > replica.Self.Id || _storedBy.Contains(follower))
            return;
        var older = raft
            .Followers.Where(f =>
                f is { IsLearner: false, RecentlyActive: true, State: ReplicationState.Replicate }
                && f.Id < replica.Self.Id
            )
            .OrderBy(f => f.Id);
        var target = older.Select(f => f.Id).FirstOrDefault();
        if (target != 0)
            raft.TransferLeader(target);
    }

    /// <summary>Discards what is known of an earlier merge.</summary>
    private void Reset(MergeState? prepared)
    {
        _prepared = prepared;
        replica.IsMerging = prepared is not null;
        _storedBy.Clear();
        _ticksSincePrepare = 0;
        _isOutdated = _isCommitted = false;
    }

    // ---- steps

    public void Tick()
    {
        if (_prepared is not null)
        {
            replica.Out.MergeToCompare = _prepared;
            _ticksSincePrepare++;
        }

        Advance();
    }

    /// <summary>Records that the merge entry of <see cref="PeerOutput.SyncMerge"/> is synced.</summary>
    public void Stored(ulong index)
    {
        _storedIndex = Math.Max(_storedIndex, index);
        // The source serves no requests, so the merge doesn't wait for the next tick.
        Advance();
    }

    /// <summary>
    /// Determines how the merge has ended, if it has, by comparing the regions' states on this store. A peer of the
    /// target applies CommitMerge only by its log, and the same write replaces the source's state by a tombstone. So if
    /// the target's epoch has changed and the source's state has not, then the merge was not committed, and never will
    /// be.
    /// </summary>
    /// <param name="source">The state of this region in a snapshot of the data engine.</param>
    /// <param name="target">The state of the other region in the same snapshot; null if none.</param>
    public void Compare(RegionLocalState? source, RegionLocalState? target)
    {
        if (
            _prepared is null
            || source is not { State: PeerState.Merging }
            || source.MergeState.Commit != _prepared.Commit
        )
            return;
        var expected = _prepared.Target.Peers.First(p => p.StoreId == replica.Config.StoreId);
        var found = target?.Region.Peers.FirstOrDefault(p => p.StoreId == replica.Config.StoreId);
        if (found?.Id == expected.Id && _prepared.Target.RegionEpoch.IsOlderThan(target!.Region.RegionEpoch))
        {
            Invariant.Check(
                !_isCommitted,
                $"region {Region.Id}, peer {replica.Self.Id}: its merge was committed, "
                    + $"but region {target.Region.Id} has changed here without it"
            );
            _isOutdated = true;
        }
        else if (
            _isCommitted
            && (target is null or { State: PeerState.Tombstone } || found is null || found.Id > expected.Id)
        )
        {
            // The peer that would have taken over the rows was removed before it could do so.
            removal.BecomeTombstone();
        }
    }

    /// <summary>Handles a message about a merge, from a peer of this region or of the other one.</summary>
    /// <param name="compacted">See <see cref="LogCompaction.CompactedIndex"/>.</param>
    public void Step(RaftMessage message, ulong compacted)
    {
        var merge = message.Merge;
        switch (merge.Step)
        {
            case MergeStep.MergeStored when raft.IsLeader && merge.Index == UnsettledIndex:
                if (_storedBy.Add(message.FromPeer.Id))
                    Advance();
                break;
            case MergeStep.MergeOutdated when raft.IsLeader && merge.Index == _prepared?.Commit:
                _isOutdated = true;
                break;
            case MergeStep.MergeCommitted when merge.Index == _prepared?.Commit:
                _isCommitted = true;
                break;
            case MergeStep.MergeCommit or MergeStep.MergeCancel when LeadsUnchangedTarget(message):
                if (merge.Step == MergeStep.MergeCancel)
                    ProposeNextVersion();
                else
                    ProposeCommit(merge, compacted);
                break;
        }
    }

    /// <summary>
    /// Proposes to raise the region's version and change nothing else. That cancels every merge into this region.
    /// </summary>
    public void ProposeNextVersion() =>
        ProposeStep(
            new AdminRequest { CmdType = AdminCmdType.RollbackMerge, RollbackMerge = new RollbackMergeRequest() }
        );

    /// <summary>
    /// Takes the next step of a merge, or repeats one, because messages get lost. A follower reports to its leader.
    /// </summary>
    private void Advance()
    {
        var index = UnsettledIndex;
        if (index == 0)
            return;
        if (!raft.IsLeader)
        {
            if (_storedIndex >= index)
                TellLeader(MergeStep.MergeStored, index);
            if (_isOutdated)
                TellLeader(MergeStep.MergeOutdated, index);
            return;
        }

        if (_storedIndex >= index)
            _storedBy.Add(replica.Self.Id);
        if (IsStepPending)
            return;
        var isStored = Region.Peers.All(p => _storedBy.Contains(p.Id));
        if (_prepared is not null)
            AdvanceSource(_prepared, isStored);
        else if (isStored)
            ProposeStep(
                new AdminRequest
                {
                    CmdType = AdminCmdType.CommitMerge,
                    CommitMerge = new CommitMergeRequest { Commit = index },
                }
            );
    }

    /// <summary>Rolls the merge back, or asks the target to commit it or to cancel it.</summary>
    private void AdvanceSource(MergeState merge, bool isStored)
    {
        if (_isOutdated)
        {
            ProposeStep(
                new AdminRequest
                {
                    CmdType = AdminCmdType.RollbackMerge,
                    RollbackMerge = new RollbackMergeRequest { Commit = merge.Commit },
                }
            );
            return;
        }

        var isLate = _ticksSincePrepare > replica.Config.MergeTimeoutTicks;
        if (!isLate && !isStored)
            return;
        var step = new MergeMessage
        {
            Step = isLate ? MergeStep.MergeCancel : MergeStep.MergeCommit,
            Index = merge.Commit,
        };
        // The merge may be committed without this store. An idle leader wouldn't notice that its followers are gone.
        if (isLate)
            removal.AskWhetherStillMember();
        else
            step.Source = Region;
        foreach (var member in merge.Target.Peers)
            Send(merge.Target, member, step);
    }

    /// <summary>
    /// Returns whether this peer leads the target of a merge, and the target is still as the source expects it.
    /// </summary>
    private bool LeadsUnchangedTarget(RaftMessage message) =>
        raft.IsLeader
        && replica.State == PeerState.Normal
        && _prepared is null
        && raft.HasAppliedInTerm
        && !IsStepPending
        && Region.RegionEpoch.Equals(message.RegionEpoch);

    private void ProposeCommit(MergeMessage merge, ulong compacted)
    {
        // Every follower must have all entries that a compaction may have removed, so that it gets the merge by the
        // log. See MustKeepLog.
        if (
            merge.Source is null
            || RegionTransitions.CheckMerge(merge.Source, Region) is not null
            || !raft.Followers.All(f =>
                f is { State: ReplicationState.Replicate, SilentChecks: < 2 } && f.MatchIndex >= compacted
            )
        )
            return;
        ProposeStep(
            new AdminRequest
            {
                CmdType = AdminCmdType.CommitMerge,
                CommitMerge = new CommitMergeRequest { Source = merge.Source, Commit = merge.Index },
            }
        );
    }

    private void ProposeStep(AdminRequest step)
    {
        var result = proposer.ProposeAdmin(step);
        if (result.Accepted)
            _stepIndex = result.Index;
    }

    private void TellLeader(MergeStep step, ulong index)
    {
        if (replica.Leader is { } leader)
            Send(Region, leader, new MergeMessage { Step = step, Index = index });
    }

    private void Send(Region region, MetaPeer to, MergeMessage merge) =>
        replica.Out.Messages.Add(
            new RaftMessage
            {
                RegionId = region.Id,
                FromPeer = replica.Self,
                ToPeer = to,
                RegionEpoch = region.RegionEpoch,
                Merge = merge,
            }
        );
}
