using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Common;
using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Protocol.Serialization;
using TiKvActors.Regions.Links;

namespace TiKvActors.Regions.Tests;

/// <summary>Runs links that share one uplink, in virtual time.</summary>
public class LinkFlowControlTests
{
    private static readonly byte[] _data = [.. Enumerable.Range(0, 6_000_000).Select(i => (byte)(i % 251))];

    private readonly PriorityQueue<System.Action, (TimeSpan, long)> _events = new();
    private readonly List<Link> _links = [];
    private long _eventCount;
    private TimeSpan _now;
    private TimeSpan _busyUntil;
    private TimeSpan _longestQueue;
    private TimeSpan _latency = TimeSpan.FromMilliseconds(1);
    private double _bytesPerSecond = 2_500_000;

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void Stalled_links_share_their_memory_and_leave_room_for_another(bool sendersObey)
    {
        var limits = LinkLimits.Default with { MemoryBytes = 48 << 20 };
        var queued = new AtomicCounter();
        var links = Enumerable.Range(0, 9).Select(_ => new LinkFlowControl(limits, queued, 1, () => { })).ToList();
        for (var round = 0; round < 100; round++)
        {
            foreach (var link in links.Skip(1).Where(link => !sendersObey || link.Backlog.AdmitsResponse(1 << 20)))
                link.Send(new LinkMessage(Append(region: 1, 1 << 20)));
        }

        Assert.InRange(queued.Value, 32 << 20, 49 << 20);
        Assert.Equal(sendersObey, links.TrueForAll(link => link.DroppedMessages == 0));
        Assert.True(links[0].Backlog.AdmitsResponse(1 << 20));
        links[0].Send(new LinkMessage(Append(region: 1, 1 << 20)));
        Assert.Equal(0, links[0].DroppedMessages);
    }

    [Theory]
    [InlineData(20, 1, 1)]
    [InlineData(20, 1, 4)]
    [InlineData(20, 20, 2)]
    [InlineData(100, 100, 1)]
    public void Links_share_their_uplink_equally_and_keep_its_queue_short(int megabits, int latency, int links)
    {
        _bytesPerSecond = megabits * 125_000;
        _latency = TimeSpan.FromMilliseconds(latency);
        for (var i = 0; i < links; i++)
        {
            _ = new Link(this) { IsGreedy = true };
            Run(seconds: 1);
        }

        Run(seconds: 20);
        _links.ForEach(link => link.Bytes = 0);
        _longestQueue = TimeSpan.Zero;
        Run(seconds: 30);

        var capacity = 30 * _bytesPerSecond;
        Assert.InRange(_longestQueue.TotalSeconds, 0, 0.25);
        Assert.InRange(_links.Sum(link => link.Bytes) / capacity, 0.9, 1.02);
        Assert.All(_links, link => Assert.InRange(link.Bytes * links / capacity, 0.5, 1.5));
    }

    [Fact]
    public void Link_that_suddenly_narrows_queues_for_less_than_an_election_timeout()
    {
        _bytesPerSecond = 100_000_000;
        _ = new Link(this) { IsGreedy = true };
        Run(seconds: 1);
        _bytesPerSecond = 2_500_000;
        Run(seconds: 3);
        Assert.InRange(_longestQueue.TotalSeconds, 0, 0.7);
    }

    [Fact]
    public void Link_regains_its_rate_after_its_route_has_become_longer()
    {
        var link = new Link(this) { IsGreedy = true };
        Run(seconds: 2);
        _latency = TimeSpan.FromMilliseconds(100);
        Run(seconds: 10);
        link.Bytes = 0;
        Run(seconds: 10);
        Assert.InRange(link.Bytes / _bytesPerSecond, 8, 10.2);
    }

    [Fact]
    public void Small_message_costs_one_batch_and_no_acknowledgement()
    {
        var link = new Link(this);
        link.Send(Append(region: 1, 1000));
        Run(seconds: 1);
        Assert.Single(link.Delivered);
        Assert.Equal(1, link.Batches);
    }

    [Fact]
    public void Heartbeats_and_other_regions_overtake_a_large_entry_but_its_own_appends_do_not()
    {
        var link = new Link(this);
        var large = Append(region: 1, _data.Length);
        var next = Append(region: 1, 10);
        var medium = Append(region: 2, 200_000);
        var small = Append(region: 3, 10);
        var heartbeat = new RaftMessage
        {
            RegionId = 1,
            Message = new Message { MsgType = MessageType.MsgHeartbeat },
        };
        link.Send(large);
        Run(seconds: 0.5);
        link.Send(next, medium, small, heartbeat);
        Run(seconds: 0.6);
        Assert.Equal([heartbeat, small, medium], link.Delivered);
        Run(seconds: 1.5);
        Assert.Equal([large, next], link.Delivered[3..]);
    }

    [Fact]
    public void Snapshot_gets_half_of_a_link_that_many_regions_saturate()
    {
        var link = new Link(this);
        link.Send([.. Enumerable.Range(1, 20).Select(region => Append(region, 1_000_000))]);
        var chunk = new SnapshotChunkResponse { Key = new SnapshotKey(), Data = Data(1_000_000) };
        link.Sender.Send(new LinkMessage(chunk, new LinkEnvelope { Manifest = Manifests.Of(chunk) }));
        Run(seconds: 1);
        Assert.Contains(chunk, link.Delivered);
    }

