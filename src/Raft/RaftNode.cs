using Google.Protobuf;
using TiKvActors.Protocol.Eraftpb;

namespace TiKvActors.Raft;

/// <summary>
/// One peer of one Raft group: pure state, driven by a shell. No clock, no thread, no disk: time comes in as ticks and
/// as <c>now</c>. Follows the Raft paper (Ongaro and Ousterhout, 2014) and Ongaro's thesis (2014). Compare etcd/raft's
/// raft.go.
/// <para>
/// <c>now</c> is a monotonic reading with any origin, the same for all calls on one node. It must be read
/// <em>after</em> the input it comes with has arrived (a message taken from the mailbox, a read request received):
/// leases count on it.
/// </para>
/// <para>
/// Ticks never accumulate: after a pause the shell calls <see cref="Tick"/> once, not once for every interval missed.
/// The shell may skip ticks in which nothing is due (<see cref="IdleTicks"/>), and account for them later.
/// </para>
/// <para>
/// This file has the inputs (<see cref="Tick"/>, <see cref="Step"/>) and the output (<see cref="TakeReady"/>). Read
/// RaftNode.Leadership.cs next, and then RaftNode.Replication.cs.
/// </para>
/// <para>
/// Not thread-safe. Messages and entries that go in or come out are shared, and never changed by either side
/// afterwards.
/// </para>
/// </summary>
internal sealed partial class RaftNode
{
    /// <summary>
    /// Marks the vote requests of a leader transfer, and those of the old leader after a failed one. Voters consider
    /// them in spite of their promise to the old leader.
    /// </summary>
    private static readonly ByteString _campaignTransfer = ByteString.CopyFromUtf8("CampaignTransfer");

    private const int FirstCampaignTicks = 2;

    private readonly RaftConfig _config;
    private readonly IPeerLiveness _liveness;
    private readonly Random _random;
    private readonly RaftLog _log;
    private MembershipConfig _group;

    /// <summary>
    /// Until this time the peer neither grants a vote nor campaigns, because it may have forgotten what it promised
    /// before it was restarted. Leader transfers are exempt.
    /// </summary>
    private readonly TimeSpan _silentUntil;

    private ulong _vote;

    /// <summary>Messages not yet given to the shell, some of them waiting for a write.</summary>
    private readonly List<Message> _outbox = [];

    private ulong _readyNumber;

    /// <summary>The Ready whose write is in flight.</summary>
    private Ready? _writing;

    private ulong _durableTerm;
    private ulong _durableVote;
    private ulong _durableCommit;
    private SoftState _reported;

    /// <summary>The sizes of the entries that are handed out and not applied yet, by last index.</summary>
    private readonly Queue<(ulong LastIndex, long Bytes)> _applying = new();

    private long _applyingBytes;

    /// <summary>The journal read in progress for entries to apply, and its response.</summary>
    private LogReadRequest? _applyRead;
    private IReadOnlyList<Entry> _readToApply = [];

    /// <param name="initial">Everything that is durable; checked for consistency.</param>
    /// <param name="random">Draws the election timeouts. Seeded by the caller; used by this node alone.</param>
    /// <exception cref="ArgumentException">A setting is out of range.</exception>
    /// <exception cref="InvariantViolationException">The initial state contradicts itself.</exception>
    public RaftNode(RaftConfig config, RaftInitialState initial, IPeerLiveness liveness, Random random, TimeSpan now)
    {
        config.Validate();
        _config = config;
        _liveness = liveness;
        _random = random;
        _log = new RaftLog(config.Name, initial);
        _group = MembershipConfig.From(initial.ConfState);
        Term = initial.HardState.Term;
        _vote = initial.HardState.Vote;
        _durableTerm = Term;
        _durableVote = _vote;
        _durableCommit = CommittedIndex;
        Invariant.Check(
            _log.LastTerm <= Term,
            $"the last log entry has term {_log.LastTerm}, above the current term {Term} ({config.Name}): "
                + $"the hard state may be older than the log"
        );
        _silentUntil = initial.NeverRan ? TimeSpan.MinValue : now + config.ElectionTimeout;
        if (!initial.NeverRan && config.FormerSupportUntil > _silentUntil)
            _silentUntil = config.FormerSupportUntil;
        _reported = SoftState;
        ResetElectionTimer();
        // A new group has no leader to wait for, and its peers start at about the same time. So its first voter
        // campaigns early.
        if (initial.NeverRan && _group.Voters is [var first, ..] && first == Id)
            _electionTimeout = Math.Min(_electionTimeout, FirstCampaignTicks);
        if (initial.HeadStartTicks > 0)
            YieldToLastLeader(initial.HeadStartTicks);
    }

