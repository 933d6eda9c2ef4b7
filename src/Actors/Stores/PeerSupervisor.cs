using Akka.Actor;
using Akka.Event;
using TiKvActors.Actors.Configuration;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Actors.Dispatchers;
using TiKvActors.Actors.Identity;
using TiKvActors.Actors.Journal;
using TiKvActors.Actors.Network;
using TiKvActors.Actors.Regions;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Protocol.Tikvpb;
using TiKvActors.Raft;
using TiKvActors.Regions;
using TiKvActors.Regions.Feeds;
using TiKvActors.Regions.Liveness;
using TiKvActors.Regions.Peers;
using TiKvActors.Regions.Peers.Shell;
using TiKvActors.Regions.Snapshots;
using TiKvActors.Regions.Stores;
using TiKvActors.Storage;

namespace TiKvActors.Actors.Stores;

/// <summary>
/// Supervises peers and the actors that they share, and receives the messages that peers on other nodes send to them.
/// Carries out the decisions of <see cref="StorePeers{TPeer}"/>. A failed peer has lost its position in the log, so
/// only the supervisor may restart it.
/// </summary>
internal abstract partial class PeerSupervisor : UntypedActor, IWithTimers, IStoreHost<IActorRef>
{
    private sealed class TickTimer
    {
        public static readonly TickTimer Instance = new();
    }

    private sealed class NextProbes
    {
        public static readonly NextProbes Instance = new();
    }

    private sealed record RestartPeer(PeerStart Start);

    /// <summary>
    /// The time between two probes. The score of the network changes every ten seconds, and needs several in that time.
    /// </summary>
    private static readonly TimeSpan _probeInterval = TimeSpan.FromSeconds(3);

    private static readonly int _workersOfEachKind = Math.Max(1, Environment.ProcessorCount / 4);

    private readonly SnapshotPulls<IActorRef, IActorRef> _pulls;
    private readonly HashSet<string> _refusedSenders = [];
    private readonly CachedLogShare _cachedLog;
    private ReplicaHashes? _hashes;

    protected readonly TikvSettings _settings;
    protected readonly NodeState _node;
    protected readonly DamagedReplicas _damaged = new();
    protected readonly ClusterVersionGate _version = ClusterVersionGate.Get(Context.System);
    protected readonly ILoggingAdapter _log = LiveLog.Of(Context);
    protected IActorRef _slowWorker = null!;

    // Set by OpenServices.
    protected StoreServices _services = null!;
    protected StorePeers<IActorRef> _peers = null!;

    /// <summary>
    /// A random id of this start of the store.
    /// </summary>
    private readonly ulong _incarnation = (ulong)Random.Shared.NextInt64(1, long.MaxValue);

    private readonly KnownSenders _senders;

    private readonly string _actorName;

    private IActorRef _tickBarrier = null!;

    /// <summary>True until the peers have got their turn after the last tick.</summary>
    private bool _isTickUnderWay;

    /// <param name="actorName">
    /// The name of this actor below <c>/user/tikv</c>, here and on the nodes that it talks to.
    /// </param>
    protected PeerSupervisor(TikvSettings settings, NodeState node, string actorName)
    {
        _settings = settings;
        _node = node;
        _actorName = actorName;
        _cachedLog = new CachedLogShare(settings.Budget.CachedLogBytes);
        // A store sends several heartbeats within an election timeout.
        _senders = new KnownSenders(2 * settings.Peer.Raft.ElectionTimeout);
        _pulls = new SnapshotPulls<IActorRef, IActorRef>(
            settings.Snapshot.MaxReceiving,
            settings.Snapshot.ChunkTimeout,
            StartReceiver,
            Context.Stop,
            (peer, failed) => peer.Tell(failed, Self)
        );
    }

    public ITimerScheduler Timers { get; set; } = null!;

    protected override SupervisorStrategy SupervisorStrategy() => new ChildStrategy(IsRestartable);

    /// <summary>Returns whether a child can begin afresh after a failure. All others are stopped.</summary>
    protected virtual bool IsRestartable(IActorRef child) => false;

