using Google.Protobuf;
using TiKvActors.Protocol.Eraftpb;

namespace TiKvActors.Raft;

// What is in the log: proposals, their replication and commit, snapshots, and changes of the membership.
internal sealed partial class RaftNode
{
    /// <summary>A probe may be rejected, or repeated while it waits in a link, so a larger one is empty.</summary>
    private const int MaxProbeBytes = 4 << 10;

    /// <summary>Marks a snapshot from a peer that does not lead.</summary>
    private static readonly ByteString _peerSnapshot = ByteString.CopyFromUtf8("PassedOn");

    /// <summary>Marks the response of a voter that does not vote because it has no data.</summary>
    private static readonly ByteString _noData = ByteString.CopyFromUtf8("NoData");

    /// <summary>This leader's own proposals that are not applied yet.</summary>
    private readonly Queue<(ulong Index, long Bytes)> _pendingProposals = new();

    private long _pendingProposalBytes;

    private readonly List<LogReadRequest> _logReads = [];

    /// <summary>
    /// The followers are told immediately when entries up to this index are committed. They hear of later commits with
    /// the next append or follow-up, because a message for every commit would be half of all messages.
    /// </summary>
    private ulong _announceUpTo;

    /// <summary>No entry up to this index is deferred.</summary>
    private ulong _releasedUpTo;

    /// <summary>The size of the entries after <see cref="_releasedUpTo"/>.</summary>
    private long _deferredBytes;

    private readonly List<SnapshotRequest> _snapshotRequests = [];

    /// <summary>
    /// The voters without data that this peer sends a snapshot of its applied state, although it does not lead. Empty
    /// on a leader.
    /// </summary>
    private readonly HashSet<ulong> _peerSnapshotsTo = [];

    // ---- proposals

    // A proposal is accepted immediately or refused with a reason, never queued.

    /// <param name="data">The command.</param>
    /// <param name="requiredTerm">
    /// If not 0, the term in which the command was prepared. The proposal is refused in any other term.
    /// </param>
    /// <param name="context">Travels with the entry.</param>
    /// <param name="announceCommit">
    /// True to tell the followers immediately when the entry is committed; false to tell them with the next append or
    /// follow-up.
    /// </param>
    public ProposeResult Propose(
        ByteString data,
        ulong requiredTerm = 0,
        ByteString? context = null,
        bool announceCommit = true
    ) => Propose(new Entry { Data = data, Context = context ?? ByteString.Empty }, requiredTerm, announceCommit);

    /// <summary>
    /// Proposes a configuration change. Only one may be in progress. A change without content leaves the joint
    /// configuration. The change takes effect when it is applied, with <see cref="ApplyConfChange"/>. Several changes,
    /// or a transition other than <c>Auto</c>, go through a joint configuration. It is left automatically unless the
    /// transition is <c>Explicit</c>.
    /// </summary>
    /// <param name="context">The command that asked for it; travels with the entry.</param>
    public ProposeResult ProposeConfChange(ConfChangeV2 change, ulong requiredTerm = 0, ByteString? context = null)
    {
        var refusal = CheckConfChange(change);
        if (refusal != Refusal.None)
            return ProposeResult.Refused(refusal);
        return Propose(
            new Entry
            {
                EntryType = EntryType.EntryConfChangeV2,
                Data = change.ToByteString(),
                Context = context ?? ByteString.Empty,
            },
            requiredTerm
        );
    }

    private ProposeResult Propose(Entry entry, ulong requiredTerm, bool announceCommit = true)
    {
        var refusal = CheckProposal(entry, requiredTerm);
        if (refusal != Refusal.None)
            return ProposeResult.Refused(refusal);
        AppendAsLeader(entry, announceCommit);
        _pendingProposals.Enqueue((entry.Index, EntryCache.SizeOf(entry)));
        _pendingProposalBytes += EntryCache.SizeOf(entry);
        return new ProposeResult(Refusal.None, entry.Index, entry.Term);
    }