    public ulong Id => _config.Id;

    public ulong Term { get; private set; }

    /// <summary>0 while there is no known leader.</summary>
    public ulong LeaderId { get; private set; }

    public RaftRole Role { get; private set; }

    public bool IsLeader => Role == RaftRole.Leader;

    /// <summary>Invariant: Applied &lt;= Committed &lt;= LastIndex.</summary>
    public ulong CommittedIndex => _log.Committed;

    public ulong AppliedIndex => _log.Applied;

    public ulong LastIndex => _log.LastIndex;

    /// <summary>Index of the last entry known to be durable here; 0 while a snapshot is being installed.</summary>
    public ulong DurableIndex => _log.DurableIndex;

    /// <summary>Index of the last entry that compaction or a snapshot removed.</summary>
    public ulong TruncatedIndex => _log.TruncatedIndex;

    /// <summary>
    /// The size of the entries in memory that wait to be written or applied. It falls to 0 without any message.
    /// </summary>
    public long BacklogBytes => _log.BacklogBytes + _applyingBytes;

    /// <summary>The configuration as applied. A fresh copy.</summary>
    public ConfState ConfState => _group.ToConfState();

    public bool IsJoint => _group.IsJoint;

    /// <summary>The leader that this peer knows, and its own role and term.</summary>
    public SoftState SoftState => new(LeaderId, Role, Term);

    /// <summary>The state of each follower as the leader knows it; empty on any other peer.</summary>
    public IReadOnlyList<FollowerStatus> Followers =>
        IsLeader
            ?
            [
                .. _progress
                    .Values.Where(p => p.Id != Id)
                    .Select(p => new FollowerStatus(
                        p.Id,
                        !_group.IsVoter(p.Id),
                        p.State,
                        p.Match,
                        p.Next,
                        Math.Max(p.PendingSnapshot, IsReachable(p) ? p.DeliveredSnapshot : 0),
                        SilenceOf(p),
                        p.AckedRound
                    )),
            ]
            : [];

    /// <summary>
    /// The number of entries that the slowest follower lacks, among those that have answered this leader.
    /// </summary>
    public ulong LogLag
    {
        get
        {
            var lag = 0ul;
            for (var i = 0; i < _progress.Count; i++)
            {
                if (_progress.GetValueAtIndex(i) is { Match: > 0 } peer)
                    lag = Math.Max(lag, LastIndex - peer.Match);
            }

            return lag;
        }
    }

    /// <summary>Returns whether this peer leads, and the follower lacks data or its store is unresponsive.</summary>
    public bool IsPending(ulong id) =>
        id != Id
        && _progress.TryGetValue(id, out var peer)
        && (peer.State != ReplicationState.Replicate || !IsReachable(peer));

    /// <summary>
    /// Term of the entry at <paramref name="index"/>, or null if it is compacted away or beyond the log.
    /// </summary>
    public ulong? TermAt(ulong index) => _log.TermAt(index);

    /// <summary>
    /// Advances the timers by one tick. The shell calls this when at least one tick interval has passed.
    /// </summary>
    public void Tick(TimeSpan now)
    {
        if (IsLeader)
            TickLeader();
        else
            TickElection(now);
    }

    /// <summary>
    /// Handles a message from another peer. Messages may be lost, repeated, reordered or late. The shell steps a
    /// <c>MsgSnapshot</c> once all its data is staged here; <see cref="Ready.Snapshot"/> of the next Ready shows
    /// whether it is used.
    /// </summary>
    /// <exception cref="ArgumentException">The message is addressed to another peer.</exception>
    public void Step(Message message, TimeSpan now)
    {
        if (message.To != Id)
            throw new ArgumentException($"{_config.Name} received a message for peer {message.To}", nameof(message));
        if (_group.Ignored.Contains(message.From))
            return;
        if (IsPeerSnapshot(message))
        {
            HandlePeerSnapshot(message);
            return;
        }
        if (IsFromEmptyVoter(message))
        {
            RequestPeerSnapshot(message.From);
            return;
        }
        if (!AdmitTerm(message, now))
            return;
        switch (message.MsgType)
        {
            case MessageType.MsgRequestVote or MessageType.MsgRequestPreVote:
                HandleVoteRequest(message, now);
                break;
            case MessageType.MsgRequestVoteResponse or MessageType.MsgRequestPreVoteResponse:
                HandleVoteResponse(message);
                break;
            case MessageType.MsgAppend or MessageType.MsgHeartbeat or MessageType.MsgSnapshot:
                HandleFromLeader(message);
                break;
            case MessageType.MsgReadIndexResp when message.From == LeaderId && !IsLeader:
                _log.CommitTo(message.Commit);
                break;
            case MessageType.MsgTimeoutNow when !IsLeader:
                HandleTimeoutNow();
                break;
            case MessageType.MsgAppendResponse or MessageType.MsgHeartbeatResponse when IsLeader:
                HandleFromFollower(message);
                break;
        }
    }

