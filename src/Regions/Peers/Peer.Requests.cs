using TiKvActors.Protocol.Commands;
using TiKvActors.Protocol.Errorpb;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.RaftCmdpb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Raft;
using TiKvActors.Regions.Apply;
using TiKvActors.Regions.Monitoring.Requests;
using TiKvActors.Regions.Scheduler;

namespace TiKvActors.Regions.Peers;

// Client requests: checks them in TiKV's order, combines writes into entries, and answers when the outcome of a
// proposal is known.
internal sealed partial class Peer
{
    /// <summary>This peer's proposals whose outcome is not known yet, ascending by index.</summary>
    private readonly LinkedList<Proposal> _proposals = [];

    // Writes that will share the next entry.
    private readonly List<RegionRequest> _openBatch = [];
    private RaftCmdRequest _openCommand = new();
    private int _openBatchBytes;

    // If not 0, the term in which a latched request of the open batch was decided. The batch must be proposed in the
    // same term.
    private ulong _openBatchTerm;

    // The blind writes and PD's commands that are neither applied nor refused yet, and their size.
    private int _pendingWrites;
    private long _pendingWriteBytes;
    private int _ticksSinceStepDown;

    /// <summary>The index of this peer's last proposal that may change which commands the region accepts.</summary>
    private ulong _lastAdminIndex;

    /// <summary>
    /// Requests that have had no effect yet. Invariant: at most <see cref="PeerConfig.MaxPendingRequests"/>.
    /// </summary>
    private List<RegionRequest>? _held;

    /// <summary>
    /// The size of the blind writes in <see cref="_held"/>. Invariant: at most
    /// <see cref="PeerConfig.MaxPendingBytes"/>.
    /// </summary>
    private long _heldBytes;

    /// <summary>
    /// How long the current change of the leader has lasted, up to <see cref="MaxHoldTicks"/>; 0 if there is none.
    /// </summary>
    private int _ticksBetweenLeaders;

    /// <summary>Invariant: at most <see cref="PeerConfig.MaxPendingRequests"/>.</summary>
    public int PendingWrites => _pendingWrites + Scheduler.Pending;

    /// <summary>Invariant: at most <see cref="PeerConfig.MaxPendingBytes"/>, unless a single write is larger.</summary>
    public long PendingWriteBytes => _pendingWriteBytes + Scheduler.PendingBytes;

    /// <summary>Invariant: at most <see cref="PeerConfig.MaxPendingRequests"/>.</summary>
    public int PendingReads => Reads.Pending;

    /// <summary>The reason why the store accepts no more data; null if it does accept data.</summary>
    public string? DiskFull { get; set; }

    /// <summary>An entry that this peer appended while it led, and the requests that wait for it.</summary>
    /// <param name="EndsEarly">
    /// True if the writes of this entry may end as soon as it is committed, before it is applied: no earlier entry can
    /// make the appliers refuse it.
    /// </param>
    private sealed record Proposal(ulong Index, ulong Term, RegionRequest[] Requests, bool EndsEarly)
    {
        /// <summary>
        /// Blind writes that were answered at the commit. They count as pending until they are applied,
        /// so a slow applier slows clients down.
        /// </summary>
        public int AnsweredWrites { get; init; }

        public int AnsweredBytes { get; init; }

        /// <summary>True if the entry has only blind writes, and all were answered at the commit.</summary>
        public bool HasOnlyAnsweredWrites { get; init; }
    }

    // ---- admission