    private Refusal CheckProposal(Entry entry, ulong requiredTerm)
    {
        if (!IsLeader)
            return LeaderId == 0 ? Refusal.NoLeader : Refusal.NotLeader;
        if (requiredTerm != 0 && requiredTerm != Term)
            return Refusal.StaleTerm;
        if (_transferee != 0)
            return Refusal.Transferring;
        if (entry.Data.Length + entry.Context.Length > _config.MaxEntryBytes)
            return Refusal.EntryTooLarge;
        // If nothing else is pending, an entry is accepted however small the limit is.
        var isFull =
            _pendingProposals.Count > 0 && _pendingProposalBytes + EntryCache.SizeOf(entry) > _config.MaxPendingBytes;
        return isFull ? Refusal.TooMuchInFlight : Refusal.None;
    }

    private Refusal CheckConfChange(ConfChangeV2 change)
    {
        if (!IsLeader)
            return Refusal.None;
        if (_log.HasConfChange(AppliedIndex, LastIndex))
            return Refusal.ConfChangePending;
        if (_group.IsJoint && change.Changes.Count > 0)
            return Refusal.ConfChangePending;
        return _group.With(change, out _) is null ? Refusal.ConfChangeInvalid : Refusal.None;
    }

    private void ForgetProposalsUpTo(ulong index)
    {
        while (_pendingProposals.TryPeek(out var oldest) && oldest.Index <= index)
            _pendingProposalBytes -= _pendingProposals.Dequeue().Bytes;
    }

    // ---- log replication

    // Paper 5.3, with pipelining, flow control and fast backtracking.

    /// <summary>Null if only the window of each follower limits what it is sent.</summary>
    public IFollowerLinks? Links { get; set; }

    /// <summary>
    /// Takes the entries that <see cref="Ready.LogReads"/> asked for. The list is empty if they are not available, for
    /// example because they were compacted meanwhile. They are requested again if they are still needed.
    /// </summary>
    public void ProvideEntries(LogReadRequest read, IReadOnlyList<Entry> entries)
    {
        if (read.For == Id)
        {
            ProvideEntriesToApply(read, entries);
            return;
        }
        if (!_progress.TryGetValue(read.For, out var peer) || peer.PendingRead != read)
            return;
        peer.PendingRead = null;
        if (entries.Count == 0)
            peer.ReadFailed();
        else
            SendOldEntries(peer, read.FirstIndex, entries);
    }

    // ---- leader: sending

    private void AppendAsLeader(Entry entry, bool announceCommit = true)
    {
        if (IsIdleLeader)
            RestartTimers();
        entry.Term = Term;
        entry.Index = LastIndex + 1;
        _log.Append(entry);
        if (announceCommit)
            _announceUpTo = entry.Index;
        _deferredBytes += EntryCache.SizeOf(entry);

        if (
            _deferredBytes > Math.Min(_config.MaxDeferredBytes, CachedBytesForFollowers)
            || AnyFollower(static (node, peer) => !peer.IsSpare && !node.IsReachable(peer))
        )
            ReleaseDeferred();
    }

    private void SendAppends()
    {
        for (var i = 0; i < _progress.Count; i++)
            SendAppends(_progress.GetValueAtIndex(i));
    }

    private bool HasAppendToSend => AnyFollower(static (node, peer) => node.NextStep(peer) != SendStep.Nothing);

    private enum SendStep
    {
        Nothing,
        EmptyAppend,
        Append,
        ReadJournal,
        RequestSnapshot,
    }

