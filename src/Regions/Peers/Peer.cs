using TiKvActors.Protocol.Commands;
using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Protocol.Errorpb;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.RaftCmdpb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Raft;
using TiKvActors.Regions.Apply;
using TiKvActors.Regions.Monitoring.Requests;
using TiKvActors.Regions.Scheduler;
using TiKvActors.Storage;

namespace TiKvActors.Regions.Peers;

/// <summary>
/// One replica of one region: a <see cref="RaftNode"/> plus what a region adds to it (range, epoch, requests,
/// snapshots, compaction). Pure and deterministic: no actor, no clock, no disk. Inputs are method calls with a
/// monotonic <c>now</c>; <see cref="TakeOutput"/> returns everything that the caller has to do. Not thread-safe.
/// <code>
///              append to an uninitialised or far-behind peer
///   Normal  ────────────── snapshot staged ──────────────►  Applying
///     │     ◄───────────────── Installed ─────────────────     │
///     └── own removal applied ──►  Tombstone  ◄── told to go ──┘
/// </code>
/// Reads, hibernation, merges and transactions are components, with fields of their own. The peer calls them when
/// something happens, and they see it only through the interfaces at the end of this file.
/// </summary>
internal sealed partial class Peer : IPeerForReads, IPeerForHibernation, IPeerForMerge, IReplicatedRegion
{
    private readonly PeerConfig _config;
    private readonly RaftNode _raft;

    /// <summary>The senders of earlier messages, by peer id. An uninitialised peer knows no other peers.</summary>
    private readonly Dictionary<ulong, MetaPeer> _peersSeen = [];
    private readonly LogSegments _segments;
    private readonly SnapshotDelegates _delegates;

    /// <summary>
    /// Null while there is no output. Empty outputs of thousands of waiting peers would have to be copied by every
    /// garbage collection.
    /// </summary>
    private PeerOutput? _out;
    private SoftState _soft;

    /// <summary>The Ready whose write is in flight.</summary>
    private Ready? _persisting;
    private HardState _durableHardState;
    private long _durableSequenceNr;

    // The terms of the entries that are handed out and not applied yet, with one element for each run of entries of the
    // same term.
    private readonly Queue<(ulong LastIndex, ulong Term)> _applyingTerms = [];

    /// <param name="onRaftEvent">
    /// Receives the reasons for the decisions of the Raft node; null if they are not needed.
    /// </param>
    public Peer(
        PeerConfig config,
        PeerInitialState initial,
        Random random,
        TimeSpan now,
        Action<RaftEvent>? onRaftEvent = null
    )
    {
        _config = config;
        Self = initial.Self;
        Region = initial.Region;
        _segments = initial.Segments;
        _durableHardState = initial.HardState;
        _durableSequenceNr = initial.LastSequenceNr;
        AppliedIndex = initial.AppliedIndex;
        _compactedIndex = initial.AppliedIndex;
        _raft = new RaftNode(
            config.Raft with
            {
                Id = initial.Self.Id,
                Name = $"{MetaRegion.Describe(initial.Region.Id)}, peer {initial.Self.Id}",
                OnEvent = onRaftEvent,
            },
            new RaftInitialState
            {
                HardState = initial.HardState,
                ConfState = RegionState.ToConfState(initial.Region),
                AppliedIndex = initial.AppliedIndex,
                TruncatedIndex = initial.TruncatedIndex,
                TruncatedTerm = initial.TruncatedTerm,
                Entries = initial.Entries,
                NeverRan = initial.NeverRan,
            },
            random,
            now
        );
        _soft = new SoftState(_raft.LeaderId, _raft.Role, _raft.Term);
        Reads = new PeerReads(this, _raft, config, random);
        Hibernation = new PeerHibernation(this, _raft, config);
        Merge = new PeerMerge(this, _raft, config, initial.Merge);
        _delegates = new SnapshotDelegates(this, _raft, config, AnnounceSnapshot);
        Scheduler = new TxnScheduler(this, config);
    }

    public PeerReads Reads { get; }

    public PeerHibernation Hibernation { get; }

    public PeerMerge Merge { get; }

    /// <summary>Runs the requests that read before they write, and keeps the leader's locks and timestamps.</summary>
    public TxnScheduler Scheduler { get; }

    public Region Region { get; private set; }

    private string RegionName => MetaRegion.Describe(Region.Id);

    public MetaPeer Self { get; private set; }

    public PeerState State { get; private set; } = PeerState.Normal;

    public bool IsInitialized => Region.Peers.Count > 0;

