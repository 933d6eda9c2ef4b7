using TiKvActors.Protocol.Commands;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.RaftCmdpb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Raft;
using TiKvActors.Regions.Apply;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Regions.Peers;

/// <summary>
/// Merges the region into an adjacent one, or an adjacent one into it. The source's leader drives a merge with each tick, until the target has taken
/// over the range or the merge is rolled back. For the rules see "Merging regions" in docs/internals/architecture.md.
/// <code>
///   source   PrepareMerge ── all replicas have stored it ──┐                 ┌── RollbackMerge
///                                                          ▼                 │
///   target                                            CommitMerge,  or any change of its epoch
/// </code>
/// </summary>
internal sealed partial class Peer
{
    /// <summary>The merge into another region that this region has prepared; null if there is none. Until it ends the region serves no requests.</summary>
    private MergeState? _merge;

    /// <summary>The index of the last merge entry in the region's log that this peer has applied and synced; 0 if there is none.</summary>
    private ulong _storedMerge;

    /// <summary>The peers that have reported to this leader that they have stored the entry.</summary>
    private readonly HashSet<ulong> _mergeStoredBy = [];

    /// <summary>The last entry that this peer has proposed to commit or to end a merge.</summary>
    private ulong _mergeStepIndex;
    private int _ticksOfMerge;

    /// <summary>The number of requested merges for which the target's state is being read.</summary>
    private int _mergesToCheck;

    /// <summary>No compaction that is applied has removed entries above this index from any replica's log.</summary>
    private ulong _compactedIndex;

    /// <summary>Whether the target has changed, so that the merge can never be committed.</summary>
    private bool _isMergeOutdated;

    /// <summary>Whether another store has reported that the merge is committed. The target's peer here may still have to commit it.</summary>
    private bool _isMergeCommitted;

    /// <summary>The merge entry in the region's log that all replicas have to store; 0 if there is none.</summary>
    private ulong MergeToStore => _merge?.Commit ?? (Region.MergeIsUnsettled ? Region.MergeIndex : 0);

    /// <summary>
    /// True while no follower may need a snapshot because of a compaction: a snapshot could lead it past a merge that it has not applied, and its
    /// store would keep the other region's peer. A new leader doesn't know whether there is such a merge until it has applied an entry of its own.
    /// </summary>
    private bool MustKeepLog => MergeToStore != 0 || IsMergeStepPending || !_raft.HasAppliedInTerm;

    /// <summary>
    /// Whether the last proposed step is still to be applied. After a change of leader it may be gone from the log. In an idle region no other entry
    /// would ever be applied at its index.
    /// </summary>
    private bool IsMergeStepPending => _mergeStepIndex > AppliedIndex && _mergeStepIndex <= _raft.LastIndex;

    /// <summary>
    /// Proposes to merge the region into another one. Called in answer to <see cref="PeerOutput.MergesWanted"/>. If the caller's record of the other
    /// region is out of date, the merge would only interrupt the service and be rolled back.
    /// </summary>
    /// <param name="target">The other region's state on this store; null if there is none.</param>
    public void ProposeMerge(MergeRequest request, RegionLocalState? target)
    {
        _mergesToCheck--;
        if (Check(request) is { } refusal)
        {
            Reply(request, refusal);
            return;
        }

        var error = target is { State: PeerState.Normal } && target.Region.RegionEpoch.Equals(request.Target.RegionEpoch)
            ? RegionState.CheckMerge(Region, target.Region)
            : $"region {Region.Id} cannot merge into region {request.Target.Id}, which has changed";
        if (error is null && !_raft.Followers.All(f => f is { State: ReplicationState.Replicate, SilentChecks: < 2 }))
            error = $"region {Region.Id} cannot merge into region {request.Target.Id} while a replica is behind or does not respond";
        if (error is not null)
        {
            Reply(request, RegionErrors.Other(error));
            return;
        }

        // The other region takes over only the rows. So the locks that are only in memory have to be replicated first.
        ProposeOpenBatch();
        Scheduler.ProposeMemoryLocks();
        _rangeChangesInLog++;
        Propose([request], new RaftCmdRequest
        {
            AdminRequest = new AdminRequest
            {
                CmdType = AdminCmdType.PrepareMerge,
                PrepareMerge = new PrepareMergeRequest { Target = target!.Region },
            },
        });
    }

