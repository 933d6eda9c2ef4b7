using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Raft;
using TiKvActors.Regions.Scheduler;

namespace TiKvActors.Regions.Peers;

/// <summary>
/// One replica of one region: a <see cref="RaftNode"/> plus what a region adds to it (range, epoch, requests, snapshots, compaction). Pure and
/// deterministic: no actor, no clock, no disk. Inputs are method calls with a monotonic <c>now</c>; <see cref="TakeOutput"/> returns everything that
/// the caller has to do. Not thread-safe.
/// <code>
///              append to an uninitialised or far-behind peer
///   Normal  ────────────── snapshot staged ──────────────►  Applying
///     │     ◄───────────────── Installed ─────────────────     │
///     └── own removal applied ──►  Tombstone  ◄── told to go ──┘
/// </code>
/// </summary>
internal sealed partial class Peer
{
    private readonly PeerConfig _config;
    private readonly RaftNode _raft;

    /// <summary>The senders of earlier messages, by peer id. An uninitialised peer knows no other peers.</summary>
    private readonly Dictionary<ulong, MetaPeer> _peersSeen = [];
    private readonly LogSegments _segments;

    /// <summary>Null while there is no output. Empty outputs of thousands of waiting peers would have to be copied by every garbage collection.</summary>
    private PeerOutput? _out;
    private SoftState _soft;

    /// <summary>The Ready whose write is in flight.</summary>
    private Ready? _persisting;
    private HardState _durableHardState;
    private long _durableSequenceNr;

    /// <param name="onRaftEvent">Receives the reasons for the decisions of the Raft node; null if they are not needed.</param>
    public Peer(PeerConfig config, PeerInitialState initial, Random random, TimeSpan now, Action<RaftEvent>? onRaftEvent = null)
    {
        _config = config;
        Self = initial.Self;
        Region = initial.Region;
        _segments = initial.Segments;
        _durableHardState = initial.HardState;
        _durableSequenceNr = initial.LastSequenceNr;
        AppliedIndex = initial.AppliedIndex;
        _merge = initial.Merge;
        // A store that opens, and one that restarts a failed peer, have synced everything that they read.
        _storedMerge = MergeToStore;
        _compactedIndex = initial.AppliedIndex;
        _raft = new RaftNode(
            config.Raft with
            {
                Id = initial.Self.Id,
                Name = $"region {initial.Region.Id}, peer {initial.Self.Id}",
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
            now);
        _soft = new SoftState(_raft.LeaderId, _raft.Role, _raft.Term);
        // An answer to an earlier incarnation of this peer must answer no question of this one.
        _lastReadId = (ulong)random.NextInt64();
        Progress = new ReadProgress(initial.Self);
        Scheduler = new TxnScheduler(this, config);
    }

    public Region Region { get; private set; }

    public MetaPeer Self { get; private set; }

    public PeerState State { get; private set; } = PeerState.Normal;

    public bool IsInitialized => Region.Peers.Count > 0;

    /// <summary>True while an event is on its way to the journal. <see cref="Persisted"/> will follow.</summary>
    public bool IsPersisting => _persisting is { Snapshot: null };

    public bool IsLeader => _raft.IsLeader;

    /// <summary>Returns whether this peer holds the leader's lease, with which it serves reads without asking the other members.</summary>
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

    /// <summary>The peers to which this leader cannot append yet, because they lack data or have not responded.</summary>
    public IReadOnlyList<MetaPeer> PendingPeers =>
    [
        .. _raft.Followers.Where(f => f.State != ReplicationState.Replicate)
            .Select(f => RegionState.FindPeer(Region, f.Id)).OfType<MetaPeer>(),
    ];

    /// <summary>The region's leader; null if none is known.</summary>
    public MetaPeer? Leader => _raft.LeaderId == 0 ? null : RegionState.FindPeer(Region, _raft.LeaderId);

    public bool HasOutput =>
        _out is not null || _raft.HasReady || _openBatch.Count > 0 || _newReads.Count > 0 || _mustAsk || Scheduler.HasOutput || MustReleaseHeld;

    private PeerOutput Out => _out ??= new PeerOutput();

    /// <summary>
    /// Counts one tick and does what is due. After a pause of the process, the caller calls this once, however long the pause was. The caller may also hold
    /// back ticks in which nothing is due (<see cref="IdleTicks"/>), and make up for them later.
    /// </summary>
    public void Tick(TimeSpan now)
    {
        if (State == PeerState.Tombstone || IsAsleep)
            return;
        if (IsBetweenLeaders)
            _ticksBetweenLeaders = Math.Min(_ticksBetweenLeaders + 1, MaxHoldTicks);
        _raft.Tick(now);
        FailExpired(now);
        Scheduler.Tick(now);
        ReportLostProposals();
        RepeatQuestions();
        NoticeSilence();
        PassOn();
        if (IsLeader)
        {
            LeaveJointConfiguration();
            Recover();
            Scheduler.ProposeLastingLocks();
            ProposeCompaction(isIdle: ++_ticksSinceIdleCompaction >= _config.IdleCompactionTicks);
        }

        TickMerge();
        TickHibernation();
    }

    /// <summary>
    /// The number of coming ticks that would only make counters larger, unless something else happens; <see cref="int.MaxValue"/> while the peer hibernates.
    /// </summary>
    public int IdleTicks
    {
        get
        {
            if (IsAsleep)
                return int.MaxValue;
            // Each of these does something in every tick.
            if (!IsInitialized || State != PeerState.Normal || Self.Role == PeerRole.Learner || _handsOver || _merge is not null || MergeToStore != 0
                || !Scheduler.IsIdle || _questions.Count + _readsWithoutIndex.Count + _splitsWithoutIds + _mergesToCheck > 0
                || _raft.IgnoredMembers.Count > 0 || (!IsLeader && _proposals.Count > 0) || _held is not null)
                return 0;
            return Math.Max(0, Math.Min(_raft.IdleTicks, IsLeader ? TicksUntilAsk : TicksUntilCall));
        }
    }

    public bool Campaign(TimeSpan now)
    {
        Wake(now, callLeader: false);
        return _raft.Campaign(now);
    }

    /// <summary>Returns everything that the caller has to do, as accumulated since the last call.</summary>
    public PeerOutput TakeOutput(TimeSpan now)
    {
        ReleaseHeld(now);
        ProposeOpenBatch();
        AskForReadIndex(now);
        var couldPersist = _persisting is null;
        if (_raft.HasReady)
            Collect(_raft.TakeReady(now), now);
        ForgetUnusedSnapshot(couldPersist);
        if (_mustAsk)
            Ask();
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
            Out.Apply = ready.CommittedEntries;
            Out.AwaitsApplication |= IsLeader || _readsWaitingForMore.Count > 0;
        }

        foreach (var read in ready.ReadStates)
            OnReadState(read, now);
        foreach (var requestId in ready.DroppedReads)
            OnReadDropped(requestId);
        foreach (var read in ready.LogReads)
            OnLogRead(read);
        foreach (var request in ready.SnapshotRequests)
        {
            Out.SnapshotRequests.Add(request);
            PassMergeOn(request.To);
        }
    }

