using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Protocol.Tikvpb;

namespace TiKvActors.Regions.Links;

/// <summary>
/// The messages that wait for a link's window. A flow is a sequence of messages that stay in order, such as a region's
/// appends. It waits in the lane of its first message, and takes turns with the other flows there. The lanes share the
/// link by start-time fair queueing (Goyal et al., 1996). Not thread-safe.
/// </summary>
/// <param name="firstId">The first message id. It is random, so that those of an earlier process don't match.</param>
internal sealed class LinkQueue(LinkLimits limits, ulong firstId)
{
    private enum FlowKind
    {
        Control,
        Log,
        Snapshot,
        Forwarded,
    }

    private readonly record struct FlowKey(FlowKind Kind, ulong Id);

    private readonly record struct Waiting(LinkMessage Message, int Bytes, ulong Id);

    private sealed class Flow(FlowKey key)
    {
        public FlowKey Key => key;

        public Queue<Waiting> Messages { get; } = new();

        /// <summary>The encoding of the first message, once a chunk of it has been sent.</summary>
        public byte[]? Encoded { get; set; }

        public int Offset { get; set; }
    }

    private sealed class Lane(int weight)
    {
        public LinkedList<Flow> Flows { get; } = [];

        public long StartTag { get; set; }

        public void Charge(int bytes) => StartTag += bytes / weight;
    }

    private readonly Dictionary<FlowKey, Flow> _flows = [];

    // Not a strict priority, because the heartbeats of thousands of lagging regions would keep them from catching up.
    private readonly Lane _control = new(weight: 8);
    private readonly Lane _small = new(weight: 1);
    private readonly Lane _large = new(weight: 1);
    private readonly Lane _snapshots = new(weight: 1);
    private long _virtualTime;
    private ulong _nextId = firstId;
    private bool _isTurnOfOldest;

    public int Count { get; private set; }

    public long Bytes { get; private set; }

    public long SmallBytes { get; private set; }

    public long SnapshotBytes { get; private set; }

    public void Add(LinkMessage message, int bytes)
    {
        var waiting = new Waiting(message, bytes, _nextId++);
        var key = KeyOf(waiting);
        if (!_flows.TryGetValue(key, out var flow))
        {
            flow = new Flow(key);
            _flows.Add(key, flow);
        }

        flow.Messages.Enqueue(waiting);
        Count++;
        CountBytes(LaneOf(key, waiting), bytes);
        if (flow.Messages.Count == 1)
            Schedule(flow);
    }

    /// <summary>Moves about this many bytes into a batch: whole Raft messages, and then at most one chunk.</summary>
    /// <returns>The bytes that were added.</returns>
    public int Fill(StoreRaftBatch batch, int batchBytes, int maxWholeBytes)
    {
        var added = 0;
        while (added < batchBytes && batch.Chunk is null && NextLane() is { } lane)
        {
            var flow = TakeTurn(lane);
            var bytes = TakeFrom(flow, batch, batchBytes, maxWholeBytes);
            added += bytes;
            CountBytes(lane, -bytes);
            _virtualTime = lane.StartTag;
            lane.Charge(bytes);
            if (flow.Messages.Count > 0)
                Schedule(flow);
            else
                _flows.Remove(flow.Key);
        }

        return added;
    }

    public void Clear()
    {
        _flows.Clear();
        foreach (var lane in (ReadOnlySpan<Lane>)[_control, _small, _large, _snapshots])
            lane.Flows.Clear();
        Count = 0;
        Bytes = SmallBytes = SnapshotBytes = 0;
    }

    private FlowKey KeyOf(Waiting waiting) =>
        waiting.Message.Body switch
        {
            // These may overtake appends: a heartbeat commits only entries that the follower has acknowledged.
            RaftMessage { Message.MsgType: not (MessageType.MsgAppend or MessageType.MsgSnapshot) } => new(
                FlowKind.Control,
                0
            ),
            RaftMessage raft => new(FlowKind.Log, raft.RegionId),
            SnapshotChunkResponse chunk => new(FlowKind.Snapshot, chunk.Key.RegionId),
            _ => new(FlowKind.Forwarded, waiting.Bytes <= limits.SmallBytes ? 0ul : 1),
        };

    private Lane LaneOf(FlowKey key, Waiting waiting) =>
        key.Kind switch
        {
            FlowKind.Control => _control,
            FlowKind.Snapshot => _snapshots,
            _ => waiting.Bytes <= limits.SmallBytes ? _small : _large,
        };

    private void CountBytes(Lane lane, int bytes)
    {
        Bytes += bytes;
        if (lane == _small)
            SmallBytes += bytes;
        else if (lane == _snapshots)
            SnapshotBytes += bytes;
    }

    private void Schedule(Flow flow)
    {
        var lane = LaneOf(flow.Key, flow.Messages.Peek());
        lane.StartTag = Math.Max(lane.StartTag, _virtualTime);
        lane.Flows.AddLast(flow);
    }

    private Lane? NextLane()
    {
        Lane? next = null;
        foreach (var lane in (ReadOnlySpan<Lane>)[_control, _small, _large, _snapshots])
        {
            if (lane.Flows.Count > 0 && (next is null || lane.StartTag < next.StartTag))
                next = lane;
        }

        return next;
    }

    /// <summary>
    /// Removes the next flow from a lane. The oldest large message gets every second turn, so that later ones at most
    /// double the wait with which its write was admitted.
    /// </summary>
    private Flow TakeTurn(Lane lane)
    {
        var flow = lane.Flows.First!.Value;
        if (lane == _large)
        {
            _isTurnOfOldest = !_isTurnOfOldest;
            if (_isTurnOfOldest)
                flow = lane.Flows.MinBy(other => other.Messages.Peek().Id)!;
        }

        lane.Flows.Remove(flow);
        return flow;
    }

    /// <returns>The part of the message's estimated size that was taken.</returns>
    private int TakeFrom(Flow flow, StoreRaftBatch batch, int batchBytes, int maxWholeBytes)
    {
        var first = flow.Messages.Peek();
        var left = Math.Max(0, first.Bytes - flow.Offset);
        var isLast = left <= maxWholeBytes;
        if (isLast && flow.Offset == 0 && first.Message.Body is RaftMessage whole)
        {
            batch.Batch ??= new BatchRaftMessage();
            batch.Batch.Msgs.Add(whole);
        }
        else
        {
            flow.Encoded ??= first.Message.Body.ToByteArray();
            var rest = flow.Encoded.AsMemory(flow.Offset);
            isLast |= rest.Length <= batchBytes;
            batch.Chunk = new LinkChunk
            {
                MessageId = first.Id,
                Offset = (uint)flow.Offset,
                Size = (uint)flow.Encoded.Length,
                Data = UnsafeByteOperations.UnsafeWrap(isLast ? rest : rest[..batchBytes]),
                Envelope = first.Message.Envelope,
            };
        }

        if (!isLast)
        {
            flow.Offset += batchBytes;
            return batchBytes;
        }

        flow.Messages.Dequeue();
        flow.Encoded = null;
        flow.Offset = 0;
        Count--;
        return left;
    }
}
