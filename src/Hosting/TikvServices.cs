using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using TiKvActors.Client;

namespace TiKvActors.Hosting;

/// <summary>Adds a node to an application that uses .NET's generic host, with or without actors of its own.</summary>
public static class TikvServices
{
    /// <summary>
    /// Adds a node, which runs in an actor system of its own. It starts before the application's services, and stops after them. Also adds
    /// <see cref="TikvService"/>, the node's client (<see cref="ITikvClient"/> and <see cref="TikvClient"/>), and health checks for both.
    /// The node logs to the category <c>TiKvActors.Node</c>.
    /// </summary>
    /// <param name="services">The application's services.</param>
    /// <param name="configure">Sets the node's options. Further calls of this method configure the same node.</param>
    /// <returns><paramref name="services"/>.</returns>
    /// <remarks>Invalid options make the start of the host fail, with a message that names the option.</remarks>
    public static IServiceCollection AddTiKvActors(this IServiceCollection services, Action<TikvNodeOptions> configure)
    {
        ArgumentNullException.ThrowIfNull(services);
        ArgumentNullException.ThrowIfNull(configure);
        services.Configure(configure);
        if (services.Any(service => service.ServiceType == typeof(TikvService)))
            return services;
        services.AddLogging().AddHostedService<NodeLifecycle>();
        services.AddSingleton(provider => new TikvService(
            provider.GetRequiredService<IOptions<TikvNodeOptions>>().Value, provider.GetRequiredService<ILoggerFactory>(),
            provider.GetService<IHostApplicationLifetime>()));
        services.AddHealthChecks().AddCheck<NodeHealthCheck>(NodeHealthCheck.Name);
        return services.AddTikvClient(serviceKey: null, provider => provider.GetRequiredService<TikvService>().Client);
    }

    /// <inheritdoc cref="AddTiKvActors(IServiceCollection, Action{TikvNodeOptions})"/>
    /// <param name="services">The application's services.</param>
    /// <param name="configuration">
    /// A section whose keys are the properties of <see cref="TikvNodeOptions"/>. An unknown key is an error. A list replaces the default.
    /// </param>
    /// <param name="configure">Changes the options after the section has been read.</param>
    public static IServiceCollection AddTiKvActors(
        this IServiceCollection services, IConfiguration configuration, Action<TikvNodeOptions>? configure = null) =>
        services.AddTiKvActors(TikvNodeOptions.Reading(configuration, configure));
}
