using Akka.Actor;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using TiKvActors.Protocol.Common;

namespace TiKvActors.Hosting.Applications;

/// <summary>
/// Starts the node before all services of the host, and stops it after them, in whatever order they were added.
/// </summary>
/// <param name="application">The application's services; null if the node needs none of them.</param>
internal sealed class NodeHostedService(TikvService node, IServiceProvider? application = null)
    : IHostedLifecycleService,
        IDisposable,
        IAsyncDisposable
{
    public TikvService Node => node;

    public async Task StartingAsync(CancellationToken cancellationToken)
    {
        await node.StartAsync().WaitAsync(cancellationToken).ConfigureAwait(false);
        // Akka.Hosting starts the application's actors in the host's next step.
        if (application?.GetService<ActorSystem>() is { } system)
            new ShardRegionGate(() => node).Install(system);
    }

    /// <summary>
    /// Starts the node on a host that knows no <see cref="IHostedLifecycleService"/>. Disposal stops it there.
    /// </summary>
    public Task StartAsync(CancellationToken cancellationToken) => StartingAsync(cancellationToken);

    public Task StartedAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StoppingAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StopAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public async Task StoppedAsync(CancellationToken cancellationToken)
    {
        using var impatience = cancellationToken.Register(node.EndStopWait);
        // Leaving takes longer if the other nodes stop, too. That is not a failure, and disposal waits for the rest.
        await node.StopAsync().WaitAsync(cancellationToken).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    public ValueTask DisposeAsync() => new(node.StopAsync());

    public void Dispose() => SyncOverAsync.Wait(node.StopAsync());
}