    private void Persist(Ready ready)
    {
        Invariant.Check(
            _persisting is null,
            $"region {Region.Id}, peer {Self.Id}: Ready {ready.Number} asks for a write "
                + $"while the write of Ready {_persisting?.Number} is in flight");
        _persisting = ready;
        if (ready.Snapshot is not null)
            BeginInstall(ready);
        else
            Out.Persist = new Protocol.RaftAdvanced { HardState = ready.HardState, Entries = { ready.Entries } };
    }

    /// <summary>Notes that the write which <see cref="PeerOutput.Persist"/> asked for is durable, as event <paramref name="sequenceNr"/>.</summary>
    public void Persisted(long sequenceNr, TimeSpan now)
    {
        var ready = _persisting;
        Invariant.Check(
            ready is { Snapshot: null },
            $"region {Region.Id}, peer {Self.Id}: event {sequenceNr} was persisted, but no write is in flight");
        _segments.Append(ready.Entries, sequenceNr);
        Release(ready, sequenceNr, now);
    }

    private void Release(Ready ready, long sequenceNr, TimeSpan now)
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
            FailReplicaReads();
        _soft = soft;
        _mergeStoredBy.Clear();
        if (led && !leads)
            OnStepDown();
        if (leads && !led)
        {
            _ticksSinceStepDown = 0;
            Out.ReportToPd = true;
            Out.AwaitsApplication = true;
        }
    }

    private void Reply(RegionRequest request, Protocol.Errorpb.Error? error, object? result = null) =>
        Out.Replies.Add(new PeerReply(request, error, result));

    private Protocol.Errorpb.Error NotLeader() => RegionErrors.NotLeader(Region.Id, IsLeader ? null : Leader);

    /// <summary>
    /// Fails every request that still waits, because the peer stops: its store is closing, or the peer is being destroyed or replaced by a snapshot.
    /// </summary>
    public void FailAll(string why)
    {
        foreach (var request in TakeNeverProposed().Concat(TakeHeld()))
            Reply(request, RegionErrors.NotLeader(Region.Id, null));
        FailProposals(why);
    }
}
