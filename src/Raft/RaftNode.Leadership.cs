using System.Buffers.Binary;
using Google.Protobuf;
using TiKvActors.Protocol.Eraftpb;

namespace TiKvActors.Raft;

// Leadership: elections, the leader's follow-ups and transfers, and the proof of leadership that reads need.
//
//                      timeout                majority says "you could"           majority votes
//   Follower ------------------> PreCandidate ---------------------> Candidate ------------------> Leader
//      ^  ^--------- majority says no, or a leader is heard ----------------|                         |
//      |---------------------- a higher term, or no majority heard for an election timeout -----------|
internal sealed partial class RaftNode
{
    private const string JustStarted = "it was started a moment ago and may have forgotten a promise";
    private const string HasPromised = "it has promised to follow its leader";

    /// <summary>A follower is absent after this many quorum checks without a response.</summary>
    private const int AbsentChecks = 3;

    /// <summary>The number of election timeouts by which a slow disk can prolong an election.</summary>
    private const int MaxVoteDelayTimeouts = 20;

    /// <summary>The votes received in the current campaign.</summary>
    private readonly Dictionary<ulong, bool> _votes = [];

    /// <summary>
    /// Ticks since the leader was heard, a vote was granted or a campaign began; on the leader, since the last quorum
    /// check. Negative during the last leader's head start, and while slow votes get more time.
    /// </summary>
    private int _electionElapsed;

    private int _electionTimeout;

    /// <summary>The number of this peer's campaigns that have timed out since it last knew a leader.</summary>
    private int _timedOutCampaigns;

    /// <summary>
    /// The epoch of the promise to <see cref="LeaderId"/>; 0 if none, or if this peer has noticed its end.
    /// </summary>
    private ulong _promisedEpoch;

    /// <summary>
    /// The time from which <see cref="ExpediteElection"/> may campaign; null unless this term's leader is lost.
    /// </summary>
    private TimeSpan? _mayExpediteAt;

    /// <summary>The progress of each member of the group, including this peer; empty unless this peer leads.</summary>
    private readonly SortedList<ulong, Progress> _progress = [];

    private int _ticksSinceFollowUp;

    /// <summary>
    /// Index of the first entry of this leader's term. Only when that entry is committed does the leader know what is
    /// committed (paper 5.4.2, 8).
    /// </summary>
    private ulong _termStartIndex;

    /// <summary>The target of the leader transfer in progress; 0 if none.</summary>
    private ulong _transferee;

    /// <summary>Reads that have come since the last round was sent.</summary>
    private readonly List<ulong> _newReads = [];

    /// <summary>Reads whose round is in progress.</summary>
    private readonly Queue<(ulong Round, ReadState State)> _roundReads = new();

    private readonly List<ReadState> _readStates = [];
    private readonly List<ulong> _droppedReads = [];

    private ulong _round;

    /// <summary>
    /// True once the target of a leader transfer was told to campaign in this term. From then on it may become leader
    /// at any moment, even if the transfer was aborted.
    /// </summary>
    private bool _leaseRevoked;

    /// <summary>
    /// True while a leader's lease may depend on this peer. It then does not campaign, and answers only the vote
    /// requests of a leader transfer.
    /// </summary>
    public bool IsPromised => _liveness.PromisedLeader != 0;

    private bool HasPromiseEnded => _promisedEpoch != 0 && !IsPromised;

    /// <summary>True while an election waits until this peer's vote is durable.</summary>
    private bool IsWritingVote => LeaderId == 0 && _vote != 0 && (Term != _durableTerm || _vote != _durableVote);

    // ---- elections

    // Paper 5.2 and 5.4.1, with pre-vote (thesis 9.6) and the refusal of disruptive candidates (thesis 4.2.3).

    /// <summary>
    /// Campaigns now instead of at the next timeout, pre-vote included, unless that would break a promise (lease,
    /// waiting period after a restart), this peer is no voter, leads already, or has committed configuration changes
    /// still to apply.
    /// </summary>
    /// <returns>False if it may not campaign now.</returns>
    public bool Campaign(TimeSpan now) => Campaign(now, reportsRefusal: true);

