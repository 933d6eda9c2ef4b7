using Akka.Actor;
using TiKvActors.Actors.Configuration;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Actors.Network;
using TiKvActors.Actors.Regions;
using TiKvActors.Protocol;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Raft;
using TiKvActors.Regions;
using TiKvActors.Regions.Links;
using TiKvActors.Regions.Liveness;
using TiKvActors.Regions.Monitoring;
using TiKvActors.Regions.Peers;
using TiKvActors.Regions.Peers.Shell;
using TiKvActors.Regions.Snapshots;
using TiKvActors.Regions.Stores;
using TiKvActors.Storage;
using TiKvActors.Storage.Mvcc;
using TiKvActors.Storage.Resources;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Actors.Stores;

/// <summary>
/// Starts, ticks and restarts peers as children of the host's actor, and delivers their messages. Executes the
/// decisions of <see cref="StorePeers{TPeer}"/>. The actor must stop a peer that fails, because that peer has lost its
/// position in the log.
/// </summary>
internal sealed class PeerSupervisor : IStoreHost<IActorRef>, IDisposable
{
    private sealed record TickTimer;

    private sealed record RestartPeer(StoredPeerState Start);

    private sealed record FirstPeerWritten(ulong RegionId, StoredPeerState? Start);

    /// <summary>These take 512 KiB. The writes during one transaction should not fill them.</summary>
    private const int ProposedWriteSlots = 1 << 16;

    private readonly OwnerActorContext _host;
    private readonly StoreOrMetaProfile _role;
    private readonly TikvSettings _settings;
    private readonly RequestMonitor _monitor;
    private readonly EntryCacheBudget _cachedLog;
    private readonly StorePeers<IActorRef> _peers;
    private readonly SnapshotPulls<IActorRef, IActorRef> _pulls;
    private readonly SnapshotRateLimiter _receiveRate;
    private readonly PeerWatchdog<Peer> _watchdog;
    private readonly LeaderHandOver _handOver;
    private readonly IActorRef _tickBarrier;
    private bool _isStopReserved;

    /// <summary>True until the peers have run after the last tick.</summary>
    private bool _isTickInProgress;

    public PeerSupervisor(OwnerActorContext host, StoreOrMetaProfile role, TikvSettings settings, NodeState node)
    {
        _host = host;
        _role = role;
        _settings = settings;
        _monitor = node.RequestMonitor;
        _cachedLog = new EntryCacheBudget(settings.Budget.CachedLogBytes);
        Events = new RegionLog(host.Log);
        Store = NewContext(node);
        Keys = new KeyKindClassifier(role.Ident.ApiVersion, node.Engines);
        var sendRate = new SnapshotRateLimiter(settings.Snapshot, node.RequestsPerCore);
        Workers = new StoreWorkers(host, settings, Store, Keys, Queues, node.Engines.Data, node.Snapshots, sendRate);
        var links = LinkLimits.Default with { MemoryBytes = settings.Budget.LinkBytes };
        Transport = new StoreTransport(host, role, Store, node.Engines, node.Health, links, settings.CompressesLinks);
        _peers = new StorePeers<IActorRef>(this, Store.Engine, Store.Ranges, settings.Store, Store.StoreId);
        _pulls = new SnapshotPulls<IActorRef, IActorRef>(
            settings.Snapshot.MaxReceiving,
            settings.Snapshot.ChunkTimeout,
            StartReceiver,
            host.Context.Stop,
            (peer, failed) => peer.Tell(failed, host.Self)
        );
        _receiveRate = new SnapshotRateLimiter(settings.Snapshot, node.RequestsPerCore);
        _watchdog = new PeerWatchdog<Peer>(8 + Environment.ProcessorCount, Store.Config.Raft.ElectionTimeoutTicks);
        _handOver = new LeaderHandOver(host, Router, role.NameOf(Store.StoreId));
        _tickBarrier = host.ActorOf(Props.Create<TickBarrier>().WithDispatcher(role.PeerDispatcher), "tick-barrier");
        role.Counters.DamagedReplicas = 0;
    }

