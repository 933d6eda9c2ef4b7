using Akka;
using Akka.Actor;
using Akka.Event;
using TiKvActors.Actors.Configuration;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Actors.Dispatchers;
using TiKvActors.Actors.Gateway;
using TiKvActors.Actors.Heat;
using TiKvActors.Actors.Identity;
using TiKvActors.Actors.Membership;
using TiKvActors.Actors.Meta;
using TiKvActors.Actors.Network;
using TiKvActors.Actors.Placement;
using TiKvActors.Actors.Regions;
using TiKvActors.Actors.Routing;
using TiKvActors.Actors.Stores;
using TiKvActors.Cluster.Membership;
using TiKvActors.Protocol;
using TiKvActors.Regions;
using TiKvActors.Regions.Peers;
using TiKvActors.Storage;
using TiKvActors.Storage.Stores;
using AkkaCluster = Akka.Cluster.Cluster;

namespace TiKvActors.Actors.Nodes;

/// <summary>
/// <c>/user/tikv</c>: opens the engines, then starts the actors that use them. If an engine fails or hangs, it isn't
/// known what is durable. Then everything is stopped, both engines are closed and reopened, and every peer recovers. If
/// they can't be used because of damage, they stay closed, and the other stores serve without this one. On a node that
/// keeps no data, only the actors that forward requests to the cluster run.
/// <code>
///   Opening ──► Serving ──(an engine failed, or a part stopped)──► Stopping ──► Closing ──► Opening
///      └───────────(a file is damaged, or another process has the directory)──────┴──► Damaged
/// </code>
/// </summary>
internal sealed class RootActor(TikvExtension extension, EngineOwner owner, NodeStatus status, MonotonicClock clock)
    : UntypedActor,
        IWithTimers
{
    /// <summary>Starts one more child, which keeps running while the engines are closed.</summary>
    public sealed record AddActor(Props Props, string Name);

    /// <param name="MemberId">Null if the meta group has admitted no member of this directory.</param>
    private sealed record Opened(StoreEngines Engines, StoreAddressFile StoreAddressFile, ulong? MemberId);

    private sealed record Closed;

    private sealed record EnginesFailed(StoreEngines Engines, Exception Cause);

    private sealed record SstDamaged(string Damage);

    private sealed record OpenNow;

    /// <summary>
    /// Stops a part that fails. A failure of the storage is not a bug, so only TKA103 logs it, without a stack trace.
    /// </summary>
    private sealed class StopOnFailure(Action<Exception> note)
        : OneForOneStrategy(e =>
        {
            note(e);
            return Directive.Stop;
        })
    {
        protected override void LogFailure(IActorContext context, IActorRef child, Exception cause, Directive directive)
        {
            if (cause is not StorageException)
                base.LogFailure(context, child, cause, directive);
        }
    }

    private sealed record SaveSyncPositions;

    /// <summary>
    /// How often a node saves the journal positions that reveal lost writes. A crash loses the newer ones.
    /// </summary>
    private static readonly TimeSpan _syncPositionsInterval = TimeSpan.FromSeconds(3);

    private readonly TikvSettings _settings = extension.Settings;
    private readonly ILoggingAdapter _log = DynamicLevelLog.Of(Context);
    private readonly HashSet<IActorRef> _parts = [];
    private IActorRef _slowWorker = null!;
    private StoreEngines? _engines;

    /// <summary>The node's meta group member; null if it has none.</summary>
    private JoinAction.StartMember? _member;

    /// <summary>
    /// The damage of an SST file that was logged. The data engine reports it again whenever it is reopened.
    /// </summary>
    private SstDamaged? _loggedDamage;

    /// <summary>The failure that stopped a part, or the damage that was found.</summary>
    private Exception? _failure;

    public ITimerScheduler Timers { get; set; } = null!;

    protected override SupervisorStrategy SupervisorStrategy() => new StopOnFailure(e => _failure = e);

    protected override void PreStart()
    {
        Context.ActorOf(Props.Create<NodeEventRecorder>(), "events");
        Context.ActorOf(Props.Create(() => new NodeMonitor(extension)), NodePaths.MonitorName);
        Context.ActorOf(ClusterAdministration.Props(extension.CheckSafeToStopAsync), NodePaths.ClusterName);
        Context.ActorOf(Props.Create<ClockMonitor>(), ClockMonitor.Name);
        _slowWorker = Context.ActorOf(BlockingIoWorker.Props(), "slow-worker");
        _log.BudgetChosen(_settings);
        Context.ActorOf(Props.Create<ResourceShortageLogger>(), "resources");
        StartPd();
        Context.ActorOf(Props.Create<MembersProxy>(), NodePaths.MembersName);
        if (extension.KeepsData)
            Open();
        StartHeatMapCollector();
    }

    private void StartHeatMapCollector()
    {
        var counters = _settings.StoreEnabled ? extension.Counters : null;
        var props = HeatMapCollector.Props(counters, () => extension.KnownStores.Select(store => store.Address), clock);
        Context.ActorOf(props, HeatMapCollector.Name);
    }

    /// <summary>
    /// PD reaches the meta group's members itself, so it runs whether this node's engines are open or not.
    /// </summary>
    private void StartPd()
    {
        var system = Context.System;
        extension.Membership.Attach(new ConnectivityMonitor.LocalNode(extension.Health, extension.TryReserveStopAsync));
        string[] sites = _settings.PdEnabled ? ["", Sites.OfRoles(AkkaCluster.Get(system).SelfRoles)] : [];
        foreach (var site in sites.Distinct())
        {
            var singleton = SitePdSingleton.Props(site, PdProps());
            Context.ActorOf(
                PdSingleton.Manager(system, site, singleton, Pd.Release.Instance),
                PdSingleton.ManagerName(site)
            );
        }

        Context.ActorOf(Props.Create<PdRouter>(), PdRouter.Name);
    }

    protected override void OnReceive(object message) => Opening(message);

    protected override bool AroundReceive(Receive receive, object message)
    {
        switch (message)
        {
            case AddActor added:
                Receptionist.Offer(Context.System, Context.ActorOf(added.Props, added.Name));
                return true;
            case JoinAction.StartMember member:
                _member = member;
                if (status.Parts is { Member: not null })
                    StopParts($"this node becomes member {member.Id} of the meta group");
                else if (status.Parts is { } parts)
                    status.Parts = parts with { Member = StartMember(parts.State, member) };
                return true;
            case JoinAction.StopMember withdrawn:
                if (_member?.Id != withdrawn.Id)
                    return true;
                _member = null;
                if (status.Parts is { Member: not null })
                    StopParts($"member {withdrawn.Id} of the meta group was removed before it was admitted");
                return true;
            default:
                return base.AroundReceive(receive, message);
        }
    }

    private void Open()
    {
        Become(Opening);
        _slowWorker.Tell(new BlockingIoWorker.Run("opening the engines", () =>
            {
                var engines = owner.Open();
                try
                {
                    var member = MetaGroup.AdmittedIn(engines);
                    return new Opened(engines, StoreAddressFile.Load(engines.Directory), member);
                }
                catch
                {
                    // If the engines stayed open, the next attempt would find the directory in use by this process.
                    owner.CloseEventually();
                    throw;
                }
            }));
    }

    private void Opening(object message)
    {
        switch (message)
        {
            case Opened opened:
                _engines = opened.Engines;
                if (opened.StoreAddressFile.Damage is { } damage)
                    _log.StoresFileDamaged(_settings.DataDirectory, damage);
                foreach (var end in opened.Engines.LogDamages)
                    _log.LogEndDamaged(end);
                opened.Engines.Journal.Failed.PipeTo(Self, success: e => new EnginesFailed(opened.Engines, e));
                opened.Engines.Data.Failed.PipeTo(Self, success: e => new EnginesFailed(opened.Engines, e));
                opened.Engines.Data.Damaged.PipeTo(Self, success: found => new SstDamaged(found));
                StartParts(opened);
                break;
            case JobFailed failed:
                if (!DiskErrors.IsDamage(failed.Cause))
                    _log.NodeOpenFailed(_settings.DataDirectory, failed.Cause);
                status.ClosedReason = failed.Cause.Message;
                status.Started.TrySetException(WithRemedy(failed.Cause));
                OpenLater(failed.Cause);
                break;
            case OpenNow:
                Open();
                break;
            default:
                Unhandled(message);
                break;
        }
    }

    private void OpenLater(Exception? failure)
    {
        if (DiskErrors.IsDamage(failure))
        {
            var explained = WithRemedy(failure!);
            _log.NodeDamaged(_settings.DataDirectory, explained);
            Become(Damaged);
            status.Damaged.TrySetResult(explained.Message);
            return;
        }

        Timers.StartSingleTimer("open", new OpenNow(), _settings.Store.EngineRestartBackoff);
        Become(Opening);
    }

    /// <summary>Adds what to do about damage. The error of a stale directory already says that.</summary>
    private Exception WithRemedy(Exception failure) =>
        DiskErrors.IsDamage(failure) && failure is not StaleDirectoryException
            ? DirectoryPeers.WithRemedy(failure, DirectoryPeers.RemedyForDamage(_settings.DataDirectory))
            : failure;

    /// <summary>
    /// Does nothing until the process is started again: with damaged files the store's behaviour would be
    /// unpredictable.
    /// </summary>
    private void Damaged(object message) => Unhandled(message);

    private void StartParts(Opened opened)
    {
        Become(Serving);
        _failure = null;
        var group = MetaClient.Get(Context.System);
        var store = new LocalStoreStatus(
            _settings.StoreEnabled ? NodeAcceptance.Awaited : NodeAcceptance.Given,
            opened.StoreAddressFile.Read()
        );
        var catchUp = new CatchUpMonitor(clock, isNew: opened.Engines is { Ident: null, MetaMembership: null });
        var node = new NodeState(opened.Engines, owner.Snapshots, clock, extension.Counters, extension.Disk, store)
        {
            Requests = new AdmissionControl(_settings.Gateway.MaxRequests, _settings.Gateway.MaxRequestsBytes),
            // Requests that wait for another store must leave room for those to this one.
            RoutedRequests = new AdmissionControl(
                _settings.Gateway.MaxRoutedRequests,
                _settings.Gateway.MaxRequestsBytes / 2
            ),
            RequestMonitor = extension.RequestMonitor,
            ResponseMemory = extension.ResponseMemory,
            ReportRemoval = removal => status.Removed.TrySetResult(removal),
            Identity = group.Identity,
            Health = extension.Health,
        };
        ClusterVersionGate.Get(Context.System).Raise(opened.Engines.ClusterVersion);
        Start(VersionRecorder.Props(opened.Engines), "version");
        Start(DiskMonitor.Props(_settings.DataDirectory, _settings.Disk, opened.Engines, extension.Disk), "disk");
        Start(BacklogMonitor.Props(node), "backlog");
        Start(HealthMonitor.Props(node), "health");
        Start(Props.Create(() => new SpaceReclaimerActor(node, _settings.Disk)), "space");
        if (opened.MemberId is { } admitted)
            _member ??= new JoinAction.StartMember(admitted, FirstMembers: []);
        var member = _member is null ? null : StartMember(node, _member);
        if (member is null)
        {
            node.Identity.SetCluster(opened.Engines.Ident?.ClusterId ?? 0);
            node.Identity.SetMember(opened.Engines.MetaMembership, isRunning: false);
        }

        if (_settings.StoreEnabled)
        {
            var props = Props.Create(() =>
                new Store(_settings, node, store, opened.StoreAddressFile, extension.Address, extension.Clients)
            );
            Start(props.WithDispatcher("tikv.internal.dispatchers.store"), NodePaths.StoreName);
        }

        Timers.StartPeriodicTimer("evidence", new SaveSyncPositions(), _syncPositionsInterval);
        status.Parts = new RunningNodeActors(node, StartGateways(node), catchUp, member);
        status.ClosedReason = null;
        status.Started.TrySetResult(opened.Engines);
    }

    private RunningMetaMember StartMember(NodeState node, JoinAction.StartMember member)
    {
        var memberStatus = new MetaMemberStatus();
        var props = Props.Create(() => new MetaGroup(_settings, node, memberStatus, member, extension.Address));
        return new(Start(props.WithDispatcher("tikv.internal.dispatchers.store"), NodePaths.MetaName), memberStatus);
    }

    private WorkersByRegion<IActorRef> StartGateways(NodeState node)
    {
        List<IActorRef> gateways = [Start(RequestGateway.Props(_settings, node), "kv")];
        // The first gateway also answers the requests that stopped peers have left.
        Context.System.EventStream.Subscribe(gateways[0], typeof(DeadLetter));
        for (var i = 2; i <= _settings.Gateway.Shards; i++)
            gateways.Add(Start(RequestGateway.Props(_settings, node), $"kv-{i}"));
        if (_settings.StoreEnabled)
            Receptionist.Offer(Context.System, gateways[0]);
        return new(gateways);
    }

    private IActorRef Start(Props props, string name)
    {
        var part = Context.Watch(Context.ActorOf(props, name));
        _parts.Add(part);
        return part;
    }

    private Props PdProps() =>
        Pd.Props(
            _settings.Pd with
            {
                Config = _settings.Pd.Config with { Address = extension.Address, ClientUrl = extension.Clients.PdUrl },
                Gateway = _settings.Gateway,
            }
        );

    private void Serving(object message)
    {
        switch (message)
        {
            case EnginesFailed failed when ReferenceEquals(failed.Engines, _engines):
                _failure = failed.Cause;
                StopParts(failed.Cause.Message);
                break;
            case Terminated terminated:
                _parts.Remove(terminated.ActorRef);
                StopParts(
                    $"actor {terminated.ActorRef.Path.Name} has "
                        + $"stopped{(_failure is null ? "" : $": {_failure.Message}")}"
                );
                break;
            case SaveSyncPositions:
                var engines = _engines!;
                _slowWorker.Tell(new BlockingIoWorker.Run("saving the sync positions", () =>
                    {
                        owner.TrySave(engines.SaveSyncPositions);
                        return Done.Instance;
                    }));
                break;
            case EnginesFailed or Done:
                break;
            case SstDamaged table:
                if (table != _loggedDamage)
                    _log.SstDamaged(
                        _settings.DataDirectory,
                        table.Damage,
                        DirectoryPeers.RemedyForDamage(_settings.DataDirectory)
                    );
                _loggedDamage = table;
                break;
            default:
                Unhandled(message);
                break;
        }
    }

    private void StopParts(string reason)
    {
        _log.EnginesClosing(_settings.DataDirectory, reason);
        status.ClosedReason = reason;
        Timers.Cancel("evidence");
        status.Parts = null;
        Become(Stopping);
        foreach (var part in _parts)
            Context.Stop(part);
        if (_parts.Count == 0)
            Close();
    }

    private void Stopping(object message)
    {
        if (message is not Terminated terminated)
            return;
        _parts.Remove(terminated.ActorRef);
        if (_parts.Count == 0)
            Close();
    }

    private void Close()
    {
        Become(Closing);
        var engines = _engines!;
        var failure = _failure;
        _slowWorker.Tell(new BlockingIoWorker.Run("closing the engines", () =>
            {
                // Otherwise the node could vote again after a restart, as long as the node that has seen the lost write
                // is unavailable.
                if (failure is StaleDirectoryException stale)
                    owner.TrySave(() => engines.MarkStale(stale));
                owner.Close();
                return new Closed();
            }));
    }

    private void Closing(object message)
    {
        switch (message)
        {
            case Closed when _engines!.LossReason is { } loss:
                _log.DirectoryLost(loss);
                Become(Damaged);
                status.ClosedReason = loss;
                status.Damaged.TrySetResult(loss);
                break;
            case Closed:
                _engines = null;
                OpenLater(_failure);
                break;
            case JobFailed failed:
                _log.EnginesNotClosed(_settings.DataDirectory, failed.Cause);
                Close();
                break;
        }
    }
}
