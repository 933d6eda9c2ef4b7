using System.Diagnostics;
using System.Net;
using Akka.Actor;
using Akka.Event;
using Grpc.Core;
using Microsoft.AspNetCore.Routing;
using TiKvActors.Actors.Network;
using TiKvActors.Actors.Nodes;
using TiKvActors.Client;
using TiKvActors.Node.Access;
using TiKvActors.Node.Grpc.Admission;
using TiKvActors.Node.Grpc.Services;
using TiKvActors.Node.Http;
using TiKvActors.Node.Http.Pd;
using TiKvActors.Node.Web;
using TiKvActors.Protocol;
using TiKvActors.Protocol.ImportSstpb;
using TiKvActors.Protocol.Keyspacepb;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.MetaStoragepb;
using TiKvActors.Protocol.Pdpb;
using TiKvActors.Protocol.ResourceManagerpb;
using ChangeData = TiKvActors.Protocol.Cdcpb.ChangeData;
using Etcdserverpb = TiKvActors.Protocol.Etcdserverpb;
using TikvRpc = TiKvActors.Protocol.Tikvpb.Tikv;

namespace TiKvActors.Node.Grpc;

/// <summary>
/// The ports on which a node serves clients: PD's port, and two for the store if the node has one. They open
/// immediately, but calls to TiKV and PD fail with UNAVAILABLE until the node can serve them quickly
/// (<see cref="Serving"/>). A private node serves all calls on one Unix socket instead. Thread-safe.
/// </summary>
internal sealed class ClientPorts : IAsyncDisposable
{
    private const string ClosedReason = "the node is starting";

    /// <summary>How long a new node waits for PD, and for its calls to itself, before it serves.</summary>
    private static readonly TimeSpan _startTimeout = TimeSpan.FromSeconds(10);

    /// <summary>
    /// The same for a store that was part of a cluster before. Clients that know its regions don't need PD, and PD may
    /// run on stores that are down.
    /// </summary>
    private static readonly TimeSpan _knownStoreStartTimeout = TimeSpan.FromSeconds(1);

    /// <summary>How long one attempt to find PD waits for its response.</summary>
    private static readonly TimeSpan _attemptTimeout = TimeSpan.FromSeconds(1);

    private static readonly TimeSpan _pollInterval = TimeSpan.FromMilliseconds(50);

    private readonly CancellationTokenSource _closing = new();
    private readonly LeaderRedirectTracker _redirections = new(TimeProvider.System);
    private readonly Lock _gate = new();
    private readonly List<GrpcServer> _otherServers = [];
    private readonly Func<ActorSystem> _system;
    private readonly ClientPortSettings _settings;
    private readonly StoreCallLimits _rules;
    private readonly PortAdmission _admission;
    private readonly NodeAccessControl _access;

    /// <summary>The client for chunks of backups and restores.</summary>
    private readonly Lazy<TikvClient> _client;
    private GrpcServer? _store;
    private PrivateSocket? _socket;
    private Task _registration = Task.CompletedTask;
    private Task? _closed;

    private ClientPorts(
        Func<ActorSystem> system,
        ClientPortSettings settings,
        NodeAccessControl access,
        Func<TikvClient> createClient
    )
    {
        _system = system;
        _settings = settings;
        _access = access;
        _admission = new PortAdmission(
            settings.ReceivingBytes,
            Tikv.Get(system()).MaxRequestsBytes,
            access,
            TimeProvider.System
        );
        _client = new Lazy<TikvClient>(createClient);
        _rules = new StoreCallLimits(settings.MaxResponseBytes, _redirections);
    }

    /// <summary>Completes when TiKV's clients are served. It never fails.</summary>
    public Task Serving { get; private set; } = Task.CompletedTask;

    /// <summary>host:port at which this machine reaches PD's port.</summary>
    public string PdAddress { get; private set; } = "";

