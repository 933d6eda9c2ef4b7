using System.Security.Cryptography;
using Microsoft.Extensions.DependencyInjection;
using TiKvActors.Client.Configuration;
using TiKvActors.Hosting.Applications;

namespace TiKvActors.Hosting;

/// <summary>
/// Gives an application under test an empty database of its own, for example in <c>ConfigureTestServices</c> of a
/// <c>WebApplicationFactory</c>.
/// </summary>
public static class TikvTestServices
{
    /// <summary>
    /// Runs the application on a throw-away node, which has free ports and a temporary directory. If the application
    /// embeds a node, this is that node, with its actors and settings. The data is deleted when the host stops.
    /// </summary>
    /// <remarks>
    /// The call applies to <c>AddTikvNode</c>, <c>WithTikv</c>, <c>AddTikvClient</c>, <c>AddKeyedTikvClient</c> and the
    /// plugins for Akka.NET, whether they come before or after it. Their addresses, directories and certificates are
    /// ignored. Clients share their data if they name a common endpoint and the same keyspace. They are ready when the
    /// host has started, and closed when it has stopped. The start fails with an
    /// <see cref="InvalidOperationException"/> if the application uses <c>shareActorSystem</c>, or registers a client
    /// that it has constructed itself.
    /// <para>
    /// If the services have a <see cref="TimeProvider"/> other than the system's, jobs are due and records expire by
    /// it. Leases, timeouts and the TTLs of raw keys stay in real time.
    /// </para>
    /// </remarks>
    /// <param name="services">The application's services.</param>
    /// <returns><paramref name="services"/>.</returns>
    public static IServiceCollection UseTikvTestNode(this IServiceCollection services) =>
        services.AddSandbox(cluster: null, keyspace: null);

    /// <summary>
    /// Runs the application in a keyspace of a cluster that tests share. An application that embeds a node borrows the
    /// cluster's first node instead, so its start fails if it has actors or setups for its node.
    /// </summary>
    /// <inheritdoc cref="UseTikvTestNode" path="/remarks"/>
    /// <param name="services">The application's services.</param>
    /// <param name="cluster">A cluster of API mode v2. Dispose of it after the application.</param>
    /// <param name="keyspace">
    /// Null for a new keyspace. Instances that are given the same name share their data. The keyspace is created if it
    /// doesn't exist.
    /// </param>
    /// <returns><paramref name="services"/>.</returns>
    public static IServiceCollection UseTikvTestCluster(
        this IServiceCollection services,
        TikvTestCluster cluster,
        string? keyspace = null
    )
    {
        ArgumentNullException.ThrowIfNull(cluster);
        return services.AddSandbox(cluster, keyspace ?? $"test-{RandomNumberGenerator.GetHexString(12)}");
    }

    private static IServiceCollection AddSandbox(
        this IServiceCollection services,
        TikvTestCluster? cluster,
        string? keyspace
    ) =>
        services
            .AddLogging()
            .AddSingleton(provider => new TestSandbox(services, provider, cluster, new TestKeyspaces(keyspace)))
            .AddSingleton<IClientRedirect>(provider => provider.GetRequiredService<TestSandbox>())
            .AddHostedService(provider => provider.GetRequiredService<TestSandbox>());
}