    /// <summary>True while an event is on its way to the journal. <see cref="Persisted"/> will follow.</summary>
    public bool IsPersisting => _persisting is { Snapshot: null };

    public bool IsLeader => _raft.IsLeader;

    /// <summary>True while the peer hibernates and needs no ticks.</summary>
    public bool IsAsleep => Hibernation.IsAsleep;

    /// <summary>
    /// Returns whether this peer holds the leader's lease, with which it serves reads without asking the other members.
    /// </summary>
    public bool HasLease(TimeSpan now) => _raft.HasLease(now);

    public ulong Term => _raft.Term;

    public RaftRole Role => _raft.Role;

    /// <summary>Invariant: never above what the appliers have written.</summary>
    public ulong AppliedIndex { get; private set; }

    public ulong CommittedIndex => _raft.CommittedIndex;

    public ulong LastIndex => _raft.LastIndex;

    public ulong TruncatedIndex => _raft.TruncatedIndex;

    public long LogBytes => _segments.TotalBytes;

    public IReadOnlyList<FollowerStatus> Followers => _raft.Followers;

    /// <summary>
    /// The peers to which this leader cannot append yet, because they lack data or have not responded.
    /// </summary>
    public IReadOnlyList<MetaPeer> PendingPeers =>
        [
            .. _raft
                .Followers.Where(f => f.State != ReplicationState.Replicate)
                .Select(f => RegionState.FindPeer(Region, f.Id))
                .OfType<MetaPeer>(),
        ];

    /// <summary>
    /// Returns the peer's part of a <see cref="Stores.ReplicaSurvey"/>. Followers of a busy region always lack the
    /// newest entries, so one lags only if it lacks more than the leader keeps in memory.
    /// </summary>
    public Protocol.ReplicaReport Report()
    {
        var needed = Math.Min(
            CommittedIndex,
            Math.Max(TruncatedIndex, _segments.IndexKeeping(_config.Raft.MaxCachedLogBytes))
        );
        var lagging = _raft.Followers.Where(f =>
            f.State != ReplicationState.Replicate || f.SilentChecks >= 2 || f.MatchIndex < needed
        );
        return new()
        {
            RegionId = Region.Id,
            Peers = { Region.Peers },
            Term = Term,
            Leads = IsLeader,
            LaggingPeerIds = { lagging.Select(f => f.Id) },
        };
    }

    /// <summary>Whether this peer leads and a voter has not responded for a while.</summary>
    public bool HasAbsentMember => Region.Peers.Any(p => _raft.IsAbsent(p.Id));

    public bool KnowsLeader => _raft.LeaderId != 0;

    /// <summary>The entries that the slowest follower lacks, among those that have answered this leader.</summary>
    public ulong LogLag =>
        _raft.Followers.Where(f => f.MatchIndex > 0).Select(f => LastIndex - f.MatchIndex).DefaultIfEmpty().Max();

    /// <summary>The region's leader; null if none is known.</summary>
    public MetaPeer? Leader => _raft.LeaderId == 0 ? null : RegionState.FindPeer(Region, _raft.LeaderId);

    public bool HasOutput =>
        _out is not null
        || _raft.HasReady
        || _openBatch.Count > 0
        || MustReleaseHeld
        || Reads.HasNew
        || Hibernation.HasOutput
        || Scheduler.HasOutput;

    private PeerOutput Out => _out ??= new PeerOutput();

    // ---- ticks

    /// <summary>
    /// Counts one tick and does what is due. After a pause of the process, the caller calls this once, however long the
    /// pause was. The caller may also hold back ticks in which nothing is due (<see cref="IdleTicks"/>), and make up
    /// for them later.
    /// </summary>
    public void Tick(TimeSpan now)
    {
        if (State == PeerState.Tombstone || IsAsleep)
            return;
        if (IsBetweenLeaders)
            _ticksBetweenLeaders = Math.Min(_ticksBetweenLeaders + 1, MaxHoldTicks);
        _raft.Tick(now);
        Reads.FailExpired(now);
        Scheduler.Tick(now);
        ReportLostProposals();
        Reads.ResendReadIndexRequests();
        CheckLeaderSilence();
        ContinueHandOver();
        if (IsLeader)
        {
            LeaveJointConfiguration();
            Recover();
            Scheduler.ProposeLongLivedLocks();
            TickCompaction();
        }

        _delegates.Tick();
        Merge.Tick();
        Hibernation.Tick();
    }