    private bool Campaign(TimeSpan now, bool reportsRefusal)
    {
        if (IsLeader)
            return false;
        var reason = ReasonNotToCampaign() ?? ReasonToWait(now);
        if (reason is null)
            StartCampaign(preVote: _config.PreVote, forTransfer: false);
        else if (reportsRefusal)
            Report(RaftDebugEventKind.CampaignRefused, reason);
        return reason is null;
    }

    /// <summary>
    /// Campaigns without waiting for the timeout if the leader is lost, because a request needs the next one.
    /// </summary>
    public void ExpediteElection(TimeSpan now)
    {
        NoteLostLeader(now);
        if (_mayExpediteAt is not { } due || now < due)
            return;
        _mayExpediteAt = now + _config.TickInterval;
        var hasBegun = Campaign(now, reportsRefusal: false);
        if (hasBegun)
            ResetElectionTimer();
    }

    /// <summary>
    /// Handles the expiry of the promise to the leader. The store has waited for an election timeout already, so only
    /// the random part is left.
    /// </summary>
    private void NoteLostLeader(TimeSpan now)
    {
        if (!HasPromiseEnded)
            return;

        // The leader's store may be back by now.
        AskForHeartbeat(LeaderId);
        LeaderId = 0;
        _promisedEpoch = 0;
        _mayExpediteAt = now;
        ResetElectionTimer();
        _electionElapsed = _config.TimeoutTicks - FirstCampaignTicks;
    }

    /// <summary>Delays the first campaign, unless this peer has voted for itself, and so has probably led.</summary>
    private void YieldToLastLeader(int ticks)
    {
        _mayExpediteAt = _silentUntil;
        if (_vote != Id)
            _electionElapsed = -_random.Next(ticks / 2, ticks);
    }

    private void AskForHeartbeat(ulong leader) =>
        Send(
            new Message
            {
                MsgType = MessageType.MsgHeartbeatResponse,
                To = leader,
                Reject = true,
            }
        );

    private void TickElection(TimeSpan now)
    {
        NoteLostLeader(now);
        if (IsIdleFollower)
            return;
        if (IsWritingVote)
        {
            // The other disks may be as slow, and may have to finish another write first. So the timeout grows by
            // twice the time of this write. Otherwise no election could finish on slow disks.
            _electionElapsed = Math.Max(_electionElapsed - 2, -MaxVoteDelayTimeouts * _config.TimeoutTicks);
            return;
        }

        _electionElapsed++;
        if (_electionElapsed < _electionTimeout)
            return;

        var promisedLeader = _liveness.PromisedLeader;
        if (promisedLeader != 0)
        {
            AskForHeartbeat(promisedLeader);
            ResetElectionTimer();
            return;
        }
        // A peer that may not campaign retries at each tick, but reports that only once in an election timeout.
        if (!Campaign(now, reportsRefusal: _electionElapsed % _electionTimeout == 0))
            return;
        ResetElectionTimer();
    }

    /// <summary>Draws a new timeout each time, which keeps split votes rare (paper 5.2).</summary>
    private void ResetElectionTimer()
    {
        _electionElapsed = 0;
        var ticks = _config.TimeoutTicks;
        _electionTimeout = _random.Next(ticks, 2 * ticks);
    }

    /// <summary>Returns why this peer may not campaign, even if the leader asks it to; null if it may.</summary>
    private string? ReasonNotToCampaign()
    {
        if (!_group.IsVoter(Id))
            return "it is not a voter";
        if (_log.PendingSnapshot is not null)
            return "it is still installing a snapshot";
        // With a committed change unapplied this peer would count its votes in an outdated configuration.
        if (_log.HasConfChange(AppliedIndex, CommittedIndex))
            return "it has not applied a committed configuration change yet";
        return null;
    }