    /// <summary>host:port at which this machine reaches the store's port; null on a node without a store.</summary>
    public string? StoreAddress { get; private set; }

    /// <summary>The Unix socket that clients use for all addresses; null unless the node is private.</summary>
    public string? SocketPath => _socket?.FilePath;

    /// <summary>The addresses at which clients on other machines reach the ports.</summary>
    public ClientAddresses Advertised => _settings.Advertised;

    /// <summary>The node's certificates; null without TLS.</summary>
    internal TlsFiles? Tls => _settings.Common.Tls;

    /// <summary>The direct path to the store for clients in this process; null on a node without a store.</summary>
    internal InProcessKvService? LocalStore { get; private set; }

    /// <summary>The direct path to PD, wherever it runs, for clients in this process.</summary>
    internal ActorBridge? Actors { get; private set; }

    /// <param name="system">
    /// Returns the node's actor system, which runs <see cref="Tikv"/>. It may return another one at each call.
    /// </param>
    /// <returns>The node, once its ports are open.</returns>
    /// <exception cref="Akka.Configuration.ConfigurationException">The host or port doesn't exist.</exception>
    /// <exception cref="IOException">A port or the certificates cannot be used.</exception>
    public static async Task<ClientPorts> StartAsync(
        Func<ActorSystem> system,
        ClientPortSettings settings,
        NodeAccessControl access,
        Func<TikvClient> createClient
    )
    {
        var node = new ClientPorts(system, settings, access, createClient);
        try
        {
            await node.OpenPortsAsync().ConfigureAwait(false);
            return node;
        }
        catch
        {
            await node.DisposeAsync().ConfigureAwait(false);
            throw;
        }
    }

    /// <summary>
    /// Closes the ports. If the node has transferred its leaders, the store's port stays open as long as clients need
    /// it to learn of the new leaders.
    /// </summary>
    public ValueTask DisposeAsync()
    {
        lock (_gate)
            return new ValueTask(_closed ??= CloseAsync());
    }

    /// <summary>
    /// Finds the addresses of PD for a client in this process: the node's own port, if it serves PD, and those that PD
    /// names.
    /// </summary>
    /// <returns>host:port of each. Empty if PD did not respond in time.</returns>
    internal async Task<IReadOnlyList<string>> FindPdAsync(TimeSpan timeout, CancellationToken cancellation)
    {
        var actors = new ActorBridge(_system);
        // A certificate names the host that clients use, which may not be the one on which the port listens.
        string[] own = [];
        if (actors.Node.KeepsData)
            own = Tls is null ? [PdAddress] : [Advertised.Pd, PdAddress];
        var waiting = Stopwatch.StartNew();
        while (true)
        {
            try
            {
                var response = await new PdMembers(actors)
                    .AskAsync(new CallDeadline(_attemptTimeout, cancellation))
                    .ConfigureAwait(false);
                return
                [
                    .. own.Concat(response.Members.SelectMany(m => m.ClientUrls).Select(url => url.Split("://")[1]))
                        .Distinct(),
                ];
            }
            catch (RpcException) when (own.Length > 0 || waiting.Elapsed > timeout)
            {
                return [.. own.Distinct()];
            }
            catch (RpcException)
            {
                await Task.Delay(_pollInterval, cancellation).ConfigureAwait(false);
            }
        }
    }

