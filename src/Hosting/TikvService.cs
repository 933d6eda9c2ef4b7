using System.Diagnostics;
using Akka;
using Akka.Actor;
using Akka.Actor.Setup;
using Akka.Cluster.Sharding;
using Akka.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Options;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Client;
using TiKvActors.Client.Configuration;
using TiKvActors.Hosting.Applications;
using TiKvActors.Node;
using TiKvActors.Node.Grpc;
using TiKvActors.Node.Lifecycle;
using TiKvActors.Node.Web;

namespace TiKvActors.Hosting;

/// <summary>
/// The node of an application. It starts and stops with the application's host. If it stops on its own, because its
/// files are damaged or an administrator made it leave the cluster, it logs the reason and stops the host. After a
/// failure, the exit code is 1. Thread-safe.
/// </summary>
public sealed class TikvService
{
    private static readonly TimeSpan _maxStartupWait = TimeSpan.FromMinutes(5);

    private readonly TikvNodeOptions _options;
    private readonly Config _config;
    private readonly CancellationTokenSource _ended = new();
    private readonly IHostApplicationLifetime? _lifetime;
    private readonly LogQueue _logQueue = new();
    private readonly NodeLogger.Target _loggers;
    private readonly ILogger _log;
    private readonly Func<Task<TikvNode>>? _startShared;
    private readonly SafeShutdownGate? _stopWait;
    private readonly CancellationTokenSource _stopping = new();
    private readonly Lock _gate = new();
    private volatile TikvNode? _node;
    private bool _isBorrowed;
    private Task? _started;
    private Task? _stopped;
    private Task _watching = Task.CompletedTask;

    /// <param name="application">The services of the application that the node stops with; null if none.</param>
    /// <param name="startShared">
    /// Starts the node in the application's actor system. Null: the node gets its own actor system.
    /// </param>
    /// <param name="client">The node's client. Null: the node creates one.</param>
    /// <exception cref="ConfigurationException">An option is missing, malformed or out of range.</exception>
    internal TikvService(
        TikvNodeOptions options,
        ILoggerFactory loggers,
        IServiceProvider? application,
        Func<Task<TikvNode>>? startShared = null,
        TikvClient? client = null
    )
    {
        _loggers = new NodeLogger.Target(loggers, _logQueue);
        _lifetime = application?.GetService<IHostApplicationLifetime>();
        _startShared = startShared;
        _log = _loggers.CreateLogger(NodeLogger.Category);
        var logging = NodeLogger.ConfigFor(_log);
        var root = ContentRoot.Of(application);
        _options = options with
        {
            Config = options.Config?.WithFallback(logging) ?? logging,
            ResolvedPaths = PathSettings.Resolve(options.ToCheckedConfig(), root),
        };
        _config = _options.ToCheckedConfig();
        Client = client
            ?? NodeTransport.CreateClient(
                options.Client with
                {
                    LoggerFactory = options.Client.LoggerFactory ?? loggers,
                    Site = options.Client.Site ?? NodeOptions.SiteIn(_config),
                    Tls = root.Resolve(options.Client.Tls),
                },
                ClientPortSettings.From(_config),
                FindNode,
                WaitForStartupAsync
            );
        if (_lifetime is not null)
        {
            var host = application!.GetRequiredService<IOptions<HostOptions>>().Value;
            _stopWait = new SafeShutdownGate(_lifetime, options.StopWait, host.ShutdownTimeout, _log);
        }
    }

    /// <summary>
    /// The client of the node's cluster. Its calls wait, within their timeouts, until the cluster serves. Calls to
    /// regions that this node leads don't use the network. A call before the start of the host starts the node.
    /// Until the host has started, calls first wait up to five minutes for the node, so that an application can seed
    /// its data. The node disposes of the client when it stops.
    /// </summary>
    public TikvClient Client { get; }

    /// <summary>
    /// The node's current actor system. Don't keep it or its actors: the node replaces it when other nodes have removed
    /// it from the cluster, for example after a long pause. <see cref="TikvNodeOptions.WithActors"/> starts actors in
    /// each one.
    /// </summary>
    /// <exception cref="InvalidOperationException">The node has not started yet.</exception>
    public ActorSystem System => Node.System;

    /// <exception cref="InvalidOperationException">The node has not started yet.</exception>
    internal TikvNode Node => _node ?? throw new InvalidOperationException("the node has not started yet");

    internal bool HasStarted => _node is not null;

