using Akka;
using Akka.Actor;
using Akka.Actor.Setup;
using Akka.Configuration;
using TiKvActors.ActorProtocol.Calls;
using TiKvActors.Actors.Backups;
using TiKvActors.Actors.Nodes;
using TiKvActors.Client;
using TiKvActors.Cluster.Membership;
using TiKvActors.Node.Access;
using TiKvActors.Node.ActorCalls;
using TiKvActors.Node.Grpc;
using TiKvActors.Node.Sessions;
using TiKvActors.Node.Watches;
using TiKvActors.Node.Web;
using TiKvActors.Storage;

namespace TiKvActors.Node.Lifecycle;

/// <summary>
/// Starts, runs and stops a node, which combines what TiKV splits into tikv-server and pd-server. <c>tkv server</c>,
/// the playground and applications all use this class. Its methods appear in the order in which they run. Thread-safe.
/// </summary>
/// <remarks>
/// A node is an actor system plus its client ports. Akka never readmits an actor system that the cluster has removed,
/// for example during a long pause. The node then replaces its actor system, and its ports stay open.
/// </remarks>
internal sealed class TikvNode : IAsyncDisposable
{
    /// <summary>The upper limit of the time that users may allow for <see cref="WaitUntilSafeToStopAsync"/>.</summary>
    public static readonly TimeSpan MaxStopWait = TimeSpan.FromDays(1);

    public static readonly TimeSpan ReadinessInterval = TimeSpan.FromMilliseconds(100);

    private static readonly TimeSpan _stopCheckInterval = TimeSpan.FromSeconds(1);

    /// <summary>The longest wait for a safe moment when the node restarts to gain or lose the PD role.</summary>
    private static readonly TimeSpan _roleChangeWait = TimeSpan.FromSeconds(30);

    private readonly NodeConfig _config;
    private readonly Func<Task>? _restarted;
    private readonly ReadinessCheck _readiness = new();
    private readonly CancellationTokenSource _stop = new();

    /// <summary>Null if the actor system belongs to an application, so that the node can't replace it.</summary>
    private readonly ActorSystemFactory? _factory;

    private volatile ActorSystem _system;
    private volatile ClientServices? _services;
    private volatile ClientPorts? _ports;
    private bool _transfersLeaders = true;

    private TikvNode(ActorSystem system, NodeConfig config, ActorSystemFactory? factory, Func<Task>? restarted)
    {
        _system = system;
        _config = config;
        _factory = factory;
        _restarted = restarted;
        var directory = config.Hocon.GetString("tikv.data-directory", "");
        Access = new NodeAccessControl(
            () => _system,
            directory,
            hasTls: Tls is not null,
            config.Ports.MaxGrantStaleness
        );
    }

    /// <summary>Raised before a failure restarts the actor system. Handlers may run on any thread.</summary>
    public event Action<RestartReason>? Restarting;

    /// <summary>The current actor system.</summary>
    public ActorSystem System => _system;

    /// <summary>Null until the node has locked its directory.</summary>
    public ClientServices? Services => _services;

    /// <summary>The client ports; null if <c>tikv.grpc.enabled</c> is off.</summary>
    public ClientPorts? Ports => _ports;

    /// <summary>The access control of all ports.</summary>
    public NodeAccessControl Access { get; }

    /// <summary>The certificates of all ports; null without TLS.</summary>
    public TlsFiles? Tls => _config.Ports.Common.Tls;

    /// <summary>
    /// Completes when the node has stopped permanently: after <see cref="StopAsync"/>, or because an administrator has
    /// made it leave the cluster, or has decommissioned its store.
    /// </summary>
    /// <exception cref="StorageException">
    /// The store's files are corrupt, the store was removed by force, the directory belongs to another cluster, the
    /// program is too old or too new for the cluster, or the process must be restarted.
    /// </exception>
    /// <exception cref="IOException">Akka has terminated the actor system after a failure.</exception>
    public Task Ended { get; private set; } = Task.CompletedTask;

