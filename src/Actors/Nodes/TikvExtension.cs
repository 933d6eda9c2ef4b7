using System.Diagnostics;
using Akka;
using Akka.Actor;
using Akka.Event;
using Google.Protobuf;
using TiKvActors.ActorProtocol.Tls;
using TiKvActors.ActorProtocol.Workarounds;
using TiKvActors.Actors.Configuration;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Actors.Identity;
using TiKvActors.Actors.Membership;
using TiKvActors.Actors.Metrics;
using TiKvActors.Actors.Network;
using TiKvActors.Actors.Regions;
using TiKvActors.Actors.Stores;
using TiKvActors.Actors.Workarounds;
using TiKvActors.Cluster.History;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Regions;
using TiKvActors.Regions.Health;
using TiKvActors.Regions.Monitoring;
using TiKvActors.Storage;
using TiKvActors.Storage.Resources;
using TiKvActors.Storage.Stores;

namespace TiKvActors.Actors.Nodes;

/// <summary>
/// Runs a node in an actor system, which may also belong to an application: <c>Tikv.Get(system)</c> starts
/// <c>/user/tikv</c>. The system's configuration needs <see cref="TikvSettings.Reference"/> as a fallback. The engines
/// are closed when the system has terminated.
/// </summary>
internal sealed class Tikv : ExtensionIdProvider<TikvExtension>
{
    public static new TikvExtension Get(ActorSystem system) => system.WithExtension<TikvExtension, Tikv>();

    public override TikvExtension CreateExtension(ExtendedActorSystem system) => new(system);
}

/// <summary>Starts the actors of a node, and lets the layers above reach them and read their status.</summary>
internal sealed class TikvExtension : IExtension
{
    private const string NotServing = "the node's replicas have not started";

    private static readonly TimeSpan _handOverGrace = TimeSpan.FromSeconds(1);

    private readonly ActorSystem _system;
    private readonly ILoggingAdapter _log;
    private readonly IActorRef _root;
    private readonly NodeStatus _status = new();

    /// <exception cref="ArgumentException">A setting is missing or out of its range.</exception>
    /// <exception cref="Akka.Configuration.ConfigurationException">
    /// A setting of Akka would endanger the node's data, or the system doesn't use Akka.Cluster.
    /// </exception>
    public TikvExtension(ExtendedActorSystem system)
    {
        _system = system;
        _log = DynamicLevelLog.Of(system, typeof(TikvExtension));
        Settings = TikvSettings.From(system.Settings.Config);
        PrivateFields.Load();
        AkkaSettingsCheck.Run(system, Settings);
        Address = system.Provider.DefaultAddress.HostAndPort();
        Clients = system.Settings.Setup.Get<ClientAddresses>().GetOrElse(ClientAddresses.None);
        CheckRequirements();
        Health = new NodeHealth(HealthConfig.For(Settings.Peer.Raft));
        EngineOwner = new EngineOwner(system, Settings, FailPoints, _log);
        RequestMonitor = new RequestMonitor(Address, Settings.RequestMonitor, TimeProvider.System, _log.SlowRequest);
        system.RegisterOnTermination(RequestMonitor.Dispose);
        ResponseMemory = new ResponseQuota(Settings.Gateway.MaxResponsesBytes);
        var metrics = new NodeInstruments(Address);
        system.RegisterOnTermination(metrics.Dispose);
        system.RegisterOnTermination(OnTerminated);
        // Akka runs termination callbacks in reverse order, and Terminate returns after the one registered last.
        // Registering this one again at the end makes Terminate wait until the directory is closed.
        CoordinatedShutdown
            .Get(system)
            .AddTask(CoordinatedShutdown.PhaseBeforeActorSystemTerminate, "tikv-close", () =>
            {
                system.RegisterOnTermination(OnTerminated);
                return Task.FromResult(Done.Instance);
            });
        CoordinatedShutdown
            .Get(system)
            .AddTask(CoordinatedShutdown.PhaseBeforeServiceUnbind, "tikv-hand-over", HandOverAsync);
        Membership = ClusterMembership.Get(system);
        NodeConnections.Get(system);
        var clock = new MonotonicClock(NodeMonitoringData.Get(system).Time);
        _root = system.ActorOf(Props.Create(() => new RootActor(this, EngineOwner, _status, clock)), "tikv");
        PublishMetrics(metrics, system);
    }