    /// <summary>
    /// Returns whether the message should be handled, judging by its term. If the message's term is higher,
    /// this peer enters that term first.
    /// </summary>
    private bool AdmitTerm(Message message, TimeSpan now)
    {
        if (IsVoteRequest(message) && ReasonToIgnore(message, now) is { } reason)
        {
            Report(RaftDebugEventKind.VoteRefused, reason, message);
            if (_group.IsEmpty)
                ReplyNoData(message);
            return false;
        }
        if (message.Term > Term)
        {
            if (!KeepsReceiversTerm(message))
                BecomeFollower(
                    message.Term,
                    IsFromLeader(message) ? message.From : 0,
                    "another peer has a higher term",
                    message
                );
            return true;
        }
        if (message.Term == Term)
            return true;
        Report(
            IsVoteRequest(message) ? RaftDebugEventKind.VoteRefused : RaftDebugEventKind.MessageIgnored,
            "the message is from an earlier term",
            message
        );
        // A deposed leader, or a candidate with an old term, learns the current term from the response. Other senders
        // need no response.
        if (IsFromLeader(message))
            Send(
                new Message
                {
                    MsgType = MessageType.MsgAppendResponse,
                    To = message.From,
                    Reject = true,
                }
            );
        else if (IsVoteRequest(message))
            Send(VoteResponse(message, granted: false));
        return false;
    }

    private void Report(RaftDebugEventKind kind, string reason, Message? message = null, ulong peerId = 0) =>
        _config.OnEvent?.Invoke(new RaftDebugEvent(kind, reason, SoftState, message?.From ?? peerId, message));

    /// <summary>
    /// Returns whether the receiver keeps its own term. A pre-vote only asks about a term that no peer has entered yet.
    /// </summary>
    private static bool KeepsReceiversTerm(Message message) =>
        message.MsgType == MessageType.MsgRequestPreVote
        || (message.MsgType == MessageType.MsgRequestPreVoteResponse && !message.Reject);

    private static bool IsVoteRequest(Message message) =>
        message.MsgType is MessageType.MsgRequestVote or MessageType.MsgRequestPreVote;

    private static bool IsFromLeader(Message message) =>
        message.MsgType is MessageType.MsgAppend or MessageType.MsgHeartbeat or MessageType.MsgSnapshot;

    // ---- Ready

    // The shell takes a Ready, executes it and reports back. At most one write is in flight; everything that comes
    // meanwhile is in the next one.

    public bool HasReady =>
        (_writing is null && NeedsWrite)
        || HasSendableMessage
        || _readStates.Count > 0
        || _droppedReads.Count > 0
        || _logReads.Count > 0
        || _snapshotRequests.Count > 0
        || _reported != SoftState
        || CanHandOut
        || (IsLeader && ((_newReads.Count > 0 && HasCommittedInTerm) || HasAppendToSend));

    private bool HasSendableMessage
    {
        get
        {
            foreach (var message in _outbox)
            {
                if (!DependsOnWrite(message))
                    return true;
            }
            return false;
        }
    }

    private bool NeedsWrite =>
        PublicCommit < CommittedIndex || Term != _durableTerm || _vote != _durableVote || _log.HasUnwritten;

    /// <summary>
    /// The commit index that this peer may tell to others and apply. It stops before a configuration change whose
    /// commit is not durable here yet. Otherwise a removed voter could be destroyed while the remaining peers, having
    /// forgotten the commit in a crash, still need its vote.
    /// </summary>
    private ulong PublicCommit
    {
        get
        {
            var change = _log.FirstConfChange(_durableCommit, CommittedIndex);
            return change != 0 ? change - 1 : CommittedIndex;
        }
    }

    /// <summary>Last index that may be applied now.</summary>
    private ulong ApplicableIndex => Math.Min(PublicCommit, DurableIndex);

