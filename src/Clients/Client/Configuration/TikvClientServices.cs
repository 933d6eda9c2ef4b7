using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using TiKvActors.Client.Configuration;
using TiKvActors.Client.Transport;

namespace TiKvActors.Client;

/// <summary>
/// Adds a client to an application's services, as the singletons <see cref="ITikvClient"/> and
/// <see cref="TikvClient"/>. The client logs with the application's loggers, and is closed with the service provider.
/// Its health check is healthy while PD issues timestamps.
/// <para>
/// Invalid options stop the application when it starts, with an <see cref="InvalidRequestException"/>. A cluster that
/// is down does not.
/// </para>
/// </summary>
public static class TikvClientServices
{
    /// <summary>Adds a client, and the health check <c>tikv</c>.</summary>
    /// <param name="connectionString">
    /// The endpoints of PD, and options: see <see cref="TikvClientOptions.Parse"/>.
    /// </param>
    /// <param name="configure">Changes the options afterwards. Called once.</param>
    /// <exception cref="InvalidOperationException">The services already have this client.</exception>
    public static IServiceCollection AddTikvClient(
        this IServiceCollection services,
        string connectionString,
        Action<TikvClientOptions>? configure = null
    ) => services.Add(name: null, Reading(connectionString), configure);

    /// <summary>Adds a client, and the health check <c>tikv</c>.</summary>
    /// <param name="section">
    /// A section whose keys are the properties of <see cref="TikvClientOptions"/>, or whose value is a connection
    /// string. Other keys are an error.
    /// </param>
    /// <param name="configure">Changes the options afterwards. Called once.</param>
    /// <exception cref="InvalidOperationException">The services already have this client.</exception>
    public static IServiceCollection AddTikvClient(
        this IServiceCollection services,
        IConfiguration section,
        Action<TikvClientOptions>? configure = null
    ) => services.Add(name: null, Reading(section), configure);

    /// <summary>Adds a client as a keyed service, and the health check <c>tikv-NAME</c>.</summary>
    /// <param name="name">The service key.</param>
    /// <inheritdoc cref="AddTikvClient(IServiceCollection, string, Action{TikvClientOptions})"/>
    public static IServiceCollection AddKeyedTikvClient(
        this IServiceCollection services,
        string name,
        string connectionString,
        Action<TikvClientOptions>? configure = null
    ) => services.Add(Required(name), Reading(connectionString), configure);

    /// <summary>Adds a client as a keyed service, and the health check <c>tikv-NAME</c>.</summary>
    /// <param name="name">The service key.</param>
    /// <inheritdoc cref="AddTikvClient(IServiceCollection, IConfiguration, Action{TikvClientOptions})"/>
    public static IServiceCollection AddKeyedTikvClient(
        this IServiceCollection services,
        string name,
        IConfiguration section,
        Action<TikvClientOptions>? configure = null
    ) => services.Add(Required(name), Reading(section), configure);

    /// <summary>Adds the services and the health check of a client.</summary>
    /// <param name="serviceKey">Null for the client without a key.</param>
    internal static IServiceCollection AddTikvClient(
        this IServiceCollection services,
        object? serviceKey,
        Func<IServiceProvider, TikvClient> create
    )
    {
        if (
            services.Any(service => service.ServiceType == typeof(TikvClient) && Equals(service.ServiceKey, serviceKey))
        )
            throw new InvalidOperationException(
                "the services already have this client: add others with AddKeyedTikvClient and a new name. "
                    + "To replace it in a test, call UseTikvTestNode or UseTikvTestCluster (package TiKvActors.Hosting)"
            );
        services.AddKeyedSingleton(serviceKey, (provider, _) => create(provider));
        services.AddKeyedSingleton<ITikvClient>(serviceKey, (provider, _) => Resolve(provider));
        services
            .AddHealthChecks()
            .Add(
                new HealthCheckRegistration(
                    serviceKey is null ? "tikv" : $"tikv-{serviceKey}",
                    provider => new ClientHealthCheck(Resolve(provider)),
                    failureStatus: null,
                    tags: null,
                    ClientHealthCheck.Timeout
                )
            );
        return services;

        TikvClient Resolve(IServiceProvider provider) => provider.GetRequiredKeyedService<TikvClient>(serviceKey);
    }

    /// <param name="name">The service key; null for the client without a key.</param>
    /// <exception cref="InvalidOperationException">The application has not added that client.</exception>
    internal static ITikvClient GetTikvClient(this IServiceProvider services, string? name) =>
        services.GetKeyedService<ITikvClient>(name)
        ?? throw new InvalidOperationException(
            name is null
                ? "the application's services have no client: "
                    + "call AddTikvClient or AddTikvNode (WithTikv can't add services)"
                : $"the application's services have no client named \"{name}\": call AddKeyedTikvClient"
        );

    private static IServiceCollection Add(
        this IServiceCollection services,
        string? name,
        Action<TikvClientOptions, IServiceProvider> read,
        Action<TikvClientOptions>? configure
    )
    {
        services.AddTikvClient(name, provider =>
        {
            var options = provider.GetRequiredService<IOptionsMonitor<TikvClientOptions>>().Get(name);
            options = options with
            {
                LoggerFactory = options.LoggerFactory ?? provider.GetService<ILoggerFactory>(),
                Services = provider,
            };
            return provider.GetService<IClientRedirect>()?.CreateClient(options) ?? new TikvClient(options);
        });
        services
            .AddOptions<TikvClientOptions>(name)
            .Configure(read)
            .Configure(options => configure?.Invoke(options))
            .PostConfigure<IServiceProvider>(Validate)
            .ValidateOnStart();
        return services;
    }

    private static Action<TikvClientOptions, IServiceProvider> Reading(string connectionString) =>
        (options, provider) => options.Apply(IsUnderTest(provider) ? connectionString ?? "" : connectionString);

    private static Action<TikvClientOptions, IServiceProvider> Reading(IConfiguration section) =>
        (options, provider) =>
        {
            if (section is IConfigurationSection named && !named.Exists() && !IsUnderTest(provider))
                throw new InvalidRequestException(
                    $"the configuration has no section {named.Path}: set {named.Path}:Endpoints"
                );
            if (section is IConfigurationSection { Value: { } connectionString })
                options.Apply(connectionString);
            StrictOptionsBinder.Bind(options, section);
        };

    private static void Validate(TikvClientOptions options, IServiceProvider provider)
    {
        options.Tls = ContentRoot.Of(provider).Resolve(options.Tls);
        // A connector reads the TLS files.
        if (!IsUnderTest(provider))
            new GrpcConnector(options.Validated()).Dispose();
    }

    /// <summary>An application under test needs neither endpoints nor certificates.</summary>
    private static bool IsUnderTest(IServiceProvider provider) => provider.GetService<IClientRedirect>() is not null;

    private static string Required(string name)
    {
        ArgumentException.ThrowIfNullOrEmpty(name);
        return name;
    }
}