    /// <summary>
    /// Waits until the node is a member of its cluster and serves clients. After a restart, that includes the time that
    /// its replicas need to catch up. A new cluster needs all its PD nodes. Starts the node if the host has not started
    /// yet.
    /// </summary>
    /// <param name="cancellationToken">Ends the wait, which has no timeout of its own.</param>
    /// <exception cref="Exception">
    /// The node's files are damaged, or belong to another cluster.
    /// </exception>
    /// <exception cref="InvalidOperationException">The node has stopped.</exception>
    /// <exception cref="OperationCanceledException">The token was cancelled.</exception>
    public async Task ReadyAsync(CancellationToken cancellationToken = default)
    {
        var started = StartAsync();
        while (!await IsReadyAsync().ConfigureAwait(false))
        {
            if (started.IsFaulted)
                await started.ConfigureAwait(false);
            if (_node is { Ended.IsFaulted: true } failed)
                await failed.Ended.ConfigureAwait(false);
            if (
                _node is { Ended.Status: TaskStatus.RanToCompletion or TaskStatus.Canceled }
                || _stopping.IsCancellationRequested
            )
                throw new InvalidOperationException("the node was stopped before it was ready");
            await Task.Delay(TikvNode.ReadinessInterval, cancellationToken).ConfigureAwait(false);
        }
    }

    /// <summary>Returns a view of this running node with another client. Its stop only closes that client.</summary>
    internal TikvService Borrow(TikvClient? client) =>
        new(_options, NullLoggerFactory.Instance, application: null, client: client)
        {
            _node = Node,
            _started = Task.CompletedTask,
            _isBorrowed = true,
        };

    /// <summary>
    /// Waits until the node serves clients, or the application stops. The node's replicas may still be catching up.
    /// </summary>
    internal async Task WaitBeforeTakingShardsAsync()
    {
        var stopping = _lifetime?.ApplicationStopping ?? _stopping.Token;
        var hasLogged = false;
        while (_options.DelaysShards && !stopping.IsCancellationRequested && !_stopping.IsCancellationRequested)
        {
            var readiness = _node is { } node ? await node.CheckReadinessAsync().ConfigureAwait(false) : null;
            if (readiness is { Serves: true })
                return;
            if (!hasLogged)
                _log.ShardsDelayed();
            hasLogged = true;
            await Task.Delay(TikvNode.ReadinessInterval, CancellationToken.None).ConfigureAwait(false);
        }
    }

    internal async Task<bool> IsReadyAsync() =>
        await CheckHealthAsync().ConfigureAwait(false) is { Status: HealthStatus.Healthy };

    /// <summary>Returns whether the node is ready, and otherwise what is missing.</summary>
    internal async Task<HealthCheckResult> CheckHealthAsync()
    {
        if (_node is not { } node)
            return HealthCheckResult.Unhealthy("the node has not started yet");
        if (node.Ended.IsCompleted)
            return HealthCheckResult.Unhealthy("the node has stopped");
        var now = await node.CheckReadinessAsync().ConfigureAwait(false);
        if (now.IsReady)
            return HealthCheckResult.Healthy();
        return now.IsUsable ? HealthCheckResult.Degraded(now.Missing) : HealthCheckResult.Unhealthy(now.Missing);
    }

    /// <summary>
    /// Starts the node once, as soon as its host name resolves. Completes when its storage and its ports are open.
    /// </summary>
    internal Task StartAsync()
    {
        lock (_gate)
        {
            return _started ??= _stopped is null
                ? Task.Run(StartNodeAsync)
                : Task.FromException(new InvalidOperationException("the node was stopped before it started"));
        }
    }

    /// <summary>
    /// Waits until the node is safe to stop, transfers its leaderships, stops its entities, closes the client, and
    /// leaves the cluster. Never fails.
    /// </summary>
    /// <inheritdoc cref="TikvNode.StopAsync" path="/param"/>
    internal Task StopAsync(bool transfersLeaders = true)
    {
        lock (_gate)
            return _stopped ??= Task.Run(() => _isBorrowed ? CloseClientAsync() : StopNodeAsync(transfersLeaders));
    }

    /// <inheritdoc cref="SafeShutdownGate.WaitAsync"/>
    internal Task WaitUntilSafeToStopAsync() =>
        _node is { } node && _stopWait is not null ? _stopWait.WaitAsync(node) : Task.CompletedTask;

    /// <inheritdoc cref="SafeShutdownGate.End"/>
    internal void EndStopWait() => _stopWait?.End();

    /// <summary>
    /// Returns the node to its client. Starts the node if the client is used before the host has started.
    /// </summary>
    /// <returns>Null while the node is starting.</returns>
    /// <exception cref="ConnectionFailedException">The node has failed to start.</exception>
    private TikvNode? FindNode() =>
        _node
        ?? (
            StartAsync().Exception?.InnerException is { } cause
                ? throw new ConnectionFailedException($"the node has failed to start: {cause.Message}", cause)
                : null
        );

    /// <summary>Delays a call of a starting application until the node is usable, or never will be.</summary>
    private async Task WaitForStartupAsync(CancellationToken cancellation)
    {
        var waited = Stopwatch.StartNew();
        while (IsStarting() && waited.Elapsed < _maxStartupWait)
        {
            if (await CheckHealthAsync().ConfigureAwait(false) is not { Status: HealthStatus.Unhealthy })
                return;
            await Task.Delay(TikvNode.ReadinessInterval, cancellation).ConfigureAwait(false);
        }

        bool IsStarting() =>
            _lifetime
                is {
                    ApplicationStarted.IsCancellationRequested: false,
                    ApplicationStopping.IsCancellationRequested: false
                }
            && !_stopping.IsCancellationRequested
            && !StartAsync().IsFaulted
            && _node is not { Ended.IsCompleted: true };
    }