    public void Submit(RegionRequest request, TimeSpan now)
    {
        if (PeerReads.IsStaleRead(request))
        {
            Reads.ReadStale((ReadRequest)request, now);
            return;
        }

        Hibernation.NoteActivity(now);
        if (request.Deadline <= now)
        {
            Reply(request, RegionErrors.DeadlineExceeded());
            return;
        }

        var error = Check(request);
        if (TryHold(request, error))
            return;
        if (error is not null)
        {
            Reply(request, error);
            return;
        }

        switch (request)
        {
            case ReadRequest read:
                Reads.Submit(read);
                break;
            case WriteRequest write:
                if (CheckLoad(write.Bytes) is { } busy)
                {
                    Reply(request, busy);
                    return;
                }

                AddPending(write);
                if (write.IsImport)
                    Scheduler.NoteWriteRecords(write.Mutations);
                if (write.IsImport || !Scheduler.WaitsForLatch(write))
                    AddToBatch(write, write.Mutations, write.Bytes);
                break;
            case LatchedRequest latched:
                if (CheckLoad(0) is { } full)
                    Reply(request, full);
                else
                    Scheduler.Submit(latched);
                break;
            case MetaWriteRequest meta:
                if (CheckLoad(meta.Bytes) is { } many)
                {
                    Reply(request, many);
                    return;
                }

                AddPending(meta);
                Propose([meta], new RaftCmdRequest { MetaCommand = meta.Command }, meta.Bytes);
                break;
            case SplitRequest split:
                _splitsWithoutIds++;
                Out.SplitIdsWanted = [.. Out.SplitIdsWanted, split];
                break;
            case MergeRequest merge:
                Merge.Submit(merge);
                break;
            case ChangePeersRequest change:
                ProposeChangePeers(change, change.Changes);
                break;
            case TransferLeaderRequest transfer:
                TransferLeader(transfer);
                break;
            case FenceRequest fence:
                var fencing = new AdminRequest { CmdType = AdminCmdType.FenceRegion, Fence = fence.Fence };
                Propose([fence], new RaftCmdRequest { AdminRequest = fencing });
                break;
            case HashRequest hash:
                var command = new AdminRequest { CmdType = AdminCmdType.ComputeHash, ComputeHash = hash.Command };
                Propose([hash], new RaftCmdRequest { AdminRequest = command });
                break;
            default:
                throw new InvalidOperationException($"{request.GetType().Name} is no request of a region");
        }
    }

    /// <summary>
    /// Checks store, peer, leadership, term, epoch, key range and size, in this order. Clients rely on the order.
    /// </summary>
    private Error? Check(RegionRequest request)
    {
        var context = request.Context;
        if (context.Peer is not { } peer || peer.StoreId != _config.StoreId)
            return RegionErrors.StoreNotMatch(context.Peer?.StoreId ?? 0, _config.StoreId);
        if (peer.Id != Self.Id)
            return RegionErrors.MismatchPeerId(peer.Id, Self.Id);
        if (!IsInitialized || State != PeerState.Normal)
            return RegionErrors.RegionNotInitialized(Region.Id);
        if (!IsLeader && !PeerReads.IsStaleRead(request) && (Leader is null || !PeerReads.IsReplicaRead(request)))
            return NotLeader();
        if (context.Term != 0 && _raft.Term > context.Term + 1)
            return RegionErrors.StaleCommand(
                $"the request has term {context.Term}, but the leader has term {_raft.Term}"
            );
        if (Recheck(request) is { } epoch)
            return epoch;
        if (Merge.IsPrepared)
            return RegionErrors.ProposalInMergingMode(Region.Id);
        if (request.CheckKeys(Region) is { } keys)
            return keys;
        var bytes = BytesOf(request);
        if (bytes > _config.MaxEntryBytes)
            return RegionErrors.RaftEntryTooLarge(Region.Id, (ulong)bytes, (ulong)_config.MaxEntryBytes);
        return DiskFull is { } why && AddsData(request) ? RegionErrors.DiskFull(_config.StoreId, why) : null;
    }

    private static int BytesOf(RegionRequest request) =>
        request switch
        {
            WriteRequest write => write.Bytes,
            MetaWriteRequest meta => meta.Bytes,
            _ => 0,
        };

    /// <summary>
    /// Returns whether the request needs disk space. Deletions free space in the end, so a full disk does not stop
    /// them.
    /// </summary>
    private static bool AddsData(RegionRequest request) =>
        request switch
        {
            WriteRequest write => write.IsImport || write.Mutations.Any(m => m.Put is not null),
            LatchedRequest { AddsData: var adds } => adds,
            SplitRequest => true,
            _ => false,
        };

