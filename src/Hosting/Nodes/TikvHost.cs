using System.Net.Sockets;
using System.Reflection;
using System.Security.Cryptography;
using Akka;
using Akka.Actor;
using Akka.Actor.Setup;
using Akka.Configuration;
using TiKvActors.Actors.Backups;
using TiKvActors.Actors.Membership;
using TiKvActors.Actors.Nodes;
using TiKvActors.Actors.Workarounds;
using TiKvActors.Client;
using TiKvActors.Hosting.Grpc;
using TiKvActors.Hosting.Grpc.Guards;
using TiKvActors.Hosting.Grpc.Web;
using TiKvActors.Hosting.Sessions;
using TiKvActors.Hosting.Watches;
using TiKvActors.Regions.Membership;
using TiKvActors.Storage;

namespace TiKvActors.Hosting.Nodes;

/// <summary>
/// Runs a node in this process. The node is an actor system. If that can no longer be a member of its cluster, for
/// example because other nodes removed it while the process was paused, this class restarts it with the same directory
/// and address. Thread-safe.
/// </summary>
internal sealed class TikvHost : IAsyncDisposable
{
    public const string PortPath = "akka.remote.dot-netty.tcp.port";

    private const string HostPath = "akka.remote.dot-netty.tcp.hostname";
    private const string CertificatePath = "akka.remote.dot-netty.tcp.ssl.certificate.path";

    /// <summary>How long a restart for another role waits until the cluster can spare the node.</summary>
    private static readonly TimeSpan _roleChangeWait = TimeSpan.FromSeconds(30);

    private readonly NodePlan _plan;
    private readonly Func<Task>? _restarted;

    /// <summary>Null if the actor system belongs to an application, so that it can't be restarted.</summary>
    private readonly PdRole? _role;

    private readonly CancellationTokenSource _stop = new();
    private volatile ActorSystem _system;
    private volatile GrpcNode? _clients;
    private bool _handsOver = true;

    private TikvHost(ActorSystem system, NodePlan plan, PdRole? role, Func<Task>? restarted)
    {
        _system = system;
        _plan = plan;
        _role = role;
        _restarted = restarted;
        var directory = plan.Config.GetString("tikv.data-directory", "");
        Access = new NodeAccess(
            () => _system,
            directory,
            hasTls: plan.Grpc.Common.Tls is not null,
            plan.Grpc.MaxGrantStaleness
        );
    }

    /// <summary>The access control of all ports of the node.</summary>
    public NodeAccess Access { get; }

    /// <summary>The certificates of the node's ports; null if they have no TLS.</summary>
    public TlsSettings? Tls => _plan.Grpc.Common.Tls;

    /// <summary>
    /// Whether the regions that the node had to wait for after its start have their voters. Later changes, such as a
    /// higher number of replicas, don't make a running node unready.
    /// </summary>
    public bool IsRestored { get; set; }

    /// <summary>The current actor system. A restart replaces it.</summary>
    public ActorSystem System => _system;

    /// <summary>
    /// Completes when the node has stopped for good. It completes without an exception after <see cref="StopAsync"/>,
    /// and if the actor system has shut down by itself, for example because an administrator made the node leave the
    /// cluster, or has removed its store as planned.
    /// </summary>
    /// <exception cref="StorageException">
    /// The store's files are damaged, its cluster has given the store up, the directory belongs to another cluster,
    /// the program is too old or too new for the cluster, or the process must be restarted
    /// (<see cref="TikvExtension.Broken"/>). The node stays stopped.
    /// </exception>
    public Task Ended { get; private set; } = Task.CompletedTask;

    /// <summary>Raised before a failure restarts the actor system. Handlers may run on any thread.</summary>
    public event Action<RestartReason>? Restarting;

    /// <summary>
    /// The ports for clients; null if the node has none (<c>tikv.grpc.enabled</c>). They stay open while the actor
    /// system restarts.
    /// </summary>
    public GrpcNode? Clients => _clients;

    /// <summary>Starts the node's actor system. Its host names must resolve: see <see cref="NodeNames"/>.</summary>
    /// <param name="config">The result of <see cref="TikvNodeOptions.ToConfig"/>.</param>
    /// <param name="restarted">
    /// Called after each restart of the actor system. If it fails, the node ends with its exception.
    /// </param>
    /// <returns>
    /// The node, once its engines are open. Other nodes may still be missing, and the node may not be a member of the
    /// cluster yet.
    /// </returns>
    /// <exception cref="StorageException">The data directory cannot be used.</exception>
    /// <exception cref="ConfigurationException">
    /// A setting is missing, malformed or out of range, or a port would have no TLS where that isn't allowed.
    /// </exception>
    /// <exception cref="IOException">A port can't be opened, or its certificates can't be read.</exception>
    public static Task<TikvHost> StartAsync(
        Config config,
        IEnumerable<Setup>? setups = null,
        Func<Task>? restarted = null
    ) =>
        OpenAsync(async () =>
        {
            var plan = NodePlan.Of(await NodeNames.WithAddressFamilyAsync(config).ConfigureAwait(false), setups ?? []);
            var role = new PdRole(plan.Config);
            return new TikvHost(CreateSystem(role.ApplyTo(plan)), plan, role, restarted);
        });