    /// <summary>
    /// Returns everything that has accumulated. May be called while a write is in flight; the Ready then asks for no
    /// other write.
    /// </summary>
    public Ready TakeReady()
    {
        if (IsLeader)
        {
            StartReadRound();
            SendAppends();
        }
        var committed = HandOut();
        var write = _writing is null && NeedsWrite;
        IReadOnlyList<Entry> entries = write ? _log.BeginWrite() : Array.Empty<Entry>();
        // If there is no write to wait for, the messages that still wait are about a log or a vote that no longer
        // exists.
        if (_writing is null && !write)
            _outbox.RemoveAll(DependsOnWrite);
        var ready = new Ready
        {
            Number = ++_readyNumber,
            Messages = TakeMessages(m => !DependsOnWrite(m)),
            HardState = write
                ? new HardState
                {
                    Term = Term,
                    Vote = _vote,
                    Commit = Math.Min(CommittedIndex, _log.WritingIndex),
                }
                : null,
            Entries = entries,
            Snapshot = write ? _log.PendingSnapshot : null,
            MessagesAfterPersist = write ? TakeMessages(IsCoveredByWrite) : [],
            CommittedEntries = committed,
            ReadStates = Take(_readStates),
            DroppedReads = Take(_droppedReads),
            LogReads = Take(_logReads),
            SnapshotRequests = Take(_snapshotRequests),
            SoftState = _reported == SoftState ? null : SoftState,
        };
        _reported = SoftState;
        if (write)
            _writing = ready;
        return ready;
    }

    /// <summary>
    /// Records that everything that <paramref name="ready"/> asked to persist is durable. If that includes a snapshot,
    /// it is installed and counts as applied.
    /// </summary>
    public void Advance(Ready ready)
    {
        Invariant.Check(
            ReferenceEquals(ready, _writing),
            $"Ready {ready.Number} was reported as written, "
                + $"but the write in flight is that of Ready {_writing?.Number} ({_config.Name})"
        );
        _writing = null;
        _durableTerm = ready.HardState!.Term;
        _durableVote = ready.HardState.Vote;
        _durableCommit = ready.HardState.Commit;
        _log.EndWrite(ready.Snapshot is not null);
        if (ready.Snapshot is not null)
            ForgetApplying(AppliedIndex);
        if (IsLeader)
            TryCommit();
        Evict();
    }

    /// <summary>Records that the state machine has applied every entry up to <paramref name="index"/>.</summary>
    public void AdvanceApplied(ulong index)
    {
        _log.ApplyTo(index);
        ForgetApplying(index);
        ForgetProposalsUpTo(index);
        LeaveJointIfDue();
        Evict();
    }

    // ---- messages

    private void Send(Message message)
    {
        message.From = Id;
        // Pre-votes carry the term they ask about.
        if (message.Term == 0)
            message.Term = Term;
        _outbox.Add(message);
    }

    /// <summary>
    /// Returns whether <paramref name="message"/> says something that a crash could make untrue: a term, a vote or a
    /// log position that is not durable.
    /// </summary>
    private bool DependsOnWrite(Message message)
    {
        if (KeepsReceiversTerm(message))
            return false;
        if (message.Term > _durableTerm)
            return true;
        return message.MsgType switch
        {
            MessageType.MsgRequestVote => _durableVote != Id,
            MessageType.MsgRequestVoteResponse => !message.Reject && _durableVote != message.To,
            MessageType.MsgAppendResponse => !message.Reject && message.Index > DurableIndex,
            _ => false,
        };
    }

    /// <summary>
    /// Returns whether <paramref name="message"/> may be sent after the write that begins now. A snapshot is written
    /// alone: entries that came after it wait for the next write, and so do their acknowledgements.
    /// </summary>
    private bool IsCoveredByWrite(Message message) =>
        message.MsgType != MessageType.MsgAppendResponse || message.Reject || message.Index <= _log.WritingIndex;

    private Message[] TakeMessages(Predicate<Message> which)
    {
        if (!_outbox.Exists(which))
            return [];
        Message[] taken = [.. _outbox.FindAll(which)];
        _outbox.RemoveAll(which);
        return taken;
    }

    private static T[] Take<T>(List<T> list)
    {
        if (list.Count == 0)
            return [];
        T[] taken = [.. list];
        list.Clear();
        return taken;
    }

    // ---- committed entries