    /// <summary>Returns what <paramref name="peer"/> needs now and may be sent.</summary>
    private SendStep NextStep(Progress peer)
    {
        if (peer.Id == Id || peer.State is ReplicationState.Snapshot or ReplicationState.Suspended)
            return SendStep.Nothing;
        var hasUpdate =
            (peer.Next <= LastIndex && !HasDeferred(peer))
            || peer.State == ReplicationState.Probe
            || peer.SentCommit < Math.Min(PublicCommit, _announceUpTo);
        var idle = peer.IsPaused || !hasUpdate;
        if (idle && !peer.NeedsEmptyAppend)
            return SendStep.Nothing;
        // A peer that does not respond would not receive a snapshot either. When it responds to a heartbeat, this is
        // checked again.
        if (peer.Next <= TruncatedIndex)
            return SilenceOf(peer) == 0 ? SendStep.RequestSnapshot : SendStep.Nothing;
        if (idle)
            return SendStep.EmptyAppend;
        if (peer.State == ReplicationState.Probe)
            return peer.Next >= _log.FirstCachedIndex ? SendStep.Append : SendStep.EmptyAppend;
        if (IsLinkFull(peer))
            return peer is { NeedsEmptyAppend: true, InflightBytes: > 0 } ? SendStep.EmptyAppend : SendStep.Nothing;
        if (peer.Next >= _log.FirstCachedIndex)
            return SendStep.Append;
        return peer.CanRead ? SendStep.ReadJournal : SendStep.Nothing;
    }

    /// <summary>Returns whether the follower's link has no room for its next entry.</summary>
    private bool IsLinkFull(Progress peer)
    {
        if (peer.Next > LastIndex)
            return false;
        if (peer.Next < _log.FirstCachedIndex)
            return Links?.AdmitsCatchUp(peer.Id) == false;
        var room = RoomInLink(peer);
        return room < int.MaxValue && room < EntryCache.SizeOf(_log.Slice(peer.Next, peer.Next, room)[0]);
    }

    /// <summary>Returns whether a follower would be sent a new entry soon, rather than old ones or nothing.</summary>
    public bool GetsNewEntries(ulong id) =>
        _progress.GetValueOrDefault(id) is { State: ReplicationState.Probe or ReplicationState.Replicate } peer
        && peer.Next >= _log.FirstCachedIndex;

    private long RoomInLink(Progress peer) => (Links?.InflightLimit(peer.Id) ?? long.MaxValue) - peer.InflightBytes;

    /// <summary>Sends <paramref name="peer"/> everything that its window allows.</summary>
    /// <returns>True if that included an append.</returns>
    private bool SendAppends(Progress peer)
    {
        var hasSent = false;
        for (var step = NextStep(peer); step != SendStep.Nothing; step = NextStep(peer))
        {
            hasSent |= step is SendStep.Append or SendStep.EmptyAppend;
            if (step == SendStep.Append)
                SendAppend(peer, _log.Slice(peer.Next, LastIndex, Math.Min(_config.MaxMessageBytes, RoomInLink(peer))));
            else if (step == SendStep.EmptyAppend)
                SendAppend(peer, []);
            else if (step == SendStep.ReadJournal)
                RequestOldEntries(peer);
            else
                RequestSnapshot(peer);
        }
        return hasSent;
    }

    private void SendAppend(Progress peer, List<Entry> entries)
    {
        if (peer.State == ReplicationState.Probe && entries.Sum(EntryCache.SizeOf) > MaxProbeBytes)
            entries = [];
        var previous = peer.Next - 1;
        Send(
            new Message
            {
                MsgType = MessageType.MsgAppend,
                To = peer.Id,
                Index = previous,
                LogTerm = _log.TermAt(previous)!.Value,
                Commit = PublicCommit,
                Entries = { entries },
            }
        );
        peer.SentCommit = PublicCommit;
        peer.Sent(previous + (ulong)entries.Count, entries.Sum(EntryCache.SizeOf));
    }

    private void RequestOldEntries(Progress peer)
    {
        var read = new LogReadRequest(peer.Id, peer.Next, _log.FirstCachedIndex - 1, 4L * _config.MaxMessageBytes);
        peer.PendingRead = read;
        _logReads.Add(read);
    }

    /// <summary>
    /// Sends entries that were read from the journal, as far as the follower still needs them and this log still
    /// contains them.
    /// </summary>
    private void SendOldEntries(Progress peer, ulong first, IReadOnlyList<Entry> entries)
    {
        for (
            var next = 0;
            next < entries.Count && !peer.IsPaused && peer.Next == first + (ulong)next && peer.Next > TruncatedIndex;

        )
        {
            var message = new List<Entry>();
            for (long bytes = 0; next < entries.Count; next++)
            {
                var entry = entries[next];
                bytes += EntryCache.SizeOf(entry);
                if (message.Count > 0 && bytes > _config.MaxMessageBytes)
                    break;
                if (entry.Index != first + (ulong)next || !_log.Matches(entry.Index, entry.Term))
                    return;
                message.Add(entry);
            }
            SendAppend(peer, message);
        }
    }

