using System.Reflection;
using System.Security.Cryptography;
using Akka;
using Akka.Actor;
using Akka.Actor.Setup;
using Akka.Configuration;
using TiKvActors.Actors.Membership;
using TiKvActors.Actors.Nodes;
using TiKvActors.Actors.Serialization;
using TiKvActors.Client;
using TiKvActors.Grpc;
using TiKvActors.Hosting.Sessions;
using TiKvActors.Storage;

namespace TiKvActors.Hosting;

/// <summary>
/// Runs a node in this process. The node is an actor system. If that can no longer be a member of its cluster, for example because other
/// nodes removed it while the process was paused, this class restarts it with the same directory and address. Thread-safe.
/// </summary>
public sealed class TikvHost : IAsyncDisposable
{
    /// <summary>The name of the actor systems that this class starts. All nodes of a cluster must use the same name.</summary>
    public const string SystemName = "tikv";

    private const string CertificatePath = "akka.remote.dot-netty.tcp.ssl.certificate.path";

    private static readonly Config _withTls = ConfigurationFactory.ParseString("akka.remote.dot-netty.tcp.enable-ssl = on");

    private readonly Config _config;
    private readonly Setup[] _setups;
    private readonly string _systemName;
    private readonly CancellationTokenSource _stop = new();
    private volatile ActorSystem _system;
    private bool _handsOver = true;
    private ClientAccess? _access;

    private TikvHost(ActorSystem system, string systemName, Config config, Setup[] setups)
    {
        (_system, _systemName, _config, _setups) = (system, systemName, config, setups);
    }

    /// <summary>The current actor system. A restart replaces it.</summary>
    public ActorSystem System => _system;

    /// <summary>
    /// Completes when the node has stopped for good. It completes without an exception after <see cref="StopAsync"/>, and if the actor
    /// system has shut down by itself, for example because an administrator made the node leave the cluster.
    /// </summary>
    /// <exception cref="StorageException">
    /// The store's files are damaged, the store was removed from its cluster, the directory belongs to another cluster, or
    /// the process must be restarted (<see cref="TikvExtension.Broken"/>). The node stays stopped.
    /// </exception>
    public Task Ended { get; private set; } = Task.CompletedTask;

    /// <summary>Raised with the reason before the actor system is restarted. Handlers may run on any thread.</summary>
    public event Action<RestartReason>? Restarting;

    /// <summary>
    /// The ports for clients; null if the node has none (<c>tikv.grpc.enabled</c>). They stay open while the actor system restarts.
    /// </summary>
    public GrpcNode? Clients { get; private set; }

    /// <summary>
    /// Connects clients within this process to the cluster, for example transaction sessions. Null if the node has no ports for clients.
    /// </summary>
    public ClientAccess? Access
    {
        get => _access;
        private set
        {
            _access = value;
            if (Tikv.Get(_system).Membership is not null)
                TikvSessions.Get(_system).Access = value;
        }
    }

    /// <summary>Starts the node's actor system. Its host names must resolve: see <see cref="NodeNames"/>.</summary>
    /// <param name="config">
    /// The result of <see cref="TikvNodeOptions.ToConfig"/>, or an application's own configuration with the reference configurations as
    /// fallback.
    /// </param>
    /// <returns>
    /// The node, once its engines are open. Other nodes may still be missing, and the node may not be a member of the cluster yet.
    /// </returns>
    /// <exception cref="StorageException">The data directory cannot be used.</exception>
    /// <exception cref="ConfigurationException">
    /// A setting is missing, malformed or out of range, or a port would have no TLS where that isn't allowed.
    /// </exception>
    /// <exception cref="IOException">A port for clients can't be opened, or its certificates can't be read.</exception>
    public static async Task<TikvHost> StartAsync(Config config, string systemName = SystemName, params Setup[] setups)
    {
        TikvHost? host = null;
        try
        {
            config = await NodeNames.WithAddressFamilyAsync(config).ConfigureAwait(false);
            var grpc = GrpcNodeSettings.From(config);
            if (grpc.Common.Tls is { } tls)
                (config, setups) = (_withTls.WithFallback(config), [.. setups, tls.ForActors()]);
            else if (grpc.Enabled)
                PortSecurity.CheckPlaintext(config, grpc.Common.Host, "the ports for clients (tikv.grpc)");
            if (grpc.Enabled)
                setups = [.. setups, grpc.Advertised];
            host = new TikvHost(Create(systemName, config, setups), systemName, config, setups);
            var tikv = host.StartNode();
            if (tikv.KeepsData)
                await tikv.Started.ConfigureAwait(false);
            if (grpc.Enabled)
            {
                // Building the web servers takes most of a second. On the thread pool, that would hold up the actors that form the cluster.
                var clients = await Task.Factory.StartNew(
                        () => GrpcNode.StartAsync(() => host._system, grpc), CancellationToken.None,
                        TaskCreationOptions.LongRunning, TaskScheduler.Default)
                    .Unwrap().ConfigureAwait(false);
                host.Clients = clients;
                host.Access = new ClientAccess(clients, new TikvClientOptions { Tls = grpc.Common.Tls.ForClients() });
            }
        }
        catch (Exception e)
        {
            if (host is not null)
                await host._system.Terminate().ConfigureAwait(false);
            if (e is ArgumentException or FormatException)
                throw new ConfigurationException(e.Message, e);
            throw;
        }

        host.Ended = host.RunAsync();
        return host;
    }

