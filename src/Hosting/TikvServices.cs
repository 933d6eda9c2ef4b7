using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace TiKvActors.Hosting;

/// <summary>Adds a node to an application that uses .NET's generic host. With the role client, the node only uses the cluster.</summary>
public static class TikvServices
{
    /// <summary>Adds a <see cref="TikvService"/>, which starts and stops with the application.</summary>
    /// <param name="configure">Returns the node's options. Called once.</param>
    public static IServiceCollection AddTiKvActors(this IServiceCollection services, Func<IServiceProvider, TikvNodeOptions> configure) =>
        services
            .AddSingleton(provider => new TikvService(
                configure(provider), provider.GetRequiredService<IHostApplicationLifetime>(),
                provider.GetRequiredService<ILogger<TikvService>>()))
            .AddHostedService(provider => provider.GetRequiredService<TikvService>());

    /// <inheritdoc cref="AddTiKvActors(IServiceCollection, Func{IServiceProvider, TikvNodeOptions})"/>
    public static IServiceCollection AddTiKvActors(this IServiceCollection services, TikvNodeOptions options) =>
        services.AddTiKvActors(_ => options);
}
