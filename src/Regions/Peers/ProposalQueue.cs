using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Protocol.Errorpb;
using TiKvActors.Protocol.Errors;
using TiKvActors.Raft;
using TiKvActors.Regions.Apply;
using TiKvActors.Regions.Monitoring;
using TiKvActors.Regions.Scheduler;

namespace TiKvActors.Regions.Peers;

/// <summary>
/// Answers the requests in a peer's proposals when their outcome is known, and limits the writes that wait. See
/// "Responses to writes" in src/Regions/README.md.
/// </summary>
internal sealed class ProposalQueue(Replica replica, RaftNode raft, TxnScheduler scheduler)
{
    /// <summary>This peer's proposals whose outcome is not known yet, ascending by index.</summary>
    private readonly LinkedList<Proposal> _proposals = [];

    // The terms of the entries that are handed out and not applied yet, with one element for each run of entries of the
    // same term.
    private readonly Queue<(ulong LastIndex, ulong Term)> _applyingTerms = [];

    // The blind writes and PD's commands that are neither applied nor refused yet, and their size.
    private int _pendingWrites;
    private long _pendingWriteBytes;
    private int _ticksSinceStepDown;

    public bool IsEmpty => _proposals.Count == 0;

    public IEnumerable<RegionRequest> Requests => _proposals.SelectMany(p => p.Requests);

    /// <summary>
    /// The number of splits, and of merges into another region, that are proposed and not applied yet.
    /// </summary>
    public int RangeChanges { get; set; }

    /// <summary>Invariant: at most <see cref="PeerConfig.MaxPendingRequests"/>.</summary>
    public int PendingWrites => _pendingWrites + scheduler.Pending;

    /// <summary>Invariant: at most <see cref="PeerConfig.MaxPendingBytes"/>, unless a single write is larger.</summary>
    public long PendingWriteBytes => _pendingWriteBytes + scheduler.PendingBytes;

    /// <summary>Refuses a new write if too many writes or too many bytes of writes wait here.</summary>
    public Error? CheckLoad(RegionRequest write)
    {
        if (Exceeds(PendingWrites + 1, replica.Config.MaxPendingRequests, write))
            return replica.Busy($"{replica.RegionName} already has {PendingWrites} waiting writes");
        if (!HasRoomFor(write))
            return replica.Busy($"{replica.RegionName} already has {PendingWriteBytes} bytes of waiting writes");
        return null;
    }

    /// <summary>
    /// Returns whether the size of a write fits. An empty queue accepts any allowed size. Commits and rollbacks always
    /// fit, because prewrites are counted late and may exceed the limit.
    /// </summary>
    public bool HasRoomFor(RegionRequest write) =>
        PendingWrites == 0
        || write is LatchedRequest { AddsData: false }
        || !Exceeds(PendingWriteBytes + RequestValidator.BytesOf(write), replica.Config.MaxPendingBytes, write);

    /// <summary>Reserves the last eighth of a limit for the requests that release locks or delete data.</summary>
    private static bool Exceeds(long amount, long limit, RegionRequest write) =>
        amount > limit || (amount > limit - (limit / 8) && RequestValidator.AddsData(write));

    public void AddPending(RegionRequest write)
    {
        _pendingWrites++;
        _pendingWriteBytes += RequestValidator.BytesOf(write);
    }

    public void RemovePending(RegionRequest write)
    {
        _pendingWrites--;
        _pendingWriteBytes -= RequestValidator.BytesOf(write);
    }

    public void Add(ProposeResult entry, RegionRequest[] requests, bool endsEarly) =>
        _proposals.AddLast(new Proposal(entry.Index, entry.Term, requests, endsEarly));

    /// <summary>Moves the timelines of the requests in consecutive entries to a stage.</summary>
    public void EnterStage(IReadOnlyList<Entry> entries, RequestStage stage)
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

    // ---- known outcomes

    /// <summary>Records that committed entries are handed out to be applied.</summary>
    public void OnCommitted(IReadOnlyList<Entry> entries)
    {
        RememberTerms(entries);
        SettleCommitted(entries[^1].Index);
        EnterStage(entries, RequestStage.Apply);
    }

    private void RememberTerms(IReadOnlyList<Entry> entries)
    {
        for (var i = 0; i < entries.Count; i++)
        {
            if (i + 1 == entries.Count || entries[i + 1].Term != entries[i].Term)
                _applyingTerms.Enqueue((entries[i].Index, entries[i].Term));
        }
    }

    /// <summary>
    /// Answers writes as soon as their entry is committed. Later reads wait until the entry is applied.
    /// </summary>
    private void SettleCommitted(ulong committedIndex)
    {
        for (
            var node = _proposals.First;
            raft.IsLeader && node is not null && node.Value.Index <= committedIndex;
            node = node.Next
        )
        {
            var proposal = node.Value;
            if (!proposal.EndsEarly || proposal.Term != raft.Term)
                continue;
            var early = proposal.Requests;
            var late = Array.Empty<RegionRequest>();
            if (!Array.TrueForAll(early, scheduler.MayEndEarly))
            {
                late = Array.FindAll(early, r => !scheduler.MayEndEarly(r));
                early = Array.FindAll(early, scheduler.MayEndEarly);
            }
            node.Value = proposal with
            {
                Requests = late,
                AnsweredWrites = early.Count(r => r is WriteRequest),
                AnsweredBytes = early.Sum(RequestValidator.BytesOf),
                HasOnlyAnsweredWrites = late.Length == 0 && Array.TrueForAll(early, r => r is WriteRequest),
                EndsEarly = false,
            };
            foreach (var request in early)
            {
                if (request is LatchedRequest latched)
                    scheduler.EndStep(latched, null);
                else
                    replica.Reply(request, null);
            }
        }
    }