    /// <summary>Starts a node. Its host names must resolve: see <see cref="HostNameResolver"/>.</summary>
    /// <param name="hocon">The result of <see cref="NodeOptions.ToConfig"/>.</param>
    /// <param name="restarted">Runs after each restart of the actor system. If it fails, the node stops.</param>
    /// <param name="predecessor">Null: the start fails immediately if the directory or a port is in use.</param>
    /// <returns>The node, once its engines and ports are open. It may not have joined its cluster yet.</returns>
    /// <exception cref="StorageException">The data directory cannot be used.</exception>
    /// <exception cref="ConfigurationException">A setting is invalid, or a port lacks the TLS it needs.</exception>
    /// <exception cref="IOException">A port can't be opened, or its certificates can't be read.</exception>
    public static async Task<TikvNode> StartAsync(
        Config hocon,
        IEnumerable<Setup>? setups = null,
        Func<Task>? restarted = null,
        PredecessorWait? predecessor = null
    )
    {
        ProtobufDescriptors.Initialize();

        // Step 1: check the settings, and create the actor system. That opens the port for other nodes.
        var config = await NodeConfig.CreateAsync(hocon, setups ?? []).ConfigureAwait(false);
        if (predecessor is not null)
            await predecessor.WaitAsync(config).ConfigureAwait(false);
        var factory = new ActorSystemFactory(config);
        var system = factory.Create();
        try
        {
            return await new TikvNode(system, config, factory, restarted).OpenAsync().ConfigureAwait(false);
        }
        catch
        {
            await system.Terminate().ConfigureAwait(false);
            throw;
        }
    }

    /// <summary>
    /// Starts a node in an actor system that an application has created from <paramref name="config"/>. Where another
    /// node would restart, this one ends with an <see cref="InvalidOperationException"/>.
    /// </summary>
    public static Task<TikvNode> StartInAsync(ActorSystem system, NodeConfig config) =>
        new TikvNode(system, config, factory: null, restarted: null).OpenAsync();

    private async Task<TikvNode> OpenAsync()
    {
        try
        {
            // Step 2: start the actors, and wait until they have locked the data directory and opened RocksDB.
            var actors = StartActors();
            if (actors.KeepsData)
                await actors.Started.ConfigureAwait(false);

            // Step 3: start fetching the users' permissions, and accept clients' actor messages. The permissions are
            // cached in the directory, so a second process that was started on it by mistake must not get here.
            _services = new ClientServices(() => _system, _config.Ports, Access, CreateClient);
            StartServices();

            // Step 4: open the gRPC and HTTP ports of PD and the store. At first they respond with UNAVAILABLE.
            if (_config.Ports.Enabled)
                await OpenPortsAsync().ConfigureAwait(false);
        }
        catch (Exception e) when (e is ArgumentException or FormatException)
        {
            throw new ConfigurationException(e.Message, e);
        }

        Ended = RunAsync();
        return this;
    }

    /// <summary>
    /// Starts the actors below <c>/user/tikv</c>, which do the rest in the background. The store starts a peer for each
    /// region on its disk. The node joins its cluster, or bootstraps one together with the other nodes of its join list
    /// (<see cref="ClusterJoin"/>). PD starts on one node as a cluster singleton, and loads its state from the meta
    /// group, a Raft group that takes the place of etcd. Then the store registers with PD.
    /// </summary>
    private TikvExtension StartActors()
    {
        BackupClientExtension.Get(_system).Client = new NodeBackupClient(CreateClient, () => Tikv.Get(_system).Address);
        // An Akka extension starts at its first Get.
        var actors = Tikv.Get(_system);

        // Applications can run transactions and watches by actor messages. The node executes them with its own client.
        SessionsExtension.Get(_system).CreateClient = CreateClient;
        var sessions = SessionSettings.Read(_system.Settings.Config);
        actors.AddActor(WatchEndpoint.Props(CreateClient, sessions.MaxResponseBytes), WatchEndpoint.Name);

        CoordinatedShutdown
            .Get(_system)
            .AddTask(CoordinatedShutdown.PhaseBeforeClusterShutdown, "tikv-log-backups", FlushLogsIfStoppingAsync);

        // By this phase of a shutdown, leaders and PD have moved to other nodes, so clients no longer need the ports.
        CoordinatedShutdown
            .Get(_system)
            .AddTask(CoordinatedShutdown.PhaseClusterExitingDone, "tikv-ports", ClosePortsIfStoppingAsync);
        return actors;
    }

