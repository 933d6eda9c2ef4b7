using Medallion.Threading;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;

namespace TiKvActors.Client.Locks;

/// <summary>Adds locks to an application's services.</summary>
public static class TikvLockServices
{
    /// <summary>
    /// Adds a <see cref="TikvLockProvider"/> as a singleton, also under each of its interfaces. The application doesn't
    /// start if it has no client, or if an option is out of its range.
    /// </summary>
    /// <param name="clientName">
    /// The name of a keyed client. Null: the client of <c>AddTikvClient</c> or <c>AddTikvNode</c>.
    /// </param>
    /// <returns><paramref name="services"/>.</returns>
    public static IServiceCollection AddTikvLocks(
        this IServiceCollection services,
        Action<TikvLockOptions>? configure = null,
        string? clientName = null
    )
    {
        services
            .AddOptions<TikvLockOptions>()
            .Configure(options => configure?.Invoke(options))
            .PostConfigure<IServiceProvider>((options, provider) => Create(provider, options))
            .ValidateOnStart();
        services.AddSingleton(provider =>
            Create(provider, provider.GetRequiredService<IOptions<TikvLockOptions>>().Value)
        );
        return services
            .AddSingleton<IDistributedLockProvider>(Resolve)
            .AddSingleton<IDistributedSemaphoreProvider>(Resolve)
            .AddSingleton<IDistributedReaderWriterLockProvider>(Resolve)
            .AddSingleton<IDistributedUpgradeableReaderWriterLockProvider>(Resolve);

        TikvLockProvider Create(IServiceProvider provider, TikvLockOptions options) =>
            new(provider.GetTikvClient(clientName), options, provider.GetService<ILoggerFactory>());

        static TikvLockProvider Resolve(IServiceProvider provider) => provider.GetRequiredService<TikvLockProvider>();
    }
}