    /// <summary>
    /// Returns whether writes wait until these committed entries are applied. Those that were answered at the commit
    /// don't, unless they take much of the capacity for new writes.
    /// </summary>
    public bool WritesAwaitApplication(IReadOnlyList<Entry> entries)
    {
        for (var node = _proposals.Last; node is not null && node.Value.Index >= entries[0].Index; node = node.Previous)
        {
            if (node.Value.Index <= entries[^1].Index && !node.Value.HasOnlyAnsweredWrites)
                return true;
        }

        return PendingWrites > replica.Config.MaxPendingRequests / 16
            || PendingWriteBytes > replica.Config.MaxPendingBytes / 16;
    }

    public void OnApplied(ulong appliedIndex, IReadOnlyList<ApplyEffect> effects)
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

        while (_applyingTerms.TryPeek(out var run) && run.LastIndex <= appliedIndex)
            _applyingTerms.Dequeue();
    }

    private ulong TermOfApplying(ulong index)
    {
        foreach (var (lastIndex, term) in _applyingTerms)
        {
            if (index <= lastIndex)
                return term;
        }

        throw new InvariantViolationException(
            $"{replica.RegionName}, peer {replica.Self.Id}: entry {index} was applied, but never handed out for that"
        );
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
            $"entry {proposal.Index} of term {proposal.Term} in {replica.RegionName} was overwritten by another leader"
        );

    private void Settle(Proposal proposal, Error? error, object? result = null)
    {
        _pendingWrites -= proposal.AnsweredWrites;
        _pendingWriteBytes -= proposal.AnsweredBytes;
        foreach (var request in proposal.Requests)
            Settle(request, error, result);
    }

    /// <summary>Tells a request the outcome of its proposal, and no longer counts it among the pending ones.</summary>
    public void Settle(RegionRequest request, Error? error, object? result = null)
    {
        switch (request)
        {
            case WriteRequest or MetaWriteRequest:
                RemovePending(request);
                break;
            case LatchedRequest latched:
                scheduler.EndStep(latched, error);
                return;
            case PersistLocksRequest transfer:
                scheduler.EndTransfer(transfer, error);
                return;
            case SplitRequest or MergeRequest:
                RangeChanges--;
                break;
        }

        if (error is null && request is WriteRequest written)
            scheduler.Written(written);
        if (request is RangeDeletionRequest rangeDeletion)
            scheduler.EndRangeDeletion(rangeDeletion);

        replica.Reply(request, error, result);
    }

    // ---- unknown outcomes

    public void OnRoleChanged() => _ticksSinceStepDown = 0;

    public void OnSnapshotInstalled() => _applyingTerms.Clear();

    /// <summary>
    /// Reports proposals whose outcome this peer cannot learn. After a loss of leadership, the entry that is applied at
    /// a proposal's index decides its outcome. If none is applied for a long time (the peer may be partitioned), the
    /// callers are told that the outcome is undetermined, never that the request failed.
    /// </summary>
    public void Tick()
    {
        if (_proposals.Count == 0)
            return;
        if (raft.IsLeader)
        {
            // Proposals from an earlier term that are no longer in the log. In an idle region no other entry would ever
            // be applied at their indices.
            ReportGoneFromLog(raft.LastIndex + 1);
            return;
        }

        _ticksSinceStepDown++;
        if (_ticksSinceStepDown >= replica.Config.UndeterminedAfterTicks)
            FailAll(
                $"peer {replica.Self.Id} of {replica.RegionName} lost its leadership before it could confirm the write"
            );
    }

    /// <summary>
    /// Reports this peer's proposals from <paramref name="firstIndex"/> on as undetermined, because they are no longer
    /// in its log. Another replica may still have such an entry, be elected and commit it. Only another entry applied
    /// at the same index proves that it never will be committed.
    /// </summary>
    public void ReportGoneFromLog(ulong firstIndex)
    {
        while (_proposals.Last is { } last && last.Value.Index >= firstIndex)
        {
            _proposals.RemoveLast();
            var error = RegionErrors.UndeterminedResult(
                $"entry {last.Value.Index} of term {last.Value.Term} in {replica.RegionName} is no longer in the log "
                    + $"of peer {replica.Self.Id}"
            );
            Settle(last.Value, error);
        }
    }

    public void FailAll(string reason)
    {
        foreach (var proposal in _proposals)
            Settle(proposal, RegionErrors.UndeterminedResult(reason));
        _proposals.Clear();
    }

    /// <summary>An entry that this peer appended while it led, and the requests that wait for it.</summary>
    /// <param name="EndsEarly">
    /// True if the writes of this entry may complete as soon as it is committed, before it is applied: no earlier entry
    /// can make the appliers refuse it.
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
}