    protected override void PreStart()
    {
        _slowWorker = Context.ActorOf(
            SlowWorker.Props().WithDispatcher("tikv.internal.dispatchers.slow"),
            "slow-worker"
        );
        _tickBarrier = Context.ActorOf(TickBarrier.Props().WithDispatcher(PeerDispatcher), "tick-barrier");
    }

    protected override void PostStop() => _hashes?.Dispose();

    protected virtual string PeerDispatcher => "tikv.internal.dispatchers.region";

    /// <summary>
    /// The id of the meta group that this node is a member of; 0 if it isn't a member, or the group is not known.
    /// </summary>
    protected virtual ulong GroupId => 0;

    /// <summary>
    /// Returns the name of a store, or of a member of the meta group, for messages and for the journal's witness.
    /// </summary>
    protected abstract string NameOf(ulong id);

    /// <summary>Requests the addresses of other stores. Called repeatedly while an address is missing.</summary>
    protected abstract void AskForAddresses();

    /// <summary>Called when the leader of a region here has a heartbeat for PD.</summary>
    protected virtual void OnHeartbeatDue(ulong regionId) { }

    /// <summary>Called when one more replica here is known to be damaged.</summary>
    protected virtual void OnDamage() { }

    protected ulong Incarnation => _incarnation;

    /// <summary>Called for every batch of messages from another store.</summary>
    /// <param name="isAccepted">
    /// False if the batch is dropped, because messages also arrive from the store's registered address.
    /// </param>
    protected virtual void HeardFrom(ulong storeId, bool isAccepted) { }

    /// <summary>Handles the parts of a batch that concern safe timestamps.</summary>
    protected virtual void OnSafeTs(StoreRaftBatch batch) { }

    protected void OpenServices(ulong clusterId, ulong storeId, APIVersion mode, StoreCounters counters, ICanTell pd)
    {
        var clock = _node.Clock;
        var engines = _node.Engines;
        var slow = "tikv.internal.dispatchers.slow";
        var queues = new StoreQueues();
        var topology = new StoreTopology(storeId, _settings.Store.TickInterval);
        var source = SnapshotSource.Props(
            engines.Data,
            clock,
            _settings.Snapshot,
            clusterId,
            storeId,
            NewSnapshotRate()
        );
        _hashes = new ReplicaHashes(engines.Data, mode, clock);
        var hasher = Context.ActorOf(SlowWorker.Props().WithDispatcher(slow), "hasher");
        var changes = new ChangeTap(engines.Data, _settings.Feeds.MemoryBytes);
        var appliers = Enumerable
            .Range(1, _settings.Store.Appliers)
            .Select(i => new ApplierInbox(inbox =>
                Context.ActorOf(
                    Applier
                        .Props(inbox, engines.Data, _settings.Store, queues, _hashes, hasher, changes)
                        .WithDispatcher("tikv.internal.dispatchers.apply"),
                    $"applier-{i}"
                )
            ));
        counters.DamagedReplicas = 0;
        var reader = Reader.Props(clock, queues);
        var formerSupport = engines.FormerSupportLeft;
        var raft = _settings.Peer.Raft with
        {
            CachedLogShare = _cachedLog,
            FormerSupportUntil = clock.Now + formerSupport,
        };
        var pressure = new StorePressure(_settings.Budget.BacklogBytes);
        var disk = _node.Disk;
        var logSpace = new LogSpace(() => disk.Capacity > 0 ? disk.Available : long.MaxValue);
        var peerConfig = (
            _settings.Peer with
            {
                StoreId = storeId,
                Raft = raft,
                Pressure = pressure,
                LogSpace = logSpace,
            }
        ).In(topology);
        _services = new StoreServices
        {
            StoreId = storeId,
            ClusterId = clusterId,
            ApiVersion = mode,
            Settings = _settings,
            PeerConfig = peerConfig,
            Liveness = new StoreLiveness(peerConfig.Raft, _incarnation, () => DateTime.UtcNow.Ticks, LogSupport),
            HangWatch = new HangWatch<Peer>(8 + Environment.ProcessorCount, peerConfig.Raft.ElectionTimeoutTicks),
            Engines = engines,
            Snapshots = _node.Snapshots,
            Storage = StorageExtension.Get(Context.System),
            Clock = clock,
            PdTime = _node.PdTime,
            Router = new PeerRouter(),
            Ranges = new RegionRanges(),
            Counters = counters,
            Ticks = new StoreTicks(_settings.Store.TickInterval),
            Queues = queues,
            Appliers = new([.. appliers]),
            Changes = changes,
            Readers = new ReaderPool(
                Pool(
                    "point-reader",
                    _settings.Store.PointReaders,
                    reader.WithDispatcher("tikv.internal.dispatchers.point-read")
                ),
                Pool(
                    "scan-reader",
                    _settings.Store.ScanReaders,
                    reader.WithDispatcher("tikv.internal.dispatchers.scan-read")
                )
            ),
            QuickReads = new QuickReads(() => engines.Data.NewSnapshot(onlyMemory: true), clock),
            RequestMonitor = _node.RequestMonitor,
            Syncer = Context.ActorOf(SlowWorker.Props().WithDispatcher(slow), "syncer"),
            SlowWorker = _slowWorker,
            Measurer = Context.ActorOf(SlowWorker.Props().WithDispatcher(slow), "measurer"),
            LogReaders = new(Pool("log-reader", _workersOfEachKind, SlowWorker.Props().WithDispatcher(slow))),
            FileBuilders = new(Pool("file-builder", _workersOfEachKind, SlowWorker.Props().WithDispatcher(slow))),
            SnapshotSources = new(Pool("snapshots", _workersOfEachKind, source.WithDispatcher(slow))),
            ReceiveRate = NewSnapshotRate(),
            Pd = pd,
            Store = Self,
            ActorName = _actorName,
        };
        _peers = new StorePeers<IActorRef>(this, engines.Data, _services.Ranges, _settings.Store, storeId);
    }

