using Microsoft.Extensions.Caching.Distributed;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;

namespace TiKvActors.Client.Caching;

/// <summary>Adds a cache to an application's services.</summary>
public static class TikvCacheServices
{
    /// <summary>
    /// Adds a <see cref="TikvCache"/> as the singletons <see cref="IDistributedCache"/> and
    /// <see cref="IBufferDistributedCache"/>. The application doesn't start if it has no client, or if its cluster's
    /// API mode has no TTLs.
    /// </summary>
    /// <param name="clientName">
    /// The name of a keyed client. Null: the client of <c>AddTikvClient</c> or <c>AddTikvNode</c>.
    /// </param>
    /// <returns><paramref name="services"/>.</returns>
    public static IServiceCollection AddTikvCache(
        this IServiceCollection services,
        Action<TikvCacheOptions>? configure = null,
        string? clientName = null
    ) =>
        services
            .Configure<TikvCacheOptions>(options => configure?.Invoke(options))
            .AddSingleton<IBufferDistributedCache>(provider => new TikvCache(
                provider.GetTikvClient(clientName),
                provider.GetRequiredService<IOptions<TikvCacheOptions>>().Value
            ))
            .AddSingleton<IDistributedCache>(provider => provider.GetRequiredService<IBufferDistributedCache>())
            .AddHostedService(provider => new ApiModeCheck(provider.GetTikvClient(clientName)));
}