    public TikvSettings Settings { get; }

    /// <summary>Whether the node has engines. A node without them only uses the cluster.</summary>
    public bool KeepsData => Settings.DataDirectory.Length > 0;

    /// <summary>host:port at which other nodes reach this one.</summary>
    public string Address { get; }

    /// <summary>The addresses at which clients reach the node; empty if it serves none.</summary>
    public ClientAddresses Clients { get; }

    /// <summary>
    /// The stores of the cluster, as PD last reported them. Empty if the node has no store, or its engines are closed.
    /// </summary>
    public IReadOnlyList<Protocol.Metapb.Store> KnownStores => Node?.KnownStores ?? [];

    /// <summary>
    /// Starts an actor for a layer above this one, next to the node's own actors, at <c>/user/tikv/{name}</c>.
    /// </summary>
    public void AddActor(Props props, string name) =>
        _root.Tell(new RootActor.AddActor(props, name), ActorRefs.NoSender);

    /// <summary>The node's latest events, which its reports list. Thread-safe.</summary>
    public EventLog Events => NodeMonitoringData.Get(_system).Events;

    public ClusterMembership Membership { get; }

    /// <summary>Counters since the process started.</summary>
    public StoreCounters Counters { get; } = new();

    /// <summary>The numbers and durations of the node's requests, and its slow log.</summary>
    public RequestMonitor RequestMonitor { get; }

    internal DiskSpaceState Disk { get; } = new();

    /// <summary>Keeps its last verdict while the engines are closed.</summary>
    internal NodeHealth Health { get; }

    /// <summary>Named places at which tests let the store fail or wait.</summary>
    public FailPoints FailPoints { get; } = new();

    /// <summary>
    /// Completes when the engines are open, or fails with the first reason why they could not be opened (the directory
    /// is in use, belongs to another store, or needs another version of the program). The node keeps trying, but a host
    /// that is just starting should rather give up. Never completes on a node that keeps no data.
    /// </summary>
    public Task<StoreEngines> Started => _status.Started.Task;

    /// <summary>
    /// Completes with the reason when the store's files are found to be damaged. The store then stays closed until it
    /// is started again.
    /// </summary>
    public Task<string> Damaged => _status.Damaged.Task;

    /// <summary>
    /// Completes with the reason and the remedy when the store has been removed from the cluster, or when another
    /// process serves this store or this meta group member. The node's own store or member no longer serves then. The
    /// rest of the node keeps running until the system terminates.
    /// </summary>
    public Task<NodeRemovalReason> Removed => _status.Removed.Task;

    /// <summary>
    /// Completes with the reason when the process must be restarted, because .NET could not load code while no file
    /// descriptor was free.
    /// </summary>
    public Task<string> Broken { get; } = AssemblyLoadMonitor.First;

    /// <summary>The memory of the responses that are being built or sent (tikv.gateway.max-responses-size).</summary>
    public ResponseQuota ResponseMemory { get; }

    /// <summary>The limit of all requests in progress (tikv.gateway.max-requests-size).</summary>
    public long MaxRequestsBytes => Settings.Gateway.MaxRequestsBytes;

    /// <summary>The failure after which the engines are closed; null if they are open, or have not failed.</summary>
    internal string? ClosedReason => _status.ClosedReason;

    internal NodeState? Node => Parts?.State;

    internal RunningNodeActors? Parts => _status.Parts;

    internal StoreHandle? Store => Node?.Store;

    internal EngineOwner EngineOwner { get; }

    /// <summary>Null while the engines are closed.</summary>
    public StoreEngines? Engines => Node?.Engines;

    /// <summary>
    /// The actor that answers clients' requests, <c>/user/tikv/kv</c>. Null while the engines are closed.
    /// </summary>
    public IActorRef? Gateway => Parts?.OpenGateways?.First;

    /// <summary>Returns one of the gateways, always the same for a key; null while <see cref="Gateway"/> is.</summary>
    public IActorRef? GatewayFor(ulong key) => Parts?.OpenGateways?.Of(key);