    private bool CanHandOut =>
        _log.HandedOut < ApplicableIndex
        && (_applying.Count == 0 || _applyingBytes < _config.MaxApplyingBytes)
        && (_log.HandedOut + 1 >= _log.FirstCachedIndex || _applyRead is null || _readToApply.Count > 0);

    private IReadOnlyList<Entry> HandOut()
    {
        if (!CanHandOut)
            return [];
        var first = _log.HandedOut + 1;
        var budget = _config.MaxApplyingBytes - _applyingBytes;
        if (_readToApply.Count == 0 && first < _log.FirstCachedIndex)
        {
            _applyRead = new LogReadRequest(Id, first, Math.Min(ApplicableIndex, _log.FirstCachedIndex - 1), budget);
            _logReads.Add(_applyRead.Value);
            return [];
        }
        var entries = _readToApply.Count > 0 ? _readToApply : _log.Slice(first, ApplicableIndex, budget);
        _readToApply = [];
        _log.HandOutTo(entries[^1].Index);
        var bytes = entries.Sum(EntryCache.SizeOf);
        _applying.Enqueue((entries[^1].Index, bytes));
        _applyingBytes += bytes;
        return entries;
    }

    private void ProvideEntriesToApply(LogReadRequest read, IReadOnlyList<Entry> entries)
    {
        if (_applyRead != read)
            return;
        _applyRead = null;
        // A snapshot has overtaken the read.
        if (read.FirstIndex != _log.HandedOut + 1)
            return;
        for (var i = 0; i < entries.Count; i++)
        {
            Invariant.Check(
                entries[i].Index == read.FirstIndex + (ulong)i
                    && entries[i].Index <= ApplicableIndex
                    && _log.Matches(entries[i].Index, entries[i].Term),
                $"the journal returned entry {entries[i].Index} of term {entries[i].Term}, but the log has entry "
                    + $"{read.FirstIndex + (ulong)i} of term {_log.TermAt(read.FirstIndex + (ulong)i)} there "
                    + $"({_config.Name})"
            );
        }
        _readToApply = entries;
    }

    private void DropReadToApply()
    {
        _applyRead = null;
        _readToApply = [];
    }

    private void ForgetApplying(ulong index)
    {
        while (_applying.TryPeek(out var oldest) && oldest.LastIndex <= index)
            _applyingBytes -= _applying.Dequeue().Bytes;
    }

    private long CachedBytesForFollowers =>
        Math.Min(_config.MaxCachedLogBytes, _config.EntryCacheBudget?.Bytes ?? long.MaxValue);

    private void Evict()
    {
        var forFollowers = CachedBytesForFollowers;
        _log.Evict(LastIndexOfAllFollowers(), forFollowers, forFollowers + _config.MaxPendingBytes);
    }

    /// <summary>
    /// Returns the last index that all followers of this peer are known to have. Only a leader has followers.
    /// </summary>
    public ulong LastIndexOfAllFollowers()
    {
        var index = LastIndex;
        for (var i = 0; i < _progress.Count; i++)
        {
            var peer = _progress.GetValueAtIndex(i);
            if (peer.Id != Id)
                index = Math.Min(index, peer.Match);
        }
        return index;
    }
}

/// <summary>The state of a follower or learner as its leader knows it.</summary>
/// <param name="MatchIndex">The last index known to be durable on the follower.</param>
/// <param name="PendingSnapshotIndex">
/// The index of the snapshot that the follower is receiving or installing; 0 if none.
/// </param>
/// <param name="SilentChecks">
/// The number of quorum checks that the follower has missed; at least 3 if its store is unresponsive. There is one
/// check in each election timeout.
/// </param>
/// <param name="AckedRound">The last <see cref="RaftNode.StartRound"/> to which the follower has responded.</param>
internal readonly record struct FollowerStatus(
    ulong Id,
    bool IsLearner,
    ReplicationState State,
    ulong MatchIndex,
    ulong NextIndex,
    ulong PendingSnapshotIndex,
    int SilentChecks,
    ulong AckedRound
)
{
    public bool RecentlyActive => SilentChecks == 0;
}

/// <summary>How a leader sends entries to one follower.</summary>
internal enum ReplicationState
{
    /// <summary>One append at a time, to find where the logs agree.</summary>
    Probe,

    /// <summary>Pipelined appends.</summary>
    Replicate,

    /// <summary>No appends: the follower needs, or is getting, a snapshot.</summary>
    Snapshot,

    /// <summary>Neither appends nor snapshots: see <see cref="RaftNode.Suspend"/>.</summary>
    Suspended,
}