    // ---- leader: suspended followers

    public bool IsSuspended(ulong id) => _progress.GetValueOrDefault(id)?.State == ReplicationState.Suspended;

    /// <summary>
    /// Stops sending entries to a follower, unless it is getting a snapshot. That is as safe as losing the messages.
    /// The follower still votes and supports the lease, and the group can become idle without it.
    /// </summary>
    public void Suspend(ulong id)
    {
        if (_progress[id].State is ReplicationState.Snapshot or ReplicationState.Suspended)
            return;
        _progress[id].BecomeSuspended();
        ForgetSpares();
    }

    /// <summary>Ends the suspension of a follower, if any.</summary>
    public void Resume(ulong id)
    {
        if (IsSuspended(id))
            _progress[id].BecomeProbe(_progress[id].Next);
    }

    // ---- leader: deferred appends
    // A commit needs only a majority. The spare followers get new entries later, many in one message and one write.
    // Safety doesn't depend on this, because the network may delay any message. Progress does: an entry that is not
    // committed at a tick goes to all followers, and the first to answer are no longer spare.

    /// <summary>
    /// The first entry that is held back from a follower; 0 if none. Invariant: after a tick, entries are held back
    /// only if the whole log is committed, and none for more than <see cref="RaftConfig.LazyFollowUpTicks"/>.
    /// </summary>
    public ulong FirstDeferredIndex => _progress.Values.Where(HasDeferred).Select(p => p.Next).DefaultIfEmpty().Min();

    /// <summary>Returns whether entries are held back from the follower.</summary>
    private bool HasDeferred(Progress peer) =>
        peer is { IsSpare: true, NeedsEmptyAppend: false, State: ReplicationState.Replicate }
        && _transferee == 0
        && peer.Next <= LastIndex
        && peer.Next > Math.Max(_releasedUpTo, _announceUpTo);

    private bool MayDeferUncommitted => LastIndex > Math.Max(CommittedIndex, _releasedUpTo);

    private void ReleaseDeferred()
    {
        _releasedUpTo = LastIndex;
        _deferredBytes = 0;
    }

    private void ForgetSpares()
    {
        foreach (var peer in _progress.Values)
            peer.IsSpare = false;
    }

    // ---- leader: answers

    private void HandleFromFollower(Message message)
    {
        if (!_progress.TryGetValue(message.From, out var peer) || peer.Id == Id)
            return;
        peer.SilentChecks = 0;
        if (message.PromisedEpoch != 0)
            peer.PromisedEpoch = message.PromisedEpoch;
        if (message.MsgType == MessageType.MsgHeartbeatResponse)
            HandleHeartbeatResponse(peer, message);
        else if (message.Reject)
            HandleRejection(peer, message);
        else
            HandleAcknowledgement(peer, message.Index);
    }

    private void HandleHeartbeatResponse(Progress peer, Message message)
    {
        // See AskForHeartbeat.
        if (message.Reject)
        {
            SendHeartbeat(peer);
            return;
        }

        NoteRound(peer, message);
        peer.HeartbeatAnswered(LastIndex);
        SendTimeoutNowIfCaughtUp(peer);
    }

    /// <summary>
    /// Handles a rejected append. The follower's hint is its last index whose term is not above the leader's term at
    /// the rejected index. The leader goes back to its own last index whose term is not above the follower's term at
    /// the hint. So each rejection skips a whole term on both sides (paper 5.3, end).
    /// </summary>
    private void HandleRejection(Progress peer, Message message)
    {
        var hint =
            message.LogTerm > 0
                ? _log.FindConflictByTerm(message.RejectHint, message.LogTerm).Index
                : message.RejectHint;
        peer.Reject(message.Index, hint);
    }

