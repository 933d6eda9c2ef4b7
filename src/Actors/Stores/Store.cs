using System.Diagnostics;
using Akka.Actor;
using TiKvActors.Actors.Configuration;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Actors.Identity;
using TiKvActors.Actors.Network;
using TiKvActors.Actors.Regions;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.Pdpb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Regions.Feeds;
using TiKvActors.Regions.Peers;
using TiKvActors.Regions.Peers.Shell;
using TiKvActors.Regions.Stores;

namespace TiKvActors.Actors.Stores;

/// <summary>
/// The actor <c>/user/tikv/store</c>. Receives all messages from other stores, and supervises everything that the
/// store's peers share.
/// <code>
///   Joining (a new directory: cluster id and store id from PD) ──► Loading (states from disk) ──► Serving
/// </code>
/// A directory that already belongs to a store doesn't wait for PD. If a peer fails, only that peer stops. A failure of
/// the journal is handled by the node.
/// </summary>
internal sealed class Store(
    TikvSettings settings,
    NodeState node,
    LocalStoreStatus status,
    StoreAddressFile storesFile,
    string address,
    ClientAddresses clients
) : UntypedActor, IWithTimers
{
    private sealed record Ask;

    private sealed record IdentWritten(StoreIdent Ident);

    /// <summary>Restarts the children that can begin afresh after a failure, and stops all others.</summary>
    private sealed class ChildStrategy() : OneForOneStrategy(_ => Directive.Stop)
    {
        protected override Directive Handle(IActorRef child, Exception exception) =>
            IsRestartable(child.Path.Name) && exception is not ActorInitializationException
                ? Directive.Restart
                : Directive.Stop;

        private static bool IsRestartable(string name) =>
            name is FeedsName or LocksName || name.StartsWith(Reader.NamePrefix, StringComparison.Ordinal);
    }

    private const string FeedsName = "feeds";
    private const string LocksName = "locks";

    private OwnerActorContext _host = null!;

    /// <summary>Has only zeros until a new directory has joined.</summary>
    private StoreIdent _ident = new();

    // Set when the store begins to serve.
    private PeerSupervisor _peers = null!;
    private StoreResolver _resolver = null!;
    private StoreHeartbeats _heartbeats = null!;
    private StoreRegistration _registration = null!;
    private SafeTsRounds _rounds = null!;
    private KeyKindRecorder _keyKind = null!;
    private UnsafeRecoveryHandler _recovery = null!;
    private IActorRef _lockCleaner = null!;

    public ITimerScheduler Timers { get; set; } = null!;

    /// <summary>
    /// Whether the sender is PD. Any process that can connect to the port can send messages that look like PD's
    /// responses.
    /// </summary>
    private bool IsFromPd => PdSingleton.IsPdPath(Sender.Path);

    protected override SupervisorStrategy SupervisorStrategy() => new ChildStrategy();

    protected override void PreStart()
    {
        _host = new OwnerActorContext(Context, Timers, Context.ActorSelection(NodePaths.LocalPd));
        if (node.Engines.Ident is { } ident)
            Load(ident);
        else
            Timers.StartPeriodicTimer("ask", new Ask(), TimeSpan.Zero, settings.Store.PdRetryInterval);
    }

    protected override void PostStop()
    {
        status.Serving = null;
        _peers?.Dispose();
    }

    protected override void OnReceive(object message) => Joining(message);

    private void Joining(object message)
    {
        switch (message)
        {
            case IPdResponse when !IsFromPd:
                break;
            case Ask when _ident.ClusterId == 0:
                _host.TellPd(new GetClusterIdentityRequest { Header = new RequestHeader() });
                break;
            case Ask:
                _host.TellPd(
                    new AllocIDRequest
                    {
                        Header = new() { ClusterId = _ident.ClusterId },
                        Count = 1,
                    }
                );
                break;
            case GetClusterIdentityResponse { Header: { Error: null, ClusterId: not 0 } } identity
                when _ident.ClusterId == 0:
                _ident.ClusterId = identity.Header.ClusterId;
                _ident.ApiVersion = identity.ApiVersion;
                Self.Tell(new Ask());
                break;
            case AllocIDResponse { Header.Error: null } allocated:
                // If a second response arrives, its id stays unused.
                Timers.Cancel("ask");
                Become(WritingIdent);
                var ident = new StoreIdent(_ident) { StoreId = allocated.Id };
                var engines = node.Engines;
                _host.RunSlow("writing the store's identity", () =>
                {
                    engines.SetIdent(ident);
                    return new IdentWritten(ident);
                });
                break;
            case StoreRaftBatch or SnapshotChunkRequest or GetClusterIdentityResponse or AllocIDResponse:
                break;
            default:
                Unhandled(message);
                break;
        }
    }

    private void WritingIdent(object message)
    {
        switch (message)
        {
            case IdentWritten written:
                Load(written.Ident);
                break;
            case JobFailed failed:
                throw new PeerFailedException(failed.What, failed.Cause);
        }
    }

    private void Load(StoreIdent ident)
    {
        _ident = ident;
        node.Identity.SetCluster(ident.ClusterId);
        _host.Log.NodeOpened(node.Engines.Directory, ident.StoreId, ident.ClusterId);
        Become(Loading);
        var engine = node.Engines.Data;
        _host.RunSlow("reading the states of the store's regions", () =>
            PeerStateLoader.ReadAll(engine, ident.StoreId)
        );
    }

    private void Loading(object message)
    {
        switch (message)
        {
            case LoadedPeerStates states:
                Serve(states);
                break;
            case JobFailed failed:
                throw new PeerFailedException($"store {_ident.StoreId}: {failed.What} failed", failed.Cause);
            case not (StoreRaftBatch or SnapshotChunkRequest or IPdResponse):
                Unhandled(message);
                break;
        }
    }

    private void Serve(LoadedPeerStates states)
    {
        Become(Serving);
        var role = new StoreOrMetaProfile(
            _ident,
            node.Counters,
            "tikv.internal.dispatchers.region",
            id => $"store {id}",
            GroupId: () => 0
        );
        _peers = new PeerSupervisor(_host, role, settings, node);
        _peers.Start(states);
        _host.Log.StoreStartedRegions(_ident.StoreId, states.Peers.Count);

        var store = _peers.Store;
        var keys = _peers.Keys;
        var router = _peers.Router;
        var transport = _peers.Transport;
        var feedTotals = new FeedStreamTotals();
        var collector = _host.ActorOf(
            () => new GarbageCollector(store, node.Engines.Data, keys, router, node.SafePoints, node.Disk),
            "tikv.internal.dispatchers.slow",
            "garbage"
        );
        _lockCleaner = _host.ActorOf(
            () => new LockCleaner(store, keys, node.PdTime, settings),
            "tikv.internal.dispatchers.slow",
            LocksName
        );
        var feeds = _host.ActorOf(
            () =>
                new FeedServer(
                    store,
                    keys,
                    node.PdTime,
                    _peers.Workers.Changes,
                    feedTotals,
                    settings.Feeds,
                    _lockCleaner,
                    _peers.Router
                ),
            "tikv.internal.dispatchers.feeds",
            FeedsName
        );
        status.Serving = new StoreHandle(
            Self,
            store,
            keys,
            router,
            transport,
            _peers.Queues,
            _lockCleaner,
            feeds,
            feedTotals
        );

        var retryInterval = settings.Store.PdRetryInterval;
        _keyKind = new KeyKindRecorder(_host, store, keys, node.Engines);
        _recovery = new UnsafeRecoveryHandler(_host, store, _peers, router, storesFile);
        _resolver = new StoreResolver(_host, store, transport, storesFile, status, retryInterval);
        _heartbeats = new StoreHeartbeats(_host, store, _peers, node, settings, address, collector);
        _registration = new StoreRegistration(
            _host,
            store,
            _peers,
            _resolver,
            _heartbeats,
            node,
            status,
            Describe(),
            retryInterval,
            Stop
        );
        _rounds = new SafeTsRounds(_host, store, router, transport, settings.Store.SafeTsInterval);
        _resolver.Start();
        _registration.Start();
        _heartbeats.Start();
        _rounds.Start();
    }

    private void Serving(object message)
    {
        switch (message)
        {
            case StoreRaftBatch batch:
                if (_peers.Deliver(batch))
                    _rounds.OnBatch(batch);
                break;
            case IPdResponse when !IsFromPd:
                break;
            case StoreHeartbeats.Due:
                _heartbeats.Send();
                _resolver.Refresh();
                _keyKind.AskIfUnknown();
                _heartbeats.AskForSafePoints();
                break;
            case GetAllStoresResponse { Header.Error: null } response:
                _resolver.OnStores(response.Stores);
                break;
            case StoreMessage.ReplicaDamaged replica:
                if (_peers.NoteDamage(replica))
                    _heartbeats.Send();
                break;
            case LeaderHandOver.Begin:
                _heartbeats.ReportStopping();
                _peers.Receive(message);
                break;
            case JobFailed failed:
                // The job would not be retried. Fail, so that the node reopens the engines and the store restarts from
                // their contents.
                throw new PeerFailedException($"store {_ident.StoreId}: {failed.What} failed", failed.Cause);
            case StoreStatisticsRequest:
                Sender.Tell(Statistics());
                break;
            case RangesWithoutLocksRequest:
                _lockCleaner.Forward(message);
                break;
            default:
                var isHandled =
                    _heartbeats.Receive(message)
                    || _peers.Receive(message)
                    || _rounds.Receive(message)
                    || _registration.Receive(message)
                    || _keyKind.Receive(message)
                    || _recovery.Receive(message);
                // The parts leave PD's errors alone, because they retry their requests.
                if (!isHandled && message is not (IPdResponse or StoreAddressFile.Written))
                    Unhandled(message);
                break;
        }
    }

    /// <summary>Stops serving, and ignores all messages until the node's owner stops the node.</summary>
    private void Stop(NodeRemovalReason removal)
    {
        Become(_ => { });
        status.Serving = null;
        _host.StopTimersAndChildren();
        node.ReportRemoval(removal);
    }

    private Protocol.Metapb.Store Describe() =>
        new()
        {
            Id = _ident.StoreId,
            Address = address,
            ClientAddress = clients.Store,
            StatusAddress = clients.Status,
            State = StoreState.Up,
            Version = TikvVersion.Text,
            NodeState = Protocol.Metapb.NodeState.Serving,
            Labels = { settings.Store.Labels },
        };

    private StoreStatistics Statistics()
    {
        var journal = node.Engines.Journal.Statistics;
        using var process = Process.GetCurrentProcess();
        return new StoreStatistics
        {
            ClusterId = _ident.ClusterId,
            StoreId = _ident.StoreId,
            Regions = (uint)_peers.PeerCount,
            Leaders = (uint)Math.Max(0, node.Counters.Leaders),
            JournalBatches = (ulong)journal.Batches,
            JournalSyncs = (ulong)journal.Syncs,
            JournalEvents = (ulong)journal.Events,
            AcknowledgedWrites = (ulong)node.Counters.AcknowledgedWrites.Value,
            ProcessId = (ulong)process.Id,
            ProcessCpuMicros = (ulong)process.TotalProcessorTime.TotalMicroseconds,
            ProcessMemoryBytes = (ulong)process.WorkingSet64,
        };
    }
}
