using Google.Protobuf;
using TiKvActors.Protocol.Eraftpb;

namespace TiKvActors.Raft;

/// <summary>
/// One peer of one Raft group: pure state, driven by a shell. No clock, no thread, no disk: time comes in as ticks and as <c>now</c>.
/// <para>
/// <c>now</c> is a monotonic reading with any origin, the same for all calls on one node. It must be read <em>after</em> the input it comes
/// with has arrived (a message taken from the mailbox, a read request received): leases count on it.
/// </para>
/// <para>
/// Ticks never accumulate: after a pause the shell calls <see cref="Tick"/> once, not once for every interval missed. The shell may
/// hold back ticks in which nothing is due (<see cref="IdleTicks"/>), and make up for them later.
/// </para>
/// <para>Not thread-safe. Messages and entries that go in or come out are shared, and never changed by either side afterwards.</para>
/// </summary>
public sealed partial class RaftNode
{
    /// <summary>
    /// Marks the vote requests of a leader transfer, and those of the old leader after a failed one. Voters consider them even if they have heard the
    /// old leader a moment ago.
    /// </summary>
    private static readonly ByteString _campaignTransfer = ByteString.CopyFromUtf8("CampaignTransfer");

    private const int FirstCampaignTicks = 2;

    private readonly RaftConfig _config;
    private readonly Random _random;
    private readonly RaftLog _log;
    private GroupConfig _group;

    /// <summary>
    /// Until this time the peer neither grants a vote nor campaigns, because it may have forgotten what it promised before it was restarted.
    /// </summary>
    private readonly TimeSpan _silentUntil;

    private ulong _vote;