    /// <summary>
    /// Returns why a leader's lease may depend on this peer; null if none can. That doesn't hinder a leader transfer,
    /// because the old leader has given up its lease, and earlier leases had ended when it was elected.
    /// </summary>
    private string? ReasonToWait(TimeSpan now)
    {
        // Even the only voter has to wait. If the other voters were removed a moment ago, the previous leader may not
        // know it yet, and still have a lease.
        if (now < _silentUntil)
            return JustStarted;
        return IsPromised ? HasPromised : null;
    }

    private void StartCampaign(bool preVote, bool forTransfer)
    {
        if (Role == RaftRole.Candidate)
            _timedOutCampaigns = Math.Min(_timedOutCampaigns + 1, MaxVoteDelayTimeouts);
        if (preVote)
            BecomePreCandidate();
        else
            BecomeCandidate();
        _votes[Id] = true;
        if (CountVotes())
            return;
        foreach (var voter in _group.Voters.Union(_group.Outgoing).Where(v => v != Id).Order())
        {
            Send(
                new Message
                {
                    MsgType = preVote ? MessageType.MsgRequestPreVote : MessageType.MsgRequestVote,
                    To = voter,
                    Term = preVote ? Term + 1 : Term,
                    Index = LastIndex,
                    LogTerm = _log.LastTerm,
                    Priority = _config.Priority,
                    Context = forTransfer ? _campaignTransfer : ByteString.Empty,
                }
            );
        }
    }

    private bool CountVotes()
    {
        var outcome = _group.Count(id => _votes.TryGetValue(id, out var granted) ? granted : null);
        if (outcome == VoteOutcome.Won && Role == RaftRole.PreCandidate)
            StartCampaign(preVote: false, forTransfer: false);
        else if (outcome == VoteOutcome.Won)
            BecomeLeader();
        else if (outcome == VoteOutcome.Lost)
            BecomeFollower(Term, 0, "a majority refused its vote");
        return outcome != VoteOutcome.Pending;
    }

    /// <summary>
    /// Returns why the vote request must be ignored, so that it does not raise this peer's term either: this peer has
    /// no configuration, was started a moment ago, or has a leader (thesis 4.2.3). The last two don't apply to a
    /// leader transfer. Returns null if the request is to be considered.
    /// </summary>
    private string? ReasonToIgnore(Message request, TimeSpan now)
    {
        if (_group.IsEmpty)
            return "it has no data yet";
        if (IsForTransfer(request))
            return null;
        return IsLeader ? "it leads the group" : ReasonToWait(now);
    }

    private void HandleVoteRequest(Message request, TimeSpan now)
    {
        var reason = ReasonToRefuse(request);
        if (reason is not null)
            Report(RaftDebugEventKind.VoteRefused, reason, request);
        Send(VoteResponse(request, granted: reason is null));
        if (reason is not null)
        {
            // The candidate may have requests that wait, and this peer may be the only one that can win.
            ExpediteElection(now);
        }
        else if (!IsPreVote(request))
        {
            _vote = request.From;
            _electionElapsed = 0;
        }
        else if (Role == RaftRole.PreCandidate && request.From < Id)
        {
            // Peers that campaign early do so concurrently, and would split the vote.
            BecomeFollower(Term, 0, "a peer with a lower id campaigns too", request);
        }
    }

    /// <summary>Returns why this peer does not vote for the candidate; null if it does.</summary>
    private string? ReasonToRefuse(Message request)
    {
        var isFree =
            _vote == request.From || (_vote == 0 && LeaderId == 0) || (IsPreVote(request) && request.Term > Term);
        if (!isFree)
            return _vote == 0 ? "the term already has a leader" : "it has voted for another peer in this term";
        if (!_log.IsUpToDate(request.Index, request.LogTerm))
            return "the candidate's log is behind";
        return IsPreferred(request) ? null : "the candidate has a lower priority";
    }

    private Message VoteResponse(Message request, bool granted) =>
        new()
        {
            MsgType = IsPreVote(request) ? MessageType.MsgRequestPreVoteResponse : MessageType.MsgRequestVoteResponse,
            To = request.From,
            Term = IsPreVote(request) && granted ? request.Term : Term,
            Reject = !granted,
            Commit = PublicCommit,
            LogTerm = _log.TermAt(PublicCommit)!.Value,
        };