    private void OnMergePrepared(ApplyEffect.MergePrepared prepared)
    {
        Region = prepared.Region;
        BeginMerge(prepared.Merge);
        foreach (var request in TakeNeverProposed())
            Reply(request, RegionErrors.ProposalInMergingMode(Region.Id));
        Out.StoreMerge = prepared.Index;
        Out.ReportToPd |= IsLeader;
    }

    private void OnMerged(ApplyEffect.Merged merged)
    {
        Region = merged.Region;
        BeginMerge(null);
        Out.RangeChanges.Add(new MergeTask(merged.Region, merged.Source, merged.PreparedAt));
        Out.StoreMerge = merged.Index;
        Out.ReportToPd |= IsLeader;
    }

    private void OnMergeEnded(ApplyEffect.MergeEnded ended)
    {
        Region = ended.Region;
        BeginMerge(null);
        Out.ReportToPd |= IsLeader;
    }

    /// <summary>Forgets what is known of an earlier merge.</summary>
    private void BeginMerge(MergeState? merge)
    {
        _merge = merge;
        _mergeStoredBy.Clear();
        _ticksOfMerge = 0;
        _isMergeOutdated = _isMergeCommitted = false;
    }

    /// <summary>Notes that the merge entry of <see cref="PeerOutput.StoreMerge"/> is synced.</summary>
    public void MergeStored(ulong index)
    {
        _storedMerge = Math.Max(_storedMerge, index);
        // The source serves no requests, so the merge doesn't wait for the next tick.
        AdvanceMerge();
    }

    private void TickMerge()
    {
        if (_merge is not null)
        {
            Out.MergeToCompare = _merge;
            _ticksOfMerge++;
        }

        AdvanceMerge();
    }

    /// <summary>Takes the next step of a merge, or repeats one, because messages get lost. A follower reports to its leader.</summary>
    private void AdvanceMerge()
    {
        if (MergeToStore is not (not 0 and var index))
            return;
        if (!IsLeader)
        {
            if (_storedMerge >= index)
                TellLeader(MergeStep.MergeStored, index);
            if (_isMergeOutdated)
                TellLeader(MergeStep.MergeOutdated, index);
            return;
        }

        if (_storedMerge >= index)
            _mergeStoredBy.Add(Self.Id);
        if (IsMergeStepPending)
            return;
        var isStored = Region.Peers.All(p => _mergeStoredBy.Contains(p.Id));
        if (_merge is not null)
            DriveMerge(_merge, isStored);
        else if (isStored)
            ProposeMergeStep(new AdminRequest { CmdType = AdminCmdType.CommitMerge, CommitMerge = new CommitMergeRequest { Commit = index } });
    }

    private void DriveMerge(MergeState merge, bool isStored)
    {
        if (_isMergeOutdated)
        {
            ProposeMergeStep(new AdminRequest
            {
                CmdType = AdminCmdType.RollbackMerge,
                RollbackMerge = new RollbackMergeRequest { Commit = merge.Commit },
            });
            return;
        }

        var isLate = _ticksOfMerge > _config.MergePatienceTicks;
        if (!isLate && !isStored)
            return;
        var step = new MergeMessage { Step = isLate ? MergeStep.MergeCancel : MergeStep.MergeCommit, Index = merge.Commit };
        if (!isLate)
            step.Source = Region;
        foreach (var peer in merge.Target.Peers)
            Out.Messages.Add(new RaftMessage
            {
                RegionId = merge.Target.Id,
                FromPeer = Self,
                ToPeer = peer,
                RegionEpoch = merge.Target.RegionEpoch,
                Merge = step,
            });
    }

    private void TellLeader(MergeStep step, ulong index)
    {
        if (Leader is { } leader)
            Out.Messages.Add(new RaftMessage
            {
                RegionId = Region.Id,
                FromPeer = Self,
                ToPeer = leader,
                RegionEpoch = Region.RegionEpoch,
                Merge = new MergeMessage { Step = step, Index = index },
            });
    }

