using Akka.Actor;
using Akka.Configuration;
using Akka.Hosting;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using TiKvActors.Client;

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
    /// <returns><paramref name="builder"/>.</returns>
    /// <remarks>
    /// Akka.Hosting runs the builder when the application's services are complete, so this method can't add the client
    /// to them. To inject the client, call <see cref="TikvServices">AddTiKvActors</see> instead.
    /// </remarks>
    /// <exception cref="ConfigurationException">
    /// An option is invalid, or the application already has a node.
    /// </exception>
    public static AkkaConfigurationBuilder WithTikv(
        this AkkaConfigurationBuilder builder,
        Action<TikvNodeOptions> configure
    )
    {
        var options = OptionsOf(builder, configure);
        _ = options.ToCheckedConfig();
        return builder.WithNode(new AttachedNode.Recipe(options, member: null));
    }

    /// <inheritdoc cref="WithTikv(AkkaConfigurationBuilder, Action{TikvNodeOptions})"/>
    /// <param name="builder">The builder of the application's actor system.</param>
    /// <param name="configuration">
    /// A section whose keys are the properties of <see cref="TikvNodeOptions"/>. An unknown key is an error. A list
    /// replaces the default.
    /// </param>
    /// <param name="configure">Changes the options after the section has been read.</param>
    public static AkkaConfigurationBuilder WithTikv(
        this AkkaConfigurationBuilder builder,
        IConfiguration configuration,
        Action<TikvNodeOptions>? configure = null
    ) => builder.WithTikv(TikvNodeOptions.Reading(configuration, configure));

    /// <summary>
    /// Makes the application's own actor system a node, and a member of the store's Akka cluster. This is the advanced
    /// way; most applications want <see cref="WithTikv(AkkaConfigurationBuilder, Action{TikvNodeOptions})"/>. The
    /// system must be named <c>tikv</c>, and gets the store's settings for remoting, clustering and serialization. If
    /// other nodes remove it from the cluster, it logs the reason and stops the host.
    /// </summary>
    /// <param name="builder">The builder of the application's actor system.</param>
    /// <param name="configure">
    /// Sets the node's options, which include the address and the roles of the actor system.
    /// </param>
    /// <returns><paramref name="builder"/>.</returns>
    /// <remarks>
    /// The start of the host fails if the system has another name or seed nodes, or if a later call overrides the node.
    /// </remarks>
    /// <exception cref="ConfigurationException">
    /// An option is invalid, or the application already has a node.
    /// </exception>
    public static AkkaConfigurationBuilder WithTikvMembership(
        this AkkaConfigurationBuilder builder,
        Action<TikvNodeOptions> configure
    )
    {
        var options = OptionsOf(builder, configure);
        var member = MemberSetup.Configure(builder, options);
        return builder.WithNode(new AttachedNode.Recipe(options, member));
    }

    /// <summary>Returns the application's node, however it was added. Thread-safe.</summary>
    /// <param name="system">The application's actor system, which Akka.Hosting has created.</param>
    /// <returns>The node, which may still be starting.</returns>
    /// <exception cref="InvalidOperationException">The application has no node.</exception>
    public static TikvService GetTikv(this ActorSystem system)
    {
        ArgumentNullException.ThrowIfNull(system);
        return AttachedNode.Of(system);
    }

    private static TikvNodeOptions OptionsOf(AkkaConfigurationBuilder builder, Action<TikvNodeOptions> configure)
    {
        ArgumentNullException.ThrowIfNull(builder);
        ArgumentNullException.ThrowIfNull(configure);
        if (builder.Setups.OfType<AttachedNode.Recipe>().Any())
            throw new ConfigurationException(AttachedNode.SecondNode);
        var options = new TikvNodeOptions();
        configure(options);
        return options;
    }

    private static AkkaConfigurationBuilder WithNode(
        this AkkaConfigurationBuilder builder,
        AttachedNode.Recipe recipe
    ) =>
        builder
            .AddSetup(recipe)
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

    private static Task<HealthCheckResult> CheckClientAsync(TikvClient client, CancellationToken cancellationToken)
    {
        var check = new ClientHealthCheck(client);
        var registration = new HealthCheckRegistration("tikv", check, failureStatus: null, tags: null);
        return check.CheckHealthAsync(new HealthCheckContext { Registration = registration }, cancellationToken);
    }
}
