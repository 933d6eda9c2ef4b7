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
    /// degraded while the projection cannot continue.
    /// </summary>
    /// <typeparam name="THandler">Added as a scoped service, unless it is a service already.</typeparam>
    /// <param name="name">Identifies the projection's offset in the client's keyspace.</param>
    /// <param name="readJournalId">The plugin of the events. Null: <see cref="TikvReadJournal.Identifier"/>.</param>
    /// <param name="clientName">
    /// The name of the keyed client that has the read model. Null: that of <c>AddTikvClient</c> or <c>AddTikvNode</c>.
    /// </param>
    /// <returns><paramref name="services"/>.</returns>
    /// <exception cref="InvalidOperationException">The services already have a projection with this name.</exception>
    public static IServiceCollection AddTikvProjection<THandler>(
        this IServiceCollection services,
        string name,
        string tag,
        string? readJournalId = null,
        string? clientName = null
    )
        where THandler : class, IProjectionHandler
    {
        ArgumentException.ThrowIfNullOrEmpty(name);
        ArgumentNullException.ThrowIfNull(tag);
        if (services.Any(service => service.ServiceType == typeof(TikvProjection) && name.Equals(service.ServiceKey)))
            throw new InvalidOperationException($"the services already have the projection {name}");
        services.TryAddScoped<THandler>();
        services.AddKeyedSingleton(name, (provider, _) => CreateRunner(provider));
        services.AddKeyedSingleton(name, (provider, _) => new TikvProjection(RunnerOf(provider)));
        var check = new HealthCheckRegistration(
            $"tikv-projection-{name}",
            RunnerOf,
            HealthStatus.Degraded,
            tags: ["projection"],
            _healthTimeout
        );
        services.AddHealthChecks().Add(check);
        return BackgroundLoops.Add(services, RunnerOf);

        ProjectionRunner RunnerOf(IServiceProvider provider) =>
            provider.GetRequiredKeyedService<ProjectionRunner>(name);

        ProjectionRunner CreateRunner(IServiceProvider provider)
        {
            var client = provider.GetTikvClient(clientName);
            var loggers = provider.GetRequiredService<ILoggerFactory>();
            var lockOptions = provider.GetRequiredService<IOptions<TikvLockOptions>>().Value;
            var version = $"(tag {tag}, build {typeof(THandler).Module.ModuleVersionId:N})";
            var locks = new TikvLockProvider(
                client,
                lockOptions with
                {
                    Owner = $"{lockOptions.Owner} {version}",
                },
                loggers
            );
            var election = locks.CreateElection($"projection:{name}");
            // The actor system exists only once the application has started.
            var journal = new Lazy<TikvReadJournal>(() =>
                provider
                    .GetRequiredService<ActorSystem>()
                    .ReadJournalFor<TikvReadJournal>(readJournalId ?? TikvReadJournal.Identifier)
            );
            var store = new ProjectionStore(name, client, provider, typeof(THandler));
            var log = loggers.CreateLogger("TiKvActors.Persistence");
            return new ProjectionRunner(store, election, journal, tag, version, log);
        }
    }
}