    private void HandleAcknowledgement(Progress peer, ulong index)
    {
        Invariant.Check(
            index <= LastIndex,
            $"peer {peer.Id} acknowledged entry {index}, but the leader's last entry is {LastIndex} (term {Term}, "
                + $"{_config.Name}): there may be two leaders"
        );
        var isSpare =
            index <= CommittedIndex || index <= _group.Reached(id => id == Id ? LastIndex : _progress[id].Match);
        if (!peer.Acknowledge(index))
            return;
        peer.IsSpare = isSpare;
        TryCommit();
        SendTimeoutNowIfCaughtUp(peer);
    }

    /// <summary>
    /// Commits what a majority has. Only entries of the current term are committed by counting (paper 5.4.2). Of this
    /// peer's own log, only durable entries count.
    /// </summary>
    private void TryCommit()
    {
        var reached = _group.Reached(id => id == Id ? DurableIndex : _progress[id].Match);
        if (reached > CommittedIndex && _log.TermAt(reached) == Term)
            _log.CommitTo(reached);
    }

    // ---- follower

    private void HandleFromLeader(Message message)
    {
        Invariant.Check(
            !IsLeader,
            $"term {Term} has two leaders, this peer and peer {message.From} ({_config.Name}): "
                + $"a vote was forgotten or counted twice"
        );
        if (Role != RaftRole.Follower || LeaderId != message.From)
            BecomeFollower(Term, message.From, "another peer leads this term", message);
        _electionElapsed = 0;
        _timedOutCampaigns = 0;
        _mayExpediteAt = null;
        _promisedEpoch = _liveness.Promise(message.From, Term);
        if (message.MsgType == MessageType.MsgAppend)
            HandleAppend(message);
        else if (message.MsgType == MessageType.MsgHeartbeat)
            HandleHeartbeat(message);
        else
            HandleSnapshot(message);
    }

    private void HandleAppend(Message message)
    {
        if (message.Index < CommittedIndex)
        {
            Acknowledge(message, CommittedIndex);
        }
        else if (_log.Matches(message.Index, message.LogTerm))
        {
            var last = _log.Merge(message.Index, message.Entries);
            _log.CommitTo(Math.Min(message.Commit, last));
            Acknowledge(message, last);
        }
        else
        {
            var reason =
                message.Index > LastIndex ? "its log ends before that entry" : "its log has another entry there";
            Report(RaftDebugEventKind.AppendRejected, reason, message);
            var (hint, hintTerm) = _log.FindConflictByTerm(Math.Min(message.Index, LastIndex), message.LogTerm);
            Send(
                new Message
                {
                    MsgType = MessageType.MsgAppendResponse,
                    To = message.From,
                    Reject = true,
                    Index = message.Index,
                    RejectHint = hint,
                    LogTerm = hintTerm,
                    PromisedEpoch = _promisedEpoch,
                }
            );
        }
    }

    private void HandleHeartbeat(Message message)
    {
        _log.CommitTo(message.Commit);
        if (message.Context.IsEmpty)
            return;
        Send(
            new Message
            {
                MsgType = MessageType.MsgHeartbeatResponse,
                To = message.From,
                Context = message.Context,
                PromisedEpoch = _promisedEpoch,
            }
        );
    }

    /// <summary>
    /// Acknowledges the entries up to <paramref name="index"/>. If an earlier
    /// acknowledgement still waits for a write, it is extended instead: one for everything is enough.
    /// </summary>
    private void Acknowledge(Message message, ulong index)
    {
        var leader = message.From;
        Message? waiting = null;
        foreach (var unsent in _outbox)
        {
            if (
                unsent is { MsgType: MessageType.MsgAppendResponse, Reject: false }
                && unsent.To == leader
                && unsent.Term == Term
            )
                waiting = unsent;
        }

        if (waiting is null)
        {
            Send(
                new Message
                {
                    MsgType = MessageType.MsgAppendResponse,
                    To = leader,
                    Index = index,
                    PromisedEpoch = _promisedEpoch,
                }
            );
            return;
        }
        waiting.Index = Math.Max(waiting.Index, index);
        waiting.PromisedEpoch = _promisedEpoch;
    }

    // ---- snapshots and compaction