    private SnapshotRate NewSnapshotRate() =>
        new(_settings.Snapshot, () => (double)_node.Requests.InFlight / Environment.ProcessorCount);

    private static List<IActorRef> Pool(string name, int count, Props props) =>
        Enumerable.Range(1, count).Select(i => Context.ActorOf(props, $"{name}-{i}")).ToList();

    protected void StartTicks()
    {
        Timers.StartPeriodicTimer("tick", TickTimer.Instance, _settings.Store.TickInterval);
        Timers.StartPeriodicTimer("probes", NextProbes.Instance, _probeInterval);
    }

    // ---- messages

    /// <returns>False if the message has nothing to do with peers.</returns>
    protected bool OnPeerMessage(object message)
    {
        switch (message)
        {
            case StoreRaftBatch batch:
                OnRaftBatch(batch);
                return true;
            case StoreMessage.HeartbeatDue due:
                OnHeartbeatDue(due.RegionId);
                return true;
            case TickTimer:
                Tick();
                return true;
            case NextProbes:
                var probe = new StoreLink.Probe(_services.Clock.Now);
                foreach (var (otherId, link) in _services.Links)
                {
                    _services.Topology.NoteProbe(otherId);
                    link.Tell(probe);
                }

                return true;
            case ActorIdentity { MessageId: long sentAt } answer:
                OnProbeAnswered(TimeSpan.FromTicks(sentAt), answer.Subject?.Path.Address);
                return true;
            case TickBarrier.Passed:
                _isTickUnderWay = false;
                return true;
            case SnapshotChunkRequest { Key.ToPeer: not null } request when Accept(request.Header):
                _services.SnapshotSources.Of(request.Key.RegionId).Forward(request);
                return true;
            case SnapshotChunkRequest:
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
                PullSnapshotFor(Sender, pull.Announcement);
                return true;
            case StoreMessage.ExpeditePull:
                _pulls.Expedite(Sender, _services.Clock.Now)?.Tell(SnapshotReceiver.Expedite.Instance);
                return true;
            case StoreMessage.CancelPull:
                _pulls.Cancel(Sender);
                return true;
            case StoreMessage.PeerDestroyed destroyed:
                _peers.Destroyed(destroyed.RegionId, destroyed.PeerId, destroyed.Region);
                _services.Router.ForgetFailure(destroyed.RegionId);
                _damaged.Remove(destroyed.RegionId);
                _services.Counters.DamagedReplicas = _damaged.Count;
                OnHandedOver(destroyed.RegionId);
                return true;
            case ReplicaSurveys.Start:
                ReplicaSurveys.AskStoresAsync(Context.System, _services).PipeTo(Sender);
                return true;
            case ReplicaSurveyRequest survey:
                ReplicaSurveys
                    .AskPeersAsync(survey, _services.StoreId, [.. _peers.Peers], IsStopping || _isStopReserved)
                    .PipeTo(Sender);
                return true;
            case ReplicaSurveys.StopReservation reservation:
                _isStopReserved = reservation.IsReserved;
                return true;
            case StoreMessage.ReplicaDamaged damaged:
                NoteDamage(damaged);
                return true;
            case HandOver wanted:
                BeginHandOver(wanted);
                return true;
            case StoreMessage.PeerHandedOver peer:
                OnHandedOver(peer.RegionId);
                return true;
            case HandOverExpired:
                EndHandOver();
                return true;
            case StoreMessage.LinkNeeded wanted:
                LinkTo(wanted.StoreId);
                return true;
            case Terminated terminated:
                OnTerminated(terminated.ActorRef);
                return true;
            case FailedPeerState read:
                _peers.StateRead(read);
                return true;
            case RestartPeer restart:
                _peers.Restart(restart.Start);
                return true;
            case PeerMessage.ApplierReleased unregistered:
                _peers.Unregistered(unregistered.RegionId);
                return true;
            default:
                return false;
        }
    }