    private void StartServices()
    {
        Tikv.Get(_system).AddActor(AccessPolicyUpdater.Props(Access), AccessPolicyUpdater.Name);
        Tikv.Get(_system).AddActor(CallEndpoint.Props(_services!), ActorConnector.EndpointName);
    }

    private async Task OpenPortsAsync()
    {
        // Building the web servers takes most of a second. On the thread pool, that would delay the actors that form
        // the cluster.
        var opening = Task.Factory.StartNew(
            () => ClientPorts.StartAsync(_services!, _config.Ports),
            CancellationToken.None,
            TaskCreationOptions.LongRunning,
            TaskScheduler.Default
        );
        _ports = await opening.Unwrap().ConfigureAwait(false);
    }

    private TikvClient CreateClient() => CreateClient(keyspace: null);

    private TikvClient CreateClient(string? keyspace) =>
        NodeTransport.CreateClient(new TikvClientOptions { Keyspace = keyspace }, _config.Ports, () => this);

    /// <summary>
    /// Waits until the node has joined its cluster, PD has registered its store, its replicas have caught up, and its
    /// ports serve clients.
    /// </summary>
    /// <param name="report">Receives the result of each check.</param>
    /// <returns>False if the node has stopped first.</returns>
    public async Task<bool> WaitUntilReadyAsync(Action<NodeReadiness> report, CancellationToken cancellation)
    {
        while (!Ended.IsCompleted)
        {
            var readiness = await CheckReadinessAsync().ConfigureAwait(false);
            report(readiness);
            if (readiness.IsReady)
                return true;
            await Task.Delay(ReadinessInterval, cancellation).ConfigureAwait(false);
        }

        return false;
    }

    /// <inheritdoc cref="ReadinessCheck.RunAsync"/>
    public Task<NodeReadiness> CheckReadinessAsync() => _readiness.RunAsync(_system, _ports);

    private async Task RunAsync()
    {
        try
        {
            while (await WaitForEndOrRestartAsync().ConfigureAwait(false) is { } reason)
            {
                if (!await TryRestartAsync(reason).ConfigureAwait(false))
                    break;
            }
        }
        finally
        {
            await _system.Terminate().ConfigureAwait(false);
            await ClosePortsAsync().ConfigureAwait(false);
            await Access.DisposeAsync().ConfigureAwait(false);
        }
    }

    /// <returns>The reason for a restart; null if the actor system has terminated permanently.</returns>
    private async Task<RestartReason?> WaitForEndOrRestartAsync()
    {
        var actors = Tikv.Get(_system);
        var stop = Task.Delay(Timeout.Infinite, _stop.Token);
        var restart = actors.Membership.RestartNeeded;
        // Files are corrupt; .NET has failed to load code; the cluster rejects this directory or version.
        Task<string>[] failures = [actors.Damaged, actors.Broken, actors.Membership.Refused];
        var first = await Task.WhenAny([stop, .. failures, actors.Removed, restart, _system.WhenTerminated])
            .ConfigureAwait(false);
        if (restart.IsCompletedSuccessfully && first != stop)
            return await restart.ConfigureAwait(false);

        actors.TransfersLeaders = _transfersLeaders;
        // This runs the coordinated shutdown.
        await _system.Terminate().ConfigureAwait(false);
        if (first is Task<string> failure)
            throw new StorageException(await failure.ConfigureAwait(false));
        if (first == actors.Removed && await actors.Removed.ConfigureAwait(false) is { IsPlanned: false } removal)
            throw new StorageException(removal.Reason);
        // Report a failure of Akka, so that a service manager restarts the process.
        if (first != stop && CoordinatedShutdown.Get(_system).ShutdownReason is { ExitCode: not 0 } reason)
            throw new IOException($"Akka has terminated the actor system ({reason.GetType().Name}). The log says why");
        return null;
    }

