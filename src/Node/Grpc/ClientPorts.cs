using System.Diagnostics;
using System.Net;
using Akka.Actor;
using Akka.Event;
using Grpc.Core;
using Microsoft.AspNetCore.Routing;
using TiKvActors.Actors.Network;
using TiKvActors.Node.Grpc.Services;
using TiKvActors.Node.Http;
using TiKvActors.Node.Http.Pd;
using TiKvActors.Node.Web;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Node.Grpc;

/// <summary>
/// The ports on which a node serves clients: PD's port, and two for the store if the node has one. They open
/// immediately, but calls to TiKV and PD fail with UNAVAILABLE until the node can serve them quickly
/// (<see cref="Serving"/>). A private node serves all calls on one Unix socket instead. Thread-safe.
/// </summary>
internal sealed class ClientPorts : IAsyncDisposable
{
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
    private readonly Lock _gate = new();
    private readonly List<GrpcServer> _otherServers = [];
    private readonly Func<ActorSystem> _system;
    private readonly ClientPortSettings _settings;
    private readonly ClientServices _services;
    private GrpcServer? _store;
    private PrivateSocket? _socket;
    private Task _registration = Task.CompletedTask;
    private Task? _closed;

    private ClientPorts(ClientServices services, ClientPortSettings settings)
    {
        _system = () => services.Actors.System;
        _services = services;
        _settings = settings;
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

    /// <returns>The node, once its ports are open.</returns>
    /// <exception cref="Akka.Configuration.ConfigurationException">The host or port doesn't exist.</exception>
    /// <exception cref="IOException">A port or the certificates cannot be used.</exception>
    public static async Task<ClientPorts> StartAsync(ClientServices services, ClientPortSettings settings)
    {
        var node = new ClientPorts(services, settings);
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
            own = _settings.Common.Tls is null ? [PdAddress] : [Advertised.Pd, PdAddress];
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
        var actors = _services.Actors;
        var hasStore = actors.Node.Settings.StoreEnabled;
        var isServer = actors.Node.KeepsData;
        if (isServer)
            PrivateSocket.Clear(actors.Node.Settings.DataDirectory);
        if (_settings.IsPrivate)
            _socket = PrivateSocket.Create(actors.Node.Settings.DataDirectory);
        if (hasStore)
            StoreAddress = _settings.StoreAddress;
        if (hasStore && !_settings.IsPrivate)
        {
            _store = await ListenAsync(
                    _settings.StorePort,
                    "tikv.grpc.port",
                    [.. _services.OfStore(actors, _services.Settings.Access), _services.OfBackups],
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
        GrpcService[] services =
        [
            _services.OfAdministration,
            .. isServer ? ClientServices.OfPd(actors).Append(_services.OfBackups) : [],
            .. hasStore && _settings.IsPrivate ? _services.OfStore(actors, _services.Settings.Access) : [],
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
                .OnceAsync(
                    [.. hasStore ? _services.OfStore(own, access: null) : [], .. ClientServices.OfPd(own)],
                    mode,
                    Report
                )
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
        _socket?.Dispose();
    }

    private async Task CloseStoreAsync()
    {
        if (_store is null)
            return;
        await _services.RedirectClientsAsync().ConfigureAwait(false);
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
            _services.Settings with
            {
                Host = SocketPath ?? _settings.Common.Host,
                Port = port,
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