    /// <summary>Stops the node gracefully: first transfers its leaderships to other nodes, then leaves the cluster.</summary>
    /// <param name="handsOver">False if the whole cluster stops. The node then stops without transferring its leaderships.</param>
    /// <returns><see cref="Ended"/>.</returns>
    public Task StopAsync(bool handsOver = true)
    {
        _handsOver = handsOver;
        _stop.Cancel();
        return Ended;
    }

    /// <summary>Stops the node like <see cref="StopAsync"/>, but does not throw the exception of <see cref="Ended"/>.</summary>
    public async ValueTask DisposeAsync()
    {
        await _stop.CancelAsync().ConfigureAwait(false);
        await Task.WhenAny(Ended).ConfigureAwait(false);
    }

    private static ActorSystem Create(string name, Config config, Setup[] setups)
    {
        if (setups.OfType<Akka.Serialization.SerializationSetup>().Count() > 1)
            throw new ConfigurationException(
                "Akka keeps only one SerializationSetup: list all types in one TikvHyperion.Allow, and other serializers in HOCON");
        var all = setups.Aggregate(
            BootstrapSetup.Create().WithConfig(config).And(RemotingLog.WithoutLostConnections), (others, setup) => others.And(setup));
        try
        {
            return ActorSystem.Create(name, all);
        }
        catch (TargetInvocationException e) when (e.InnerException is ConfigurationException refusal)
        {
            throw refusal;
        }
        // Remoting wraps the cause in several exceptions.
        catch (AggregateException e) when (e.GetBaseException().GetBaseException() is CryptographicException cause)
        {
            var file = config.GetString(CertificatePath);
            var problem = File.Exists(file) ? $"cannot be loaded as a PKCS #12 file (.pfx): {cause.Message}" : "is missing";
            throw new ConfigurationException($"{CertificatePath}: {file} {problem}", e);
        }
    }

    private TikvExtension StartNode()
    {
        var tikv = Tikv.Get(_system);
        if (tikv.Membership is not null)
            TikvSessions.Get(_system).Access = _access;
        // In this phase PD has moved to another node, too, so clients no longer need the ports of this one.
        CoordinatedShutdown.Get(_system).AddTask(CoordinatedShutdown.PhaseClusterExitingDone, "tikv-host", LeaveAsync);
        return tikv;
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
            await CloseClientsAsync().ConfigureAwait(false);
        }
    }

    private async Task RunSystemsAsync()
    {
        while (await EndOfSystemAsync(_system).ConfigureAwait(false) is { } reason)
        {
            Restarting?.Invoke(reason);
            // The next system could not listen without its name. Until the name resolves, this one serves what it can.
            await WaitForNamesAsync().ConfigureAwait(false);
            await _system.Terminate().ConfigureAwait(false);
            if (_stop.IsCancellationRequested)
                return;
            _system = Create(_systemName, _config, _setups);
            StartNode();
        }
    }

    private async Task WaitForNamesAsync()
    {
        try
        {
            await NodeNames.WaitAsync(_config, _system.Log.NameAwaited, _stop.Token).ConfigureAwait(false);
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
        var restart = tikv.Membership?.RestartNeeded ?? Never<RestartReason>();
        var refused = tikv.Membership?.Refused ?? Never<string>();
        var stop = Task.Delay(Timeout.Infinite, _stop.Token);
        var first = await Task.WhenAny(stop, tikv.Damaged, tikv.Removed, tikv.Broken, refused, restart, system.WhenTerminated)
            .ConfigureAwait(false);
        if (restart.IsCompletedSuccessfully && first != stop)
            return await restart.ConfigureAwait(false);
        tikv.HandsOver = _handsOver;
        await system.Terminate().ConfigureAwait(false);
        return first is Task<string> verdict ? throw new StorageException(await verdict.ConfigureAwait(false)) : null;
    }

    private static Task<T> Never<T>() => new TaskCompletionSource<T>().Task;
}
