using TiKvActors.Protocol;
using TiKvActors.Protocol.Commands;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.Pdpb;
using TiKvActors.Protocol.RaftCmdpb;
using TiKvActors.Raft;

namespace TiKvActors.Regions.Peers;

/// <summary>Proposes splits, membership changes and log compactions, and transfers the leadership.</summary>
internal sealed partial class Peer
{
    private ulong _proposedCompactIndex;
    private int _ticksSinceIdleCompaction;

    /// <summary>The number of splits that wait for ids from PD.</summary>
    private int _splitsWithoutIds;

    /// <summary>The number of splits, and of merges into another region, that are proposed and not applied yet.</summary>
    private int _rangeChangesInLog;

    // The truncation that is being carried out, and the newest one that was asked for meanwhile.
    private (ulong Index, ulong Term)? _truncating;
    private (ulong Index, ulong Term)? _wantedTruncation;

    // The number of the sync that the truncation waits for.
    private long _syncNumber;

    /// <summary>Proposes a split with the ids that PD has assigned. Called in answer to <see cref="PeerOutput.SplitIdsWanted"/>.</summary>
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
            splits.Requests.Add(new Protocol.RaftCmdpb.SplitRequest
            {
                SplitKey = request.SplitKeys[i],
                NewRegionId = ids[i].NewRegionId,
                NewPeerIds = { ids[i].NewPeerIds },
            });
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

        // Propose the accepted writes before the split, because they carry the old epoch.
        ProposeOpenBatch();
        Scheduler.ProposeMemoryLocks();
        _rangeChangesInLog++;
        var command = new RaftCmdRequest
        {
            AdminRequest = new AdminRequest { CmdType = AdminCmdType.BatchSplit, Splits = splits }
        };
        Propose([request], command);
    }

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
            AdminRequest = new AdminRequest { CmdType = AdminCmdType.ChangePeerV2, ChangePeerV2 = changes }
        };
        var result = _raft.ProposeConfChange(RegionState.ToConfChange(changes), 0, RaftCommandCodec.Encode(command));
        Track(result, request is null ? [] : [request], 0);
    }

    /// <summary>
    /// Leaves a joint configuration. Every leader does so, also one that was elected after the region had entered it. If all incoming voters are on lost
    /// stores, the outgoing voters stay. Otherwise no voter would be left.
    /// </summary>
    private void LeaveJointConfiguration()
    {
        if (!Region.Peers.Any(p => p.Role is PeerRole.IncomingVoter or PeerRole.DemotingVoter))
            return;
        var incoming = Region.Peers.Where(p => p.Role is PeerRole.Voter or PeerRole.IncomingVoter);
        ProposeChangePeers(null, new ChangePeerV2Request { KeepsOutgoing = incoming.All(p => _lostStores.Contains(p.StoreId)) });
    }

    private void TransferLeader(TransferLeaderRequest request, TimeSpan now)
    {
        Scheduler.ProposeMemoryLocks();
        var refusal = _raft.TransferLeader(request.To.Id);
        Reply(request, refusal == Refusal.None ? null : Refused(refusal, 0));
    }

    /// <summary>
    /// Proposes a compaction if the log is large. Entries that all followers have are compacted as soon as there are enough of them to be worth a
    /// command. Beyond a limit, entries that followers still need are compacted too, until half of the limit is left. The limit is higher for a
    /// follower that is catching up.
    /// </summary>
    /// <param name="isIdle">True to compact a small log as well.</param>
    private void ProposeCompaction(bool isIdle)
    {
        // A replica that needs a snapshot could not get one.
        if (_merge is not null)
            return;
        var bytes = _segments.TotalBytes;
        if (isIdle)
            _ticksSinceIdleCompaction = 0;
        if (bytes < _config.LogCompactionThresholdBytes && !isIdle)
            return;

        var target = AppliedIndex;
        foreach (var follower in _raft.Followers)
        {
            // A follower that installs a snapshot doesn't respond. If it has crashed, it leaves this state once it has not pulled data for a while.
            var isCatchingUp = follower.State == ReplicationState.Snapshot || follower.SilentChecks < 2;
            var limit = isCatchingUp ? Math.Max(_config.LogLimitBytes, _config.CatchUpLogLimitBytes) : _config.LogLimitBytes;
            // The follower may be unable to install its snapshot, because that would skip a merge.
            var has = MustKeepLog ? follower.MatchIndex : Math.Max(follower.MatchIndex, follower.PendingSnapshotIndex);
            target = Math.Min(target, bytes > limit && !MustKeepLog ? Math.Max(has, _segments.IndexKeeping(limit / 2)) : has);
        }

        var gain = target > _raft.TruncatedIndex ? target - _raft.TruncatedIndex : 0;
        if (gain <= (bytes < _config.LogCompactionThresholdBytes ? _config.IdleLogEntries : 0) || target <= _proposedCompactIndex)
            return;
        if (_raft.TermAt(target) is not { } term)
            return;

        var compact = new CompactLogRequest { CompactIndex = target, CompactTerm = term };
        var command = new RaftCmdRequest
        {
            Header = Header(),
            AdminRequest = new AdminRequest { CmdType = AdminCmdType.CompactLog, CompactLog = compact }
        };
        var result = _raft.Propose(RaftCommandCodec.Encode(command));
        if (result.Accepted)
            _proposedCompactIndex = target;
    }

    /// <summary>
    /// Truncates this replica's log after a compaction: syncs the data engine up to what is applied, drops the entries, saves a journal snapshot
    /// under the number before the first event kept, and deletes the events up to that number. See "A store's two engines" in docs/internals/architecture.md.
    /// </summary>
    private void WantTruncation(ulong index, ulong term)
    {
        _wantedTruncation = (index, term);
        if (_truncating is null)
            BeginTruncation();
    }

    private void BeginTruncation()
    {
        _truncating = _wantedTruncation;
        _wantedTruncation = null;
        if (_truncating is not null)
            Out.SyncData = ++_syncNumber;
    }

    /// <summary>Notes that everything that was applied when <see cref="PeerOutput.SyncData"/> was taken out is synced.</summary>
    /// <param name="number">The number from the output. An earlier sync does not cover what was applied since.</param>
    public void DataSynced(long number)
    {
        if (number != _syncNumber || _truncating is not { } target)
            return;
        if (target.Index <= _raft.TruncatedIndex || State != Protocol.RaftServerpb.PeerState.Normal)
        {
            _truncating = null;
            BeginTruncation();
            return;
        }

        var sequenceNr = _segments.DeletableTo(target.Index, _durableSequenceNr);
        _raft.Compact(target.Index);
        _segments.TruncateTo(target.Index);
        var snapshot = new RaftTruncated { HardState = _durableHardState, Index = target.Index, Term = target.Term };
        Out.Truncate = new TruncateTask(snapshot, sequenceNr);
    }

    /// <summary>
    /// Drops all truncations, because a snapshot has replaced the log and nothing is left to truncate. Answers that are still on their way are
    /// ignored.
    /// </summary>
    private void ForgetTruncations()
    {
        _truncating = null;
        _wantedTruncation = null;
        _syncNumber++;
    }

    /// <summary>Notes that the journal has carried out <see cref="PeerOutput.Truncate"/>.</summary>
    public void Truncated()
    {
        _truncating = null;
        BeginTruncation();
    }
}