    /// <summary>The receiver of <see cref="FeedMessage"/>s; null while the store doesn't serve.</summary>
    public IActorRef? Feeds => Store?.Feeds;

    /// <summary>
    /// PD's time in Unix milliseconds, as the node's store knows it; null if the store has not heard from PD.
    /// </summary>
    public long? PdTime => Node?.PdTime.Milliseconds;

    /// <summary>Warns if the node has refused new TLS files, or its certificate expires soon or is refused.</summary>
    public IEnumerable<string> CertificateWarnings =>
        new[]
        {
            ActorTls.Of(_system.Settings)?.Current.RenewalProblem,
            ActorTls.FindOwnProblem(_system) ?? CertificateExpiry.OfNode(_system),
        }.OfType<string>();

    /// <summary>
    /// What is wrong with the node's access control or its audit log, each with its remedy. The layer above sets it.
    /// </summary>
    public IReadOnlyList<string> AccessWarnings { get; set; } = [];

    /// <summary>Returns a region as this node's store has applied it; null if the store has no replica of it.</summary>
    public Protocol.Metapb.Region? FindRegion(ulong regionId) => Store?.Context.Ranges.FindOwned(regionId);

    /// <summary>
    /// Asks the store to resolve the locks of some transactions in a range of region keys, as their primary keys
    /// decide. It does so in the background, unless it is busy.
    /// </summary>
    public void ResolveLocks(ByteString start, ByteString end, IReadOnlySet<ulong> startTimestamps) =>
        Store?.LockCleaner.Tell(new LockCleaner.Resolve(start, end, startTimestamps), ActorRefs.NoSender);

    /// <summary>
    /// Whether PD has registered the node's store, and the meta group has accepted the node's member, as far as the
    /// node has them.
    /// </summary>
    public bool IsAccepted => Acceptances.All(a => a.IsGiven);

    /// <summary>
    /// Why PD refuses the node's store, or the meta group the node's member. Empty if they are accepted, or not
    /// answered yet.
    /// </summary>
    public IReadOnlyList<string> Refusals => [.. Acceptances.Select(a => a.Refusal).Where(reason => reason.Length > 0)];

    private IEnumerable<NodeAcceptance> Acceptances =>
        Parts is { } parts ? [Membership.Claim, .. parts.Acceptances] : [];

    /// <summary>Null while the store doesn't serve.</summary>
    public HealthFeedback? HealthFeedback => Node?.HealthFeedback;

    /// <summary>
    /// Describes what the node's replicas, including its meta group member, have yet to catch up with since the engines
    /// were opened. Until they have caught up, asks the other stores, which takes up to 2.5 s.
    /// </summary>
    /// <returns>Empty if there is nothing to wait for.</returns>
    public Task<string> CatchingUpAsync()
    {
        if (!KeepsData)
            return Task.FromResult("");
        if (ServingParts is { } parts)
            return parts.CatchUp.CheckAsync(() => ReplicaReportCollector.OfAsync(parts.Supervisors));
        return Task.FromResult(NotServing);
    }

    /// <summary>
    /// Asks the other stores whether every region, and the meta group, keeps a majority of up-to-date replicas if this
    /// node stops now. Takes up to 2.5 s, and doesn't need PD. The response reserves nothing: two nodes may each be
    /// safe to stop, but not together.
    /// </summary>
    /// <returns>The reasons why the node should not stop; empty if it may.</returns>
    public async Task<IReadOnlyList<string>> CheckSafeToStopAsync()
    {
        if (!KeepsData)
            return [];
        if (ServingParts is { } parts)
            return
            [
                .. (await ReplicaReportCollector.OfAsync(parts.Supervisors).ConfigureAwait(false))
                    .SelectMany(s => s.CheckSafeToStop())
                    .Distinct(),
            ];
        return [NotServing];
    }