    /// <summary>
    /// Sends a tick to the peers that need it. Skips the tick while the last one still waits, so that overload causes
    /// no elections.
    /// </summary>
    private void Tick()
    {
        var now = _services.Clock.Now;
        SendDueHeartbeats();
        _cachedLog.DivideAmong(_services.Counters.Leaders);
        if (_isTickUnderWay || !_services.Ticks.Advance(now))
            return;
        foreach (var peer in _services.Router.PeersToTick)
            peer.Tell(PeerMessage.Tick.Instance);
        foreach (var regionId in _services.Liveness.Tick(now, _settings.Store.ElectionsPerTick))
            _peers.Find(regionId)?.Tell(PeerMessage.Tick.Instance);
        foreach (var peer in _services.HangWatch.Tick())
            Depose(peer);
        _isTickUnderWay = true;
        _tickBarrier.Tell(TickBarrier.Passed.Instance);
    }

    private void SendDueHeartbeats()
    {
        foreach (var storeId in _services.Liveness.TakeDueHeartbeats(_services.Engines.Journal.Stall))
        {
            if (_services.Links.TryGetValue(storeId, out var link))
                link.Tell(StoreLink.HeartbeatDue.Instance);
            else
                LinkTo(storeId);
        }
    }

    private void Depose(Peer hung)
    {
        var wasLeader = hung.Liveness.Depose();
        if (wasLeader)
            _log.LeaderHangs(MetaRegion.Describe(hung.Region.Id));
    }

    private void LogSupport(ulong storeId, bool isSupported)
    {
        if (isSupported)
            _log.StoreAnswersAgain(NameOf(storeId));
        else
            _log.StoreSilent(NameOf(storeId));
    }

    private void OnProbeAnswered(TimeSpan sentAt, Address? from)
    {
        var now = _services.Clock.Now;
        var address = $"{from?.Host}:{from?.Port}";
        _services.Network.Answered(sentAt, now);
        foreach (var (storeId, _) in _services.Addresses.Where(known => known.Value == address && sentAt <= now))
            _services.Topology.NoteRoundTrip(storeId, now - sentAt);
    }

    private void NoteDamage(StoreMessage.ReplicaDamaged replica)
    {
        if (!_damaged.Add(replica.RegionId, replica.PeerId, replica.Damage))
            return;
        _log.ReplicaDamaged(replica.RegionId, replica.PeerId, replica.Damage);
        _services.Counters.DamagedReplicas = _damaged.Count;
        OnDamage();
    }

