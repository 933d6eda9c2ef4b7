using System.Collections.Concurrent;
using Akka.Hosting;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using TiKvActors.Client;
using TiKvActors.Client.Configuration;
using TiKvActors.Node.Grpc;
using TiKvActors.Node.Lifecycle;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Common;

namespace TiKvActors.Hosting.Applications;

/// <summary>
/// Creates the node and the clients of an application under test (<see cref="TikvTestServices"/>). Thread-safe.
/// </summary>
internal sealed class TestSandbox : IClientRedirect, IHostedLifecycleService, IDisposable, IAsyncDisposable
{
    private readonly IServiceCollection _registrations;
    private readonly IServiceProvider _services;
    private readonly TikvService? _sharedNode;
    private readonly TestKeyspaces _keyspaces;
    private readonly TimeProvider? _clock;
    private readonly ClientPortSettings _portSettings;
    private readonly Lazy<TikvService> _node;
    private readonly Lazy<Task> _disposal;

    /// <summary>Each client, and the task that starts the node and creates the client's keyspace.</summary>
    private readonly ConcurrentDictionary<TikvClient, Lazy<Task>> _clients = [];
    private TestNodeLocation? _location;

    /// <param name="cluster">Null if the application gets a node of its own.</param>
    public TestSandbox(
        IServiceCollection registrations,
        IServiceProvider services,
        TikvTestCluster? cluster,
        TestKeyspaces keyspaces
    )
    {
        _registrations = registrations;
        _services = services;
        _sharedNode = cluster?.Nodes[0];
        _keyspaces = keyspaces;
        // Libraries such as ASP.NET Core register the system's clock.
        _clock = services.GetService<TimeProvider>() is { } clock && clock != TimeProvider.System ? clock : null;
        _portSettings = ClientPortSettings.From(_sharedNode?.System.Settings.Config ?? NodeOptions.Defaults);
        _node = new Lazy<TikvService>(CreateNode);
        _disposal = new Lazy<Task>(CloseAsync);
    }

    /// <summary>The node that serves the clients. It takes the place of the application's node, if any.</summary>
    public TikvService Node => _node.Value;

    public TikvClient CreateClient(TikvClientOptions options)
    {
        var keyspace = _keyspaces.Map(options);
        var preparation = new Lazy<Task>(() => Task.Run(() => PrepareAsync(keyspace)));
        var redirected = options with
        {
            Keyspace = keyspace,
            Tls = null,
            ApiVersion = null,
            TranslateAddress = null,
            TestClock = _clock,
        };
        var client = NodeTransport.CreateClient(redirected, _portSettings, () => FindNode(preparation.Value));
        _clients[client] = preparation;
        return client;
    }

