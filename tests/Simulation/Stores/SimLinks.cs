using TiKvActors.Protocol;
using TiKvActors.Protocol.Common;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Protocol.Serialization;
using TiKvActors.Regions.Links;
using TiKvActors.Regions.Peers;

namespace TiKvActors.Simulation.Stores;

/// <summary>Runs the real flow control on the links of one incarnation of a store.</summary>
internal sealed class SimLinks
{
    /// <summary>Sizes are this many times smaller than in the product. An election timeout stands for 1 s.</summary>
    public const int Scale = 16;

    private readonly SimStore _store;
    private readonly ChunkAssembler _chunks;
    private readonly SortedList<ulong, LinkFlowControl> _flows = [];

    public SimLinks(SimStore store)
    {
        _store = store;
        var limits = new LinkLimits(store.Cluster.Timeout, LinkLimits.Default.MinWindow / Scale)
        {
            // The smallest budget of a real node.
            MemoryBytes = (48 << 20) / Scale,
        };
        _chunks = new ChunkAssembler(limits);
        var queuedBytes = new AtomicCounter();
        var mailbox = store.NewMailbox();
        foreach (var to in store.Cluster.Stores.Where(other => other != store).Select(other => other.Id))
        {
            var incarnation = (ulong)store.World.Random.NextInt64();
            _flows[to] = new LinkFlowControl(limits, queuedBytes, incarnation, () => mailbox.Post(() => Flush(to)));
            store.Context.Resources.Links[to] = _flows[to];
        }
    }

    /// <summary>The receivers of snapshots on this store. Their index stands for the actor's path.</summary>
    private List<SimReceiver> Receivers { get; } = [];

    /// <param name="messages">Empty for a heartbeat.</param>
    public void Send(ulong to, List<RaftMessage> messages)
    {
        if (messages.Count == 0)
            _flows[to].SendHeartbeat();
        foreach (var message in messages)
            _flows[to].Send(new LinkMessage(message));
    }

    public void Send(SimReceiver receiver, SnapshotChunkResponse chunk)
    {
        var receivers = receiver.Store.Links!.Receivers;
        if (!receivers.Contains(receiver))
            receivers.Add(receiver);
        var envelope = new LinkEnvelope
        {
            Manifest = Manifests.Of(chunk),
            Recipient = receiver.Store.Links.PathOf(receiver),
        };
        _flows[receiver.Store.Id].Send(new LinkMessage(chunk, envelope));
    }

    public void Tick()
    {
        _chunks.DropAbandoned(_store.Now);
        foreach (var (to, flow) in _flows)
        {
            flow.Tick(_store.Now);
            if (_store.World.IsTracing && flow.Backlog is { Bytes: > 0 } backlog)
                _store.World.Trace(
                    $"link {_store.Id}-{to}: {backlog.Bytes} bytes wait {backlog.Wait.TotalMilliseconds:0} ms"
                );
            if (flow.Backlog.IsBusy)
                _store.Health.Node.NoteBusyLink($"{to}", _store.Now);
            if (flow.Backlog.InflightLimit < long.MaxValue)
                _store.World.Coverage.Count("links: full");
        }
    }

    public List<RaftMessage> Unpack(ulong from, StoreRaftBatch batch)
    {
        _flows[from].Receive(batch, _store.Now);
        List<RaftMessage> messages = [.. batch.Batch?.Msgs ?? []];
        switch (batch.Chunk is null ? null : _chunks.Add(from, batch.Chunk, _store.Now))
        {
            case { Body: RaftMessage message }:
                _store.World.Coverage.Count("links: appends reassembled");
                messages.Add(message);
                break;
            case { Body: SnapshotChunkResponse chunk, Envelope.Recipient: var path }:
                _store.World.Coverage.Count("links: snapshot chunks carried");
                Receivers.Find(receiver => PathOf(receiver) == path)?.Post(chunk);
                break;
        }

        return messages;
    }

    private string PathOf(SimReceiver receiver) => $"{_store.Incarnation}/{Receivers.IndexOf(receiver)}";

    private void Flush(ulong to)
    {
        while (_flows[to].TakeBatch(out var bytes) is { } batch)
        {
            _flows[to].Stamp(batch, bytes, _store.Now);
            _store.Cluster.Network.SendBatch(_store, to, batch);
        }

        foreach (var regionId in _flows[to].Backlog.TakeWaitersIfEmpty() ?? [])
            _store.PeerOf(regionId)?.Post(new PeerMessage.LinkDrained());
    }
}