    [Theory]
    [InlineData(0.5)]
    [InlineData(10)]
    public void Link_recovers_from_lost_batches_and_frees_the_incomplete_message(double outage)
    {
        var link = new Link(this);
        link.Send(Append(region: 1, _data.Length));
        Run(seconds: 0.5);
        link.IsCut = true;
        Run(outage);
        link.IsCut = false;
        var next = Append(region: 1, 500_000);
        link.Send(next);
        Run(seconds: 20);
        Assert.Equal([next], link.Delivered);
        Assert.Equal(0, link.Chunks.Bytes);
    }

    [Fact]
    public void Saturated_link_admits_only_small_writes_of_other_regions()
    {
        var link = new Link(this);
        link.Send(Append(region: 1, _data.Length));
        Run(seconds: 0.5);
        var backlog = link.Sender.Backlog;
        var timeout = TimeSpan.FromSeconds(3);
        Assert.InRange(backlog.Wait.TotalSeconds, 1.4, 2.5);
        Assert.True(backlog.Admits(100, pendingBytes: 0, timeout));
        Assert.False(backlog.Admits(100, pendingBytes: _data.Length, timeout));
        Assert.False(backlog.Admits(200_000, pendingBytes: 0, timeout));
    }

    private static ByteString Data(int bytes) => UnsafeByteOperations.UnsafeWrap(_data.AsMemory(0, bytes));

    private static RaftMessage Append(int region, int bytes) =>
        new()
        {
            RegionId = (ulong)region,
            Message = new Message { MsgType = MessageType.MsgAppend, Entries = { new Entry { Data = Data(bytes) } } },
        };

    private void At(TimeSpan time, System.Action action) => _events.Enqueue(action, (time, _eventCount++));

    private void Run(double seconds)
    {
        var end = _now + TimeSpan.FromSeconds(seconds);
        while (_events.TryPeek(out _, out var due) && due.Item1 <= end)
        {
            _now = due.Item1;
            _events.Dequeue()();
        }

        _now = end;
    }

    /// <summary>Returns when a batch has left the uplink.</summary>
    private TimeSpan Transmit(int bytes)
    {
        if (_busyUntil < _now)
            _busyUntil = _now;
        if (_busyUntil - _now > _longestQueue)
            _longestQueue = _busyUntil - _now;
        _busyUntil += TimeSpan.FromSeconds(bytes / _bytesPerSecond);
        return _busyUntil;
    }

    private sealed class Link
    {
        private readonly LinkFlowControlTests _test;
        private readonly LinkFlowControl _receiver;

        public Link(LinkFlowControlTests test)
        {
            _test = test;
            // The position wraps around in every test.
            Sender = new LinkFlowControl(LinkLimits.Default, new AtomicCounter(), uint.MaxValue - 100_000, () =>
                test.At(test._now, Flush)
            );
            _receiver = new LinkFlowControl(LinkLimits.Default, new AtomicCounter(), 7, () =>
                test.At(test._now, Flush)
            );
            test._links.Add(this);
            test.At(test._now, Tick);
        }

        public LinkFlowControl Sender { get; }
        public ChunkAssembler Chunks { get; } = new(LinkLimits.Default);
        public List<IMessage> Delivered { get; } = [];
        public bool IsGreedy { get; init; }
        public bool IsCut { get; set; }
        public long Bytes { get; set; }
        public int Batches { get; private set; }

        public void Send(params RaftMessage[] messages) =>
            Array.ForEach(messages, m => Sender.Send(new LinkMessage(m)));

        private void Tick()
        {
            Sender.Tick(_test._now);
            Chunks.DropAbandoned(_test._now);
            while (IsGreedy && Sender.Backlog.Bytes < 20_000_000)
                Send(Append(region: 1, 200_000));
            _test.At(_test._now + TimeSpan.FromMilliseconds(100), Tick);
        }

        private void Flush()
        {
            while (Take(Sender) is { } batch)
                _test.At(_test.Transmit(batch.CalculateSize()) + _test._latency, () => Receive(batch));
            while (Take(_receiver) is { } batch)
                _test.At(_test._now + _test._latency, () => Sender.Receive(batch, _test._now));
        }

        private StoreRaftBatch? Take(LinkFlowControl flow)
        {
            if (flow.TakeBatch(out var bytes) is not { } batch)
                return null;
            flow.Stamp(batch, bytes, _test._now);
            Batches++;
            return batch;
        }

        private void Receive(StoreRaftBatch batch)
        {
            if (IsCut)
                return;
            _receiver.Receive(batch, _test._now);
            Bytes += batch.CalculateSize();
            if (IsGreedy)
                return;
            Delivered.AddRange(batch.Batch?.Msgs ?? []);
            if (batch.Chunk is not null && Chunks.Add(1, batch.Chunk, _test._now) is { } message)
                Delivered.Add(message.Body);
        }
    }
}
