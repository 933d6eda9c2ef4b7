using Akka.Actor;
using Akka.Configuration;
using Akka.Hosting;
using TiKvActors.ActorProtocol;
using TiKvActors.Actors.Network;
using TiKvActors.Client;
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
        ActorSystem.Create("plain", ConfigOf(Cluster.ConnectionString, keyPrefix));

    /// <summary>Starts an actor system whose plugins send actor messages.</summary>
    public ActorSystem StartRemoteSystem(string keyPrefix)
    {
        var node = ((ExtendedActorSystem)Cluster.Nodes[0].System).Provider.DefaultAddress.HostAndPort();
        Config remoting =
            """akka { actor.provider = remote, remote.dot-netty.tcp { hostname = "127.0.0.1", port = 0 } }""";
        var setup = BootstrapSetup
            .Create()
            .WithConfig(remoting.WithFallback(ConfigOf(connectionString: "", keyPrefix)))
            .And(new TikvClientSetup(Connect));
        return ActorSystem.Create("remote", setup);

        TikvClient Connect(ActorSystem system)
        {
            var client = new TikvClient(node, new TikvClientOptions().UseActorMessages(system));
            system.RegisterOnTermination(client.Dispose);
            return client;
        }
    }

    /// <summary>Starts an application with an empty journal.</summary>
    internal Task<Application> StartAsync(string hocon = "") =>
        Application.StartAsync(akka => akka.AddHocon(hocon, HoconAddMode.Prepend).WithTikvPersistence(NewJournal()));

    internal TikvPersistenceOptions NewJournal() =>
        new() { ConnectionString = Cluster.ConnectionString, KeyPrefix = $"{Guid.NewGuid()}/" };

    private static Config ConfigOf(string connectionString, string keyPrefix) =>
        ConfigurationFactory
            .ParseString(
                $$"""
                akka.loglevel = WARNING
                # The shared tests need a type that its serializer refuses.
                akka.actor.serialization-bindings { "TiKvActors.Protocol.Eraftpb.Entry, TiKvActors.Protocol" = tikvactors-client }
                akka.persistence.journal.tikv { connection-string = "{{connectionString}}", key-prefix = "{{keyPrefix}}" }
                akka.persistence.snapshot-store.tikv { connection-string = "{{connectionString}}", key-prefix = "{{keyPrefix}}" }
                """
            )
            .WithFallback(TikvPersistence.DefaultConfiguration)
            .WithFallback(TikvActorProtocol.Config);
}