    /// <summary>A random id of this start of the store.</summary>
    public ulong Incarnation { get; } = (ulong)Random.Shared.NextInt64(1, long.MaxValue);

    public StoreContext Store { get; }

    public KeyKindClassifier Keys { get; }

    public StoreWorkers Workers { get; }

    public StoreTransport Transport { get; }

    public PeerRouter Router { get; } = new();

    public StoreQueueLengths Queues { get; } = new();

    public DamagedReplicas Damaged { get; } = new();

    public int PeerCount => _peers.Count;

    private StoreContext NewContext(NodeState node)
    {
        var storeId = _role.Ident.StoreId;
        var tickInterval = _settings.Store.TickInterval;
        var disk = node.Disk;
        var formerSupport = node.Engines.FormerSupportLeft;
        var config = _settings.Peer with
        {
            StoreId = storeId,
            Raft = _settings.Peer.Raft with { FormerSupportUntil = node.Clock.Now + formerSupport },
            SplitIdsTimeout = _settings.Snapshot.ChunkTimeout,
        };
        var resources = new SharedPeerResources(new WriteTimestampCache(ProposedWriteSlots))
        {
            Topology = new StoreTopology(storeId, tickInterval),
            Pressure = new StoreWritePressure(_settings.Budget.BacklogBytes),
            Space = () => _role.UsesReserve ? StoreSpace.Unlimited : disk.Space,
            RaftLogSpace = new RaftLogSpace(() => disk.Space.AvailableBytes, _settings.Budget.MemoryBytes / 2),
            CachedLog = _cachedLog,
            LockMemory = new MemoryQuota(_settings.Budget.LockBytes),
        };
        var liveness = new StoreLiveness(
            resources.Bind(config.Raft),
            Incarnation,
            () => DateTime.UtcNow.Ticks,
            LogSupport
        )
        {
            Space = resources.Space,
        };
        return new StoreContext(
            _role.Ident.ClusterId,
            config,
            resources,
            node.Clock,
            new StoreTickCounter(tickInterval),
            liveness,
            node.Engines.Data,
            new RangeOwnership(),
            new ReadProgressTable(),
            _role.Counters
        );
    }

    /// <summary>Starts the peers that were found on disk, and their ticks.</summary>
    public void Start(LoadedPeerStates states)
    {
        _peers.Load(states);
        _host.Timers.StartPeriodicTimer("tick", new TickTimer(), _settings.Store.TickInterval);
        Transport.Start();
    }

    public void Dispose() => Workers.Dispose();

    // ---- messages