    private static bool IsPreVote(Message request) => request.MsgType == MessageType.MsgRequestPreVote;

    private static bool IsForTransfer(Message request) => request.Context.Equals(_campaignTransfer);

    private bool IsPreferred(Message request) =>
        IsForTransfer(request) || request.Index > LastIndex || request.Priority >= _config.Priority;

    /// <summary>
    /// Adopts the voter's commit index: what one peer knows to be committed is committed for all. Without this a
    /// candidate may need the votes of peers that have applied their own removal. Their logs are longer than the
    /// candidate's, so they refuse it, and they no longer campaign themselves.
    /// </summary>
    private void LearnCommit(Message response)
    {
        if (IsLeader || !_log.Matches(response.Commit, response.LogTerm))
            return;
        _log.CommitTo(response.Commit);
        // This peer counts its votes in a configuration that is outdated.
        if (Role != RaftRole.Follower && _log.HasConfChange(AppliedIndex, CommittedIndex))
            BecomeFollower(
                Term,
                0,
                "it has learned of a committed configuration change that it has not applied yet",
                response
            );
    }

    private void HandleVoteResponse(Message response)
    {
        LearnCommit(response);
        if (
            Role
            != (response.MsgType == MessageType.MsgRequestVoteResponse ? RaftRole.Candidate : RaftRole.PreCandidate)
        )
            return;
        // A pre-vote granted for an earlier attempt is about another term.
        if (Role == RaftRole.PreCandidate && !response.Reject && response.Term != Term + 1)
            return;
        _votes.TryAdd(response.From, !response.Reject);
        CountVotes();
    }

    private void HandleTimeoutNow()
    {
        if (ReasonNotToCampaign() is { } reason)
            Report(RaftDebugEventKind.CampaignRefused, reason);
        else
            StartCampaign(preVote: false, forTransfer: true);
    }

    /// <param name="reason">Why a leader or candidate steps down.</param>
    /// <param name="message">The message that made it step down, if there is one.</param>
    private void BecomeFollower(ulong term, ulong leader, string reason, Message? message = null)
    {
        if (Role != RaftRole.Follower)
            Report(RaftDebugEventKind.SteppedDown, reason, message);
        if (IsLeader)
            DropLeadership();
        EnterTerm(term);
        Role = RaftRole.Follower;
        LeaderId = leader;
        _promisedEpoch = 0;
        ResetElectionTimer();
    }

    private void BecomePreCandidate()
    {
        _votes.Clear();
        Role = RaftRole.PreCandidate;
        LeaderId = 0;
        _promisedEpoch = 0;
    }

    private void BecomeCandidate()
    {
        Invariant.Check(!IsLeader, $"a leader cannot campaign (term {Term}, {_config.Name})");
        _votes.Clear();
        EnterTerm(Term + 1);
        _vote = Id;
        Role = RaftRole.Candidate;
        LeaderId = 0;
        _promisedEpoch = 0;
        _liveness.EndPromise();
        ResetElectionTimer();
        // The majority may depend on a voter with a slow disk, so each campaign waits longer than the last.
        _electionElapsed = -_timedOutCampaigns * _config.TimeoutTicks;
    }

    private void EnterTerm(ulong term)
    {
        Invariant.Check(term >= Term, $"the term cannot decrease from {Term} to {term} ({_config.Name})");
        if (term == Term)
            return;
        Term = term;
        _vote = 0;
        _mayExpediteAt = null;
        // Drop messages of the old term that wait for a write, because the log may change now. Drop acknowledgements as
        // well, because they might come to wait for a later write.
        _outbox.RemoveAll(m => DependsOnWrite(m) || m is { MsgType: MessageType.MsgAppendResponse, Reject: false });
    }

    // ---- the leader: taking office, follow-ups, quorum checks and transfers

    /// <inheritdoc cref="_termStartIndex"/>
    public ulong TermStartIndex => _termStartIndex;

    private bool HasCommittedInTerm => CommittedIndex >= _termStartIndex;

    /// <summary>Whether this peer knows that the leader of its term has committed an entry.</summary>
    public bool KnowsCommitInTerm => _log.Matches(CommittedIndex, Term);

