using System.Text;
using Akka.Configuration;
using Akka.Hosting;
using Akka.Persistence.Hosting;
using Akka.Persistence.Query;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using TiKvActors.Client;

namespace TiKvActors.Persistence;

/// <summary>Adds the journal, the snapshot store and <see cref="TikvReadJournal"/> to an actor system.</summary>
public static class TikvPersistence
{
    /// <summary>The plugins' default settings, for applications without Akka.Hosting.</summary>
    public static Config DefaultConfiguration { get; } =
        ConfigurationFactory.FromResource<TikvReadJournal>("TiKvActors.Persistence.reference.conf");

    /// <summary>
    /// Adds the plugins, and a health check under the id of the journal and of the snapshot store. Invalid options stop
    /// the application when it starts. A cluster that is down does not.
    /// </summary>
    /// <param name="connectionString">
    /// The endpoints of PD, and options of the client. Null: the application's own client or node.
    /// </param>
    /// <param name="journalBuilder">Adds event adapters.</param>
    /// <returns><paramref name="builder"/>.</returns>
    public static AkkaConfigurationBuilder WithTikvPersistence(
        this AkkaConfigurationBuilder builder,
        string? connectionString = null,
        Action<AkkaPersistenceJournalBuilder>? journalBuilder = null
    ) =>
        builder.WithTikvPersistence(new TikvPersistenceOptions { ConnectionString = connectionString }, journalBuilder);

    /// <inheritdoc cref="WithTikvPersistence(AkkaConfigurationBuilder, string,
    /// Action{AkkaPersistenceJournalBuilder})"/>
    public static AkkaConfigurationBuilder WithTikvPersistence(
        this AkkaConfigurationBuilder builder,
        TikvPersistenceOptions options,
        Action<AkkaPersistenceJournalBuilder>? journalBuilder = null
    )
    {
        ArgumentNullException.ThrowIfNull(builder);
        ArgumentNullException.ThrowIfNull(options);
        if (options.RefreshInterval <= TimeSpan.Zero)
            throw new ArgumentOutOfRangeException(
                nameof(options),
                options.RefreshInterval,
                "RefreshInterval must be positive"
            );
        var journal = new Journal(options);
        var queries = $"akka.persistence.query.journal.{options.Identifier}";
        builder.WithJournal(journal, plugin =>
        {
            plugin.WithHealthCheck(HealthStatus.Unhealthy);
            journalBuilder?.Invoke(plugin);
        });
        builder.WithSnapshot(new Snapshots(options), plugin => plugin.WithHealthCheck(HealthStatus.Unhealthy));
        if (options.RefreshInterval is { } interval)
            builder.AddHocon($"{queries}.refresh-interval = {interval.ToHocon()}", HoconAddMode.Prepend);
        // Creating the read journal checks the settings, and calls no cluster.
        return builder
            .AddHocon($"{queries}.write-plugin = {journal.PluginId}", HoconAddMode.Prepend)
            .AddHocon(DefaultConfiguration.GetConfig(TikvReadJournal.Identifier).MoveTo(queries), HoconAddMode.Append)
            .WithActors((system, _) => system.ReadJournalFor<TikvReadJournal>(queries));
    }

    private sealed class Journal(TikvPersistenceOptions options) : JournalOptions(options.IsDefaultPlugin)
    {
        public override string Identifier { get; set; } = options.Identifier;

        protected override Config InternalDefaultConfig =>
            DefaultConfiguration.GetConfig("akka.persistence.journal.tikv");

        protected override StringBuilder Build(StringBuilder sb) =>
            base.Build(
                sb.Append(PluginClients.ToHocon(options.ConnectionString, options.KeyPrefix))
                    .Append(options.AllEvents is { } isOn ? $"all-events = {isOn.ToHocon()}\n" : "")
            );
    }

    private sealed class Snapshots(TikvPersistenceOptions options)
        : Akka.Persistence.Hosting.SnapshotOptions(options.IsDefaultPlugin)
    {
        public override string Identifier { get; set; } = options.Identifier;

        protected override Config InternalDefaultConfig =>
            DefaultConfiguration.GetConfig("akka.persistence.snapshot-store.tikv");

        protected override StringBuilder Build(StringBuilder sb) =>
            base.Build(sb.Append(PluginClients.ToHocon(options.ConnectionString, options.KeyPrefix)));
    }
}