    /// <returns>False if the message has nothing to do with peers.</returns>
    public bool Receive(object message)
    {
        switch (message)
        {
            case StoreRaftBatch batch:
                Deliver(batch);
                return true;
            case StoreLink.Drained drained:
                foreach (var regionId in drained.RegionIds)
                    Router.Find(regionId)?.Tell(new PeerMessage.LinkDrained());
                return true;
            case TickTimer:
                Tick();
                return true;
            case TickBarrier.Passed:
                _isTickInProgress = false;
                return true;
            case SnapshotChunkRequest { Key.ToPeer: not null } request when Transport.Accept(request.Header):
                var route = Transport.FindRoute(_host.SenderAddress.HostAndPort());
                Workers.SnapshotSourceOf(request.Key.RegionId).Forward(new SnapshotSource.ServeChunk(request, route));
                return true;
            case SnapshotChunkRequest or StoreMessage.HeartbeatDue:
                return true;
            case StoreMessage.RegionsCreated created:
                _peers.StartCreated(created.Regions, created.Campaign);
                return true;
            case StoreMessage.RegionMerged merged:
                _peers.Merged(merged.Source, merged.PreparedAt);
                return true;
            case StoreMessage.Deliver local:
                _peers.Deliver(local.Message);
                return true;
            case StoreMessage.PullSnapshot pull:
                PullSnapshotFor(_host.Sender, pull.Announcement);
                return true;
            case StoreMessage.ExpeditePull:
                _pulls.Expedite(_host.Sender, Store.Now)?.Tell(new SnapshotReceiver.Expedite());
                return true;
            case StoreMessage.CancelPull:
                _pulls.Cancel(_host.Sender);
                return true;
            case StoreMessage.PeerDestroyed destroyed:
                _peers.Destroyed(destroyed.RegionId, destroyed.PeerId, destroyed.Region);
                Router.ForgetFailure(destroyed.RegionId);
                Damaged.Remove(destroyed.RegionId);
                Store.Counters.DamagedReplicas = Damaged.Count;
                _handOver.NoteDone(destroyed.RegionId);
                return true;
            case ReplicaReportCollector.Start:
                ReplicaReportCollector.AskStoresAsync(_host, Store.StoreId, Transport.Addresses).PipeTo(_host.Sender);
                return true;
            case ReplicaReportsRequest request:
                ReplicaReportCollector
                    .AskPeersAsync(request, Store, [.. _peers.Peers], _handOver.HasBegun || _isStopReserved)
                    .PipeTo(_host.Sender);
                return true;
            case ReplicaReportCollector.StopReservation reservation:
                _isStopReserved = reservation.IsReserved;
                return true;
            case StoreMessage.ReplicaDamaged damaged:
                NoteDamage(damaged);
                return true;
            case Terminated terminated:
                OnTerminated(terminated.ActorRef);
                return true;
            case FailedPeerState read:
                _peers.StateRead(read);
                return true;
            case FirstPeerWritten written:
                _peers.FirstWritten(written.RegionId, written.Start);
                return true;
            case RestartPeer restart:
                _peers.Restart(restart.Start);
                return true;
            case PeerMessage.ApplierReleased unregistered:
                _peers.Unregistered(unregistered.RegionId);
                return true;
            default:
                return Transport.Receive(message) || _handOver.Receive(message);
        }
    }

    /// <returns>False if the batch was dropped.</returns>
    public bool Deliver(StoreRaftBatch batch)
    {
        if (!Transport.Accept(batch))
            return false;
        foreach (var message in Transport.Unpack(batch))
            _peers.Deliver(message);
        return true;
    }

    /// <summary>
    /// Creates the store's peer of a region without data, unless the region has no peer here, or has or had one
    /// already.
    /// </summary>
    public void CreateFirstPeer(Region region)
    {
        if (region.PeerOn(Store.StoreId) is not { } self || !_peers.ExpectFirst(region))
            return;
        var engine = Store.Engine;
        _host.RunSlow($"writing the initial state of region {region.Id}", () =>
            new FirstPeerWritten(region.Id, PeerStateLoader.WriteFirst(engine, region, self))
        );
    }

    /// <summary>
    /// Sends a tick to the peers that need it. Skips the tick while the last one still waits, so that overload causes
    /// no elections.
    /// </summary>
    private void Tick()
    {
        var now = Store.Now;
        Transport.SendDueHeartbeats();
        Transport.TickLinks();
        _cachedLog.DivideAmong(Store.Counters.Leaders);
        if (_isTickInProgress || !Store.Ticks.Advance(now))
            return;
        foreach (var peer in Router.PeersToTick)
            peer.Tell(PeerMessage.Tick.Instance);
        foreach (var regionId in Store.Liveness.Tick(now, _settings.Store.ElectionsPerTick))
            _peers.Find(regionId)?.Tell(PeerMessage.Tick.Instance);
        foreach (var peer in _watchdog.Tick())
            Depose(peer);
        _isTickInProgress = true;
        _tickBarrier.Tell(TickBarrier.Passed.Instance);
    }

    private void Depose(Peer hung)
    {
        var wasLeader = hung.Liveness.Depose();
        if (wasLeader)
            _host.Log.LeaderHangs(MetaRegion.Describe(hung.Region.Id));
    }