    /// <summary>
    /// The number of coming ticks that would only make counters larger, unless something else happens;
    /// <see cref="int.MaxValue"/> while the peer hibernates.
    /// </summary>
    public int IdleTicks
    {
        get
        {
            if (IsAsleep)
                return int.MaxValue;
            // Each of these does something in every tick.
            if (
                !IsInitialized
                || State != PeerState.Normal
                || Self.Role == PeerRole.Learner
                || _handsOver
                || Reads.NeedsTicks
                || !Scheduler.IsIdle
                || !Merge.IsIdle
                || _splitsWithoutIds > 0
                || _raft.IgnoredMembers.Count > 0
                || (!IsLeader && _proposals.Count > 0)
                || _held is not null
            )
                return 0;
            return Math.Max(0, Math.Min(_raft.IdleTicks, Hibernation.IdleTicks));
        }
    }

    public bool Campaign(TimeSpan now)
    {
        Hibernation.Wake(now, wakeLeader: false);
        return _raft.Campaign(now);
    }

    // ---- output

    /// <summary>Returns everything that the caller has to do, as accumulated since the last call.</summary>
    public PeerOutput TakeOutput(TimeSpan now)
    {
        ReleaseHeld(now);
        ProposeOpenBatch();
        Reads.RequestReadIndex(now);
        var couldPersist = _persisting is null;
        if (_raft.HasReady)
            Collect(_raft.TakeReady(now), now);
        ForgetUnusedSnapshot(couldPersist);
        Hibernation.SendRequestsIfDue();
        var output = Out;
        output.Transactions = Scheduler.TakeOutput();
        _out = null;
        return output;
    }

    private void Collect(Ready ready, TimeSpan now)
    {
        if (ready.SoftState is { } soft)
            OnSoftState(soft);
        foreach (var message in ready.Messages)
            Send(message);
        if (ready.MustPersist)
            Persist(ready);
        if (ready.CommittedEntries.Count > 0)
        {
            RememberTerms(ready.CommittedEntries);
            SettleCommitted(ready.CommittedEntries[^1].Index);
            EnterStage(ready.CommittedEntries, RequestStage.Apply);
            Out.Apply = ready.CommittedEntries;
            Out.AwaitsApplication |= IsAwaited(ready.CommittedEntries);
            Reads.OnHandedOut();
        }

        foreach (var read in ready.ReadStates)
            Reads.OnReadState(read, now);
        foreach (var requestId in ready.DroppedReads)
            Reads.OnReadDropped(requestId);
        foreach (var read in ready.LogReads)
            OnLogRead(read);
        foreach (var request in ready.SnapshotRequests)
        {
            if (!_delegates.TryDelegate(request.To))
                Out.SnapshotRequests = [.. Out.SnapshotRequests, request];
            Merge.OnSnapshotNeeded(request.To);
        }
    }

    /// <summary>
    /// Returns whether committed entries have to be applied at once. If not, the applier batches them.
    /// </summary>
    private bool IsAwaited(IReadOnlyList<Entry> entries)
    {
        if (Reads.AwaitsApplication || (IsLeader && WritesAwaitApplication(entries)))
            return true;
        for (var i = 0; i < entries.Count; i++)
        {
            if (!RaftCommandCodec.ChangesRows(entries[i].Data.Span))
                return true;
        }

        return false;
    }

    private void Persist(Ready ready)
    {
        Invariant.Check(
            _persisting is null,
            $"{RegionName}, peer {Self.Id}: Ready {ready.Number} asks for a write "
                + $"while the write of Ready {_persisting?.Number} is in flight"
        );
        _persisting = ready;
        EnterStage(ready.Entries, RequestStage.Persist);
        if (ready.Snapshot is not null)
            BeginInstall(ready);
        else
            Out.Persist = new Protocol.RaftAdvanced { HardState = ready.HardState, Entries = { ready.Entries } };
    }

    /// <summary>
    /// Notes that the write which <see cref="PeerOutput.Persist"/> asked for is durable, as event
    /// <paramref name="sequenceNr"/>.
    /// </summary>
    public void Persisted(long sequenceNr, TimeSpan now)
    {
        var ready = _persisting;
        Invariant.Check(
            ready is { Snapshot: null },
            $"{RegionName}, peer {Self.Id}: event {sequenceNr} was persisted, but no write is in flight"
        );
        _segments.Append(ready.Entries, sequenceNr);
        EnterStage(ready.Entries, RequestStage.Commit);
        FinishPersist(ready, sequenceNr, now);
    }