    /// <summary>Checks again what may have changed in the region while the request waited.</summary>
    private Error? Recheck(RegionRequest request) => EpochMismatch(request) ?? request.CheckOpen(Region);

    /// <summary>
    /// Checks the request's epoch. A command on keys needs the current range; a command that changes range or
    /// membership needs the whole epoch.
    /// </summary>
    private Error? EpochMismatch(RegionRequest request)
    {
        var epoch = request.Context.RegionEpoch;
        var matches =
            epoch is not null
            && epoch.Version == Region.RegionEpoch.Version
            && (
                request is not (SplitRequest or MergeRequest or ChangePeersRequest)
                || epoch.ConfVer == Region.RegionEpoch.ConfVer
            );
        return matches ? null : RegionErrors.EpochNotMatch(epoch, [Region]);
    }

    /// <summary>Refuses a new write if too many writes or too many bytes of writes wait here.</summary>
    private Error? CheckLoad(int bytes)
    {
        if (PendingWrites >= _config.MaxPendingRequests)
            return Busy($"{RegionName} already has {PendingWrites} waiting writes");
        // An empty queue accepts a write of any allowed size.
        if (PendingWrites > 0 && PendingWriteBytes + bytes > _config.MaxPendingBytes)
            return Busy($"{RegionName} already has {PendingWriteBytes} bytes of waiting writes");
        return null;
    }

    private void AddPending(RegionRequest write)
    {
        _pendingWrites++;
        _pendingWriteBytes += BytesOf(write);
    }

    private void RemovePending(RegionRequest write)
    {
        _pendingWrites--;
        _pendingWriteBytes -= BytesOf(write);
    }

    private Error Busy(string reason) => RegionErrors.ServerIsBusy(reason, _config.BusyBackoff);

    // ---- changes of the leader

    // A transfer or an election usually ends within milliseconds, so requests are held meanwhile. Then this peer serves
    // them, or names the new leader. Clients that were refused at once would pause, and guess which peer to ask next.

    /// <summary>The number of ticks without a leader after which this peer refuses requests.</summary>
    private int MaxHoldTicks => 2 + _config.Topology.ExtraTicks;

    private bool IsBetweenLeaders => _raft.LeaderId == 0 || _raft.IsTransferring;

    private bool ExpectsLeader => IsBetweenLeaders && _ticksBetweenLeaders < MaxHoldTicks;

    private bool MustReleaseHeld => _held is not null && !ExpectsLeader;

    /// <summary>
    /// Holds a read or a write that would be refused for lack of a leader. During a transfer, the old leader still
    /// serves reads.
    /// </summary>
    /// <param name="refusal">The result of <see cref="Check"/>.</param>
    private bool TryHold(RegionRequest request, Error? refusal)
    {
        if (!ExpectsLeader || request is not (ReadRequest or WriteRequest or LatchedRequest))
            return false;
        var lacksLeader = refusal is null ? request is not ReadRequest : refusal.NotLeader is not null;
        if (
            !lacksLeader
            || _held?.Count >= _config.MaxPendingRequests
            || _heldBytes + BytesOf(request) > _config.MaxPendingBytes
        )
            return false;
        request.Timeline?.Enter(RequestStage.LeaderWait);
        (_held ??= []).Add(request);
        _heldBytes += BytesOf(request);
        return true;
    }

    /// <summary>Submits the held requests again if the change of the leader has ended, or has taken too long.</summary>
    private void ReleaseHeld(TimeSpan now)
    {
        if (!IsBetweenLeaders)
            _ticksBetweenLeaders = 0;
        if (!MustReleaseHeld)
            return;
        foreach (var request in TakeHeld())
            Submit(request, now);
    }

    private List<RegionRequest> TakeHeld()
    {
        var held = _held ?? [];
        _held = null;
        _heldBytes = 0;
        return held;
    }