    private async Task OpenPortsAsync()
    {
        var actors = new ActorBridge(_system) { ClosedReason = ClosedReason };
        Actors = actors;
        var hasStore = actors.Node.Settings.StoreEnabled;
        var isServer = actors.Node.KeepsData;
        var worker = new BackupWorkerService(actors, _client, new BackupAccessAudit(_access.Audit));
        var backups = new GrpcService(BackupWorker.Descriptor, binder => BackupWorker.BindService(binder, worker));
        if (isServer)
            PrivateSocket.Clear(actors.Node.Settings.DataDirectory);
        if (_settings.IsPrivate)
            _socket = PrivateSocket.Create(actors.Node.Settings.DataDirectory);
        if (hasStore)
        {
            StoreAddress = _settings.StoreAddress;
            LocalStore = new InProcessKvService(
                actors,
                _rules,
                _access,
                Advertised.Store,
                _settings.Common.MaxReceiveBytes
            );
        }

        if (hasStore && !_settings.IsPrivate)
        {
            _store = await ListenAsync(
                    _settings.StorePort,
                    "tikv.grpc.port",
                    [.. StoreServices(actors, _access), backups],
                    _ => Task.FromResult(actors is { ClosedReason: null, Node.HealthFeedback: not null }),
                    endpoints: null
                )
                .ConfigureAwait(false);
            StoreAddress = AddressOf(_store);
            _otherServers.Add(
                await ListenAsync(
                        _settings.StatusPort,
                        "tikv.grpc.status-port",
                        [],
                        _ => Task.FromResult(true),
                        endpoints => StatusEndpoints.Map(endpoints, actors)
                    )
                    .ConfigureAwait(false)
            );
        }

        var members = new PdMembers(actors);
        var administration = new AdministrationService(actors);
        GrpcService[] services =
        [
            new(Administration.Descriptor, binder => Administration.BindService(binder, administration)),
            .. isServer ? PdServices(actors).Append(backups) : [],
            .. hasStore && _settings.IsPrivate ? StoreServices(actors, _access) : [],
        ];
        var pd = await ListenAsync(
                _settings.PdPort,
                "tikv.grpc.pd-port",
                services,
                members.AreServedAsync,
                isServer ? endpoints => PdEndpoints.Map(endpoints, actors) : null
            )
            .ConfigureAwait(false);
        _otherServers.Add(pd);
        PdAddress = _settings.IsPrivate ? _settings.PdAddress : AddressOf(pd);
        _registration = isServer ? RegisterAsync() : Task.CompletedTask;
        Serving = ServeAsync(actors, hasStore, isServer);
    }

    private GrpcService[] StoreServices(ActorBridge actors, NodeAccessControl? access)
    {
        var service = new KvService(actors, _rules, access);
        return
        [
            new GrpcService(TikvRpc.Descriptor, binder => TikvRpc.BindService(binder, service)),
            new GrpcService(Protocol.Bulk.Descriptor, binder =>
                Protocol.Bulk.BindService(binder, new BulkService(service))
            ),
            new GrpcService(ImportSST.Descriptor, binder =>
                ImportSST.BindService(binder, new ImportService(actors, service))
            ),
            new GrpcService(ChangeData.Descriptor, binder =>
                ChangeData.BindService(binder, new ChangeDataService(actors))
            ),
        ];
    }

    private static GrpcService[] PdServices(ActorBridge actors)
    {
        var members = new PdMembers(actors);
        var pd = new PdService(actors, members);
        var keyspaces = new KeyspaceService(actors);
        var storage = new MetaStorageService(members);
        var etcd = new EtcdForwarder(actors);
        var cluster = new EtcdClusterService(members);
        var kv = new EtcdKvService(etcd, new EtcdSafePointHandler(actors));
        return
        [
            new(PD.Descriptor, binder => PD.BindService(binder, pd)),
            new(Keyspace.Descriptor, binder => Keyspace.BindService(binder, keyspaces)),
            new(MetaStorage.Descriptor, binder => MetaStorage.BindService(binder, storage)),
            new(Etcdserverpb.Cluster.Descriptor, binder => Etcdserverpb.Cluster.BindService(binder, cluster)),
            new(Etcdserverpb.KV.Descriptor, binder => Etcdserverpb.KV.BindService(binder, kv)),
            new(Etcdserverpb.Lease.Descriptor, binder =>
                Etcdserverpb.Lease.BindService(binder, new EtcdLeaseService(etcd))
            ),
            new(Etcdserverpb.Watch.Descriptor, binder =>
                Etcdserverpb.Watch.BindService(binder, new EtcdWatchService(etcd))
            ),
            new(ResourceManager.Descriptor, binder =>
                ResourceManager.BindService(binder, new ResourceManagerService())
            ),
        ];
    }