    /// <summary>True if this peer leads and has applied everything that earlier leaders have committed.</summary>
    public bool HasAppliedInTerm => IsLeader && AppliedIndex >= _termStartIndex;

    /// <summary>
    /// True while a leader transfer is in progress. Until it has succeeded or is abandoned, this leader refuses
    /// proposals.
    /// </summary>
    public bool IsTransferring => IsLeader && _transferee != 0;

    /// <summary>
    /// Set if this peer is about to stop. It then doesn't campaign after a transfer that has timed out, because it would
    /// compete with a successor whose disk is only slow.
    /// </summary>
    public bool IsRetiring { get; set; }

    /// <summary>
    /// Transfers the leadership to <paramref name="to"/> as soon as that peer's log is complete (thesis 3.10). The
    /// peer has one election timeout to catch up, and one to campaign. Meanwhile proposals are refused.
    /// Once the target was told to campaign, this leader has no lease for the rest of its term. So if that transfer is
    /// abandoned, the leader campaigns for a new term, unless it <see cref="IsRetiring"/>.
    /// </summary>
    public Refusal TransferLeader(ulong to)
    {
        if (!IsLeader)
            return LeaderId == 0 ? Refusal.NoLeader : Refusal.NotLeader;
        if (to == Id || !_group.Voters.Contains(to) || SilenceOf(_progress[to]) >= AbsentChecks || IsSuspended(to))
            return Refusal.InvalidTarget;
        if (_transferee == to)
            return Refusal.None;
        if (_transferee != 0)
            return Refusal.Transferring;
        _transferee = to;
        _electionElapsed = 0;
        SendTimeoutNowIfCaughtUp(_progress[to]);
        return Refusal.None;
    }

    private void TickLeader()
    {
        if (_liveness.IsDeposed)
        {
            BecomeFollower(Term, 0, "its store has released its followers, because it hung");
            return;
        }
        if (IsIdleLeader)
            return;
        _electionElapsed++;
        if (_electionElapsed >= _config.TimeoutTicks)
        {
            _electionElapsed = 0;
            AbortTransfer("it took longer than an election timeout");
            // If a fast follower is unresponsive, the leader stops deferring. Otherwise its next write would wait for a
            // tick.
            if (AnyFollower(static (_, peer) => !peer.IsSpare && peer.SilentChecks > 0))
                ForgetSpares();
            if (!IsMajorityActive())
            {
                BecomeFollower(Term, 0, "it has not heard from a majority for an election timeout");
                return;
            }
            if (_leaseRevoked && !IsRetiring && ReasonNotToCampaign() is null)
            {
                BecomeFollower(Term, 0, "it needs a new term to get its lease back after a failed transfer");
                StartCampaign(preVote: false, forTransfer: true);
                return;
            }

            foreach (var peer in _progress.Values.Where(IsUnresponsive))
                SendHeartbeat(peer);
        }
        if (MayDeferUncommitted)
            ReleaseDeferred();
        _ticksSinceFollowUp++;
        if (_ticksSinceFollowUp >= FollowUpTicks)
            FollowUp();
    }

    /// <summary>
    /// Sends the followers their deferred entries, and a heartbeat to those that should have responded.
    /// </summary>
    private void FollowUp()
    {
        _ticksSinceFollowUp = 0;
        ReleaseDeferred();
        for (var i = 0; i < _progress.Count; i++)
        {
            var peer = _progress.GetValueAtIndex(i);
            if (peer.Id == Id || !IsReachable(peer))
                continue;
            var hasSent = SendAppends(peer);
            var isStuck = !hasSent && OwesEntries(peer) && peer.Match == peer.MatchAtFollowUp;
            // Thousands of followers may wait for one link. They get only the heartbeats that the quorum check needs.
            if (isStuck && peer is { InflightBytes: 0, SilentChecks: 0 } && IsLinkFull(peer))
                isStuck = false;
            peer.MatchAtFollowUp = peer.Match;
            if ((isStuck || IsInDoubt(peer)) && !IsUnresponsive(peer))
                SendHeartbeat(peer);
            else if (LacksCommit(peer))
                SendHeartbeat(peer, wantsResponse: false);
        }
    }