    private void OnRaftBatch(StoreRaftBatch batch)
    {
        if (!Accept(batch.Header))
            return;
        var from = batch.Header.FromStoreId;
        var now = _services.Clock.Now;
        var isAccepted = _senders.Accepts(from, Sender.Path.Address, _services.Addresses.GetValueOrDefault(from), now);
        HeardFrom(from, isAccepted);
        if (!isAccepted)
        {
            if (IsNewRefusal($"{from} {Sender.Path.Address}"))
                _log.MessagesRefused(
                    NameOf(from),
                    $"{Sender.Path.Address}",
                    $"{NameOf(from)} is registered at {_services.Addresses[from]}, "
                        + "and another process may run on a copy of its directory"
                );
            return;
        }

        // Raft repeats what is lost until the node has recorded the version.
        if (!_version.Accepts(batch.ClusterVersion))
            return;
        if (batch.Journal is { } report && !_node.Engines.Witness.Accept(NameOf(from), report))
        {
            throw new StaleDirectoryException(
                $"data directory {_node.Engines.Directory} lacks writes that it has acknowledged: "
                    + $"{NameOf(from)} has seen sync {report.Seen.Number} of its journal. "
                    + "It is an older copy, a copy has run in its place, or the disk has lost synced writes. It must "
                    + "not be used again. Start the node with the newer directory, or else with an empty one"
            );
        }

        if (batch.Heartbeat is { } heartbeat)
            _services.Liveness.Receive(from, heartbeat, now);
        foreach (var message in MessagesIn(batch)?.Msgs ?? [])
            _peers.Deliver(message);
        OnSafeTs(batch);
    }

    private BatchRaftMessage? MessagesIn(StoreRaftBatch batch)
    {
        try
        {
            return batch.CompressedBatch is { } compressed
                ? LinkCompression.Expand(compressed, BatchRaftMessage.Parser)
                : batch.Batch;
        }
        catch (InvalidDataException e)
        {
            if (IsNewRefusal($"{batch.Header.FromStoreId} {e.Message}"))
                _log.MessagesRefused(NameOf(batch.Header.FromStoreId), $"{Sender.Path.Address}", e.Message);
            return null;
        }
    }

    /// <summary>
    /// Returns whether cluster, store and protocol version match. Logs each kind of mismatch once per sender.
    /// </summary>
    private bool Accept(StoreHeader? header)
    {
        var wrong = header switch
        {
            null => "they have no header",
            { ProtocolVersion: not StoreProtocol.Version } => $"they have protocol version {header.ProtocolVersion}, "
                + $"but this store uses version {StoreProtocol.Version}",
            _ when header.ClusterId != _services.ClusterId =>
                $"they come from cluster {header.ClusterId}, but this store belongs to cluster {_services.ClusterId}",
            _ when header.GroupId != 0 && GroupId != 0 && header.GroupId != GroupId =>
                "they come from another meta group",
            _ when header.ToStoreId != _services.StoreId =>
                $"they are for {NameOf(header.ToStoreId)}, but this is {NameOf(_services.StoreId)}, "
                    + "which may have got the other's address",
            _ => null,
        };
        if (wrong is null)
            return true;
        if (IsNewRefusal($"{header?.FromStoreId} {wrong}"))
            _log.MessagesRefused(NameOf(header?.FromStoreId ?? 0), $"{Sender.Path.Address}", wrong);
        return false;
    }

    /// <summary>
    /// Returns whether a refusal has not been logged yet. The number of remembered refusals is limited, so that unknown
    /// senders can't fill the memory.
    /// </summary>
    protected bool IsNewRefusal(string text) => _refusedSenders.Count < 1000 && _refusedSenders.Add(text);