    /// <param name="initial">Everything that is durable; checked for consistency.</param>
    /// <param name="random">Draws the election timeouts. Seeded by the caller; used by this node alone.</param>
    /// <exception cref="ArgumentException">A setting is out of range.</exception>
    /// <exception cref="InvariantViolationException">The initial state contradicts itself.</exception>
    public RaftNode(RaftConfig config, RaftInitialState initial, Random random, TimeSpan now)
    {
        config.Validate();
        _config = config;
        _random = random;
        _log = new RaftLog(config.Name, initial);
        _group = GroupConfig.From(initial.ConfState);
        (Term, _vote) = (initial.HardState.Term, initial.HardState.Vote);
        (_durableTerm, _durableVote, _durableCommit) = (Term, _vote, CommittedIndex);
        Invariant.Check(
            _log.LastTerm <= Term,
            $"the last log entry has term {_log.LastTerm}, above the current term {Term} ({config.Name}): "
                + $"the hard state may be older than the log");
        _silentUntil = initial.NeverRan ? TimeSpan.MinValue : now + config.ElectionTimeout;
        _reported = SoftState;
        ResetElectionTimer();
        // A new group has no leader to wait for, and its peers start at about the same time. So its first voter campaigns early.
        if (initial.NeverRan && _group.Voters is [var first, ..] && first == Id)
            _electionTimeout = Math.Min(_electionTimeout, FirstCampaignTicks);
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

    /// <summary>The configuration as applied. A fresh copy.</summary>
    public ConfState ConfState => _group.ToConfState();

    /// <summary>The leader that this peer knows, and its own role and term.</summary>
    public SoftState SoftState => new(LeaderId, Role, Term);

    /// <summary>The state of each follower as the leader knows it; empty on any other peer.</summary>
    public IReadOnlyList<FollowerStatus> Followers => IsLeader
        ? [.. _progress.Values.Where(p => p.Id != Id).Select(p => new FollowerStatus(
            p.Id, !_group.IsVoter(p.Id), p.State, p.Match, p.Next, p.PendingSnapshot, p.SilentChecks))]
        : [];

    /// <summary>Term of the entry at <paramref name="index"/>, or null if it is compacted away or beyond the log.</summary>
    public ulong? TermAt(ulong index) => _log.TermAt(index);

    /// <summary>Advances the timers by one tick. The shell calls this when at least one tick interval has passed.</summary>
    public void Tick(TimeSpan now)
    {
        if (IsLeader)
            TickLeader(now);
        else
            TickElection(now);
    }

    /// <summary>
    /// Handles a message from another peer. Messages may be lost, repeated, reordered or late. The shell steps a <c>MsgSnapshot</c> once all of its
    /// data is staged here; <see cref="Ready.Snapshot"/> of the next Ready shows whether it is used.
    /// </summary>
    /// <exception cref="ArgumentException">The message is addressed to another peer.</exception>
    public void Step(Message message, TimeSpan now)
    {
        if (message.To != Id)
            throw new ArgumentException($"{_config.Name} received a message for peer {message.To}", nameof(message));
        if (_group.Ignored.Contains(message.From))
            return;
        if (IsPassedOn(message))
        {
            HandlePassedOn(message);
            return;
        }
        if (IsFromEmptyVoter(message))
        {
            PassOnTo(message.From);
            return;
        }
        if (!AdmitTerm(message, now))
            return;
        switch (message.MsgType)
        {
            case MessageType.MsgRequestVote or MessageType.MsgRequestPreVote:
                HandleVoteRequest(message);
                break;
            case MessageType.MsgRequestVoteResponse or MessageType.MsgRequestPreVoteResponse:
                HandleVoteResponse(message);
                break;
            case MessageType.MsgAppend or MessageType.MsgHeartbeat or MessageType.MsgSnapshot:
                HandleFromLeader(message, now);
                break;
            case MessageType.MsgReadIndexResp when message.From == LeaderId && !IsLeader:
                _log.CommitTo(message.Commit);
                break;
            case MessageType.MsgTimeoutNow when !IsLeader:
                HandleTimeoutNow(now);
                break;
            case MessageType.MsgAppendResponse or MessageType.MsgHeartbeatResponse when IsLeader:
                HandleFromFollower(message);
                break;
        }
    }

    /// <summary>
    /// Returns whether the message should be handled, judging by its term. If the message's term is higher, this peer enters that term first.
    /// </summary>
    private bool AdmitTerm(Message message, TimeSpan now)
    {
        if (IsVoteRequest(message) && ReasonToIgnore(message, now) is { } reason)
        {
            Report(RaftEventKind.VoteRefused, reason, message);
            if (_group.IsEmpty)
                SayEmpty(message);
            return false;
        }
        if (message.Term > Term)
        {
            if (!LeavesTermAlone(message))
                BecomeFollower(message.Term, IsFromLeader(message) ? message.From : 0, "another peer has a higher term", message);
            return true;
        }
        if (message.Term == Term)
            return true;
        Report(IsVoteRequest(message) ? RaftEventKind.VoteRefused : RaftEventKind.MessageIgnored, "the message is of an earlier term", message);
        // A deposed leader, or a candidate with an old term, learns the current term from the answer. Other senders need no answer.
        if (IsFromLeader(message))
            Send(new Message { MsgType = MessageType.MsgAppendResponse, To = message.From, Reject = true });
        else if (IsVoteRequest(message))
            Send(VoteResponse(message, granted: false));
        return false;
    }

    private void Report(RaftEventKind kind, string reason, Message? message = null, ulong peerId = 0) =>
        _config.OnEvent?.Invoke(new RaftEvent(kind, reason, SoftState, message?.From ?? peerId, message));

    /// <summary>Returns whether the receiver keeps its own term. A pre-vote only asks about a term that no peer has entered yet.</summary>
    private static bool LeavesTermAlone(Message message) =>
        message.MsgType == MessageType.MsgRequestPreVote || (message.MsgType == MessageType.MsgRequestPreVoteResponse && !message.Reject);

    private static bool IsVoteRequest(Message message) => message.MsgType is MessageType.MsgRequestVote or MessageType.MsgRequestPreVote;

    private static bool IsFromLeader(Message message) =>
        message.MsgType is MessageType.MsgAppend or MessageType.MsgHeartbeat or MessageType.MsgSnapshot;
}

/// <summary>The state of a follower or learner as its leader knows it.</summary>
/// <param name="MatchIndex">The last index known to be durable on the follower.</param>
/// <param name="PendingSnapshotIndex">The index of the snapshot that is on its way to the follower; 0 if there is none.</param>
/// <param name="SilentChecks">
/// The number of quorum checks since the follower was last heard from. There is one check in each election timeout.
/// </param>
public readonly record struct FollowerStatus(
    ulong Id, bool IsLearner, ReplicationState State, ulong MatchIndex, ulong NextIndex, ulong PendingSnapshotIndex, int SilentChecks)
{
    public bool RecentlyActive => SilentChecks == 0;
}

/// <summary>How a leader sends entries to one follower.</summary>
public enum ReplicationState
{
    /// <summary>One append at a time, to find where the logs agree.</summary>
    Probe,

    /// <summary>Pipelined appends.</summary>
    Replicate,

    /// <summary>No appends: the follower needs, or is getting, a snapshot.</summary>
    Snapshot,
}