    /// <summary>Restarts the timers after an idle period. The next follow-up measures progress from now.</summary>
    private void RestartTimers()
    {
        _electionElapsed = _ticksSinceFollowUp = 0;
        for (var i = 0; i < _progress.Count; i++)
        {
            var peer = _progress.GetValueAtIndex(i);
            peer.MatchAtFollowUp = peer.Match;
        }
    }

    /// <summary>Sends the commit index. A response echoes the number of the current round.</summary>
    private void SendHeartbeat(Progress peer, bool wantsResponse = true)
    {
        // Tell the follower only of entries that it is known to have. Beyond them its log may differ.
        var commit = Math.Min(peer.Match, PublicCommit);
        Send(
            new Message
            {
                MsgType = MessageType.MsgHeartbeat,
                To = peer.Id,
                Commit = commit,
                Context = wantsResponse ? EncodeRound() : ByteString.Empty,
            }
        );
        peer.SentCommit = Math.Max(peer.SentCommit, commit);
    }

    /// <summary>
    /// Returns whether a majority has responded since the last check. If not, the leader steps down, so that its
    /// clients look elsewhere (thesis 6.2).
    /// </summary>
    private bool IsMajorityActive()
    {
        var outcome = _group.Count(id => id == Id || SilenceOf(_progress[id]) == 0);
        foreach (var peer in _progress.Values)
            peer.SilentChecks = peer.Id != Id && IsReachable(peer) && OwesResponse(peer) ? peer.SilentChecks + 1 : 0;
        return outcome == VoteOutcome.Won;
    }

    private void BecomeLeader()
    {
        Role = RaftRole.Leader;
        LeaderId = Id;
        _timedOutCampaigns = 0;
        _electionElapsed = _ticksSinceFollowUp = 0;
        _transferee = 0;
        _peerSnapshotsTo.Clear();
        _snapshotRequests.Clear();
        ResetLease();
        foreach (var member in _group.Members)
            _progress[member] = NewProgress(member);
        _liveness.Lead(Term, _group.Members.Except([Id]));
        ReleaseDeferred();
        _termStartIndex = LastIndex + 1;
        // Once this empty entry is committed, the leader knows what earlier terms have committed (paper 8).
        AppendAsLeader(new Entry());
    }

    private void DropLeadership()
    {
        _progress.Clear();
        _transferee = 0;
        _pendingProposals.Clear();
        _pendingProposalBytes = 0;
        DropReads();
        ResetLease();
        _liveness.StepDown();
        // Drop heartbeats and appends: they would renew the followers' promises to a leader that has stepped down.
        _outbox.RemoveAll(IsFromLeader);
        _logReads.RemoveAll(r => r.For != Id);
        _snapshotRequests.Clear();
    }

    private void AbortTransfer(string reason)
    {
        if (_transferee == 0)
            return;
        Report(RaftDebugEventKind.TransferAborted, reason, peerId: _transferee);
        _transferee = 0;
    }

    private Progress NewProgress(ulong id) =>
        new(id, LastIndex + 1, new Inflights(_config.MaxInflightMessages, _config.MaxInflightBytes));

    private void SendTimeoutNowIfCaughtUp(Progress peer)
    {
        if (peer.Id != _transferee || peer.Match != LastIndex)
            return;
        // On slow disks, catching up takes most of a timeout, and so does storing a vote.
        if (!_leaseRevoked)
            _electionElapsed = 0;
        RevokeLease();
        Send(new Message { MsgType = MessageType.MsgTimeoutNow, To = peer.Id });
    }

    // ---- read index and lease

    // Linearizable reads without log entries (thesis 6.4) need a proof that no other leader was elected. Usually that
    // is the lease: the promises of a majority (docs/internals/leases.md). Otherwise it is a numbered round of
    // heartbeats that a majority acknowledges (ReadIndex).

