using Akka.Actor;
using Akka.Persistence.Query;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using TiKvActors.Client;
using TiKvActors.Client.Locks;
using TiKvActors.Client.Services;
using TiKvActors.Persistence.Projections;

namespace TiKvActors.Persistence;

/// <summary>Adds projections to an application's services.</summary>
public static class TikvProjectionServices
{
    private static readonly TimeSpan _healthTimeout = TimeSpan.FromSeconds(5);

    /// <summary>
    /// Runs a handler over the events of a tag, on one instance of the application at a time. Also adds a
    /// <see cref="TikvProjection"/>, and the health check <c>tikv-projection-NAME</c>. That reports the lag, and is
    /// degraded while the projection cannot continue, or is a minute behind.
    /// </summary>
    /// <typeparam name="THandler">Added as a scoped service, unless it is a service already.</typeparam>
    /// <param name="name">Identifies the projection's offset in the client's keyspace.</param>
    /// <param name="readJournalId">The plugin of the events. Null: <see cref="TikvReadJournal.Identifier"/>.</param>
    /// <param name="clientName">
    /// The name of the keyed client that has the read model. Null: that of <c>AddTikvClient</c> or <c>AddTikvNode</c>.
    /// </param>
    /// <returns><paramref name="services"/>.</returns>
    /// <exception cref="InvalidOperationException">
    /// The services already have a projection with this name, or have this one under another name.
    /// </exception>
    public static IServiceCollection AddTikvProjection<THandler>(
        this IServiceCollection services,
        string name,
        string tag,
        string? readJournalId = null,
        string? clientName = null
    )
        where THandler : class, IProjectionHandler =>
        services.AddTikvProjection<THandler>(name, tag, _ => { }, readJournalId, clientName);

    /// <inheritdoc cref="AddTikvProjection{THandler}(IServiceCollection, string, string, string, string)"/>
    public static IServiceCollection AddTikvProjection<THandler>(
        this IServiceCollection services,
        string name,
        string tag,
        Action<TikvProjectionOptions> configure,
        string? readJournalId = null,
        string? clientName = null
    )
        where THandler : class, IProjectionHandler
    {
        ArgumentException.ThrowIfNullOrEmpty(name);
        ArgumentNullException.ThrowIfNull(tag);
        ArgumentNullException.ThrowIfNull(configure);
        var options = new TikvProjectionOptions();
        configure(options);
        if (options.PreviousName == name)
            throw new ArgumentException($"the PreviousName of {name} must be another name", nameof(configure));
        readJournalId ??= TikvReadJournal.Identifier;
        var projection = new ProjectionDeclaration(name, tag, typeof(THandler), readJournalId, clientName, options);
        foreach (var other in services.Where(service => service.ServiceType == typeof(ProjectionDeclaration)))
            projection.CheckBeside((ProjectionDeclaration)other.ImplementationInstance!);
        services.AddSingleton(projection);
        services.TryAddScoped<THandler>();
        services.AddKeyedSingleton(name, (provider, _) => CreateRunner(provider));
        services.AddKeyedSingleton(name, (provider, _) =>
            new ProjectionMonitor(projection, StoreOf(provider), JournalOf(provider))
        );
        services.AddKeyedSingleton(name, (provider, _) => new TikvProjection(RunnerOf(provider), MonitorOf(provider)));
        var check = new HealthCheckRegistration(
            $"tikv-projection-{name}",
            MonitorOf,
            HealthStatus.Degraded,
            tags: ["projection"],
            _healthTimeout
        );
        services.AddHealthChecks().Add(check);
        BackgroundLoops.Add(services, MonitorOf);
        return BackgroundLoops.Add(services, RunnerOf);

        ProjectionMonitor MonitorOf(IServiceProvider provider) =>
            provider.GetRequiredKeyedService<ProjectionMonitor>(name);

        ProjectionStore StoreOf(IServiceProvider provider) =>
            new(name, provider.GetTikvClient(clientName), provider, typeof(THandler));

        // The actor system exists only once the application has started.
        Lazy<TikvReadJournal> JournalOf(IServiceProvider provider) =>
            new(() => provider.GetRequiredService<ActorSystem>().ReadJournalFor<TikvReadJournal>(readJournalId));

        ProjectionRunner RunnerOf(IServiceProvider provider) =>
            provider.GetRequiredKeyedService<ProjectionRunner>(name);

        ProjectionRunner CreateRunner(IServiceProvider provider)
        {
            var client = provider.GetTikvClient(clientName);
            var loggers = provider.GetRequiredService<ILoggerFactory>();
            var lockOptions = provider.GetRequiredService<IOptions<TikvLockOptions>>().Value;
            var locks = new TikvLockProvider(
                client,
                lockOptions with
                {
                    Owner = $"{lockOptions.Owner} {projection.Version}",
                },
                loggers
            );
            var election = locks.CreateElection(ProjectionTable.ElectionOf(name));
            var journal = JournalOf(provider);
            var store = StoreOf(provider);
            var log = loggers.CreateLogger("TiKvActors.Persistence");
            string[] declared = [.. provider.GetServices<ProjectionDeclaration>().Select(other => other.Name)];
            var starter = new ProjectionStarter(projection, declared, store, journal);
            return new ProjectionRunner(projection, store, starter, election, journal, log);
        }
    }
}