    /// <summary>
    /// Starts a node in an application's actor system, which was created from <paramref name="plan"/>. That system
    /// can't be restarted, so the node terminates it instead, and <see cref="Ended"/> fails with an
    /// <see cref="InvalidOperationException"/>.
    /// </summary>
    public static Task<TikvHost> StartInAsync(ActorSystem system, NodePlan plan) =>
        OpenAsync(() => Task.FromResult(new TikvHost(system, plan, role: null, restarted: null)));

    /// <summary>
    /// Stops the node gracefully: first transfers its leaderships to other nodes, then leaves the cluster.
    /// </summary>
    /// <param name="handsOver">
    /// False if the whole cluster stops. The node then stops without transferring its leaderships.
    /// </param>
    /// <returns><see cref="Ended"/>.</returns>
    public Task StopAsync(bool handsOver = true)
    {
        _handsOver = handsOver;
        _stop.Cancel();
        return Ended;
    }

    /// <summary>
    /// Stops the node like <see cref="StopAsync"/>, but does not throw the exception of <see cref="Ended"/>.
    /// </summary>
    public async ValueTask DisposeAsync()
    {
        await _stop.CancelAsync().ConfigureAwait(false);
        await Task.WhenAny(Ended).ConfigureAwait(false);
    }

    private static async Task<TikvHost> OpenAsync(Func<Task<TikvHost>> create)
    {
        TikvHost? host = null;
        try
        {
            host = await create().ConfigureAwait(false);
            await host.OpenStorageAndPortsAsync().ConfigureAwait(false);
        }
        catch (Exception e)
        {
            if (host is { _role: not null })
                await host._system.Terminate().ConfigureAwait(false);
            if (e is ArgumentException or FormatException)
                throw new ConfigurationException(e.Message, e);
            throw;
        }

        host.Ended = host.RunAsync();
        return host;
    }

    private async Task OpenStorageAndPortsAsync()
    {
        var tikv = StartNode();
        if (tikv.KeepsData)
            await tikv.Started.ConfigureAwait(false);
        // The keeper writes to the data directory, so it starts only once this process owns that.
        StartAccessKeeper();
        if (!_plan.Grpc.Enabled)
            return;
        // Building the web servers takes most of a second. On the thread pool, that would hold up the actors that form
        // the cluster.
        _clients = await Task
            .Factory.StartNew(
                () => GrpcNode.StartAsync(() => _system, _plan.Grpc, Access, () => CreateClient(keyspace: null)),
                CancellationToken.None,
                TaskCreationOptions.LongRunning,
                TaskScheduler.Default
            )
            .Unwrap()
            .ConfigureAwait(false);
        ConnectSessions();
    }

    private static ActorSystem CreateSystem(NodePlan plan) =>
        JsonLogger.CreateSystem(plan.Config, config => Create(plan, config));

    private static ActorSystem Create(NodePlan plan, Config config)
    {
        var all = plan.Setups.Aggregate(
            BootstrapSetup.Create().WithConfig(config).And(RemotingLog.WithoutLostConnections),
            (others, setup) => others.And(setup)
        );
        try
        {
            return ActorSystem.Create(TikvMembership.SystemName, all);
        }
        catch (TargetInvocationException e) when (e.InnerException is ConfigurationException refusal)
        {
            throw refusal;
        }
        // Remoting wraps the cause in several exceptions.
        catch (AggregateException e) when (FindCause<CryptographicException>(e) is { } cause)
        {
            var file = plan.Config.GetString(CertificatePath);
            var problem = File.Exists(file)
                ? $"cannot be loaded as a PKCS #12 file (.pfx): {cause.Message}"
                : "is missing";
            throw new ConfigurationException($"{CertificatePath}: {file} {problem}", e);
        }
        catch (AggregateException e)
            when (FindCause<SocketException>(e) is { SocketErrorCode: SocketError.AddressAlreadyInUse } cause)
        {
            throw new PortInUseException(
                plan.Config.GetString(HostPath),
                plan.Config.GetInt(PortPath),
                PortPath,
                cause
            );
        }
    }

    private static T? FindCause<T>(Exception? e)
        where T : Exception => e is null ? null : e as T ?? FindCause<T>(e.InnerException);