    /// <summary>
    /// True while the leader may answer reads at <paramref name="now"/> without a round of heartbeats.
    /// </summary>
    public bool HasLease(TimeSpan now) =>
        IsLeader
        && HasCommittedInTerm
        && !_leaseRevoked
        && _group.Count(id => id == Id || now < PromisedUntil(_progress[id])) == VoteOutcome.Won;

    private TimeSpan PromisedUntil(Progress peer)
    {
        var support = _liveness.SupportFrom(peer.Id);
        if (_liveness.WallTicks >= support.WallUntil)
            return TimeSpan.MinValue;
        return support.Epoch != 0 && support.Epoch == peer.PromisedEpoch ? support.Until : TimeSpan.MinValue;
    }

    /// <summary>
    /// Asks for an index at which a read is linearizable. The response is in <see cref="Ready.ReadStates"/> or
    /// <see cref="Ready.DroppedReads"/>.
    /// </summary>
    /// <param name="requestId">An id that the caller chooses, unique among the reads that wait.</param>
    public Refusal ReadIndex(ulong requestId, ReadMode mode, TimeSpan now)
    {
        if (!IsLeader)
            return LeaderId == 0 ? Refusal.NoLeader : Refusal.NotLeader;
        if (_newReads.Count + _roundReads.Count >= _config.MaxPendingReads)
            return Refusal.TooMuchInFlight;
        if (mode == ReadMode.Lease && HasLease(now))
            _readStates.Add(new ReadState(requestId, CommittedIndex));
        else
            _newReads.Add(requestId);
        return Refusal.None;
    }

    /// <summary>
    /// Returns the commit index that a follower may be told now, so that its reads need not wait for the next
    /// follow-up. The index covers only entries that the follower is known to have; a later message tells it about the
    /// others. 0 if this peer does not lead.
    /// </summary>
    public ulong CommitFor(ulong follower)
    {
        if (!_progress.TryGetValue(follower, out var peer))
            return 0;
        if (peer.Match < CommittedIndex)
            _announceUpTo = Math.Max(_announceUpTo, CommittedIndex);
        return Math.Min(PublicCommit, peer.Match);
    }

    /// <summary>
    /// Starts one round for all reads that have come since the last round. Until an entry of this term is committed,
    /// the reads wait, because this leader does not know the commit index yet.
    /// </summary>
    private void StartReadRound()
    {
        if (_newReads.Count == 0 || !HasCommittedInTerm)
            return;
        var round = StartRound();
        foreach (var read in _newReads)
            _roundReads.Enqueue((round, new ReadState(read, CommittedIndex)));
        _newReads.Clear();
        ConfirmRounds();
    }

    /// <summary>
    /// Sends a heartbeat to every follower. One whose <see cref="FollowerStatus.AckedRound"/> reaches the result in
    /// this term was alive after this call.
    /// </summary>
    public ulong StartRound()
    {
        Invariant.Check(IsLeader, $"only a leader sends heartbeats (term {Term}, {_config.Name})");
        _round++;
        foreach (var peer in _progress.Values.Where(p => p.Id != Id))
            SendHeartbeat(peer);
        return _round;
    }

    private ByteString EncodeRound()
    {
        var context = new byte[8];
        BinaryPrimitives.WriteUInt64LittleEndian(context, _round);
        return UnsafeByteOperations.UnsafeWrap(context);
    }

    private static ulong RoundOf(Message message) =>
        message.Context.Length == 8 ? BinaryPrimitives.ReadUInt64LittleEndian(message.Context.Span) : 0;

    private void NoteRound(Progress peer, Message reply)
    {
        var round = RoundOf(reply);
        if (round <= peer.AckedRound)
            return;
        peer.AckedRound = round;
        ConfirmRounds();
    }

    private void ConfirmRounds()
    {
        var confirmed = _group.Reached(id => id == Id ? _round : _progress[id].AckedRound);
        while (_roundReads.TryPeek(out var read) && read.Round <= confirmed)
            _readStates.Add(_roundReads.Dequeue().State);
    }

    private void RevokeLease() => _leaseRevoked = true;

