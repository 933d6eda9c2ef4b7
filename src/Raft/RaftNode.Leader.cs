using TiKvActors.Protocol.Eraftpb;

namespace TiKvActors.Raft;

// The leader: taking office, heartbeats, quorum checks and leader transfers.
public sealed partial class RaftNode
{
    /// <summary>The progress of each member of the group, including this peer; empty unless this peer leads.</summary>
    private readonly SortedList<ulong, Progress> _progress = [];

    private int _heartbeatElapsed;

    /// <summary>
    /// Index of the first entry of this leader's term. Only when that entry is committed does the leader know what is committed (paper 5.4.2, 8).
    /// </summary>
    private ulong _termStartIndex;

    /// <summary>The target of the leader transfer under way; 0 if there is none.</summary>
    private ulong _transferee;

    private bool HasCommittedInTerm => CommittedIndex >= _termStartIndex;

    /// <summary>True if this peer leads and has applied everything that earlier leaders have committed.</summary>
    public bool HasAppliedInTerm => IsLeader && AppliedIndex >= _termStartIndex;

    /// <summary>True while a leader transfer is under way. Until it has succeeded or is given up, this leader refuses proposals.</summary>
    public bool IsTransferring => IsLeader && _transferee != 0;

    /// <summary>
    /// Transfers the leadership to <paramref name="to"/> as soon as that peer's log is complete (thesis 3.10). The transfer is given up after one
    /// election timeout. Until it has succeeded or is given up, proposals are refused. Once the target was told to campaign, this leader has no lease for
    /// the rest of its term. So if that transfer is given up, the leader campaigns for a new term.
    /// </summary>
    public Refusal TransferLeader(ulong to)
    {
        if (!IsLeader)
            return LeaderId == 0 ? Refusal.NoLeader : Refusal.NotLeader;
        if (to == Id || !_group.Voters.Contains(to) || IsAbsent(to))
            return Refusal.InvalidTarget;
        if (_transferee == to)
            return Refusal.None;
        if (_transferee != 0)
            return Refusal.Transferring;
        _transferee = to;
        _electionElapsed = 0;
        TryHandOver(_progress[to]);
        return Refusal.None;
    }

    private void TickLeader(TimeSpan now)
    {
        if (++_electionElapsed >= _config.ElectionTimeoutTicks)
        {
            _electionElapsed = 0;
            GiveUpTransfer("it took longer than an election timeout");
            if (!IsMajorityActive())
            {
                BecomeFollower(Term, 0, "it has not heard from a majority for an election timeout");
                return;
            }
            if (_leaseRevoked && ReasonNotToCampaign(now) is null)
            {
                BecomeFollower(Term, 0, "it needs a new term to get its lease back after a failed transfer");
                StartCampaign(preVote: false, forTransfer: true);
                return;
            }
        }
        if (++_heartbeatElapsed < HeartbeatInterval)
            return;
        _heartbeatElapsed = 0;
        StartRound(now);
    }

    /// <summary>
    /// The current number of ticks between two heartbeats. If the followers have the whole log, heartbeats only have to prevent elections, renew the lease, and
    /// tell the followers what is committed.
    /// </summary>
    private int HeartbeatInterval =>
        _leaseFrom is not null && _roundReads.Count == 0 && All(peer => HasWholeLog(peer) || IsAbsent(peer))
            ? _config.QuietHeartbeatTicks
            : _config.HeartbeatTicks;

    /// <summary>
    /// Returns whether a majority has responded since the last check. If not, the leader steps down, so that its clients look elsewhere (thesis 6.2).
    /// </summary>
    private bool IsMajorityActive()
    {
        var outcome = _group.Count(id => id == Id || _progress[id].RecentlyActive);
        foreach (var peer in _progress.Values)
            peer.SilentChecks++;
        return outcome == VoteOutcome.Won;
    }

    private void BecomeLeader()
    {
        Role = RaftRole.Leader;
        LeaderId = Id;
        _electionElapsed = _heartbeatElapsed = 0;
        _transferee = 0;
        _passingTo.Clear();
        _snapshotRequests.Clear();
        ResetLease();
        foreach (var member in _group.Members)
            _progress[member] = NewProgress(member);
        _termStartIndex = LastIndex + 1;
        // Once this empty entry is committed, the leader knows what earlier terms have committed (paper 8).
        AppendOwn(new Entry());
    }

    private void DropLeadership()
    {
        _progress.Clear();
        _transferee = 0;
        _pendingProposals.Clear();
        _pendingProposalBytes = 0;
        DropReads();
        ResetLease();
        // Drop heartbeats and appends: they would renew the followers' promises to a leader that has stepped down.
        _outbox.RemoveAll(IsFromLeader);
        _logReads.RemoveAll(r => r.For != Id);
        _snapshotRequests.Clear();
    }

    private void GiveUpTransfer(string reason)
    {
        if (_transferee == 0)
            return;
        Report(RaftEventKind.TransferGivenUp, reason, peerId: _transferee);
        _transferee = 0;
    }

    private Progress NewProgress(ulong id) =>
        new(id, LastIndex + 1, new Inflights(_config.MaxInflightMessages, _config.MaxInflightBytes));

    private void TryHandOver(Progress peer)
    {
        if (peer.Id != _transferee || peer.Match != LastIndex)
            return;
        RevokeLease();
        Send(new Message { MsgType = MessageType.MsgTimeoutNow, To = peer.Id });
    }
}
