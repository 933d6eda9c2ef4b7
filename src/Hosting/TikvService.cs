using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using TiKvActors.Client;

namespace TiKvActors.Hosting;

/// <summary>
/// Runs a node as a service of an application
/// (<see cref="TikvServices.AddTiKvActors(Microsoft.Extensions.DependencyInjection.IServiceCollection, TikvNodeOptions)"/>). If the node
/// stops, for example because an administrator made it leave the cluster, the application stops, too. Thread-safe once started.
/// </summary>
public sealed class TikvService : IHostedService, IAsyncDisposable
{
    private static readonly TimeSpan _pollInterval = TimeSpan.FromMilliseconds(100);

    private readonly TikvNodeOptions _options;
    private readonly IHostApplicationLifetime _lifetime;
    private readonly ILogger _log;
    private TikvHost? _host;

    internal TikvService(TikvNodeOptions options, IHostApplicationLifetime lifetime, ILogger log) =>
        (_options, _lifetime, _log) = (options, lifetime, log);

    /// <summary>The running node.</summary>
    /// <exception cref="InvalidOperationException">The application has not started the service yet.</exception>
    public TikvHost Host => _host ?? throw new InvalidOperationException("the node has not been started yet");

    /// <summary>
    /// Starts the node, as soon as its host name resolves. Completes when its storage is open; <see cref="ReadyAsync"/> waits until the
    /// node can be used.
    /// </summary>
    public async Task StartAsync(CancellationToken cancellationToken)
    {
        var config = _options.ToConfig();
        await NodeNames.WaitAsync(config, _log.NameAwaited, cancellationToken).ConfigureAwait(false);
        _host = await TikvHost.StartAsync(config).ConfigureAwait(false);
        _ = EndWithNodeAsync(_host);
    }

    /// <summary>Transfers the node's leaderships to other nodes, leaves the cluster, and stops the node.</summary>
    public Task StopAsync(CancellationToken cancellationToken) =>
        _host is { } host ? Task.WhenAny(host.StopAsync()).WaitAsync(cancellationToken) : Task.CompletedTask;

    /// <summary>
    /// Waits until the node is ready (<see cref="NodeReadiness"/>) and its ports for clients accept requests. After a restart, that
    /// includes the time that its replicas need to catch up.
    /// </summary>
    /// <exception cref="Storage.StorageException">The node has ended, see <see cref="TikvHost.Ended"/>.</exception>
    /// <exception cref="InvalidOperationException">The node was stopped.</exception>
    public async Task ReadyAsync(CancellationToken cancellation = default)
    {
        while (!(await NodeReadiness.OfAsync(Host).ConfigureAwait(false)).IsReady)
        {
            if (Host.Ended.IsCompleted)
            {
                await Host.Ended.ConfigureAwait(false);
                throw new InvalidOperationException("the node was stopped before it was ready");
            }

            await Task.Delay(_pollInterval, cancellation).ConfigureAwait(false);
        }

        if (Host.Clients is { } clients)
            await clients.Serving.WaitAsync(cancellation).ConfigureAwait(false);
    }

    /// <summary>
    /// Creates a client of the node's cluster. The client keeps working if the node's actor system restarts. The caller must dispose it.
    /// </summary>
    /// <param name="options">Null for the options with which the node itself connects to its cluster.</param>
    /// <exception cref="InvalidOperationException">The node does not serve gRPC clients.</exception>
    /// <inheritdoc cref="TikvClient.ConnectAsync"/>
    public Task<TikvClient> ConnectAsync(TikvClientOptions? options = null, CancellationToken cancellation = default) =>
        Host.Access is { } access
            ? access.ConnectAsync(options, cancellation)
            : throw new InvalidOperationException("the node has no ports for gRPC clients (tikv.grpc.enabled = off)");

    public ValueTask DisposeAsync() => _host?.DisposeAsync() ?? ValueTask.CompletedTask;

    private async Task EndWithNodeAsync(TikvHost host)
    {
        await Task.WhenAny(host.Ended).ConfigureAwait(false);
        _lifetime.StopApplication();
    }
}