    // ---- proposals

    private void AddToBatch(RegionRequest request, IReadOnlyList<Request> mutations, int bytes)
    {
        request.Timeline?.Enter(RequestStage.Propose);
        if (_openBatch.Count > 0 && _openBatchBytes + bytes > _config.MaxProposalBytes)
            ProposeOpenBatch();
        if (request is LatchedRequest)
            _openBatchTerm = _raft.Term;
        _openBatch.Add(request);
        _openCommand.Requests.AddRange(mutations);
        _openBatchBytes += bytes;
    }

    private void ProposeOpenBatch()
    {
        if (_openBatch.Count == 0)
            return;
        var batch = _openBatch.ToArray();
        var command = _openCommand;
        var bytes = _openBatchBytes;
        var term = _openBatchTerm;
        ClearBatch();
        Propose(batch, command, bytes, term, announceCommit: false);
    }

    private void ClearBatch()
    {
        _openBatch.Clear();
        _openCommand = new RaftCmdRequest();
        _openBatchBytes = 0;
        _openBatchTerm = 0;
    }

    private RaftRequestHeader Header() =>
        new()
        {
            RegionId = Region.Id,
            Peer = Self,
            RegionEpoch = Region.RegionEpoch,
            Term = _raft.Term,
            // During a flashback the region accepts only the flashback's own commands, so this is one of them.
            Flags = Region.IsInFlashback ? RegionState.FlashbackFlag : 0,
        };

    private void Propose(
        RegionRequest[] requests,
        RaftCmdRequest command,
        long bytes = 0,
        ulong requiredTerm = 0,
        bool announceCommit = true
    )
    {
        command.Header = Header();
        var result = _raft.Propose(RaftCommandCodec.Encode(command), requiredTerm, announceCommit: announceCommit);
        if (result.Accepted && command.AdminRequest is not null)
            _lastAdminIndex = result.Index;
        Track(result, requests, bytes);
    }

    private void Track(ProposeResult result, RegionRequest[] requests, long bytes)
    {
        if (!result.Accepted)
        {
            foreach (var request in requests)
                Settle(request, ErrorOf(result.Refusal, bytes));
            return;
        }

        ReportProposalsGoneFromLog(result.Index);
        var cannotBeRefused = _raft.HasAppliedInTerm && AppliedIndex >= _lastAdminIndex;
        _proposals.AddLast(new Proposal(result.Index, result.Term, requests, EndsEarly: cannotBeRefused));
        foreach (var request in requests)
        {
            request.MinAppliedIndex = result.Index;
            request.Timeline?.EnterLog(result.Index);
        }
    }

    /// <summary>Moves the timelines of the requests in consecutive entries to a stage.</summary>
    private void EnterStage(IReadOnlyList<Protocol.Eraftpb.Entry> entries, RequestStage stage)
    {
        if (entries.Count == 0)
            return;
        for (var node = _proposals.Last; node is not null && node.Value.Index >= entries[0].Index; node = node.Previous)
        {
            var requests = node.Value.Requests;
            for (var i = 0; node.Value.Index <= entries[^1].Index && i < requests.Length; i++)
                requests[i].Timeline?.Enter(stage);
        }
    }

    /// <summary>
    /// Reports this peer's proposals from <paramref name="firstIndex"/> on as undetermined, because they are no longer
    /// in its log. Another replica may still have such an entry, be elected and commit it. Only another entry applied
    /// at the same index proves that it never will be committed.
    /// </summary>
    private void ReportProposalsGoneFromLog(ulong firstIndex)
    {
        while (_proposals.Last is { } last && last.Value.Index >= firstIndex)
        {
            _proposals.RemoveLast();
            var error = RegionErrors.UndeterminedResult(
                $"entry {last.Value.Index} of term {last.Value.Term} in {RegionName} is no longer in the log of peer {Self.Id}"
            );
            Settle(last.Value, error);
        }
    }

