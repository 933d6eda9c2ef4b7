using System.Collections.Concurrent;
using Akka.Actor;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Actors.Identity;
using TiKvActors.Actors.Network;
using TiKvActors.Protocol;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Protocol.Tikvpb;
using TiKvActors.Regions;
using TiKvActors.Regions.Health;
using TiKvActors.Regions.Peers.Shell;
using TiKvActors.Regions.Stores;
using TiKvActors.Storage;
using TiKvActors.Storage.Stores;

namespace TiKvActors.Actors.Regions;

/// <summary>
/// Connects a store with the other stores: keeps a <see cref="StoreLink"/> to each, measures the round trips, and
/// checks the senders of incoming messages. Only members that say so may be used outside the host's actor.
/// </summary>
internal sealed class StoreTransport(
    OwnerActorContext host,
    StoreOrMetaProfile role,
    StoreContext store,
    StoreEngines engines,
    NodeHealth health,
    QueueLength queue,
    bool compresses
)
{
    private sealed record NextProbes;

    private static readonly TimeSpan _probeInterval = TimeSpan.FromSeconds(3);

    private readonly ConcurrentDictionary<ulong, IActorRef> _links = new();
    private readonly Dictionary<ulong, string> _addresses = [];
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
                var probe = new StoreLink.Probe(store.Now);
                foreach (var (otherId, link) in _links)
                {
                    _topology.NoteProbe(otherId);
                    link.Tell(probe);
                }

                return true;
            case ActorIdentity { MessageId: long sentAt } response:
                OnProbeResponse(TimeSpan.FromTicks(sentAt), response.Subject?.Path.Address);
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
        if (_links.TryGetValue(message.ToPeer.StoreId, out var link))
        {
            queue.Enter(1);
            link.Tell(message);
        }
        else
        {
            host.Self.Tell(new StoreMessage.LinkNeeded(message.ToPeer.StoreId));
        }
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
        _addresses[storeId] = address;
        LinkTo(storeId);
        return true;
    }

    public void SendDueHeartbeats()
    {
        store.Liveness.SetHealth(health.Report);
        foreach (var storeId in store.Liveness.TakeDueHeartbeats())
        {
            if (_links.TryGetValue(storeId, out var link))
                link.Tell(StoreLink.HeartbeatDue.Instance);
            else
                LinkTo(storeId);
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
        return true;
    }

    private void OnHeartbeat(ulong from, StoreHeartbeat heartbeat, TimeSpan now)
    {
        var roundTrip = store.Liveness.Receive(from, heartbeat, now);
        if (roundTrip is not null && _addresses.TryGetValue(from, out var address))
            health.Receive(address, heartbeat.Health, roundTrip.Value, now);
    }

    public BatchRaftMessage? MessagesIn(StoreRaftBatch batch)
    {
        try
        {
            return batch.CompressedBatch is { } compressed
                ? LinkCompression.Expand(compressed, BatchRaftMessage.Parser)
                : batch.Batch;
        }
        catch (InvalidDataException e)
        {
            LogRefusal(batch.Header, e.Message);
            return null;
        }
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
            link = host.ActorOf(
                () => new StoreLink(header, report, store, queue, compresses),
                "tikv.internal.dispatchers.store",
                $"link-{storeId}"
            );
            _links[storeId] = link;
            if (!_addresses.ContainsKey(storeId))
                AddressMissing?.Invoke();
        }

        if (_addresses.TryGetValue(storeId, out var address))
            link.Tell(new StoreLink.AddressKnown(address));
    }

    private void OnProbeResponse(TimeSpan sentAt, Address? from)
    {
        var now = store.Now;
        var address = $"{from?.Host}:{from?.Port}";
        foreach (var (storeId, _) in _addresses.Where(known => known.Value == address && sentAt <= now))
            _topology.NoteRoundTrip(storeId, now - sentAt);
    }
}