    // Paper, section 7. This class decides when a snapshot is needed and what it means for the log. The shell makes and
    // transfers the data.

    /// <summary>
    /// Takes a snapshot that <see cref="Ready.SnapshotRequests"/> asked for: its metadata, and a small header in
    /// <c>data</c>. It comes out again as a <c>MsgSnapshot</c> in <see cref="Ready.Messages"/>. The shell sends that
    /// message with the bulk of the data in chunks, and then calls <see cref="ReportSnapshot"/>. A snapshot that is no
    /// longer needed is ignored.
    /// </summary>
    public void ProvideSnapshot(ulong to, Snapshot snapshot)
    {
        if (_peerSnapshotsTo.Contains(to))
        {
            SendPeerSnapshot(to, snapshot);
            return;
        }
        if (
            !_progress.TryGetValue(to, out var peer)
            || peer.State != ReplicationState.Snapshot
            || peer.PendingSnapshot != 0
        )
            return;
        if (snapshot.Metadata.Index < TruncatedIndex)
        {
            // The log was compacted beyond this snapshot, so a newer one is needed.
            _snapshotRequests.Add(new SnapshotRequest(to, TruncatedIndex));
            return;
        }
        CheckIsApplied(to, snapshot);
        peer.SnapshotSent(snapshot.Metadata.Index);
        Send(
            new Message
            {
                MsgType = MessageType.MsgSnapshot,
                To = to,
                Snapshot = snapshot,
            }
        );
    }

    /// <summary>
    /// Records that the snapshot for <paramref name="to"/> was delivered, or could not be made or delivered. After a
    /// failure it is requested again.
    /// </summary>
    public void ReportSnapshot(ulong to, bool delivered)
    {
        _peerSnapshotsTo.Remove(to);
        if (_progress.TryGetValue(to, out var peer) && peer.State == ReplicationState.Snapshot)
            peer.SnapshotDone(delivered);
    }

    /// <summary>
    /// Drops the log up to <paramref name="index"/>. The shell calls this before it shortens the journal, for an index
    /// whose application is synced. An index below <see cref="TruncatedIndex"/> changes nothing.
    /// </summary>
    public void Compact(ulong index) => _log.Compact(index);

    /// <summary>
    /// Returns whether this peer leads, sends a snapshot to the voter, and can commit nothing without voters that need
    /// a snapshot.
    /// </summary>
    public bool IsSnapshotUrgent(ulong to) =>
        _progress.TryGetValue(to, out var peer)
        && peer.State == ReplicationState.Snapshot
        && _group.IsVoter(to)
        && !CanCommit();

    /// <summary>Returns whether the chosen voters are enough to commit an entry.</summary>
    public bool IsMajority(Func<ulong, bool> isChosen) => _group.Count(id => isChosen(id)) == VoteOutcome.Won;

    private bool CanCommit() => CanCommitWith(_ => true);

    /// <summary>Returns whether this leader and those chosen followers that accept entries are a majority.</summary>
    public bool CanCommitWith(Func<ulong, bool> isChosen) =>
        IsMajority(id =>
            id == Id
            || (
                _progress[id].State is ReplicationState.Probe or ReplicationState.Replicate
                && SilenceOf(_progress[id]) < 2
                && isChosen(id)
            )
        );

    /// <summary>
    /// Requests a snapshot for a follower that lacks an applied entry, and cannot get it from the log.
    /// </summary>
    public void SkipBySnapshot(ulong to, ulong index)
    {
        if (
            IsLeader
            && _progress.TryGetValue(to, out var peer)
            && peer.Match < index
            && peer.State != ReplicationState.Snapshot
        )
            RequestSnapshot(peer);
    }

    private void RequestSnapshot(Progress peer)
    {
        peer.BecomeSnapshot();
        _snapshotRequests.Add(new SnapshotRequest(peer.Id, TruncatedIndex));
    }

