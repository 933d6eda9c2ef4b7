using Akka.Configuration;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using TiKvActors.Client;
using TiKvActors.Hosting.Applications;

namespace TiKvActors.Hosting;

/// <summary>Adds a node to an application that uses .NET's generic host, with or without actors of its own.</summary>
public static class TikvServices
{
    /// <summary>
    /// Adds a node, which runs in its own actor system. It starts before the application's services, and stops after
    /// them. Also adds <see cref="TikvService"/>, the node's client (<see cref="ITikvClient"/> and
    /// <see cref="TikvClient"/>), and health checks for both. The node logs to the category <c>TiKvActors.Node</c>. If
    /// its client is used before the host starts, the node starts then.
    /// </summary>
    /// <param name="services">The application's services.</param>
    /// <param name="configure">
    /// Sets the node's options. <c>services.Configure&lt;TikvNodeOptions&gt;</c> can change them later.
    /// </param>
    /// <returns><paramref name="services"/>.</returns>
    /// <remarks>Invalid options make the start of the host fail, with a message that names the option.</remarks>
    /// <exception cref="ConfigurationException">The application already has a node.</exception>
    public static IServiceCollection AddTikvNode(this IServiceCollection services, Action<TikvNodeOptions> configure)
    {
        ArgumentNullException.ThrowIfNull(services);
        ArgumentNullException.ThrowIfNull(configure);
        if (services.Any(service => service.ServiceType == typeof(TikvService)))
            throw new ConfigurationException(AkkaHostingSetup.SecondNode);
        // The node is created together with its lifecycle, so disposing of the services stops it even if the host never
        // starts.
        services
            .Configure(configure)
            .AddLogging()
            .AddSingleton(provider => new NodeHostedService(
                provider.GetService<TestSandbox>()?.Node
                    ?? new TikvService(
                        provider.GetRequiredService<IOptions<TikvNodeOptions>>().Value,
                        provider.GetRequiredService<ILoggerFactory>(),
                        provider
                    ),
                provider
            ));
        services.AddSingleton(provider => provider.GetRequiredService<NodeHostedService>().Node);
        services.AddHostedService(provider => provider.GetRequiredService<NodeHostedService>());
        services.AddHealthChecks().AddCheck<NodeHealthCheck>(NodeHealthCheck.Name);
        // The health check of WithTikv is the first sign of a second node. The host would only report a duplicate name.
        services
            .AddOptions<HealthCheckServiceOptions>()
            .Validate(checks =>
                checks.Registrations.Count(check => check.Name == NodeHealthCheck.Name) <= 1
                    ? true
                    : throw new ConfigurationException(AkkaHostingSetup.SecondNode)
            );
        return services.AddTikvClient(serviceKey: null, provider => provider.GetRequiredService<TikvService>().Client);
    }

    /// <inheritdoc cref="AddTikvNode(IServiceCollection, Action{TikvNodeOptions})"/>
    /// <param name="configuration">
    /// A section whose keys are the properties of <see cref="TikvNodeOptions"/>. An unknown key is an error. A list
    /// replaces the default. <paramref name="configure"/> runs after the section has been read.
    /// </param>
    public static IServiceCollection AddTikvNode(
        this IServiceCollection services,
        IConfiguration configuration,
        Action<TikvNodeOptions>? configure = null
    ) => services.AddTikvNode(TikvNodeOptions.Reading(configuration, configure));
}
