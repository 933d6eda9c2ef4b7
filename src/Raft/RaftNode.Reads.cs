using System.Buffers.Binary;
using Google.Protobuf;
using TiKvActors.Protocol.Eraftpb;

namespace TiKvActors.Raft;

// Linearizable reads without log entries (thesis 6.4): a numbered round of heartbeats or appends that a majority answers proves that this peer led
// when the round was sent. The proof serves the reads that waited for it, and for a while (the lease, thesis 6.4.1) those that come later.
public sealed partial class RaftNode
{
    /// <summary>Reads that have come since the last round was sent.</summary>
    private readonly List<ulong> _newReads = [];

    /// <summary>Reads whose round is under way.</summary>
    private readonly Queue<(ulong Round, ReadState State)> _roundReads = new();

    private readonly List<ReadState> _readStates = [];
    private readonly List<ulong> _droppedReads = [];

    private ulong _round;

    /// <summary>The send times of the rounds that no majority has answered yet.</summary>
    private readonly Queue<(ulong Round, TimeSpan SentAt)> _roundsSent = new();

    /// <summary>The send time of the latest round that a majority has answered.</summary>
    private TimeSpan? _leaseFrom;

    /// <summary>
    /// True once the target of a leader transfer was told to campaign in this term. From then on it may become leader at any moment, even if the
    /// transfer was given up.
    /// </summary>
    private bool _leaseRevoked;

    /// <summary>True while the leader may answer reads at <paramref name="now"/> without a round of heartbeats.</summary>
    public bool HasLease(TimeSpan now) =>
        IsLeader && HasCommittedInTerm && !_leaseRevoked && _leaseFrom is { } from && now < from + _config.LeaseDuration;

    /// <summary>
    /// Asks for an index at which a read is linearizable. The answer is in <see cref="Ready.ReadStates"/> or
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
    /// Returns the commit index that a follower may be told now, so that its reads need not wait for the next heartbeat. The index covers only
    /// entries that the follower is known to have; a later message tells it about the others. 0 if this peer does not lead.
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
    /// Starts one round for all reads that have come since the last round. Until an entry of this term is committed, the reads wait, because this
    /// leader does not know the commit index yet.
    /// </summary>
    private void StartReadRound(TimeSpan now)
    {
        if (_newReads.Count == 0 || !HasCommittedInTerm)
            return;
        foreach (var read in _newReads)
            _roundReads.Enqueue((_round + 1, new ReadState(read, CommittedIndex)));
        _newReads.Clear();
        StartRound(now);
    }

    /// <summary>Starts a round whose messages are sent at once.</summary>
    /// <returns>The context of these messages, which the answers repeat.</returns>
    private ByteString NewRound(TimeSpan now)
    {
        _roundsSent.Enqueue((++_round, now));
        var context = new byte[8];
        BinaryPrimitives.WriteUInt64LittleEndian(context, _round);
        return UnsafeByteOperations.UnsafeWrap(context);
    }

    private void StartRound(TimeSpan now)
    {
        var context = NewRound(now);
        foreach (var peer in _progress.Values.Where(p => p.Id != Id))
        {
            // Tell the follower only of entries that it is known to have. Beyond them its log may differ.
            var commit = Math.Min(peer.Match, PublicCommit);
            Send(new Message
            {
                MsgType = MessageType.MsgHeartbeat,
                To = peer.Id,
                Commit = commit,
                Context = context,
            });
            peer.ToldCommit = Math.Max(peer.ToldCommit, commit);
        }
        ConfirmRounds();
    }

    private static ulong RoundOf(Message message) =>
        message.Context.Length == 8 ? BinaryPrimitives.ReadUInt64LittleEndian(message.Context.Span) : 0;

    private void NoteRound(Progress peer, Message answer)
    {
        var round = RoundOf(answer);
        if (round <= peer.AckedRound)
            return;
        peer.AckedRound = round;
        ConfirmRounds();
    }

    private void ConfirmRounds()
    {
        var confirmed = _group.Reached(id => id == Id ? _round : _progress[id].AckedRound);
        while (_roundsSent.TryPeek(out var sent) && sent.Round <= confirmed)
        {
            _leaseFrom = sent.SentAt;
            _roundsSent.Dequeue();
        }
        while (_roundReads.TryPeek(out var read) && read.Round <= confirmed)
            _readStates.Add(_roundReads.Dequeue().State);
    }

    private void RevokeLease() => _leaseRevoked = true;

    private void ResetLease()
    {
        _leaseFrom = null;
        _leaseRevoked = false;
        _round = 0;
        _roundsSent.Clear();
    }

    private void DropReads()
    {
        _droppedReads.AddRange(_newReads);
        _droppedReads.AddRange(_roundReads.Select(r => r.State.RequestId));
        _newReads.Clear();
        _roundReads.Clear();
    }
}