    /// <returns>False if the node was stopped meanwhile.</returns>
    private async Task<bool> TryRestartAsync(RestartReason reason)
    {
        if (_factory is null)
        {
            throw new InvalidOperationException(
                $"this actor system cannot be a member of the cluster any more: {reason.Reason}. "
                    + "Start the application again to rejoin"
            );
        }

        if (ActorSystemFactory.ChangesRole(reason))
        {
            using var limit = CancellationTokenSource.CreateLinkedTokenSource(_stop.Token);
            limit.CancelAfter(_roleChangeWait);
            await WaitUntilSafeToStopAsync(report: null, limit.Token).ConfigureAwait(false);
        }
        else
        {
            Restarting?.Invoke(reason);
        }

        try
        {
            // A new actor system can't listen until its host name resolves. Meanwhile the old one keeps serving.
            await HostNameResolver
                .WaitAsync(_config.Hocon, _system.Log.HostNameUnresolved, _stop.Token)
                .ConfigureAwait(false);
        }
        catch (OperationCanceledException) when (_stop.IsCancellationRequested)
        {
            return false;
        }

        await _system.Terminate().ConfigureAwait(false);
        if (_stop.IsCancellationRequested)
            return false;
        _system = _factory.Create(reason);
        StartActors();
        StartServices();
        if (_restarted is not null)
            await _restarted().ConfigureAwait(false);
        return true;
    }

    /// <summary>
    /// Waits until every region, and the meta group, would keep a quorum without this node. From then on, other nodes
    /// count it as stopped, so the caller must stop it.
    /// </summary>
    /// <param name="report">Receives the reason for the wait whenever it changes.</param>
    /// <param name="giveUp">
    /// Ends the wait. It needs a limit, because the other nodes may have stopped permanently.
    /// </param>
    /// <returns>Null if the node may stop; otherwise why the cluster still needs it.</returns>
    public async Task<string?> WaitUntilSafeToStopAsync(Action<string>? report, CancellationToken giveUp)
    {
        var reason = "the other nodes have not confirmed that it is safe to stop";
        try
        {
            while (!Ended.IsCompleted)
            {
                var reasons = await Tikv.Get(_system).TryReserveStopAsync().WaitAsync(giveUp).ConfigureAwait(false);
                if (reasons.Count == 0)
                    break;
                var reported = reason;
                reason = string.Join("; ", reasons);
                if (reason != reported)
                    report?.Invoke(reason);
                // The jitter separates nodes that were told to stop concurrently.
                await Task.Delay(_stopCheckInterval * (0.5 + Random.Shared.NextDouble()), giveUp).ConfigureAwait(false);
            }

            return null;
        }
        catch (OperationCanceledException) when (giveUp.IsCancellationRequested)
        {
            return reason;
        }
    }

    /// <summary>
    /// Stops the node through Akka's coordinated shutdown: transfers its leaders to other nodes, leaves the cluster,
    /// closes the ports, stops the actors, and closes RocksDB.
    /// </summary>
    /// <param name="transfersLeaders">
    /// False if the whole cluster stops. The node then doesn't transfer its leaders.
    /// </param>
    /// <returns><see cref="Ended"/>.</returns>
    public Task StopAsync(bool transfersLeaders = true)
    {
        _transfersLeaders = transfersLeaders;
        _stop.Cancel();
        return Ended;
    }

    /// <summary>Stops the node, but doesn't throw the exception of <see cref="Ended"/>.</summary>
    public async ValueTask DisposeAsync()
    {
        await _stop.CancelAsync().ConfigureAwait(false);
        await Task.WhenAny(Ended).ConfigureAwait(false);
    }

    /// <summary>An application's actor system may shut down without a call of <see cref="StopAsync"/>.</summary>
    private Task<Done> FlushLogsIfStoppingAsync() =>
        Tikv.Get(_system).KeepsData && (_stop.IsCancellationRequested || _factory is null)
            ? new LogBackupFlush(_system).RunAsync()
            : Task.FromResult(Done.Instance);

    private async Task<Done> ClosePortsIfStoppingAsync()
    {
        if (_stop.IsCancellationRequested)
            await ClosePortsAsync().ConfigureAwait(false);
        return Done.Instance;
    }

    private async Task ClosePortsAsync()
    {
        if (_ports is not null)
            await _ports.DisposeAsync().ConfigureAwait(false);
        await _services!.DisposeAsync().ConfigureAwait(false);
    }
}
