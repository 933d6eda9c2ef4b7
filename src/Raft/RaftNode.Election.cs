using TiKvActors.Protocol.Eraftpb;

namespace TiKvActors.Raft;

// Becoming and making a leader: paper 5.2 and 5.4.1, pre-vote and the refusal of disruptive candidates from thesis 9.6 and 4.2.3.
//
//                      timeout                majority says "you could"           majority votes
//   Follower ------------------> PreCandidate ---------------------> Candidate ------------------> Leader
//      ^  ^--------- majority says no, or a leader is heard ----------------|                         |
//      |---------------------- a higher term, or no majority heard for an election timeout -----------|
public sealed partial class RaftNode
{
    private const string JustStarted = "it was started a moment ago and may have forgotten a promise";
    private const string HeardLeader = "it has heard from a leader recently";

    /// <summary>Answers to the campaign under way.</summary>
    private readonly Dictionary<ulong, bool> _votes = [];

    /// <summary>
    /// Ticks since the leader was heard, a vote was granted or a campaign began; on the leader, since the last quorum check.
    /// </summary>
    private int _electionElapsed;

    private int _electionTimeout;

    /// <summary>
    /// Until this time the leader may hold a lease that relies on this peer. So the peer does not campaign, and answers only the vote requests of a
    /// leader transfer.
    /// </summary>
    private TimeSpan _promisedUntil = TimeSpan.MinValue;

    /// <summary>
    /// Campaigns now instead of at the next timeout, pre-vote included, unless that would break a promise (lease, silence after recovery),
    /// this peer is no voter, leads already, or has committed configuration changes still to apply.
    /// </summary>
    /// <returns>False if it may not campaign now.</returns>
    public bool Campaign(TimeSpan now) => Campaign(now, reportsRefusal: true);

    private bool Campaign(TimeSpan now, bool reportsRefusal)
    {
        if (IsLeader)
            return false;
        var reason = ReasonNotToCampaign(now) ?? (now < _promisedUntil ? HeardLeader : null);
        if (reason is null)
            StartCampaign(preVote: _config.PreVote, forTransfer: false);
        else if (reportsRefusal)
            Report(RaftEventKind.CampaignRefused, reason);
        return reason is null;
    }

    private void TickElection(TimeSpan now)
    {
        _electionElapsed++;
        if (_electionElapsed < _electionTimeout)
            return;
        // A peer that may not campaign tries again at each tick, but reports that only once in an election timeout.
        if (!Campaign(now, reportsRefusal: _electionElapsed % _electionTimeout == 0))
            return;
        ResetElectionTimer();
    }

    /// <summary>Draws a new timeout each time, which keeps split votes rare (paper 5.2).</summary>
    private void ResetElectionTimer()
    {
        _electionElapsed = 0;
        _electionTimeout = _random.Next(_config.ElectionTimeoutTicks, 2 * _config.ElectionTimeoutTicks);
    }

    /// <summary>Returns why this peer may not campaign, even if the leader asks it to; null if it may.</summary>
    private string? ReasonNotToCampaign(TimeSpan now)
    {
        if (!_group.IsVoter(Id))
            return "it is not a voter";
        if (_log.PendingSnapshot is not null)
            return "it is still installing a snapshot";
        // With a committed change unapplied this peer would count its votes in an outdated configuration.
        if (_log.HasConfChange(AppliedIndex, CommittedIndex))
            return "it has not applied a committed configuration change yet";
        // Even the only voter has to wait. If the other voters were removed a moment ago, the previous leader may not know it yet, and still have a lease.
        return now >= _silentUntil ? null : JustStarted;
    }

    private void StartCampaign(bool preVote, bool forTransfer)
    {
        if (preVote)
            BecomePreCandidate();
        else
            BecomeCandidate();
        _votes[Id] = true;
        if (CountVotes())
            return;
        foreach (var voter in _group.Voters.Union(_group.Outgoing).Where(v => v != Id).Order())
        {
            Send(new Message
            {
                MsgType = preVote ? MessageType.MsgRequestPreVote : MessageType.MsgRequestVote,
                To = voter,
                Term = preVote ? Term + 1 : Term,
                Index = LastIndex,
                LogTerm = _log.LastTerm,
                Priority = _config.Priority,
                Context = forTransfer ? _campaignTransfer : Google.Protobuf.ByteString.Empty,
            });
        }
    }