    /// <summary>
    /// Returns the error for a refused proposal. Nothing was appended, so these errors promise that the command had no
    /// effect.
    /// </summary>
    private Error ErrorOf(Refusal refusal, long bytes) =>
        refusal switch
        {
            Refusal.NoLeader or Refusal.NotLeader => NotLeader(),
            Refusal.TooMuchInFlight => Busy($"{RegionName} has too many bytes of proposals that are not applied yet"),
            Refusal.Transferring => RegionErrors.LeaderTransferring(Region.Id),
            Refusal.InvalidTarget => RegionErrors.Other(
                $"only another voter that responds can take over the leadership of {RegionName}"
            ),
            Refusal.ConfChangePending => Busy($"an earlier membership change of {RegionName} is not finished"),
            Refusal.EntryTooLarge => RegionErrors.RaftEntryTooLarge(
                Region.Id,
                (ulong)bytes,
                (ulong)_config.MaxEntryBytes
            ),
            Refusal.StaleTerm => RegionErrors.StaleCommand(
                $"the term has changed to {_raft.Term} since the command was computed"
            ),
            _ => RegionErrors.Other($"{RegionName} refused the proposal: {refusal}"),
        };

    // ---- answers

    /// <summary>
    /// Answers writes as soon as their entry is committed. Later reads wait until the entry is applied.
    /// </summary>
    private void SettleCommitted(ulong committedIndex)
    {
        for (
            var node = _proposals.First;
            IsLeader && node is not null && node.Value.Index <= committedIndex;
            node = node.Next
        )
        {
            var proposal = node.Value;
            if (!proposal.EndsEarly || proposal.Term != Term)
                continue;
            var early = proposal.Requests;
            var late = Array.Empty<RegionRequest>();
            if (!Array.TrueForAll(early, Scheduler.MayEndEarly))
            {
                late = Array.FindAll(early, r => !Scheduler.MayEndEarly(r));
                early = Array.FindAll(early, Scheduler.MayEndEarly);
            }
            node.Value = proposal with
            {
                Requests = late,
                AnsweredWrites = early.Count(r => r is WriteRequest),
                AnsweredBytes = early.Sum(BytesOf),
                HasOnlyAnsweredWrites = late.Length == 0 && Array.TrueForAll(early, r => r is WriteRequest),
                EndsEarly = false,
            };
            foreach (var request in early)
            {
                if (request is LatchedRequest latched)
                    Scheduler.EndStep(latched, null);
                else
                    Reply(request, null);
            }
        }
    }

    /// <summary>
    /// Returns whether writes wait until these committed entries are applied. Those that were answered at the commit
    /// don't, unless they take much of the room for new writes.
    /// </summary>
    private bool WritesAwaitApplication(IReadOnlyList<Protocol.Eraftpb.Entry> entries)
    {
        for (var node = _proposals.Last; node is not null && node.Value.Index >= entries[0].Index; node = node.Previous)
        {
            if (node.Value.Index <= entries[^1].Index && !node.Value.HasOnlyAnsweredWrites)
                return true;
        }

        return PendingWrites > _config.MaxPendingRequests / 16 || PendingWriteBytes > _config.MaxPendingBytes / 16;
    }

    private void SettleProposals(ulong appliedIndex, IReadOnlyList<ApplyEffect> effects)
    {
        var nextEffect = 0;
        while (_proposals.First is { } node && node.Value.Index <= appliedIndex)
        {
            var proposal = node.Value;
            _proposals.RemoveFirst();
            while (nextEffect < effects.Count && effects[nextEffect].Index < proposal.Index)
                nextEffect++;
            var effect =
                nextEffect < effects.Count && effects[nextEffect].Index == proposal.Index ? effects[nextEffect] : null;
            var error =
                TermOfApplying(proposal.Index) == proposal.Term
                    ? (effect as ApplyEffect.Refused)?.Error
                    : Overwritten(proposal);
            Settle(proposal, error, ResultOf(effect));
        }
    }

