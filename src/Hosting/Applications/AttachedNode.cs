using Akka.Actor;
using Akka.Actor.Setup;
using Akka.Configuration;
using Akka.DependencyInjection;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;

namespace TiKvActors.Hosting.Applications;

/// <summary>
/// Ties a node to an actor system of Akka.Hosting. The node starts when it is first asked for, so actors that were
/// added earlier in the builder can use it, too. Thread-safe.
/// </summary>
internal static class AttachedNode
{
    public const string SecondNode =
        "the application already has a node: call either AddTiKvActors or WithTikv, and only once";

    /// <exception cref="InvalidOperationException">The application has no node.</exception>
    public static TikvService Of(ActorSystem system)
    {
        var resolver = system.Settings.Setup.Get<DependencyResolverSetup>();
        var services = resolver.HasValue ? resolver.Value.DependencyResolver.GetService<IServiceProvider>() : null;
        var recipe = system.Settings.Setup.Get<Recipe>();
        return (
            recipe.HasValue && services is not null
                ? recipe.Value.NodeOf(system, services)
                : services?.GetService<TikvService>()
        )
            ?? throw new InvalidOperationException(
                $"the application of the actor system \"{system.Name}\" has no node: call WithTikv or AddTiKvActors"
            );
    }

    private static TikvService Start(
        ActorSystem system,
        IServiceProvider services,
        TikvNodeOptions options,
        MemberSetup? member
    )
    {
        if (services.GetService<TikvService>() is not null)
            throw new ConfigurationException(SecondNode);
        var lifetime = services.GetService<IHostApplicationLifetime>();
        var node = new TikvService(
            options,
            services.GetService<ILoggerFactory>() ?? NullLoggerFactory.Instance,
            services,
            member is null ? null : () => member.StartAsync(system)
        );
        // No service can be added any more. This event is the only other way to make the host wait for the node.
        lifetime?.ApplicationStopped.Register(new NodeLifecycle(node).Dispose);
        // Akka.Hosting ends a shared system among the host's services, so the node must wait before they stop.
#pragma warning disable VSTHRD002 // The event's handlers can't await.
        if (member is not null)
            lifetime?.ApplicationStopping.Register(() => node.WaitUntilSparedAsync().GetAwaiter().GetResult());
#pragma warning restore VSTHRD002
        // The event never comes if the host fails to start, or is disposed of without being stopped.
        system.RegisterOnTermination(() =>
        {
            if (lifetime is not { ApplicationStopping.IsCancellationRequested: true })
                _ = node.StopAsync();
        });
        _ = node.StartAsync();
        return node;
    }

    /// <summary>Carries the node's options from the builder to the actor system, and keeps the node.</summary>
    /// <param name="member">Null if the node runs in a second actor system.</param>
    public sealed class Recipe(TikvNodeOptions options, MemberSetup? member) : Setup
    {
        private readonly Lock _gate = new();
        private TikvService? _node;

        public TikvService NodeOf(ActorSystem system, IServiceProvider services)
        {
            lock (_gate)
                return _node ??= Start(system, services, options, member);
        }
    }
}