    private TikvExtension StartNode()
    {
        NodeBackups.Get(_system).Client = _plan.Grpc.Enabled
            ? new NodeBackupClient(() => CreateClient(keyspace: null))
            : null;
        var tikv = Tikv.Get(_system);
        ConnectSessions();
        tikv.AddActor(
            WatchEndpoint.Props(CreateClient, SessionSettings.Read(_system.Settings.Config).MaxResponseBytes),
            WatchEndpoint.Name
        );
        // In this phase PD has moved to another node, too, so clients no longer need the ports of this one.
        CoordinatedShutdown.Get(_system).AddTask(CoordinatedShutdown.PhaseClusterExitingDone, "tikv-host", LeaveAsync);
        return tikv;
    }

    private void StartAccessKeeper() => Tikv.Get(_system).AddActor(AccessKeeper.Props(Access), AccessKeeper.Name);

    private TikvClient CreateClient(string? keyspace) =>
        _plan.Grpc.Enabled
            ? NodeTransport.CreateClient(new TikvClientOptions { Keyspace = keyspace }, _plan.Grpc, () => _clients)
            : throw new InvalidRequestException("this node has no ports for gRPC clients (tikv.grpc.enabled)");

    private void ConnectSessions()
    {
        TikvSessions.Get(_system).CreateClient = _clients is { } ports
            ? () => NodeTransport.CreateClient(new TikvClientOptions(), _plan.Grpc, () => ports)
            : null;
    }

    private async Task<Done> LeaveAsync()
    {
        if (_stop.IsCancellationRequested)
            await CloseClientsAsync().ConfigureAwait(false);
        return Done.Instance;
    }

    private ValueTask CloseClientsAsync() => Clients?.DisposeAsync() ?? ValueTask.CompletedTask;

    private async Task RunAsync()
    {
        try
        {
            await RunSystemsAsync().ConfigureAwait(false);
        }
        finally
        {
            await _system.Terminate().ConfigureAwait(false);
            await CloseClientsAsync().ConfigureAwait(false);
            await Access.DisposeAsync().ConfigureAwait(false);
        }
    }

    private async Task RunSystemsAsync()
    {
        while (await EndOfSystemAsync(_system).ConfigureAwait(false) is { } reason)
        {
            if (_role is null)
                throw new InvalidOperationException(
                    $"this actor system cannot be a member of the cluster any more: {reason.Why}. "
                        + "Start the application again to rejoin"
                );
            if (PdRole.IsChangedBy(reason))
                await WaitUntilSparedAsync().ConfigureAwait(false);
            else
                Restarting?.Invoke(reason);
            _role.NoteRestart(reason);
            // The next system could not listen without its name. Until the name resolves, this one serves what it can.
            await WaitForNamesAsync().ConfigureAwait(false);
            await _system.Terminate().ConfigureAwait(false);
            if (_stop.IsCancellationRequested)
                return;
            _system = CreateSystem(_role.ApplyTo(_plan));
            StartNode();
            StartAccessKeeper();
            if (_restarted is not null)
                await _restarted().ConfigureAwait(false);
        }
    }

    private async Task WaitUntilSparedAsync()
    {
        using var limit = CancellationTokenSource.CreateLinkedTokenSource(_stop.Token);
        limit.CancelAfter(_roleChangeWait);
        await SafeStop.WaitAsync(this, report: _ => { }, limit.Token).ConfigureAwait(false);
    }

    private async Task WaitForNamesAsync()
    {
        try
        {
            await NodeNames.WaitAsync(_plan.Config, _system.Log.NameAwaited, _stop.Token).ConfigureAwait(false);
        }
        catch (OperationCanceledException) when (_stop.IsCancellationRequested)
        {
            // The node stops instead of restarting.
        }
    }

    /// <returns>The reason for a restart; null if the node has ended for good.</returns>
    private async Task<RestartReason?> EndOfSystemAsync(ActorSystem system)
    {
        var tikv = Tikv.Get(system);
        var restart = tikv.Membership.RestartNeeded;
        var refused = tikv.Membership.Refused;
        var stop = Task.Delay(Timeout.Infinite, _stop.Token);
        var first = await Task.WhenAny(
                stop,
                tikv.Damaged,
                tikv.Removed,
                tikv.Broken,
                refused,
                restart,
                system.WhenTerminated
            )
            .ConfigureAwait(false);
        if (restart.IsCompletedSuccessfully && first != stop)
            return await restart.ConfigureAwait(false);
        tikv.HandsOver = _handsOver;
        await system.Terminate().ConfigureAwait(false);
        if (first is Task<string> verdict)
            throw new StorageException(await verdict.ConfigureAwait(false));
        if (first == tikv.Removed && await tikv.Removed.ConfigureAwait(false) is { IsPlanned: false } removal)
            throw new StorageException(removal.Reason);
        // A supervisor restarts a node only if it has failed.
        return first != stop && CoordinatedShutdown.Get(system).ShutdownReason is { ExitCode: not 0 } reason
            ? throw new IOException($"Akka has terminated the actor system ({reason.GetType().Name}). The log says why")
            : null;
    }
}