    private static object? ResultOf(ApplyEffect? effect) =>
        effect switch
        {
            ApplyEffect.Split split => split.Regions,
            ApplyEffect.PeersChanged changed => changed.Region,
            ApplyEffect.Executed executed => executed.Result,
            _ => null,
        };

    private Error Overwritten(Proposal proposal) =>
        RegionErrors.StaleCommand(
            $"entry {proposal.Index} of term {proposal.Term} in {RegionName} was overwritten by another leader"
        );

    private void Settle(Proposal proposal, Error? error, object? result = null)
    {
        _pendingWrites -= proposal.AnsweredWrites;
        _pendingWriteBytes -= proposal.AnsweredBytes;
        foreach (var request in proposal.Requests)
            Settle(request, error, result);
    }

    /// <summary>Tells a request the outcome of its proposal, and no longer counts it among the pending ones.</summary>
    private void Settle(RegionRequest request, Error? error, object? result = null)
    {
        switch (request)
        {
            case WriteRequest or MetaWriteRequest:
                RemovePending(request);
                break;
            case LatchedRequest latched:
                Scheduler.EndStep(latched, error);
                return;
            case LockTransfer transfer:
                Scheduler.EndTransfer(transfer, error);
                return;
            case SplitRequest or MergeRequest:
                _rangeChangesInLog--;
                break;
        }

        if (error is null && request is WriteRequest written)
            Scheduler.Written(written);
        if (request is EraseRequest erasure)
            Scheduler.EndErasure(erasure);

        Reply(request, error, result);
    }

    /// <summary>
    /// Removes and returns the requests that were never proposed. They are in no log, so that failing them is always
    /// right.
    /// </summary>
    private List<RegionRequest> TakeNeverProposed()
    {
        var requests = Reads.TakeAll();
        requests.AddRange(_openBatch.OfType<WriteRequest>());
        ClearBatch();
        requests.AddRange(Scheduler.StepDown(_proposals.SelectMany(p => p.Requests).ToHashSet()));
        foreach (var write in requests.OfType<WriteRequest>())
            RemovePending(write);
        return requests;
    }

    private void OnStepDown()
    {
        _ticksSinceStepDown = 0;
        foreach (var request in TakeNeverProposed())
            Reply(request, NotLeader());
    }

    /// <summary>
    /// Reports proposals whose outcome this peer cannot learn. After a loss of leadership, the entry that is applied at
    /// a proposal's index decides its outcome. If none is applied for a long time (the peer may be cut off), the
    /// callers hear that the outcome is undetermined, never that the request failed.
    /// </summary>
    private void ReportLostProposals()
    {
        if (_proposals.Count == 0)
            return;
        if (IsLeader)
        {
            // Proposals from an earlier term that are no longer in the log. In an idle region no other entry would ever
            // be applied at their indices.
            ReportProposalsGoneFromLog(_raft.LastIndex + 1);
            return;
        }

        _ticksSinceStepDown++;
        if (_ticksSinceStepDown >= _config.UndeterminedAfterTicks)
            FailProposals($"peer {Self.Id} of {RegionName} lost its leadership before it could confirm the write");
    }

    private void FailProposals(string why)
    {
        foreach (var proposal in _proposals)
            Settle(proposal, RegionErrors.UndeterminedResult(why));
        _proposals.Clear();
    }

    private void Reply(RegionRequest request, Error? error, object? result = null) =>
        Out.Replies.Add(new PeerReply(request, error, result));

    private Error NotLeader() => RegionErrors.NotLeader(Region.Id, IsLeader ? null : Leader);

    /// <summary>
    /// Fails every request that still waits, because the peer stops: its store is closing, or the peer is being
    /// destroyed or replaced by a snapshot.
    /// </summary>
    public void FailAll(string why)
    {
        foreach (var request in TakeNeverProposed().Concat(TakeHeld()))
            Reply(request, RegionErrors.NotLeader(Region.Id, null));
        FailProposals(why);
    }
}
