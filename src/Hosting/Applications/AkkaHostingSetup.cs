using Akka.Actor;
using Akka.Actor.Setup;
using Akka.Configuration;
using Akka.DependencyInjection;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;
using TiKvActors.Protocol.Common;

namespace TiKvActors.Hosting.Applications;

/// <summary>
/// Ties a node to an actor system of Akka.Hosting. The node starts on first use, so actors that were added
/// earlier in the builder can use it, too. Thread-safe.
/// </summary>
/// <param name="shared">Null if the node runs in a second actor system.</param>
internal sealed class AkkaHostingSetup(TikvNodeOptions options, SharedActorSystem? shared) : Setup
{
    public const string SecondNode =
        "the application already has a node: call either AddTikvNode or WithTikv, and only once";

    private readonly Lock _gate = new();
    private TikvService? _service;

    public TikvNodeOptions Options => options;

    public bool SharesActorSystem => shared is not null;

    /// <exception cref="InvalidOperationException">The application has no node.</exception>
    public static TikvService ServiceOf(ActorSystem system)
    {
        var resolver = system.Settings.Setup.Get<DependencyResolverSetup>();
        var services = resolver.HasValue ? resolver.Value.DependencyResolver.GetService<IServiceProvider>() : null;
        var setup = system.Settings.Setup.Get<AkkaHostingSetup>();
        return (
            setup.HasValue && services is not null
                ? setup.Value.GetOrStart(system, services)
                : services?.GetService<TikvService>()
        )
            ?? throw new InvalidOperationException(
                $"the application of the actor system \"{system.Name}\" has no node: call WithTikv or AddTikvNode"
            );
    }

    private TikvService GetOrStart(ActorSystem system, IServiceProvider services)
    {
        lock (_gate)
            return _service ??= Start(system, services);
    }

    private TikvService Start(ActorSystem system, IServiceProvider services)
    {
        if (services.GetService<TikvService>() is not null)
            throw new ConfigurationException(SecondNode);
        var lifetime = services.GetService<IHostApplicationLifetime>();
        var node = services.GetService<TestSandbox>()?.Node
            ?? new TikvService(
                options,
                services.GetService<ILoggerFactory>() ?? NullLoggerFactory.Instance,
                services,
                shared is null ? null : () => shared.StartAsync(system)
            );
        // No service can be added any more. This event is the only other way to make the host wait for the node.
        lifetime?.ApplicationStopped.Register(new NodeHostedService(node).Dispose);
        // Akka.Hosting terminates a shared system among the host's services, so the node must wait before they stop.
        if (shared is not null)
            lifetime?.ApplicationStopping.Register(() => SyncOverAsync.Wait(node.WaitUntilSafeToStopAsync()));
        // The event never comes if the host fails to start, or is disposed of without being stopped.
        system.RegisterOnTermination(() =>
        {
            if (lifetime is not { ApplicationStopping.IsCancellationRequested: true })
                _ = node.StopAsync();
        });
        _ = node.StartAsync();
        return node;
    }
}