    public async Task StartingAsync(CancellationToken cancellationToken)
    {
        CheckClients();
        await Node.ReadyAsync(cancellationToken).ConfigureAwait(false);
        foreach (var preparation in _clients.Values)
            await preparation.Value.WaitAsync(cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Does the work on a host that knows no <see cref="IHostedLifecycleService"/>.</summary>
    public Task StartAsync(CancellationToken cancellationToken) => StartingAsync(cancellationToken);

    public Task StartedAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StoppingAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StopAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    /// <summary>
    /// Cleans up. Disposal would be too late: if the application's own thread begins it, the test doesn't wait for it.
    /// </summary>
    public Task StoppedAsync(CancellationToken cancellationToken) => _disposal.Value;

    public ValueTask DisposeAsync() => new(_disposal.Value);

    public void Dispose() => SyncOverAsync.Wait(_disposal.Value);

    /// <summary>Refuses an application that constructs its clients itself: they would reach the real cluster.</summary>
    private void CheckClients()
    {
        var clients = _registrations
            .Where(service => service.Lifetime == ServiceLifetime.Singleton)
            .Where(service => service.ServiceType.IsAssignableTo(typeof(ITikvClient)))
            .Select(service => _services.GetRequiredKeyedService(service.ServiceType, service.ServiceKey))
            .OfType<TikvClient>()
            .ToList();
        var hasNone = clients.Count == 0 && !IsRegistered<AkkaConfigurationBuilder>();
        if (hasNone || !clients.TrueForAll(_clients.ContainsKey))
            throw new InvalidOperationException(
                "a test can't redirect a client that the application constructs itself: "
                    + "add each one with AddTikvClient, AddKeyedTikvClient or AddTikvNode"
            );
    }

    private bool IsRegistered<T>() => _registrations.Any(service => service.ServiceType == typeof(T));

    private TikvService CreateNode()
    {
        ObjectDisposedException.ThrowIf(_disposal.IsValueCreated, this);
        var loggers = _services.GetRequiredService<ILoggerFactory>();
        var options = FindNodeOptions();
        var client = options is null ? null : CreateClientOfNode(options, loggers);
        if (_sharedNode is null)
        {
            _location = new TestNodeLocation();
            options = _location.Relocate(options ?? new TikvNodeOptions());
            options.Setups.Add(new ClientRedirectSetup(this));
            return new TikvService(options, loggers, _services, client: client);
        }

        if (options is { ActorStarters.Count: > 0 } or { Setups.Count: > 0 })
            throw new InvalidOperationException(
                "the application has actors or setups for its node, so it can't share a cluster: call UseTikvTestNode"
            );
        return _sharedNode.Borrow(client);
    }

    /// <returns>Null if the application embeds no node.</returns>
    private TikvNodeOptions? FindNodeOptions()
    {
        if (IsRegistered<TikvService>())
            return _services.GetRequiredService<IOptions<TikvNodeOptions>>().Value;
        var setup = _services
            .GetService<AkkaConfigurationBuilder>()
            ?.Setups.OfType<AkkaHostingSetup>()
            .SingleOrDefault();
        if (setup is { SharesActorSystem: true })
            throw new InvalidOperationException(
                "a test can't redirect a node with shareActorSystem, whose settings are fixed by WithTikv: "
                    + "set its directory and ports through the application's configuration instead"
            );
        return setup?.Options;
    }

    /// <summary>Creates a client that shares its data with those that name the node's original PD port.</summary>
    private TikvClient CreateClientOfNode(TikvNodeOptions node, ILoggerFactory loggers)
    {
        var pdPort = ClientPortSettings.From(NodeOptions.Defaults).PdPort + node.ClientPortOffset;
        return CreateClient(
            node.Client with
            {
                Endpoints = NetworkAddress.Join(node.Host, pdPort),
                LoggerFactory = node.Client.LoggerFactory ?? loggers,
            }
        );
    }

    /// <returns>Null while the client must wait.</returns>
    private TikvNode? FindNode(Task preparation)
    {
        if (preparation.Exception?.InnerException is { } cause)
            throw new ConnectionFailedException($"the test's database is unavailable: {cause.Message}", cause);
        return preparation.IsCompletedSuccessfully ? Node.Node : null;
    }

    private async Task PrepareAsync(string? keyspace)
    {
        await Node.ReadyAsync().ConfigureAwait(false);
        if (keyspace is null)
            return;
        await using var client = NodeTransport.CreateClient(new(), _portSettings, () => Node.Node);
        try
        {
            await client.Admin.Keyspaces.CreateAsync(keyspace).ConfigureAwait(false);
        }
        catch (TikvException e) when (e is ServerErrorException or UndeterminedException)
        {
            // Another client or instance may have created the keyspace.
            if (await client.Admin.Keyspaces.GetAsync(keyspace).ConfigureAwait(false) is null)
                throw;
        }
    }

    private async Task CloseAsync()
    {
        var node = _node.IsValueCreated ? Node : null;
        // Clients need the node to remove their locks. The node closes its own client after its entities.
        foreach (var client in _clients.Keys.Where(client => client != node?.Client))
            await client.DisposeAsync().ConfigureAwait(false);
        if (node is not null)
            await node.StopAsync(transfersLeaders: false).ConfigureAwait(false);
        _location?.Dispose();
    }
}
