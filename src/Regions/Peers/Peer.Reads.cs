using System.Buffers.Binary;
using Google.Protobuf;
using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Protocol.Errorpb;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Raft;
using ReadState = TiKvActors.Raft.ReadState;

namespace TiKvActors.Regions.Peers;

/// <summary>
/// Serves linearizable reads. All reads that wait share one read index, which comes from the lease or from a round of heartbeats. A read is released
/// once that index is applied, and only then is its epoch checked again. A split or change of range that was committed before the read index is
/// applied by then, so a read is safe even if this leader had not applied the split when the read arrived.
/// <para>
/// A follower or learner serves reads too (<c>replica_read</c>). It asks its leader for a read index, once for all reads that wait, and releases
/// them when it has applied that index. The question carries the highest timestamp of these reads. The leader treats it as a read of the whole region
/// at that timestamp: async and one-phase commits get higher timestamps from then on, and those under way are applied before the replica reads.
/// </para>
/// </summary>
internal sealed partial class Peer
{
    private readonly List<RegionRequest> _newReads = [];
    private readonly Dictionary<ulong, List<RegionRequest>> _readsWithoutIndex = [];

    // Ascending by index.
    private readonly Queue<(ulong Index, RegionRequest Request)> _readsWaitingForApply = [];

    // Reads that wait for an index above their read index.
    private readonly List<RegionRequest> _readsWaitingForMore = [];

    /// <summary>
    /// Reads for which the leader has not sent a read index yet, by the number of the question. The question is repeated with each tick.
    /// </summary>
    private readonly Dictionary<ulong, List<RegionRequest>> _questions = [];
    private ulong _lastReadId;
    private int _pendingReads;

    /// <summary>A question for a read index from another replica. It is answered with a message.</summary>
    private sealed class FollowerRead(Message question, ulong readTs) : IndexRequest(new Context(), TimeSpan.MaxValue)
    {
        public Message Question => question;

        public override ulong ReadTs => readTs;

        public override bool Covers(ByteString key) => true;

        public override void Succeed(ulong readIndex) => throw new InvalidOperationException("a replica is answered with a message");

        /// <summary>Does nothing: the replica repeats its question, or hears from a new leader.</summary>
        public override void Fail(Error error)
        {
        }

        public override void FailRead(string why)
        {
        }
    }

    private void AddRead(ReadRequest read)
    {
        _pendingReads++;
        if (IsLeader)
            Scheduler.BeginRead(read);
        _newReads.Add(read);
    }

    private void AskForReadIndex(TimeSpan now)
    {
        if (_newReads.Count == 0)
            return;
        var reads = new List<RegionRequest>(_newReads);
        _newReads.Clear();
        if (!IsLeader)
        {
            AskLeaderForReadIndex(reads);
            return;
        }

        var id = ++_lastReadId;
        var refusal = _raft.ReadIndex(id, ReadMode.Lease, now);
        if (refusal == Refusal.None)
        {
            _readsWithoutIndex.Add(id, reads);
            return;
        }

        foreach (var read in reads)
            FailRead(read, refusal == Refusal.TooMuchInFlight ? Busy("too many reads wait for a read index") : NotLeader());
    }

    private void OnReadState(ReadState state, TimeSpan now)
    {
        if (!_readsWithoutIndex.Remove(state.RequestId, out var reads))
            return;
        foreach (var read in reads)
        {
            if (read is FollowerRead question && read.MinAppliedIndex <= state.Index)
            {
                AnswerQuestion(question, state.Index);
                continue;
            }

            if (read is IndexRequest and not FollowerRead)
            {
                _pendingReads--;
                Reply(read, null, Math.Max(state.Index, read.MinAppliedIndex));
                continue;
            }

            if (read.MinAppliedIndex > Math.Max(state.Index, AppliedIndex))
                _readsWaitingForMore.Add(read);
            else if (state.Index <= AppliedIndex)
                ReleaseRead(read, now);
            else
                _readsWaitingForApply.Enqueue((state.Index, read));
        }
    }

    private void OnReadDropped(ulong requestId)
    {
        if (!_readsWithoutIndex.Remove(requestId, out var reads))
            return;
        foreach (var read in reads)
            FailRead(read, NotLeader());
    }

    private void ReleaseAppliedReads(TimeSpan now)
    {
        while (_readsWaitingForApply.TryPeek(out var next) && next.Index <= AppliedIndex)
        {
            _readsWaitingForApply.Dequeue();
            ReleaseRead(next.Request, now);
        }

        for (var i = 0; i < _readsWaitingForMore.Count; i++)
        {
            if (_readsWaitingForMore[i].MinAppliedIndex > AppliedIndex)
                continue;
            var read = _readsWaitingForMore[i];
            _readsWaitingForMore.RemoveAt(i--);
            ReleaseRead(read, now);
        }
    }

    private void ReleaseRead(RegionRequest request, TimeSpan now)
    {
        if (request is FollowerRead question)
            AnswerQuestion(question, request.MinAppliedIndex);
        else if (request.Deadline <= now)
            FailRead(request, RegionErrors.DeadlineExceeded());
        else if (Outdated(request) is { } moved)
            FailRead(request, moved);
        else if (request is LatchedRequest latched)
            Out.Decisions.Add(Scheduler.Prepare(latched));
        else
        {
            _pendingReads--;
            Out.Reads.Add(Scheduler.Prepare((ReadRequest)request));
        }
    }