    private async Task StartNodeAsync()
    {
        _logQueue.Start(_ended.Token);
        new ThreadPoolMonitor(_config.GetBoolean("tikv.resources.add-threads"), _log).Start(_ended.Token);
        await HostNameResolver.WaitAsync(_config, _log.HostNameUnresolved, _stopping.Token).ConfigureAwait(false);
        _node = await OpenNodeAsync().ConfigureAwait(false);
        _watching = StopApplicationWithAsync(_node);
        var directory = _config.GetString("tikv.data-directory");
        if (_node.Ports?.SocketPath is not null)
            _log.NodeIsPrivate(directory);
        await StartActorsAsync().ConfigureAwait(false);
    }

    private async Task<TikvNode> OpenNodeAsync()
    {
        try
        {
            if (_startShared is not null)
                return await _startShared().ConfigureAwait(false);
            Setup[] setups =
            [
                new TikvClientSetup(_ => Client),
                .. _options.Setups,
                _loggers,
                NodeLogger.GuardFor(_log),
            ];
            var config = DefaultPersistence.AddTo(_config);
            var predecessor = new PredecessorWait(_log.PredecessorAwaited, _stopping.Token);
            return await TikvNode.StartAsync(config, setups, StartActorsAsync, predecessor).ConfigureAwait(false);
        }
        catch (PortInUseException e)
        {
            var option =
                e.Setting == ActorSystemFactory.PortPath
                    ? nameof(_options.Port)
                    : $"{nameof(_options.ClientPortOffset)} or {e.Setting}";
            throw new PortInUseException(
                e.Host,
                e.Port,
                e.Setting,
                e.GetBaseException(),
                $"{nameof(TikvNodeOptions)}.{option} (in a test, call UseTikvTestNode)"
            );
        }
    }

    /// <summary>
    /// Runs the application's functions. A stop doesn't wait for them: they may be waiting for a cluster that is down.
    /// </summary>
    private async Task StartActorsAsync()
    {
        foreach (var start in _options.ActorStarters)
        {
            _stopping.Token.ThrowIfCancellationRequested();
            await start(System, Client).WaitAsync(_stopping.Token).ConfigureAwait(false);
        }
    }

    private async Task StopNodeAsync(bool transfersLeaders)
    {
        await WaitUntilSafeToStopAsync().ConfigureAwait(false);
        await _stopping.CancelAsync().ConfigureAwait(false);
        // Task.WhenAny waits without throwing. A failed start is reported to the caller of StartAsync, and a later
        // failure is logged.
        await Task.WhenAny(_started ?? Task.CompletedTask).ConfigureAwait(false);
        if (_node is { } node)
        {
            if (!transfersLeaders)
                StopEntities(node.System);
            // Close the client after the entities have stopped, but before the ports close: it must still remove its
            // last commits' locks.
            CoordinatedShutdown
                .Get(node.System)
                .AddTask(CoordinatedShutdown.PhaseClusterLeave, "tikv-client", CloseClientAsync);
            await Task.WhenAny(node.StopAsync(transfersLeaders)).ConfigureAwait(false);
        }

        await CloseClientAsync().ConfigureAwait(false);
        await _watching.ConfigureAwait(false);
        if (_started is not null)
            await _logQueue.FlushAsync().ConfigureAwait(false);
        await _ended.CancelAsync().ConfigureAwait(false);
    }

    /// <summary>
    /// Stops all entities immediately. When the whole cluster stops, no other node can take them over.
    /// </summary>
    private static void StopEntities(ActorSystem system)
    {
        var sharding = ClusterSharding.Get(system);
        foreach (var type in sharding.ShardTypeNames)
            sharding.ShardRegion(type).Tell(PoisonPill.Instance, ActorRefs.NoSender);
    }

    private async Task<Done> CloseClientAsync()
    {
        await Client.DisposeAsync().ConfigureAwait(false);
        return Done.Instance;
    }

    private async Task StopApplicationWithAsync(TikvNode node)
    {
        await Task.WhenAny(node.Ended).ConfigureAwait(false);
        if (_lifetime is null)
            return;
        if (node.Ended.Exception?.InnerException is { } cause)
        {
            _log.NodeFailed(cause, cause.Message);
            Environment.ExitCode = 1;
        }
        else if (_stopping.IsCancellationRequested || _lifetime.ApplicationStopping.IsCancellationRequested)
        {
            return;
        }
        else
        {
            _log.NodeLeft();
        }

        await _logQueue.FlushAsync().ConfigureAwait(false);
        // The host may go on to stop on this thread, and then waits for this method.
        _ = Task.Run(_lifetime.StopApplication);
    }
}