    private void HandleSnapshot(Message message)
    {
        var metadata = message.Snapshot.Metadata;
        if (metadata.Index > CommittedIndex && !_log.Matches(metadata.Index, metadata.Term))
        {
            // Ignore the snapshot if another one is being installed, or if this peer is not a member in the snapshot's
            // configuration.
            var group = MembershipConfig.From(metadata.ConfState);
            if (_log.PendingSnapshot is not null || !group.Members.Contains(Id))
                return;
            _log.Restore(message.Snapshot);
            _group = group.Ignoring(_group.Ignored);
            DropReadToApply();
            Acknowledge(message, metadata.Index);
            return;
        }
        // The log already holds everything up to the snapshot's index.
        _log.CommitTo(metadata.Index);
        Acknowledge(message, CommittedIndex);
    }

    private void CheckIsApplied(ulong to, Snapshot snapshot) =>
        Invariant.Check(
            snapshot.Metadata.Index <= AppliedIndex,
            $"the snapshot for peer {to} is at {snapshot.Metadata.Index}, "
                + $"above the applied index {AppliedIndex} ({_config.Name})"
        );

    // ---- voters without data

    // A voter without data never votes, but its group may need its vote. A split creates a new replica on every store
    // that has the parent region. On some stores the new replica can be missing, because the parent's came by a
    // snapshot or was removed. Then too few of the remaining voters may be left to elect a leader, which would send the
    // data. So a voter without data tells this to a candidate that asks for its vote. A candidate that knows no leader
    // then sends it a snapshot of its applied state: a peer snapshot. That state is committed, so it is the same
    // whichever peer sends it.

    private static bool IsFromEmptyVoter(Message message) =>
        message.MsgType is MessageType.MsgRequestVoteResponse or MessageType.MsgRequestPreVoteResponse
        && message.Context.Equals(_noData);

    /// <summary>
    /// Returns whether the message is a snapshot from a peer that does not lead. Such a snapshot is valid in any term.
    /// </summary>
    public static bool IsPeerSnapshot(Message message) =>
        message.MsgType == MessageType.MsgSnapshot && message.Context.Equals(_peerSnapshot);

    private void ReplyNoData(Message request) =>
        Send(
            new Message
            {
                MsgType = IsPreVote(request)
                    ? MessageType.MsgRequestPreVoteResponse
                    : MessageType.MsgRequestVoteResponse,
                To = request.From,
                Reject = true,
                Context = _noData,
            }
        );

    private void RequestPeerSnapshot(ulong voter)
    {
        if (LeaderId == 0 && _group.IsVoter(voter) && _log.PendingSnapshot is null && _peerSnapshotsTo.Add(voter))
            _snapshotRequests.Add(new SnapshotRequest(voter, TruncatedIndex));
    }

    private void SendPeerSnapshot(ulong to, Snapshot snapshot)
    {
        if (LeaderId != 0 || snapshot.Metadata.Index < TruncatedIndex)
        {
            _peerSnapshotsTo.Remove(to);
            return;
        }
        CheckIsApplied(to, snapshot);
        Send(
            new Message
            {
                MsgType = MessageType.MsgSnapshot,
                To = to,
                Snapshot = snapshot,
                Context = _peerSnapshot,
            }
        );
    }

    /// <summary>
    /// Takes a snapshot from a peer that does not lead. It says nothing about the leader. It needs no acknowledgement,
    /// because everything in it is committed already.
    /// </summary>
    private void HandlePeerSnapshot(Message message)
    {
        var metadata = message.Snapshot.Metadata;
        var group = MembershipConfig.From(metadata.ConfState);
        // A peer that has data accepts more of it only from a leader.
        if (!_group.IsEmpty || _log.PendingSnapshot is not null || !group.Members.Contains(Id))
            return;
        if (metadata.Term > Term)
            BecomeFollower(metadata.Term, 0, "another peer has a higher term", message);
        _log.Restore(message.Snapshot);
        _group = group;
    }

    // ---- membership changes

    // A change takes effect when it is applied: one voter at a time, or any number through a joint configuration
    // (paper, section 6; thesis 4.3).