    private void FinishPersist(Ready ready, long sequenceNr, TimeSpan now)
    {
        _persisting = null;
        _durableHardState = ready.HardState!;
        _durableSequenceNr = sequenceNr;
        foreach (var message in ready.MessagesAfterPersist)
            Send(message);
        _raft.Advance(ready);
    }

    private void OnSoftState(SoftState soft)
    {
        var led = _soft.Role == RaftRole.Leader;
        var leads = soft.Role == RaftRole.Leader;
        if (!led && (soft.Term != _soft.Term || soft.LeaderId != _soft.LeaderId))
            Reads.FailReplicaReads();
        _soft = soft;
        Merge.OnLeaderChanged();
        if (led && !leads)
            OnStepDown();
        if (leads && !led)
        {
            _ticksSinceStepDown = 0;
            Out.ReportToPd = true;
            Out.AwaitsApplication = true;
        }
    }

    // ---- applied entries

    private void RememberTerms(IReadOnlyList<Entry> entries)
    {
        for (var i = 0; i < entries.Count; i++)
        {
            if (i + 1 == entries.Count || entries[i + 1].Term != entries[i].Term)
                _applyingTerms.Enqueue((entries[i].Index, entries[i].Term));
        }
    }

    /// <summary>
    /// Notes that all entries up to <paramref name="appliedIndex"/> are applied and written. The effects are those of
    /// the entries since the last call, in order.
    /// </summary>
    /// <param name="locks">The number of locks in the region's rows; null if it is not known.</param>
    public void Applied(ulong appliedIndex, IReadOnlyList<ApplyEffect> effects, int? locks, TimeSpan now)
    {
        Invariant.Check(
            appliedIndex > AppliedIndex,
            $"{RegionName}, peer {Self.Id}: the applied index must increase, but changed from {AppliedIndex} to {appliedIndex}"
        );
        // The writes in the open batch were accepted under the old epoch, so they must be proposed with it.
        if (effects.Count > 0)
            ProposeOpenBatch();
        foreach (var effect in effects)
            TakeEffect(effect);
        AppliedIndex = appliedIndex;
        _raft.AdvanceApplied(appliedIndex);
        SettleProposals(appliedIndex, effects);
        var isSplit = effects.Count > 0 && effects.Any(e => e is ApplyEffect.Split);
        if (effects.Count > 0 && effects.Any(e => e is ApplyEffect.Merged))
            Scheduler.Merged();
        Scheduler.Applied(isSplit, _raft.HasAppliedInTerm && appliedIndex == CommittedIndex ? locks : null);
        Reads.OnApplied(now);
        while (_applyingTerms.TryPeek(out var run) && run.LastIndex <= appliedIndex)
            _applyingTerms.Dequeue();
    }

    private void TakeEffect(ApplyEffect effect)
    {
        switch (effect)
        {
            case ApplyEffect.PeersChanged changed:
                _raft.ApplyConfChange(changed.Index, changed.Change);
                Region = changed.Region;
                Self = RegionState.FindPeer(Region, Self.Id) ?? Self;
                Out.ReportToPd |= IsLeader;
                if (changed.RemovedSelf)
                    BecomeTombstone();
                break;
            case ApplyEffect.Split split:
                Region = split.Derived;
                Out.RangeChanges =
                [
                    .. Out.RangeChanges,
                    new SplitTask(split.Derived, split.Regions, split.Created, IsLeader),
                ];
                Out.ReportToPd |= IsLeader;
                break;
            case ApplyEffect.MergePrepared prepared:
                Region = prepared.Region;
                Merge.OnPrepared(prepared);
                foreach (var request in TakeNeverProposed())
                    Reply(request, RegionErrors.ProposalInMergingMode(Region.Id));
                Out.ReportToPd |= IsLeader;
                break;
            case ApplyEffect.Merged merged:
                Region = merged.Region;
                Merge.OnMerged(merged);
                Out.ReportToPd |= IsLeader;
                break;
            case ApplyEffect.MergeEnded ended:
                Region = ended.Region;
                Merge.OnEnded();
                Out.ReportToPd |= IsLeader;
                break;
            case ApplyEffect.Collected collected:
                Region = collected.Region;
                break;
            case ApplyEffect.FlashbackChanged changed:
                Region = changed.Region;
                break;
            case ApplyEffect.Fenced fenced:
                Region = fenced.Region;
                Out.ReportToPd |= IsLeader;
                break;
            case ApplyEffect.LogCompacted compacted:
                _compactedIndex = Math.Max(_compactedIndex, compacted.CompactIndex);
                WantTruncation(compacted.CompactIndex, compacted.CompactTerm);
                break;
        }
    }

