using System.Buffers.Binary;
using Google.Protobuf;
using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Protocol.Errorpb;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Raft;
using TiKvActors.Regions.Monitoring;
using TiKvActors.Regions.Scheduler;
using ReadState = TiKvActors.Raft.ReadState;

namespace TiKvActors.Regions.Peers;

/// <summary>
/// Decides when a peer may serve a read (Raft thesis, section 6.4). There are three kinds.
/// <para>
/// <b>Reads on the leader.</b> All reads that wait share one read index, which comes from the lease or from a round of
/// heartbeats. A read is released once that index is applied, and only then is its epoch checked again. A split or
/// change of range that was committed before the read index is applied by then, so a read is safe even if this leader
/// had not applied the split when the read arrived.
/// </para>
/// <para>
/// <b>Replica reads.</b> A follower or learner asks its leader for a read index, once for all reads that wait, and
/// releases them when it has applied that index. Its request carries the highest timestamp of these reads. The leader
/// treats it as a read of the whole region at that timestamp: async and one-phase commits get higher timestamps from
/// then on, and those in progress are applied before the replica reads.
/// </para>
/// <para>
/// <b>Stale reads</b> are at or below the peer's safe timestamp. No transaction commits there any more, except by
/// entries that this peer has already applied. So the peer answers on its own, whether it leads or not. It ignores
/// locks, because their transactions commit at later timestamps. For how the safe timestamp advances see
/// <see cref="Stores.SafeTsAdvancer"/>.
/// </para>
/// </summary>
/// <param name="random">
/// Draws the first read id. A response to an earlier incarnation of the peer must match no request of this one.
/// </param>
internal sealed class PeerReads(
    Replica replica,
    RaftNode raft,
    RequestValidator validator,
    TxnScheduler scheduler,
    RaftSender sender,
    Random random
)
{
    /// <summary>Reads for which no read index has been requested yet.</summary>
    private readonly List<RegionRequest> _new = [];

    /// <summary>Reads that wait for a read index from this peer's Raft node, by read id.</summary>
    private readonly Dictionary<ulong, List<RegionRequest>> _waitingForRaft = [];

    /// <summary>
    /// Replica reads that wait for a read index from the leader, by read id. The request is retried with each tick.
    /// </summary>
    private readonly Dictionary<ulong, List<RegionRequest>> _waitingForLeader = [];

    /// <summary>Reads that wait until their read index is applied, ascending by that index.</summary>
    private readonly Queue<(ulong Index, RegionRequest Request)> _waitingForApply = [];

    /// <summary>
    /// Reads that wait until their <see cref="RegionRequest.MinAppliedIndex"/> is applied, in no order.
    /// </summary>
    private readonly List<RegionRequest> _waitingForMinIndex = [];

    private ulong _lastReadId = (ulong)random.NextInt64();

    /// <summary>Whether this peer has read as the leader since it last handed out entries to be applied.</summary>
    private bool _hasLeaderRead;

    /// <summary>
    /// The number of reads that wait, without latched requests. At most <see cref="PeerConfig.MaxPendingRequests"/>.
    /// </summary>
    public int Pending { get; private set; }

    public bool HasNew => _new.Count > 0;

    /// <summary>True if reads wait for a read index. Each tick checks their deadlines.</summary>
    public bool NeedsTicks => _waitingForRaft.Count + _waitingForLeader.Count > 0;

    /// <summary>True if reads wait until entries are applied, or probably soon will.</summary>
    public bool AwaitsApplication => _waitingForMinIndex.Count + _waitingForApply.Count > 0 || _hasLeaderRead;

    /// <summary>The part of this peer's state that its store can read without asking it.</summary>
    public ReadProgress Progress { get; } = new(replica.Self);

    public static bool IsReplicaRead(RegionRequest request) =>
        request is ReadRequest and not ReadIndexOnlyRequest && request.Context.ReplicaRead;

    public static bool IsStaleRead(RegionRequest request) =>
        request is ReadRequest { IsOfSnapshot: true } && request.Context.StaleRead;

    /// <summary>Accepts a read that the peer has checked, unless too many reads wait.</summary>
    public void Submit(ReadRequest read)
    {
        if (Pending >= replica.Config.MaxPendingRequests)
            replica.Reply(read, replica.Busy($"region {replica.Region.Id} already has {Pending} waiting reads"));
        else
            Add(read);
    }

    /// <summary>Accepts the read of a latched request. The scheduler counts and answers that request.</summary>
    public void Submit(LatchedRequest request)
    {
        request.Timeline?.Enter(RequestStage.ReadIndex);
        _new.Add(request);
    }

    private void Add(ReadRequest read)
    {
        // The deletion's timestamp may be below the read's, so the read must not see the keys.
        if (raft.IsLeader && scheduler.IsDeletingRange && read.ReadTs is not (0 or ulong.MaxValue))
        {
            replica.Reply(read, RegionErrors.ReadIndexNotReady(replica.Region.Id, "a range is being deleted"));
            return;
        }

        Pending++;
        read.Timeline?.Enter(RequestStage.ReadIndex);
        if (raft.IsLeader)
            scheduler.BeginRead(read);
        _new.Add(read);
    }

    /// <summary>Requests one read index for all reads that have come since the last call.</summary>
    public void RequestReadIndex(TimeSpan now)
    {
        if (_new.Count == 0)
            return;
        var reads = new List<RegionRequest>(_new);
        _new.Clear();
        if (!raft.IsLeader)
        {
            AskLeaderForReadIndex(reads);
            return;
        }

        _hasLeaderRead = true;
        var id = ++_lastReadId;
        var refusal = raft.ReadIndex(id, ReadMode.Lease, now);
        if (refusal == Refusal.None)
        {
            _waitingForRaft.Add(id, reads);
            return;
        }

        foreach (var read in reads)
            Fail(
                read,
                refusal == Refusal.TooMuchInFlight
                    ? replica.Busy("too many reads wait for a read index")
                    : replica.NotLeader()
            );
    }

    /// <summary>Continues the reads for which the Raft node has confirmed a read index.</summary>
    public void OnReadState(ReadState state, TimeSpan now)
    {
        if (!_waitingForRaft.Remove(state.RequestId, out var reads))
            return;
        foreach (var read in reads)
        {
            if (read is FollowerRead follower && read.MinAppliedIndex <= state.Index)
            {
                AnswerFollower(follower, state.Index);
                continue;
            }

            if (read is ReadIndexOnlyRequest and not FollowerRead)
            {
                Pending--;
                replica.Reply(read, null, Math.Max(state.Index, read.MinAppliedIndex));
                continue;
            }

            if (Math.Max(state.Index, read.MinAppliedIndex) > replica.AppliedIndex)
            {
                read.Timeline?.Enter(RequestStage.ApplyWait);
                // If other reads wait, the applier has been told already.
                replica.Out.AwaitsApplication |= _waitingForApply.Count == 0;
            }

            if (read.MinAppliedIndex > Math.Max(state.Index, replica.AppliedIndex))
                _waitingForMinIndex.Add(read);
            else if (state.Index <= replica.AppliedIndex)
                Release(read, now);
            else
                _waitingForApply.Enqueue((state.Index, read));
        }
    }

    /// <summary>Fails the reads that get no read index, because the Raft node has lost its leadership.</summary>
    public void OnReadDropped(ulong readId)
    {
        if (!_waitingForRaft.Remove(readId, out var reads))
            return;
        foreach (var read in reads)
            Fail(read, replica.NotLeader());
    }

    /// <summary>Records that committed entries were handed out to be applied.</summary>
    public void OnHandedOut() => _hasLeaderRead = false;

    /// <summary>Releases the reads whose index is applied now.</summary>
    public void OnApplied(TimeSpan now)
    {
        while (_waitingForApply.TryPeek(out var next) && next.Index <= replica.AppliedIndex)
        {
            _waitingForApply.Dequeue();
            Release(next.Request, now);
        }

        for (var i = 0; i < _waitingForMinIndex.Count; i++)
        {
            if (_waitingForMinIndex[i].MinAppliedIndex > replica.AppliedIndex)
                continue;
            var read = _waitingForMinIndex[i];
            _waitingForMinIndex.RemoveAt(i--);
            Release(read, now);
        }
    }

    /// <summary>Fails reads that have passed their deadline while they waited for a read index.</summary>
    public void FailExpired(TimeSpan now)
    {
        if (!NeedsTicks)
            return;
        foreach (var reads in _waitingForRaft.Values.Concat(_waitingForLeader.Values))
        {
            for (var i = reads.Count - 1; i >= 0; i--)
            {
                if (reads[i].Deadline > now || reads[i] is not ReadRequest)
                    continue;
                Fail(reads[i], RegionErrors.DeadlineExceeded());
                reads.RemoveAt(i);
            }
        }
    }

    /// <summary>Removes all reads, and returns them, except those of latched requests.</summary>
    public List<RegionRequest> TakeAll()
    {
        var requests = new List<RegionRequest>();
        requests.AddRange(_new);
        requests.AddRange(_waitingForRaft.Values.Concat(_waitingForLeader.Values).SelectMany(r => r));
        requests.AddRange(_waitingForApply.Select(r => r.Request));
        requests.AddRange(_waitingForMinIndex);
        requests.RemoveAll(r => r is LatchedRequest);
        _new.Clear();
        _waitingForRaft.Clear();
        _waitingForLeader.Clear();
        _waitingForApply.Clear();
        _waitingForMinIndex.Clear();
        Pending = 0;
        return requests;
    }

    private void Release(RegionRequest request, TimeSpan now)
    {
        if (request is FollowerRead follower)
            AnswerFollower(follower, request.MinAppliedIndex);
        else if (request.Deadline <= now)
            Fail(request, RegionErrors.DeadlineExceeded());
        else if (validator.Recheck(request) is { } moved)
            Fail(request, moved);
        else if (request is LatchedRequest latched)
            replica.Out.Decisions.Add(scheduler.PrepareDecision(latched, replica.Cleared));
        else
        {
            Pending--;
            Execute((ReadRequest)request);
        }
    }

    private void Execute(ReadRequest read) =>
        replica.Out.Reads.Add(scheduler.PrepareRead(read, replica.AppliedIndex, replica.Cleared, replica.Load));

    private void Fail(RegionRequest request, Error error)
    {
        if (request is LatchedRequest latched)
        {
            scheduler.EndStep(latched, error);
            return;
        }

        Pending--;
        replica.Reply(request, error);
    }

    // ---- replica reads

    private void AskLeaderForReadIndex(List<RegionRequest> reads)
    {
        // Some reads may have been accepted while this peer still led.
        foreach (var read in reads.Where(r => !IsReplicaRead(r) || replica.Leader is null))
            Fail(read, replica.NotLeader());
        reads.RemoveAll(r => !IsReplicaRead(r) || replica.Leader is null);
        if (reads.Count == 0)
            return;
        _waitingForLeader.Add(++_lastReadId, reads);
        SendReadIndexRequest(_lastReadId, reads);
    }

    /// <summary>
    /// Repeats all requests to the leader, because messages get lost. Drops those whose reads have all expired.
    /// </summary>
    public void ResendReadIndexRequests()
    {
        foreach (var (readId, reads) in _waitingForLeader)
        {
            if (reads.Count > 0)
                SendReadIndexRequest(readId, reads);
            else
                _waitingForLeader.Remove(readId);
        }
    }

    private void SendReadIndexRequest(ulong readId, List<RegionRequest> reads)
    {
        var readTs = reads
            .OfType<ReadRequest>()
            .Select(r => r.ReadTs)
            .Where(ts => ts != ulong.MaxValue)
            .DefaultIfEmpty()
            .Max();
        var context = new byte[8];
        BinaryPrimitives.WriteUInt64LittleEndian(context, readId);
        sender.Send(
            new Message
            {
                MsgType = MessageType.MsgReadIndex,
                From = replica.Self.Id,
                To = raft.LeaderId,
                Context = UnsafeByteOperations.UnsafeWrap(context),
                Entries = { new Entry { Data = new ReadIndexRequest { StartTs = readTs }.ToByteString() } },
            }
        );
    }

    /// <summary>Handles a follower's request for a read index, or the leader's response.</summary>
    /// <returns>False if the message is neither, and so is for the Raft node.</returns>
    public bool TryStep(Message message, TimeSpan now)
    {
        if (message.Context.Length != 8)
            return false;
        switch (message.MsgType)
        {
            case MessageType.MsgReadIndex:
                if (
                    raft.IsLeader
                    && !replica.IsMerging
                    && Pending < replica.Config.MaxPendingRequests
                    && message.Entries is [var entry]
                )
                    Add(new FollowerRead(message, ReadIndexRequest.Parser.ParseFrom(entry.Data).StartTs));
                return true;
            case MessageType.MsgReadIndexResp when message.Reject:
                FailReplicaReads();
                return true;
            case MessageType.MsgReadIndexResp:
                raft.Step(message, now);
                OnReadIndexResponse(BinaryPrimitives.ReadUInt64LittleEndian(message.Context.Span), message.Index, now);
                return true;
            default:
                return false;
        }
    }

    private void AnswerFollower(FollowerRead read, ulong readIndex)
    {
        Pending--;
        // Don't answer after a loss of leadership: the new term may not be durable yet, and the replica asks the next
        // leader.
        if (!raft.IsLeader)
            return;
        sender.Send(
            new Message
            {
                MsgType = MessageType.MsgReadIndexResp,
                From = replica.Self.Id,
                To = read.Message.From,
                Term = raft.Term,
                Context = read.Message.Context,
                Index = readIndex,
                // A suspended follower would wait for that index in vain.
                Reject = raft.IsSuspended(read.Message.From),
                Commit = raft.CommitFor(read.Message.From),
            }
        );
    }

    private void OnReadIndexResponse(ulong readId, ulong readIndex, TimeSpan now)
    {
        if (!_waitingForLeader.Remove(readId, out var reads))
            return;
        foreach (var read in reads)
        {
            read.MinAppliedIndex = readIndex;
            if (readIndex <= replica.AppliedIndex)
            {
                Release(read, now);
                continue;
            }

            read.Timeline?.Enter(RequestStage.ApplyWait);
            _waitingForMinIndex.Add(read);
            replica.Out.AwaitsApplication = true;
        }
    }

    /// <summary>
    /// Fails the reads that wait for the leader. This peer has seen a change of leader, so responses may never come,
    /// and new entries come only from the next leader.
    /// </summary>
    public void FailReplicaReads()
    {
        var reads = _waitingForLeader.Values.SelectMany(r => r).Concat(_waitingForMinIndex).ToList();
        _waitingForLeader.Clear();
        _waitingForMinIndex.Clear();
        foreach (var read in reads)
            Fail(read, replica.NotLeader());
    }

    // ---- stale reads

    /// <summary>Serves a stale read immediately, or refuses it.</summary>
    public void ReadStale(ReadRequest read, TimeSpan now)
    {
        Progress.NoteDemand();
        if (read.Deadline <= now)
            replica.Reply(read, RegionErrors.DeadlineExceeded());
        else if (validator.Check(read) is { } error)
            replica.Reply(read, error);
        else if (read.ReadTs > Progress.SafeTs)
            replica.Reply(read, RegionErrors.DataIsNotReady(replica.Region.Id, replica.Self.Id, Progress.SafeTs));
        else
            Execute(read);
    }

    /// <summary>
    /// Updates <see cref="Progress"/>. The shell calls this after every change, before it sends anything that depends
    /// on the change.
    /// </summary>
    public void PublishProgress()
    {
        var isIdle =
            CanResolve && raft.LastIndex == replica.AppliedIndex && scheduler.IsIdle && !scheduler.IsDeletingRange;
        Progress.Publish(replica.Region, raft.Term, raft.LeaderId, replica.AppliedIndex, isIdle);
    }

    /// <inheritdoc cref="CommitTsCalculator.Resolve"/>
    /// <param name="timestamp">A timestamp that PD has already issued.</param>
    /// <returns>
    /// The timestamp at or below which nothing is committed any more while this peer leads, except by transactions
    /// whose locks exist when the applier receives this timestamp; null if there is no such guarantee.
    /// </returns>
    public ulong? Resolve(ulong timestamp) => CanResolve ? scheduler.Resolve(timestamp) : null;

    /// <summary>False while transactions that earlier leaders accepted may still commit, at any timestamp.</summary>
    private bool CanResolve => raft.HasAppliedInTerm && !replica.IsMerging;

    /// <summary>Another replica's request for a read index. It is answered with a message.</summary>
    private sealed class FollowerRead(Message message, ulong readTs)
        : ReadIndexOnlyRequest(new Context(), TimeSpan.MaxValue)
    {
        public Message Message => message;

        public override ulong ReadTs => readTs;

        public override bool MayReadAny(SortedKeys keys) => true;

        public override void Succeed(ulong readIndex) =>
            throw new InvalidOperationException("a replica is answered with a message");

        /// <summary>Does nothing: the replica retries its request, or hears from a new leader.</summary>
        public override void Fail(Error error) { }

        public override void FailRead(string reason) { }
    }
}
