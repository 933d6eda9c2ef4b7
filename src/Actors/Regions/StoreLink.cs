using Akka.Actor;
using Akka.Event;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Actors.Identity;
using TiKvActors.Actors.Network;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Protocol.Tikvpb;
using TiKvActors.Regions;
using TiKvActors.Regions.Peers.Shell;
using TiKvActors.Regions.Stores;

namespace TiKvActors.Actors.Regions;

/// <summary>
/// Sends the messages of this store's peers to one other store. All waiting messages are sent as one (TiKV's
/// <c>BatchRaftMessage</c> with an additional header). Raft tolerates lost messages, so nothing is acknowledged or
/// resent. As long as the store's address is unknown, the queue is bounded, and drops the oldest messages first.
/// Compare TiKV's src/server/raft_client.rs.
/// </summary>
/// <param name="report">Returns the report that goes with every batch. Called on the link's thread.</param>
/// <param name="queue">Senders must add all Raft messages to it before they send them here.</param>
internal sealed class StoreLink(
    StoreHeader header,
    Func<JournalReport> report,
    StoreContext store,
    QueueLength queue,
    bool compresses
) : UntypedActor
{
    /// <summary>The maximum size of the Raft messages in one remote message.</summary>
    private const int BatchBytes = 1 << 20;

    /// <summary>The maximum number of messages that wait for the store's address. Raft resends dropped ones.</summary>
    private const int MaxWaiting = 8192;

    /// <param name="Address">The host:port of the store's Akka endpoint.</param>
    public sealed record AddressKnown(string Address);

    /// <summary>Sends a batch for its heartbeat, even if no peer has a message for the other store.</summary>
    public sealed class HeartbeatDue
    {
        public static readonly HeartbeatDue Instance = new();
    }

    /// <summary>Tells the other store that this one needs safe timestamps, for regions that are led there.</summary>
    public sealed record WantsSafeTs;

    /// <summary>
    /// Measures a round trip. The other store answers this store with an <see cref="ActorIdentity"/> whose id is
    /// <c>SentAt.Ticks</c>.
    /// </summary>
    public sealed record Probe(TimeSpan SentAt);

    private sealed class Flush
    {
        public static readonly Flush Instance = new();
    }

    private readonly Queue<RaftMessage> _waiting = new();
    private readonly StoreTopology _topology = store.Resources.Topology;
    private readonly ClusterVersionGate _version = ClusterVersionGate.Get(Context.System);
    private readonly ILoggingAdapter _log = DynamicLevelLog.Of(Context);
    private string? _address;
    private ActorSelection? _remote;
    private bool _flushing;
    private long _dropped;

    protected override void OnReceive(object message)
    {
        switch (message)
        {
            case RaftMessage raft:
                Enqueue(raft);
                break;
            case HeartbeatDue:
                // The batch of the waiting messages has a heartbeat as well.
                if (_waiting.Count == 0)
                    Send(new StoreRaftBatch());
                break;
            case Probe probe:
                _remote?.Tell(new Identify(probe.SentAt.Ticks), Context.Parent);
                break;
            case WantsSafeTs:
                Send(new StoreRaftBatch { WantsSafeTs = true });
                break;
            case CheckLeaderRequest request:
                Send(new StoreRaftBatch { CheckLeader = request });
                break;
            case CheckLeaderResponse response:
                Send(new StoreRaftBatch { LeadersChecked = response });
                break;
            case Flush:
                _flushing = false;
                SendWaiting();
                break;
            case AddressKnown known when known.Address != _address:
                _address = known.Address;
                _remote = Context.System.ActorAt(known.Address, Context.Parent.Path.Name);
                // If one of the two stores has lost writes, it should learn that before it votes for a third one.
                if (report().Seen is not null)
                    Send(new StoreRaftBatch());
                SendWaiting();
                break;
            case AddressKnown:
                break;
            default:
                Unhandled(message);
                break;
        }
    }

    private void Enqueue(RaftMessage message)
    {
        _waiting.Enqueue(message);
        if (_remote is null)
        {
            LimitWaiting();
            return;
        }

        if (_flushing)
            return;
        // Flush after all messages that are already in the mailbox, so that they are sent as one.
        _flushing = true;
        Self.Tell(Flush.Instance);
    }

    private void LimitWaiting()
    {
        if (_waiting.Count <= MaxWaiting)
            return;
        _waiting.Dequeue();
        queue.Leave(1);
        _dropped++;
        if (_dropped == 1)
            _log.MessagesDropped(header.ToStoreId, _dropped);
    }

    private void Send(StoreRaftBatch batch)
    {
        batch.Header = header;
        batch.Journal = report();
        batch.Heartbeat = store.Liveness.HeartbeatTo(header.ToStoreId, store.Now);
        batch.ClusterVersion = _version.Current;
        _remote?.Tell(batch);
    }

    private void SendWaiting()
    {
        if (_remote is null)
            return;
        if (_dropped > 1)
            _log.MessagesDropped(header.ToStoreId, _dropped);
        _dropped = 0;
        while (_waiting.Count > 0)
        {
            var batch = new BatchRaftMessage();
            var bytes = 0;
            while (_waiting.TryPeek(out var next))
            {
                bytes += ApproximateSize(next);
                if (batch.Msgs.Count > 0 && bytes > BatchBytes)
                    break;
                batch.Msgs.Add(_waiting.Dequeue());
            }

            queue.Leave(batch.Msgs.Count);
            Send(
                compresses
                && _topology.IsRemote(header.ToStoreId)
                && LinkCompression.TryCompress(batch) is { } compressed
                    ? new StoreRaftBatch { CompressedBatch = compressed }
                    : new StoreRaftBatch { Batch = batch }
            );
        }
    }

    private static int ApproximateSize(RaftMessage message)
    {
        var bytes = 128;
        foreach (var entry in message.Message?.Entries ?? [])
            bytes += 32 + entry.Data.Length + entry.Context.Length;
        return bytes;
    }
}
