using Akka.Actor;
using Akka.Configuration;
using Akka.Hosting;
using TiKvActors.ActorProtocol;
using TiKvActors.Hosting;
using TiKvActors.Persistence;

namespace TiKvActors.Akka.Tests;

/// <summary>The node that all tests of this project share. They run one at a time.</summary>
[CollectionDefinition(nameof(SharedCluster))]
public sealed class SharedCluster : IAsyncLifetime, ICollectionFixture<SharedCluster>
{
    public TikvTestCluster Cluster { get; private set; } = null!;

    public async ValueTask InitializeAsync() => Cluster = await TikvTestCluster.StartAsync();

    public ValueTask DisposeAsync() => Cluster.DisposeAsync();

    /// <summary>Starts an actor system that has the plugins by HOCON alone.</summary>
    public ActorSystem StartSystem(string keyPrefix) =>
        ActorSystem.Create(
            "plain",
            ConfigurationFactory
                .ParseString(
                    $$"""
                    akka.loglevel = WARNING
                    # The shared tests need a type that its serializer refuses.
                    akka.actor.serialization-bindings { "TiKvActors.Protocol.Eraftpb.Entry, TiKvActors.Protocol" = tikvactors-client }
                    akka.persistence.journal.tikv { connection-string = "{{Cluster.ConnectionString}}", key-prefix = "{{keyPrefix}}" }
                    akka.persistence.snapshot-store.tikv { connection-string = "{{Cluster.ConnectionString}}", key-prefix = "{{keyPrefix}}" }
                    """
                )
                .WithFallback(TikvPersistence.DefaultConfiguration)
                .WithFallback(TikvActorProtocol.Config)
        );

    /// <summary>Starts an application with an empty journal.</summary>
    internal Task<Application> StartAsync(string hocon = "") =>
        Application.StartAsync(akka => akka.AddHocon(hocon, HoconAddMode.Prepend).WithTikvPersistence(NewJournal()));

    internal TikvPersistenceOptions NewJournal() =>
        new() { ConnectionString = Cluster.ConnectionString, KeyPrefix = $"{Guid.NewGuid()}/" };
}