    /// <summary>Counts the votes, and takes the next role if the campaign is decided.</summary>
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
    /// Returns why the vote request must be ignored, so that it does not raise this peer's term either: this peer has no configuration, was
    /// started a moment ago, or has a leader (thesis 4.2.3). Only the vote request of a leader transfer is considered while there is a leader.
    /// Returns null if the request is to be considered.
    /// </summary>
    private string? ReasonToIgnore(Message request, TimeSpan now)
    {
        if (_group.IsEmpty)
            return "it has no data yet";
        if (now < _silentUntil)
            return JustStarted;
        if (IsForTransfer(request))
            return null;
        if (IsLeader)
            return "it leads the group";
        return now < _promisedUntil ? HeardLeader : null;
    }

    private void HandleVoteRequest(Message request)
    {
        var reason = ReasonToRefuse(request);
        if (reason is not null)
            Report(RaftEventKind.VoteRefused, reason, request);
        Send(VoteResponse(request, granted: reason is null));
        if (reason is not null || IsPreVote(request))
            return;
        _vote = request.From;
        _electionElapsed = 0;
    }

    /// <summary>Returns why this peer does not vote for the candidate; null if it does.</summary>
    private string? ReasonToRefuse(Message request)
    {
        var isFree = _vote == request.From || (_vote == 0 && LeaderId == 0) || (IsPreVote(request) && request.Term > Term);
        if (!isFree)
            return _vote == 0 ? "the term has a leader already" : "it has voted for another peer in this term";
        if (!_log.IsUpToDate(request.Index, request.LogTerm))
            return "the candidate's log is behind";
        return IsPreferred(request) ? null : "the candidate has a lower priority";
    }

    private Message VoteResponse(Message request, bool granted) => new()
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
    /// Takes over the voter's commit index: what one peer knows to be committed is committed for all. Without this a candidate may need the votes of
    /// peers that have applied their own removal. Their logs are longer than the candidate's, so they refuse it, and they no longer campaign
    /// themselves.
    /// </summary>
    private void LearnCommit(Message response)
    {
        if (IsLeader || !_log.Matches(response.Commit, response.LogTerm))
            return;
        _log.CommitTo(response.Commit);
        // This peer counts its votes in a configuration that is outdated.
        if (Role != RaftRole.Follower && _log.HasConfChange(AppliedIndex, CommittedIndex))
            BecomeFollower(Term, 0, "it has learned of a committed configuration change that it has not applied yet", response);
    }

    private void HandleVoteResponse(Message response)
    {
        LearnCommit(response);
        if (Role != (response.MsgType == MessageType.MsgRequestVoteResponse ? RaftRole.Candidate : RaftRole.PreCandidate))
            return;
        // A pre-vote granted for an earlier attempt is about another term.
        if (Role == RaftRole.PreCandidate && !response.Reject && response.Term != Term + 1)
            return;
        _votes.TryAdd(response.From, !response.Reject);
        CountVotes();
    }

    private void HandleTimeoutNow(TimeSpan now)
    {
        // The old leader has given up its lease, so the promise to it does not count; the silence after a recovery does.
        if (ReasonNotToCampaign(now) is { } reason)
            Report(RaftEventKind.CampaignRefused, reason);
        else
            StartCampaign(preVote: false, forTransfer: true);
    }

    /// <param name="reason">Why a leader or candidate steps down.</param>
    /// <param name="message">The message that made it step down, if there is one.</param>
    private void BecomeFollower(ulong term, ulong leader, string reason, Message? message = null)
    {
        if (Role != RaftRole.Follower)
            Report(RaftEventKind.SteppedDown, reason, message);
        if (IsLeader)
            DropLeadership();
        EnterTerm(term);
        Role = RaftRole.Follower;
        LeaderId = leader;
        ResetElectionTimer();
    }

    private void BecomePreCandidate()
    {
        _votes.Clear();
        Role = RaftRole.PreCandidate;
        LeaderId = 0;
    }

    private void BecomeCandidate()
    {
        Invariant.Check(!IsLeader, $"a leader cannot campaign (term {Term}, {_config.Name})");
        _votes.Clear();
        EnterTerm(Term + 1);
        _vote = Id;
        Role = RaftRole.Candidate;
        LeaderId = 0;
        ResetElectionTimer();
    }

    private void EnterTerm(ulong term)
    {
        Invariant.Check(term >= Term, $"the term cannot decrease from {Term} to {term} ({_config.Name})");
        if (term == Term)
            return;
        (Term, _vote) = (term, 0);
        // Drop messages of the old term that wait for a write, because the log may change now. Drop acknowledgements as well, because they might come
        // to wait for a later write.
        _outbox.RemoveAll(m => DependsOnWrite(m) || m is { MsgType: MessageType.MsgAppendResponse, Reject: false });
    }
}