    private void LogSupport(ulong storeId, bool isSupported)
    {
        if (isSupported)
            _host.Log.StoreRespondsAgain(_role.NameOf(storeId));
        else
            _host.Log.StoreSilent(_role.NameOf(storeId));
    }

    /// <returns>False if the replica was known to be damaged.</returns>
    public bool NoteDamage(StoreMessage.ReplicaDamaged replica)
    {
        if (!Damaged.Add(replica.RegionId, replica.PeerId, replica.Damage))
            return false;
        _host.Log.ReplicaDamaged(replica.RegionId, replica.PeerId, replica.Damage);
        Store.Counters.DamagedReplicas = Damaged.Count;
        return true;
    }

    private void OnTerminated(IActorRef actor)
    {
        if (_pulls.ReceiverStopped(actor, Store.Now))
            return;
        _pulls.PeerStopped(actor);
        _peers.Stopped(actor);
    }

    private void PullSnapshotFor(IActorRef peer, RaftMessage announcement)
    {
        var fromStore = SnapshotPull.SourceOf(announcement);
        if (Transport.Addresses.ContainsKey(fromStore))
            _pulls.Pull(peer, announcement, Store.Now);
        else
            peer.Tell(
                new PeerMessage.SnapshotPullFailed(announcement, $"the address of store {fromStore} is not known")
            );
    }

    private IActorRef StartReceiver(IActorRef peer, RaftMessage announcement, bool isUrgent)
    {
        var source = _host.At(Transport.Addresses[SnapshotPull.SourceOf(announcement)]);
        var settings = _settings.Snapshot;
        var props = Props.Create(() =>
            new SnapshotReceiver(Store, settings, _receiveRate, announcement, peer, source, isUrgent)
        );
        return _host.Context.Watch(_host.ActorOf(props.WithDispatcher("tikv.internal.dispatchers.slow")));
    }

    // ---- IStoreHost: executes what StorePeers decides

    TimeSpan IStoreHost<IActorRef>.Now => Store.Now;

    public IRegionEventListener Events { get; }

    IActorRef IStoreHost<IActorRef>.Start(StoredPeerState start)
    {
        var props = Props
            .Create(() => new RegionPeer(start, Store, Workers, Transport, Router, _watchdog, _monitor))
            .WithDispatcher(_role.PeerDispatcher);
        var actor = _host.Context.Watch(_host.ActorOf(props, $"region-{start.RegionId}-{start.Self.Id}"));
        _handOver.Include(start.RegionId, actor);
        return actor;
    }

    void IStoreHost<IActorRef>.Stop(IActorRef peer) => peer.Tell(PeerMessage.Stop.Instance);

    void IStoreHost<IActorRef>.Deliver(IActorRef peer, RaftMessage message) => peer.Tell(message);

    void IStoreHost<IActorRef>.EndMerged(IActorRef peer) => peer.Tell(PeerMessage.MergedAway.Instance);

    void IStoreHost<IActorRef>.Send(RaftMessage message) => Transport.Send(message);

    void IStoreHost<IActorRef>.UnregisterApplier(ulong regionId)
    {
        Workers.ApplierOf(regionId).Tell(new Applier.Unregister(regionId), _host.Self);
        // The peer has failed, so it is no longer a leader.
        _handOver.NoteDone(regionId);
    }

    void IStoreHost<IActorRef>.ReadStateOfFailed(ulong regionId, IReadOnlySet<ulong> known)
    {
        var engine = Store.Engine;
        var storeId = Store.StoreId;
        _host.RunSlow($"reading the state of region {regionId}", () =>
            PeerStateLoader.ReadFailedPeer(engine, storeId, regionId, known)
        );
    }

    void IStoreHost<IActorRef>.RestartLater(StoredPeerState start, TimeSpan backoff)
    {
        Router.NoteFailure(start.RegionId);
        _host.Timers.StartSingleTimer($"restart-{start.RegionId}", new RestartPeer(start), backoff);
    }
}