    /// <summary>
    /// Reserves the stop of this node if it is safe to stop. Other nodes then count it as stopped, so of two nodes that
    /// can't both stop, at most one succeeds. If they try concurrently, both may fail. Takes up to 5 s, and must not be
    /// called concurrently.
    /// </summary>
    /// <returns>
    /// Empty if the node should stop now; else those reasons of <see cref="CheckSafeToStopAsync"/> that waiting can
    /// fix. A node that doesn't serve, or whose store PD has not accepted, has none.
    /// </returns>
    public async Task<IReadOnlyList<string>> TryReserveStopAsync() =>
        ServingParts is { State.StoreAcceptance.IsGiven: true } parts
            ? await ReplicaReportCollector.TryReserveStopAsync(parts.Supervisors).ConfigureAwait(false)
            : [];

    private RunningNodeActors? ServingParts =>
        Parts is { } parts && (parts.State.Store is not null || !Settings.StoreEnabled) ? parts : null;

    /// <summary>Transfers the leadership of a region from this node to the peer on another store.</summary>
    /// <returns>
    /// Null if the transfer has started; the region's next leader shows whether it succeeded. Otherwise the reason why
    /// it has not started.
    /// </returns>
    public async Task<string?> TransferLeaderAsync(ulong regionId, ulong toStoreId, TimeSpan timeout) =>
        Store?.Router.Find(regionId) is { } peer
            ? await LeaderTransfer.StartAsync(peer, toStoreId, timeout).ConfigureAwait(false)
            : $"this node has no peer of region {regionId}";

    /// <summary>
    /// Whether the node transfers its leaderships before the system terminates: its regions and the meta group
    /// (tikv.internal.store.hand-over-timeout). Set it to false when all stores stop.
    /// </summary>
    public bool TransfersLeaders { get; set; } = true;

    private void CheckRequirements()
    {
        if (Settings is { DataDirectory.Length: 0, PdEnabled: true })
            throw new ArgumentException(
                "tikv.data-directory is not set: a node that may run PD needs a directory for its member of the meta "
                    + "group"
            );
        var limit = FileDescriptors.Limit;
        if (limit < FileDescriptors.MinLimit)
            throw new ArgumentException(
                $"the process may open only {limit} files, but a node needs {FileDescriptors.MinLimit}: "
                    + "raise the limit (ulimit -n)"
            );
    }

    private void PublishMetrics(NodeInstruments metrics, ExtendedActorSystem system)
    {
        AkkaMetrics.Publish(metrics, system, _root);
        GatewayMetrics.Publish(metrics, () => Node, ResponseMemory);
        metrics.Gauge("tikv.certificate.expiring", "1 if the node's certificate or a CA expires soon", () =>
            CertificateExpiry.OfNode(system) is null ? 0 : 1
        );
        if (!KeepsData)
            return;
        StoreMetrics.Publish(metrics, () => Node, Counters, Disk, Health);
        new EngineMetrics(() => Engines).Publish(metrics);
        if (!Settings.StoreEnabled)
            return;
        RaftMetrics.Publish(metrics, () => Store, Counters);
        TransactionMetrics.Publish(metrics, () => Node, Counters);
    }

    private async Task<Done> HandOverAsync()
    {
        var timeout = Settings.HandOverTimeout;
        if (!TransfersLeaders || timeout == TimeSpan.Zero || Parts is not { } parts)
            return Done.Instance;
        var began = Stopwatch.GetTimestamp();
        await Task.WhenAll(
                HandOverAsync("store", Store?.Actor),
                HandOverAsync("member of the meta group", parts.Member?.Actor)
            )
            .ConfigureAwait(false);

        // PD may move next. The calls that the transfers have delayed need about as long again, and must not wait twice.
        var elapsed = Stopwatch.GetElapsedTime(began);
        if (parts.Member is not null && elapsed < timeout)
            await Task.Delay(elapsed).ConfigureAwait(false);
        return Done.Instance;

        async Task HandOverAsync(string what, IActorRef? leads)
        {
            if (leads is null)
                return;
            try
            {
                // The actor answers within its timeout, unless it fails meanwhile.
                await leads
                    .Ask<LeaderHandOver.Ended>(new LeaderHandOver.Begin(timeout), timeout + _handOverGrace)
                    .ConfigureAwait(false);
            }
            catch (AskTimeoutException)
            {
                _log.LeadersNotMoved(what, Settings.DataDirectory);
            }
        }
    }

    private void OnTerminated()
    {
        ActorRefCacheCleaner.Release(_system);
        EngineOwner.Terminate();
    }
}