    private ulong TermOfApplying(ulong index)
    {
        foreach (var (lastIndex, term) in _applyingTerms)
        {
            if (index <= lastIndex)
                return term;
        }

        throw new InvariantViolationException(
            $"{RegionName}, peer {Self.Id}: entry {index} was applied, but never handed out for that"
        );
    }

    /// <summary>
    /// Notes that the region was merged into another one on this store, which has taken over the rows.
    /// </summary>
    public void MergedAway() => BecomeTombstone();

    private void BecomeTombstone()
    {
        if (State == PeerState.Tombstone)
            return;
        State = PeerState.Tombstone;
        Hibernation.OnTombstone();
        Out.Destroy = true;
        FailAll($"peer {Self.Id} of {RegionName} was removed before it could confirm the write");
    }

    // ---- what the components need

    PeerOutput IPeerView.Out => Out;

    void IPeerView.Reply(RegionRequest request, Error? error, object? result) => Reply(request, error, result);

    bool IPeerForReads.IsMerging => Merge.IsPrepared;

    Error? IPeerForReads.Check(RegionRequest request) => Check(request);

    Error? IPeerForReads.Recheck(RegionRequest request) => Recheck(request);

    Error IPeerForReads.NotLeader() => NotLeader();

    void IPeerForReads.Send(Message message) => Send(message);

    bool IPeerForHibernation.IsIdle =>
        IsInitialized
        && State == PeerState.Normal
        && !_handsOver
        && AppliedIndex == _raft.LastIndex
        && _pulling is null
        && _proposals.Count == 0
        && _pendingWrites == 0
        && _splitsWithoutIds == 0
        && Reads.Pending == 0
        && Scheduler.IsIdle
        && Merge.IsIdle;

    void IPeerForHibernation.CompactIdleLog() => ProposeCompaction(_config.IdleLogEntries);

    void IPeerForHibernation.OnWoken() => _ticksWithoutLeader = 0;

    ulong IPeerForMerge.CompactedIndex => Math.Max(_compactedIndex, _proposedCompactIndex);

    Error? IPeerForMerge.Check(RegionRequest request) => Check(request);

    void IPeerForMerge.ProposeRangeChange(RegionRequest request, AdminRequest command) =>
        ProposeRangeChange(request, command);

    ProposeResult IPeerForMerge.ProposeAdmin(AdminRequest command)
    {
        // The accepted writes carry the old epoch.
        ProposeOpenBatch();
        var result = _raft.Propose(
            RaftCommandCodec.Encode(new RaftCmdRequest { Header = Header(), AdminRequest = command })
        );
        if (result.Accepted)
            _lastAdminIndex = result.Index;
        return result;
    }

    void IPeerForMerge.NoteActivity(TimeSpan now) => Hibernation.NoteActivity(now);

    void IPeerForMerge.BecomeTombstone() => BecomeTombstone();

    bool IReplicatedRegion.IsTransferring => _raft.IsTransferring;

    bool IReplicatedRegion.IsSplitting => _rangeChangesInLog > 0;

    void IReplicatedRegion.Read(LatchedRequest request)
    {
        request.MinAppliedIndex = 0;
        if (request.MayConflictWithBlindWrites)
        {
            ProposeOpenBatch();
            request.MinAppliedIndex = _raft.LastIndex;
        }

        Reads.Submit(request);
    }

    void IReplicatedRegion.Write(LatchedRequest request, LatchedStep.Write step)
    {
        request.MinAppliedIndex = 0;
        AddToBatch(request, step.Mutations, step.Bytes);
        _openCommand.GcSafePoint = Math.Max(_openCommand.GcSafePoint, step.GcSafePoint);
    }

    void IReplicatedRegion.Write(WriteRequest request)
    {
        if (Recheck(request) is { } moved)
            Settle(request, moved);
        else
            AddToBatch(request, request.Mutations, request.Bytes);
    }

    void IReplicatedRegion.Refuse(WriteRequest request, Error error) => Settle(request, error);

    void IReplicatedRegion.ProposeOpenBatch() => ProposeOpenBatch();

    void IReplicatedRegion.Propose(RegionRequest request, RaftCmdRequest command, ulong term) =>
        Propose([request], command, requiredTerm: term);

    Error IReplicatedRegion.ErrorOf(Refusal refusal) => ErrorOf(refusal, 0);

    void IReplicatedRegion.Reply(RegionRequest request, Error? error, object? result) => Reply(request, error, result);
}
