using System.Collections.Concurrent;
using Akka.Actor;
using Google.Protobuf;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Actors.Identity;
using TiKvActors.Actors.Network;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Common;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Regions;
using TiKvActors.Regions.Health;
using TiKvActors.Regions.Links;
using TiKvActors.Regions.Peers.Shell;
using TiKvActors.Storage;
using TiKvActors.Storage.Stores;

namespace TiKvActors.Actors.Regions;

/// <summary>
/// Connects a store with the other stores: keeps a <see cref="StoreLink"/> to each, and checks the senders of incoming
/// messages. Only members that say so may be used outside the host's actor.
/// </summary>
internal sealed class StoreTransport(
    OwnerActorContext host,
    StoreOrMetaProfile role,
    StoreContext store,
    StoreEngines engines,
    NodeHealth health,
    LinkLimits limits,
    bool compresses
)
{
    private sealed record NextProbes;

    private static readonly TimeSpan _probeInterval = TimeSpan.FromSeconds(3);

    private readonly ConcurrentDictionary<ulong, IActorRef> _links = new();
    private readonly ConcurrentDictionary<ulong, LinkFlowControl> _flows = store.Resources.Links;
    private readonly ConcurrentDictionary<string, ulong> _storesByAddress = new();
    private readonly ChunkAssembler _chunks = new(limits);
    private readonly AtomicCounter _queuedBytes = new();
    private readonly Dictionary<ulong, string> _addresses = [];
    private readonly Dictionary<ulong, ulong> _incarnations = [];
    private readonly StoreTopology _topology = store.Resources.Topology;
    private readonly ClusterVersionGate _version = ClusterVersionGate.Get(host.System);

    // A store sends several heartbeats within an election timeout.
    private readonly StoreSenderValidator _senders = new(2 * store.Config.Raft.ElectionTimeout);

    /// <summary>Raised when a link is created to a store whose address is unknown.</summary>
    public event System.Action? AddressMissing;

    /// <summary>
    /// Raised for every batch, with its store, and whether <see cref="StoreSenderValidator"/> accepts it.
    /// </summary>
    public event Action<ulong, bool>? HeardFrom;

    /// <summary>The host:port of the other stores, by store id.</summary>
    public IReadOnlyDictionary<ulong, string> Addresses => _addresses;

    public void Start() => host.Timers.StartPeriodicTimer("probes", new NextProbes(), _probeInterval);

    public bool Receive(object message)
    {
        switch (message)
        {
            case NextProbes:
                SampleRoundTrips();
                foreach (var link in _links.Values)
                    link.Tell(new StoreLink.Probe());
                return true;
            case ActorIdentity { MessageId: StoreLink.Probe.Id } response:
                OnProbeResponse(response.Subject);
                return true;
            case StoreMessage.LinkNeeded wanted:
                LinkTo(wanted.StoreId);
                return true;
            default:
                return false;
        }
    }

    /// <summary>Sends a message to a peer on another store. Drops it if there is no link yet. Thread-safe.</summary>
    public void Send(RaftMessage message)
    {
        if (_flows.TryGetValue(message.ToPeer.StoreId, out var flow))
            flow.Send(new LinkMessage(message));
        else
            host.Self.Tell(new StoreMessage.LinkNeeded(message.ToPeer.StoreId));
    }

    /// <summary>
    /// Returns the link that carries large messages to a node; null if no store serves there. Thread-safe.
    /// </summary>
    public BulkRoute? FindRoute(string address)
    {
        if (!_storesByAddress.TryGetValue(address, out var storeId))
            return null;
        var flow = _flows[storeId];
        if (!flow.IsSilent(store.Now) || flow.Backlog.Wait > TimeSpan.Zero)
            return new BulkRoute(_links[storeId], flow.Backlog);
        // Stores without common regions don't notice each other's return otherwise.
        flow.SendHeartbeat();
        return null;
    }

    /// <summary>Sends a peer's request to PD. Thread-safe.</summary>
    public void TellPd(object request, IActorRef peer) => host.Pd.Tell(request, peer);

    /// <summary>Returns the link to a store; null if none yet. Thread-safe.</summary>
    public IActorRef? FindLink(ulong storeId) => _links.GetValueOrDefault(storeId);

    /// <returns>False if the address was known already.</returns>
    public bool SetAddress(ulong storeId, string address)
    {
        if (_addresses.GetValueOrDefault(storeId) == address)
            return false;
        if (_addresses.TryGetValue(storeId, out var former))
            _storesByAddress.TryRemove(KeyValuePair.Create(former, storeId));
        _addresses[storeId] = address;
        LinkTo(storeId);
        _storesByAddress[address] = storeId;
        return true;
    }

    public void SendDueHeartbeats()
    {
        store.Liveness.SetHealth(health.Report);
        foreach (var storeId in store.Liveness.TakeDueHeartbeats())
        {
            if (_flows.TryGetValue(storeId, out var flow))
                flow.SendHeartbeat();
            else
                LinkTo(storeId);
        }
    }

    public void TickLinks()
    {
        var now = store.Now;
        _chunks.DropAbandoned(now);
        foreach (var (storeId, flow) in _flows)
        {
            flow.Tick(now);
            if (flow.Backlog.IsBusy && _addresses.TryGetValue(storeId, out var address))
                health.NoteBusyLink(address, now);
        }
    }

    public StoreHeader HeaderTo(ulong storeId)
    {
        var header = StoreProtocol.Header(store.ClusterId, store.StoreId, storeId);
        header.GroupId = role.GroupId();
        return header;
    }

    /// <summary>Checks the sender of a batch, and handles its heartbeat. Returns false if it must be dropped.</summary>
    /// <exception cref="StaleDirectoryException">The sender has seen writes that the journal lacks.</exception>
    public bool Accept(StoreRaftBatch batch)
    {
        if (!Accept(batch.Header))
            return false;
        var from = batch.Header.FromStoreId;
        var now = store.Now;
        var isAccepted = _senders.Accepts(from, host.SenderAddress, _addresses.GetValueOrDefault(from), now);
        HeardFrom?.Invoke(from, isAccepted);
        if (!isAccepted)
        {
            if (host.IsNewRefusal($"{from} {host.SenderAddress}"))
                host.Log.MessagesRefused(
                    role.NameOf(from),
                    $"{host.SenderAddress}",
                    $"{role.NameOf(from)} is registered at {_addresses[from]}, "
                        + "and another process may run on a copy of its directory"
                );
            return false;
        }

        // Raft resends dropped messages until the node has recorded the version.
        if (!_version.Accepts(batch.ClusterVersion))
            return false;
        if (batch.Journal is { } report && !engines.LostWriteDetector.Accept(role.NameOf(from), report))
        {
            throw new StaleDirectoryException(
                $"data directory {engines.Directory} lacks writes that it has acknowledged: "
                    + $"{role.NameOf(from)} has seen sync {report.Seen.Number} of its journal. "
                    + "It is an older copy, a copy has run in its place, or the disk has lost synced writes. It must "
                    + "not be used again. Start the node with the newer directory, or else with an empty one"
            );
        }

        if (batch.Heartbeat is { } heartbeat)
            OnHeartbeat(from, heartbeat, now);
        _flows.GetValueOrDefault(from)?.Receive(batch, now);
        return true;
    }

    private void OnHeartbeat(ulong from, StoreHeartbeat heartbeat, TimeSpan now)
    {
        if (_incarnations.GetValueOrDefault(from) != heartbeat.Incarnation)
        {
            _incarnations[from] = heartbeat.Incarnation;
            FindLink(from)?.Tell(new StoreLink.Identified(null));
        }

        var roundTrip = store.Liveness.Receive(from, heartbeat, now);
        if (roundTrip is not null && _addresses.TryGetValue(from, out var address))
            health.Receive(address, heartbeat.Vitals?.Health, roundTrip.Value, now);
    }

    /// <summary>Returns the Raft messages of an accepted batch. Delivers a message to an actor itself.</summary>
    public IReadOnlyList<RaftMessage> Unpack(StoreRaftBatch batch)
    {
        try
        {
            LinkCompression.Expand(batch);
            IReadOnlyList<RaftMessage> messages = batch.Batch?.Msgs ?? [];
            if (batch.Chunk is null || _chunks.Add(batch.Header.FromStoreId, batch.Chunk, store.Now) is not { } whole)
                return messages;
            if (whole.Envelope is null)
                return [.. messages, (RaftMessage)whole.Body];
            Deliver(whole.Body, whole.Envelope);
            return messages;
        }
        catch (InvalidDataException e)
        {
            LogRefusal(batch.Header, e.Message);
            return [];
        }
    }

    private void Deliver(IMessage message, LinkEnvelope envelope)
    {
        var provider = ((ExtendedActorSystem)host.System).Provider;
        if (
            !ActorPath.TryParse($"{host.SenderAddress}{envelope.Sender}", out var sender)
            || !ActorPath.TryParse(envelope.Recipient, out var recipient)
            || recipient.Address != provider.DefaultAddress
        )
            throw new InvalidDataException("a chunk is not addressed to an actor of this node");
        // The overload for strings caches its results, and would return actors that have been replaced since.
        provider.ResolveActorRef(recipient).Tell(message, provider.ResolveActorRef(sender));
    }

    /// <summary>
    /// Returns whether cluster, store and protocol version match. Logs each kind of mismatch once per sender.
    /// </summary>
    public bool Accept(StoreHeader? header)
    {
        var wrong = header switch
        {
            null => "they have no header",
            { ProtocolVersion: not StoreProtocol.Version } => $"they have protocol version {header.ProtocolVersion}, "
                + $"but this store uses version {StoreProtocol.Version}",
            _ when header.ClusterId != store.ClusterId =>
                $"they come from cluster {header.ClusterId}, but this store belongs to cluster {store.ClusterId}",
            _ when header.GroupId != 0 && role.GroupId() != 0 && header.GroupId != role.GroupId() =>
                "they come from another meta group",
            _ when header.ToStoreId != store.StoreId =>
                $"they are for {role.NameOf(header.ToStoreId)}, but this is {role.NameOf(store.StoreId)}, "
                    + "which may have taken over the other's address",
            _ => null,
        };
        if (wrong is null)
            return true;
        LogRefusal(header, wrong);
        return false;
    }

    private void LogRefusal(StoreHeader? header, string reason)
    {
        if (host.IsNewRefusal($"{header?.FromStoreId} {reason}"))
            host.Log.MessagesRefused(role.NameOf(header?.FromStoreId ?? 0), $"{host.SenderAddress}", reason);
    }

    private void LinkTo(ulong storeId)
    {
        if (!_links.TryGetValue(storeId, out var link))
        {
            var detector = engines.LostWriteDetector;
            var name = role.NameOf(storeId);
            var header = HeaderTo(storeId);
            var report = () => detector.ReportFor(name);
            var incarnation = (ulong)Random.Shared.NextInt64();
            var flow = new LinkFlowControl(limits, _queuedBytes, incarnation, () =>
                _links[storeId].Tell(StoreLink.Flush.Instance)
            );
            link = host.ActorOf(
                () => new StoreLink(header, report, store, flow, compresses),
                "tikv.internal.dispatchers.store",
                $"link-{storeId}"
            );
            _links[storeId] = link;
            _flows[storeId] = flow;
            if (!_addresses.ContainsKey(storeId))
                AddressMissing?.Invoke();
        }

        if (_addresses.TryGetValue(storeId, out var address))
            link.Tell(new StoreLink.AddressKnown(address));
    }

    private void SampleRoundTrips()
    {
        var roundTrips = health.RoundTrips().ToDictionary(trip => trip.Address);
        foreach (var (storeId, address) in _addresses)
        {
            if (roundTrips.TryGetValue(address, out var trip))
                _topology.NoteRoundTrip(storeId, TimeSpan.FromMicroseconds(trip.Micros));
            else
                _topology.NoteSilence(storeId);
        }
    }

    private void OnProbeResponse(IActorRef? other)
    {
        if (other is null || !_storesByAddress.TryGetValue(other.Path.Address.HostAndPort(), out var storeId))
            return;
        _links[storeId].Tell(new StoreLink.Identified(other));
        // This starts the heartbeats of stores without common regions, so that an empty node can judge its health.
        _flows[storeId].SendHeartbeat();
    }
}