    private void FailRead(RegionRequest request, Error error)
    {
        if (request is LatchedRequest latched)
        {
            Scheduler.EndStep(latched, error);
            return;
        }

        _pendingReads--;
        Reply(request, error);
    }

    /// <summary>Removes and returns all reads, except those of latched requests.</summary>
    private List<RegionRequest> TakeReads()
    {
        var requests = new List<RegionRequest>();
        requests.AddRange(_newReads);
        requests.AddRange(_readsWithoutIndex.Values.Concat(_questions.Values).SelectMany(r => r));
        requests.AddRange(_readsWaitingForApply.Select(r => r.Request));
        requests.AddRange(_readsWaitingForMore);
        requests.RemoveAll(r => r is LatchedRequest);
        _newReads.Clear();
        _readsWithoutIndex.Clear();
        _questions.Clear();
        _readsWaitingForApply.Clear();
        _readsWaitingForMore.Clear();
        _pendingReads = 0;
        return requests;
    }

    /// <summary>Fails reads that have passed their deadline while they waited for a read index.</summary>
    private void FailExpired(TimeSpan now)
    {
        if (_readsWithoutIndex.Count + _questions.Count == 0)
            return;
        foreach (var reads in _readsWithoutIndex.Values.Concat(_questions.Values))
        {
            for (var i = reads.Count - 1; i >= 0; i--)
            {
                if (reads[i].Deadline > now || reads[i] is not ReadRequest)
                    continue;
                FailRead(reads[i], RegionErrors.DeadlineExceeded());
                reads.RemoveAt(i);
            }
        }
    }

    // ---- replica reads

    private static bool IsReplicaRead(RegionRequest request) => request is ReadRequest and not IndexRequest && request.Context.ReplicaRead;

    private void AskLeaderForReadIndex(List<RegionRequest> reads)
    {
        // Some reads may have been accepted while this peer still led.
        foreach (var read in reads.Where(r => !IsReplicaRead(r) || Leader is null))
            FailRead(read, NotLeader());
        reads.RemoveAll(r => !IsReplicaRead(r) || Leader is null);
        if (reads.Count == 0)
            return;
        _questions.Add(++_lastReadId, reads);
        SendQuestion(_lastReadId, reads);
    }

    /// <summary>Repeats all questions, because messages get lost. Drops questions whose reads have all expired.</summary>
    private void RepeatQuestions()
    {
        foreach (var (number, reads) in _questions)
        {
            if (reads.Count > 0)
                SendQuestion(number, reads);
            else
                _questions.Remove(number);
        }
    }

    private void SendQuestion(ulong number, List<RegionRequest> reads)
    {
        var readTs = reads.OfType<ReadRequest>().Select(r => r.ReadTs).Where(ts => ts != ulong.MaxValue).DefaultIfEmpty().Max();
        var context = new byte[8];
        BinaryPrimitives.WriteUInt64LittleEndian(context, number);
        Send(new Message
        {
            MsgType = MessageType.MsgReadIndex,
            From = Self.Id,
            To = _raft.LeaderId,
            Context = UnsafeByteOperations.UnsafeWrap(context),
            Entries = { new Entry { Data = new ReadIndexRequest { StartTs = readTs }.ToByteString() } },
        });
    }

    /// <returns>False if the message is for the Raft node.</returns>
    private bool StepReplicaRead(Message message, TimeSpan now)
    {
        if (message.Context.Length != 8)
            return false;
        switch (message.MsgType)
        {
            case MessageType.MsgReadIndex:
                if (IsLeader && _merge is null && _pendingReads < _config.MaxPendingRequests && message.Entries is [var question])
                    AddRead(new FollowerRead(message, ReadIndexRequest.Parser.ParseFrom(question.Data).StartTs));
                return true;
            case MessageType.MsgReadIndexResp:
                _raft.Step(message, now);
                OnReadIndexTold(BinaryPrimitives.ReadUInt64LittleEndian(message.Context.Span), message.Index, now);
                return true;
            default:
                return false;
        }
    }

    private void AnswerQuestion(FollowerRead read, ulong readIndex)
    {
        _pendingReads--;
        // Don't answer after a loss of leadership: the new term may not be durable yet, and the replica asks the next leader.
        if (!IsLeader)
            return;
        Send(new Message
        {
            MsgType = MessageType.MsgReadIndexResp,
            From = Self.Id,
            To = read.Question.From,
            Term = Term,
            Context = read.Question.Context,
            Index = readIndex,
            Commit = _raft.CommitFor(read.Question.From),
        });
    }

    private void OnReadIndexTold(ulong number, ulong readIndex, TimeSpan now)
    {
        if (!_questions.Remove(number, out var reads))
            return;
        foreach (var read in reads)
        {
            read.MinAppliedIndex = readIndex;
            if (readIndex <= AppliedIndex)
            {
                ReleaseRead(read, now);
                continue;
            }

            _readsWaitingForMore.Add(read);
            Out.AwaitsApplication = true;
        }
    }

    /// <summary>
    /// Fails the reads that wait for the leader. This peer has seen a change of leader, so answers may never come, and new entries come only from the
    /// next leader.
    /// </summary>
    private void FailReplicaReads()
    {
        var reads = _questions.Values.SelectMany(r => r).Concat(_readsWaitingForMore).ToList();
        _questions.Clear();
        _readsWaitingForMore.Clear();
        foreach (var read in reads)
            FailRead(read, NotLeader());
    }
}