    private async Task ServeAsync(ActorBridge actors, bool hasStore, bool isServer)
    {
        if (isServer)
        {
            // Calls of clients are still refused; the node's own calls are not.
            var own = new ActorBridge(_system);
            var timeout = own.Node.Engines?.Ident is null ? _startTimeout : _knownStoreStartTimeout;
            await Task.WhenAny(PrepareAsync(own, hasStore), Task.Delay(timeout, _closing.Token)).ConfigureAwait(false);
        }

        actors.ClosedReason = null;
    }

    /// <summary>Waits for PD, then warms up. If either fails, the node serves anyway.</summary>
    private async Task PrepareAsync(ActorBridge own, bool hasStore)
    {
        try
        {
            await _registration.WaitAsync(_closing.Token).ConfigureAwait(false);
            var mode = own.Node.Engines?.Ident?.ApiVersion ?? APIVersion.V2;
            await WarmUp
                .OnceAsync([.. hasStore ? StoreServices(own, access: null) : [], .. PdServices(own)], mode, Report)
                .WaitAsync(_closing.Token)
                .ConfigureAwait(false);
        }
        catch (Exception e)
        {
            if (!_closing.IsCancellationRequested)
                Report("warm-up failed, so the first calls of clients may be slow", e);
        }
    }

    /// <summary>Asks PD until it responds. By then PD has recorded where clients reach this node.</summary>
    private async Task RegisterAsync()
    {
        var members = new PdMembers(new ActorBridge(_system));
        try
        {
            while (!await members.AreServedAsync(_closing.Token).ConfigureAwait(false))
                await Task.Delay(_pollInterval, _closing.Token).ConfigureAwait(false);
        }
        catch (Exception e)
        {
            if (!_closing.IsCancellationRequested)
                Report("could not register this node's client addresses in PD", e);
        }
    }

    private async Task CloseAsync()
    {
        await _closing.CancelAsync().ConfigureAwait(false);
        await Task.WhenAll(_otherServers.Select(s => s.DisposeAsync().AsTask()).Append(CloseStoreAsync()))
            .ConfigureAwait(false);
        await Task.WhenAll(_registration, Serving).ConfigureAwait(false);
        _admission.Dispose();
        _socket?.Dispose();
        if (_client.IsValueCreated)
            await _client.Value.DisposeAsync().ConfigureAwait(false);
    }

    private async Task CloseStoreAsync()
    {
        if (_store is null)
            return;
        // If the whole cluster stops, there are no new leaders to tell clients of.
        if (Tikv.Get(_system()).TransfersLeaders)
            await _redirections.EndAsync().ConfigureAwait(false);
        await _store.DisposeAsync().ConfigureAwait(false);
    }

    private Task<GrpcServer> ListenAsync(
        int port,
        string portKey,
        IReadOnlyCollection<GrpcService> services,
        Func<CancellationToken, Task<bool>> isServing,
        Action<IEndpointRouteBuilder>? endpoints
    ) =>
        GrpcServer.StartAsync(
            _settings.Common with
            {
                Host = SocketPath ?? _settings.Common.Host,
                Port = port,
                Admission = _admission,
            },
            services,
            isServing,
            endpoints,
            Report,
            "tikv.grpc.host",
            portKey
        );

    private void Report(string what, Exception? cause) => Logging.GetLogger(_system(), "grpc").PortFailed(what, cause);

    private string AddressOf(GrpcServer server)
    {
        var host = WebServer.IsAnyAddress(_settings.Common.Host)
            ? IPAddress.Loopback.ToString()
            : _settings.Common.Host;
        return NetworkAddress.Join(host, server.Port);
    }
}
