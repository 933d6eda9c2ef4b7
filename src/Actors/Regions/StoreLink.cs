using Akka.Actor;
using Akka.Event;
using Google.Protobuf;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Actors.Identity;
using TiKvActors.Actors.Network;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Serialization;
using TiKvActors.Regions;
using TiKvActors.Regions.Links;
using TiKvActors.Regions.Peers.Shell;

namespace TiKvActors.Actors.Regions;

/// <summary>
/// Sends batches of messages to one other store, as its <see cref="LinkFlowControl"/> releases them. Compare TiKV's
/// src/server/raft_client.rs.
/// </summary>
/// <param name="report">Returns the report that goes with every batch. Called on the link's thread.</param>
internal sealed class StoreLink(
    StoreHeader header,
    Func<JournalReport> report,
    StoreContext store,
    LinkFlowControl flow,
    bool compresses
) : UntypedActor
{
    /// <summary>Other threads refill the link, so its mailbox needs a turn in between.</summary>
    private const int BatchesPerTurn = 16;

    private static readonly TimeSpan _warningInterval = TimeSpan.FromMinutes(1);

    /// <param name="Address">The host:port of the store's Akka endpoint.</param>
    public sealed record AddressKnown(string Address);

    /// <param name="Store">The other store's actor; null if it has been replaced.</param>
    public sealed record Identified(IActorRef? Store);

    /// <summary>Sends a message to an actor on the other store's node, with the sender of this message.</summary>
    public sealed record Carry(IMessage Message, ActorPath Recipient) : INoSerializationVerificationNeeded;

    /// <summary>Tells the other store that this one needs safe timestamps, for regions that are led there.</summary>
    public sealed record WantsSafeTs;

    /// <summary>
    /// Looks for the other store's actor, which answers this store with an <see cref="ActorIdentity"/>.
    /// </summary>
    public sealed record Probe
    {
        public const string Id = "probe";
    }

    /// <summary>Tells the store that the link has room for the waiting writes of these regions.</summary>
    public sealed record Drained(IReadOnlyList<ulong> RegionIds);

    /// <summary>Sends the batches that are due.</summary>
    public sealed class Flush
    {
        public static readonly Flush Instance = new();
    }

    private readonly StoreTopology _topology = store.Resources.Topology;
    private readonly ClusterVersionGate _version = ClusterVersionGate.Get(Context.System);
    private readonly ILoggingAdapter _log = DynamicLevelLog.Of(Context);
    private string? _address;
    private ActorSelection? _remote;
    private IActorRef? _remoteRef;
    private long _reportedDrops;
    private TimeSpan _nextWarningAt;

    protected override void OnReceive(object message)
    {
        switch (message)
        {
            case Carry carry:
                flow.Send(new LinkMessage(carry.Message, EnvelopeOf(carry)));
                break;
            case Probe:
                _remote?.Tell(new Identify(Probe.Id), Context.Parent);
                break;
            case Identified identified:
                _remoteRef = identified.Store;
                break;
            case WantsSafeTs:
                Send(new StoreRaftBatch { WantsSafeTs = true });
                break;
            case CheckLeaderRequest request:
                Send(new StoreRaftBatch { CheckLeader = request }, request.CalculateSize());
                break;
            case CheckLeaderResponse response:
                Send(new StoreRaftBatch { LeadersChecked = response }, response.CalculateSize());
                break;
            case Flush:
                SendWaiting();
                break;
            case AddressKnown known when known.Address != _address:
                _address = known.Address;
                _remoteRef = null;
                _remote = Context.System.ActorAt(known.Address, Context.Parent.Path.Name);
                // If one of the two stores has lost writes, it should learn that before it votes for a third one.
                if (report().Seen is not null)
                    Send(new StoreRaftBatch());
                Self.Tell(new Probe());
                SendWaiting();
                break;
            case AddressKnown:
                break;
            default:
                Unhandled(message);
                break;
        }
    }

    private LinkEnvelope EnvelopeOf(Carry carry) =>
        new()
        {
            Manifest = Manifests.Of(carry.Message),
            Recipient = carry.Recipient.ToString(),
            Sender = Sender.Path.ToStringWithoutAddress(),
        };

    private void Send(StoreRaftBatch batch, int bytes = 0)
    {
        flow.Stamp(batch, bytes, store.Now);
        batch.Header = header;
        batch.Journal = report();
        batch.Heartbeat = store.Liveness.HeartbeatTo(header.ToStoreId, store.Now);
        batch.ClusterVersion = _version.Current;
        // A selection's envelope costs four more copies of the batch, but only a selection reaches a restarted store.
        if (bytes >= BulkRoute.MinBytes && _remoteRef is not null)
            _remoteRef.Tell(batch);
        else
            _remote?.Tell(batch);
    }

    private void SendWaiting()
    {
        if (_remote is null)
            return;
        var sent = 0;
        while (sent < BatchesPerTurn && flow.TakeBatch(out var bytes) is { } batch)
        {
            if (compresses && _topology.IsRemote(header.ToStoreId))
            {
                LinkCompression.Compress(batch);
                bytes = batch.CalculateSize();
            }

            Send(batch, bytes);
            sent++;
        }

        if (sent == BatchesPerTurn)
            Self.Tell(Flush.Instance);
        if (flow.Backlog.TakeWaitersIfEmpty() is { } regionIds)
            Context.Parent.Tell(new Drained(regionIds));
        WarnOfDrops();
    }

    private void WarnOfDrops()
    {
        var dropped = flow.DroppedMessages - _reportedDrops;
        if (dropped == 0 || store.Now < _nextWarningAt)
            return;
        _log.MessagesDropped(header.ToStoreId, dropped);
        _reportedDrops += dropped;
        _nextWarningAt = store.Now + _warningInterval;
    }
}