    private void OnMergeMessage(RaftMessage message, TimeSpan now)
    {
        var merge = message.Merge;
        switch (merge.Step)
        {
            case MergeStep.MergeStored when IsLeader && merge.Index == MergeToStore:
                if (_mergeStoredBy.Add(message.FromPeer.Id))
                    AdvanceMerge();
                break;
            case MergeStep.MergeOutdated when IsLeader && merge.Index == _merge?.Commit:
                _isMergeOutdated = true;
                break;
            case MergeStep.MergeCommitted when merge.Index == _merge?.Commit:
                _isMergeCommitted = true;
                break;
            case MergeStep.MergeCommit or MergeStep.MergeCancel when MayChangeFor(message):
                Stir(now);
                if (merge.Step == MergeStep.MergeCancel)
                    ProposeMergeStep(new AdminRequest { CmdType = AdminCmdType.RollbackMerge, RollbackMerge = new RollbackMergeRequest() });
                else
                    CommitMerge(merge);
                break;
        }
    }

    /// <summary>Returns whether this peer leads the target of a merge, and the target is still as the source expects it.</summary>
    private bool MayChangeFor(RaftMessage message) =>
        IsLeader && State == PeerState.Normal && _merge is null && _raft.HasAppliedInTerm && !IsMergeStepPending
        && Region.RegionEpoch.Equals(message.RegionEpoch);

    private void CommitMerge(MergeMessage merge)
    {
        // Every follower must have all entries that a compaction may have removed, so that it gets the merge by the log. See MustKeepLog.
        var compacted = Math.Max(_compactedIndex, _proposedCompactIndex);
        if (merge.Source is null || RegionState.CheckMerge(merge.Source, Region) is not null
            || !_raft.Followers.All(f => f is { State: ReplicationState.Replicate, SilentChecks: < 2 } && f.MatchIndex >= compacted))
            return;
        ProposeMergeStep(new AdminRequest
        {
            CmdType = AdminCmdType.CommitMerge,
            CommitMerge = new CommitMergeRequest { Source = merge.Source, Commit = merge.Index },
        });
    }

    /// <summary>
    /// Transfers the leadership to an older replica if a follower needs a snapshot, but has yet to apply a merge. The follower can't install the snapshot: its
    /// store still has the other region's peer. This leader's log begins after the merge, because the replica was added later.
    /// </summary>
    private void PassMergeOn(ulong follower)
    {
        if (!Region.MergeIsUnsettled || follower > Self.Id || _mergeStoredBy.Contains(follower))
            return;
        var older = _raft.Followers
            .Where(f => f is { IsLearner: false, RecentlyActive: true, State: ReplicationState.Replicate } && f.Id < Self.Id).OrderBy(f => f.Id);
        if (older.Select(f => f.Id).FirstOrDefault() is not 0 and var target)
            _raft.TransferLeader(target);
    }

    private void ProposeMergeStep(AdminRequest step)
    {
        // The accepted writes carry the old epoch.
        ProposeOpenBatch();
        var result = _raft.Propose(RaftCommandCodec.Encode(new RaftCmdRequest { Header = Header(), AdminRequest = step }));
        if (result.Accepted)
            _mergeStepIndex = _lastAdminIndex = result.Index;
    }

    /// <summary>
    /// Finds out how the merge has ended, if it has, by comparing the regions' states on this store. A peer of the target applies CommitMerge only by
    /// its log, and the same write replaces the source's state by a tombstone. So if the target's epoch has changed and the source's state has not,
    /// then the merge was not committed, and never will be.
    /// </summary>
    /// <param name="source">The state of this region in a snapshot of the data engine.</param>
    /// <param name="target">The state of the other region in the same snapshot; null if there is none.</param>
    public void MergeCompared(RegionLocalState? source, RegionLocalState? target)
    {
        if (_merge is null || source is not { State: PeerState.Merging } || source.MergeState.Commit != _merge.Commit)
            return;
        var expected = _merge.Target.Peers.First(p => p.StoreId == _config.StoreId);
        var found = target?.Region.Peers.FirstOrDefault(p => p.StoreId == _config.StoreId);
        if (found?.Id == expected.Id && RegionState.IsOlder(_merge.Target.RegionEpoch, target!.Region.RegionEpoch))
        {
            Invariant.Check(
                !_isMergeCommitted,
                $"region {Region.Id}, peer {Self.Id}: its merge was committed, but region {target.Region.Id} has changed here without it");
            _isMergeOutdated = true;
        }
        else if (_isMergeCommitted && (target is null or { State: PeerState.Tombstone } || found is null || found.Id > expected.Id))
        {
            // The peer that would have taken over the rows was removed before it could do so.
            BecomeTombstone();
        }
    }

    /// <summary>Notes that the region was merged into another one on this store, which has taken over the rows.</summary>
    public void MergedAway() => BecomeTombstone();
}