    /// <summary>
    /// Applies the configuration change of the committed entry at <paramref name="index"/>, before
    /// <see cref="AdvanceApplied"/> passes it. A change that the state machine refuses (epoch) is simply not applied
    /// here.
    /// </summary>
    /// <returns>
    /// The new configuration, to be written with the applied index; the snapshot's configuration if a snapshot has
    /// overtaken the entry (<see cref="TruncatedIndex"/>).
    /// </returns>
    public ConfState ApplyConfChange(ulong index, ConfChangeV2 change)
    {
        // The configuration came with a snapshot that has overtaken this entry.
        if (index <= TruncatedIndex)
            return ConfState;
        Invariant.Check(
            index > AppliedIndex && index <= _log.HandedOut,
            $"configuration change {index} is applied out of order: "
                + $"applied index {AppliedIndex}, handed out up to {_log.HandedOut} ({_config.Name})"
        );
        var next = _group.With(change, out var problem);
        Invariant.Check(
            next is not null,
            $"committed configuration change {index} cannot be applied: {problem} ({_config.Name}). "
                + $"An earlier change may have been skipped or applied twice"
        );
        _group = next;
        if (IsLeader)
            OnMembersChanged();
        return ConfState;
    }

    private void OnMembersChanged()
    {
        foreach (var gone in _progress.Keys.Except(_group.Members).ToList())
            _progress.Remove(gone);
        foreach (var added in _group.Members.Where(m => !_progress.ContainsKey(m)))
            _progress[added] = NewProgress(added);
        _liveness.Lead(Term, _group.Members.Except([Id]));
        ForgetSpares();
        if (!_group.Voters.Contains(_transferee))
            AbortTransfer("its target is no longer a voter");
        if (!_group.IsVoter(Id))
        {
            // This leader may be the only peer that knows the change to be committed. It tells the remaining members
            // before it steps down (thesis 4.2.2).
            foreach (var member in _progress.Values)
                SendAppends(member);
            StepDownAfterRemoval();
            return;
        }
        TryCommit();
        ConfirmRounds();
    }

    private void StepDownAfterRemoval()
    {
        var farewell = _outbox.Where(m => m.MsgType == MessageType.MsgAppend).ToList();
        BecomeFollower(Term, 0, "it is no longer a voter");
        _outbox.AddRange(farewell);
    }

    /// <summary>
    /// Leaves a joint configuration that is to be left automatically. Any leader may find itself in one, so this is
    /// checked whenever entries were applied.
    /// </summary>
    private void LeaveJointIfDue()
    {
        if (!IsLeader || !_group.IsJoint || !_group.AutoLeave || _log.HasConfChange(AppliedIndex, LastIndex))
            return;
        AppendAsLeader(new Entry { EntryType = EntryType.EntryConfChangeV2 });
    }

    // ---- recovery from the loss of a majority

    // If a group has lost a majority of its voters permanently, the remaining voters alone elect a leader and commit
    // entries, until the leader has removed the lost members. Entries that only lost members had are lost.

    /// <summary>
    /// The members that this peer ignores: voters that were lost permanently, and learners. The leader has to remove
    /// them.
    /// </summary>
    public IReadOnlyList<ulong> IgnoredMembers => _group.Ignored;

    /// <summary>
    /// Ignores members: their votes and acknowledgements are not needed, and their messages are dropped. That ends for
    /// each of them when it is removed from the group, and when this peer restarts. A learner that ignores all other
    /// members may lead, to make itself a voter.
    /// <para>
    /// The caller guarantees that the voters among these members never run again, and that all peers that ignore any
    /// members in this configuration ignore the same ones. Otherwise the group can have two leaders.
    /// </para>
    /// </summary>
    /// <exception cref="ArgumentException">This peer is one of the members.</exception>
    public void Ignore(IReadOnlyCollection<ulong> members)
    {
        if (members.Contains(Id))
            throw new ArgumentException($"{_config.Name} cannot ignore itself", nameof(members));
        _group = _group.Ignoring(members, successor: _group.Members.Except(members).SequenceEqual([Id]) ? Id : 0);
        if (members.Contains(_liveness.PromisedLeader))
            _liveness.EndPromise();
        if (!IsLeader)
            return;
        TryCommit();
        ConfirmRounds();
    }
}
