using Akka.Actor;
using Akka.Configuration;
using Akka.Hosting;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using TiKvActors.Client;
using TiKvActors.Hosting.Applications;

namespace TiKvActors.Hosting;

/// <summary>Adds a node to an application that uses Akka.Hosting.</summary>
public static class TikvAkkaExtensions
{
    /// <summary>
    /// Adds a node, which runs in a second actor system. The application's serializers, cluster and journal stay as
    /// they are. The node starts with the application's actor system, and stops after the host's services. It logs to
    /// the category <c>TiKvActors.Node</c>, and has the health checks <c>tikv-node</c> and <c>tikv</c>.
    /// <see cref="GetTikv"/> returns the node and its client.
    /// </summary>
    /// <param name="builder">The builder of the application's actor system.</param>
    /// <param name="configure">Sets the node's options.</param>
    /// <param name="shareActorSystem">
    /// True makes the application's own actor system the node, which few applications want. The system must be named
    /// <c>tikv</c>, and gets the store's settings for remoting, clustering and serialization. The start of the host
    /// fails if it has seed nodes, or if a later call overrides those settings. If other nodes remove it from the
    /// cluster, it logs the reason and stops the host.
    /// </param>
    /// <returns><paramref name="builder"/>.</returns>
    /// <remarks>
    /// Akka.Hosting runs the builder when the application's services are complete, so this method can't add the client
    /// to them. To inject the client, call <see cref="TikvServices">AddTikvNode</see> instead.
    /// </remarks>
    /// <exception cref="ConfigurationException">
    /// An option is invalid, or the application already has a node.
    /// </exception>
    public static AkkaConfigurationBuilder WithTikv(
        this AkkaConfigurationBuilder builder,
        Action<TikvNodeOptions> configure,
        bool shareActorSystem = false
    )
    {
        ArgumentNullException.ThrowIfNull(builder);
        ArgumentNullException.ThrowIfNull(configure);
        if (builder.Setups.OfType<AkkaHostingSetup>().Any())
            throw new ConfigurationException(AkkaHostingSetup.SecondNode);
        var options = new TikvNodeOptions();
        configure(options);
        SharedActorSystem? shared = null;
        if (shareActorSystem)
            shared = SharedActorSystem.Configure(builder, options);
        else
            _ = options.ToCheckedConfig();
        if (!shareActorSystem)
            builder.WithExtension<ShardRegionGate.Extension>();
        return builder
            .AddSetup(new AkkaHostingSetup(options, shared))
            .AddSetup(new TikvClientSetup(system => system.GetTikv().Client))
            .WithActors((system, _) => system.GetTikv().StartAsync())
            .WithHealthCheck(NodeHealthCheck.Name, (system, _, token) =>
                NodeHealthCheck.CheckAsync(system.GetTikv(), token)
            )
            .WithHealthCheck(
                "tikv",
                (system, _, token) => CheckClientAsync(system.GetTikv().Client, token),
                timeout: ClientHealthCheck.Timeout
            );
    }

    /// <inheritdoc cref="WithTikv(AkkaConfigurationBuilder, Action{TikvNodeOptions}, bool)"/>
    /// <param name="configuration">
    /// A section whose keys are the properties of <see cref="TikvNodeOptions"/>. An unknown key is an error. A list
    /// replaces the default. <paramref name="configure"/> runs after the section has been read.
    /// </param>
    public static AkkaConfigurationBuilder WithTikv(
        this AkkaConfigurationBuilder builder,
        IConfiguration configuration,
        Action<TikvNodeOptions>? configure = null,
        bool shareActorSystem = false
    ) => builder.WithTikv(TikvNodeOptions.Reading(configuration, configure), shareActorSystem);

    /// <summary>Returns the application's node, however it was added. Thread-safe.</summary>
    /// <param name="system">The application's actor system, which Akka.Hosting has created.</param>
    /// <returns>The node, which may still be starting.</returns>
    /// <exception cref="InvalidOperationException">The application has no node.</exception>
    public static TikvService GetTikv(this ActorSystem system)
    {
        ArgumentNullException.ThrowIfNull(system);
        return AkkaHostingSetup.ServiceOf(system);
    }

    private static Task<HealthCheckResult> CheckClientAsync(TikvClient client, CancellationToken cancellationToken)
    {
        var check = new ClientHealthCheck(client);
        var registration = new HealthCheckRegistration("tikv", check, failureStatus: null, tags: null);
        return check.CheckHealthAsync(new HealthCheckContext { Registration = registration }, cancellationToken);
    }
}