    private void ResetLease()
    {
        _leaseRevoked = false;
        _round = 0;
    }

    private void DropReads()
    {
        _droppedReads.AddRange(_newReads);
        _droppedReads.AddRange(_roundReads.Select(r => r.State.RequestId));
        _newReads.Clear();
        _roundReads.Clear();
    }

    // ---- what is outstanding
    // A group with nothing outstanding needs no ticks.

    /// <summary>
    /// The number of coming ticks in which this peer would neither send a message nor change its role, unless something
    /// else happens; <see cref="int.MaxValue"/> if nothing is outstanding.
    /// </summary>
    public int IdleTicks
    {
        get
        {
            if (_liveness.IsDeposed)
                return 0;
            if (IsIdleFollower || IsIdleLeader)
                return int.MaxValue;
            if (IsLeader ? MayDeferUncommitted : HasPromiseEnded || IsWritingVote)
                return 0;
            var due = IsLeader
                ? Math.Min(_config.TimeoutTicks - _electionElapsed, FollowUpTicks - _ticksSinceFollowUp)
                : _electionTimeout - _electionElapsed;
            return Math.Max(0, due - 1);
        }
    }

    private bool IsIdleFollower => _promisedEpoch != 0 && IsPromised && CommittedIndex == LastIndex;

    /// <summary>
    /// Followers on unresponsive stores are left alone until their store returns, as long as a majority remains.
    /// </summary>
    private bool IsIdleLeader
    {
        get
        {
            if (!IsLeader || _transferee != 0 || _leaseRevoked)
                return false;
            var reachesAll = true;
            for (var i = 0; i < _progress.Count; i++)
            {
                var peer = _progress.GetValueAtIndex(i);
                if (peer.Id == Id)
                    continue;
                var isReachable = IsReachable(peer);
                if (isReachable ? OwesResponse(peer) || LacksCommit(peer) : HasDeferred(peer))
                    return false;
                reachesAll &= isReachable;
            }

            return reachesAll || _group.Count(id => id == Id || IsReachable(_progress[id])) == VoteOutcome.Won;
        }
    }

    private int FollowUpTicks =>
        CommittedIndex < _releasedUpTo
        || AnyFollower(static (node, peer) => node.IsInDoubt(peer) && node.SilenceOf(peer) < AbsentChecks)
            ? _config.HeartbeatTicks
            : _config.LazyFollowUpTicks;

    private bool IsReachable(Progress peer) => _liveness.SupportFrom(peer.Id).Epoch != 0;

    private int SilenceOf(Progress peer) => IsReachable(peer) ? peer.SilentChecks : AbsentChecks;

    /// <summary>
    /// Returns whether the follower is unresponsive although its store is alive. It gets one heartbeat per election
    /// timeout.
    /// </summary>
    private static bool IsUnresponsive(Progress peer) => peer.SilentChecks >= AbsentChecks;

    private bool OwesResponse(Progress peer) => OwesEntries(peer) || IsInDoubt(peer);

    private bool OwesEntries(Progress peer) => peer.Match < LastIndex && peer.State != ReplicationState.Suspended;

    /// <summary>Returns whether this leader needs more from the follower than the acknowledgement of entries.</summary>
    private bool IsInDoubt(Progress peer) =>
        peer.State is ReplicationState.Probe or ReplicationState.Snapshot
        || peer.PromisedEpoch != _liveness.SupportFrom(peer.Id).Epoch
        || peer.Id == _transferee
        || (peer.SilentChecks > 0 && !OwesEntries(peer))
        || (_roundReads.Count > 0 && peer.AckedRound < _round);

    private bool LacksCommit(Progress peer) => peer.SentCommit < Math.Min(peer.Match, PublicCommit);

    /// <param name="predicate">Gets this node as an argument, so that a call allocates nothing.</param>
    private bool AnyFollower(Func<RaftNode, Progress, bool> predicate)
    {
        for (var i = 0; i < _progress.Count; i++)
        {
            var peer = _progress.GetValueAtIndex(i);
            if (peer.Id != Id && predicate(this, peer))
                return true;
        }

        return false;
    }
}