    protected void LinkTo(ulong storeId)
    {
        if (!_services.Links.TryGetValue(storeId, out var link))
        {
            var witness = _node.Engines.Witness;
            var name = NameOf(storeId);
            var props = StoreLink
                .Props(HeaderTo(storeId), () => witness.ReportFor(name), _services)
                .WithDispatcher("tikv.internal.dispatchers.store");
            link = Context.ActorOf(props, $"link-{storeId}");
            _services.Links[storeId] = link;
            if (!_services.Addresses.ContainsKey(storeId))
                AskForAddresses();
        }

        if (_services.Addresses.TryGetValue(storeId, out var address))
            link.Tell(new StoreLink.AddressKnown(address));
    }

    protected StoreHeader HeaderTo(ulong storeId)
    {
        var header = StoreProtocol.Header(_services.ClusterId, _services.StoreId, storeId);
        header.GroupId = GroupId;
        return header;
    }

    private void OnTerminated(IActorRef actor)
    {
        if (_pulls.ReceiverStopped(actor, _services.Clock.Now))
            return;
        _pulls.PeerStopped(actor);
        _peers.Stopped(actor);
    }

    private void PullSnapshotFor(IActorRef peer, RaftMessage announcement)
    {
        var fromStore = SnapshotPull.SourceOf(announcement);
        if (_services.Addresses.ContainsKey(fromStore))
            _pulls.Pull(peer, announcement, _services.Clock.Now);
        else
            peer.Tell(
                new PeerMessage.SnapshotPullFailed(announcement, $"the address of store {fromStore} is not known")
            );
    }

    private IActorRef StartReceiver(IActorRef peer, RaftMessage announcement, bool isUrgent)
    {
        var address = _services.Addresses[SnapshotPull.SourceOf(announcement)];
        var receiver = Context.ActorOf(SnapshotReceiver.Props(_services, announcement, peer, address, isUrgent));
        return Context.Watch(receiver);
    }

    // ---- IStoreHost: carries out what StorePeers decides

    TimeSpan IStoreHost<IActorRef>.Now => _services.Clock.Now;

    IRegionEvents IStoreHost<IActorRef>.Events { get; } = new RegionLog(LiveLog.Of(Context));

    IActorRef IStoreHost<IActorRef>.Start(PeerStart start)
    {
        var props = RegionPeer.Props(_services, start).WithDispatcher(PeerDispatcher);
        var actor = Context.Watch(Context.ActorOf(props, $"region-{start.RegionId}-{start.Self.Id}"));
        if (IsHandingOver)
            HandOverFrom(actor, start.RegionId);
        return actor;
    }

    void IStoreHost<IActorRef>.Stop(IActorRef peer) => peer.Tell(PeerMessage.Stop.Instance);

    void IStoreHost<IActorRef>.Deliver(IActorRef peer, RaftMessage message) => peer.Tell(message);

    void IStoreHost<IActorRef>.EndMerged(IActorRef peer) => peer.Tell(PeerMessage.MergedAway.Instance);

    void IStoreHost<IActorRef>.Send(RaftMessage message) => _services.Send(message);

    void IStoreHost<IActorRef>.UnregisterApplier(ulong regionId)
    {
        _services.Appliers.Of(regionId).Tell(new Applier.Unregister(regionId), Self);
        // The peer has failed, so it is no longer a leader.
        OnHandedOver(regionId);
    }

    void IStoreHost<IActorRef>.ReadStateOfFailed(ulong regionId, IReadOnlySet<ulong> known)
    {
        var engine = _services.Engines.Data;
        var storeId = _services.StoreId;
        _slowWorker.Tell(
            new SlowWorker.Run($"reading the state of region {regionId}", () =>
                PeerStates.ReadFailedPeer(engine, storeId, regionId, known)
            )
        );
    }

    void IStoreHost<IActorRef>.RestartLater(PeerStart start, TimeSpan backoff)
    {
        _services.Router.NoteFailure(start.RegionId);
        Timers.StartSingleTimer($"restart-{start.RegionId}", new RestartPeer(start), backoff);
    }

    private sealed class ChildStrategy(Func<IActorRef, bool> isRestartable) : OneForOneStrategy(_ => Directive.Stop)
    {
        protected override Directive Handle(IActorRef child, Exception exception) =>
            isRestartable(child) && exception is not ActorInitializationException ? Directive.Restart : Directive.Stop;
    }
}
