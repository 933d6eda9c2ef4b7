using Akka.Actor;
using Akka.Cluster.Sharding;
using Akka.Configuration;
using Akka.Persistence;
using TiKvActors.Persistence;
using AkkaCluster = Akka.Cluster.Cluster;
using AkkaPersistence = Akka.Persistence.Persistence;

namespace TiKvActors.Repository.Tests.Examples;

/// <summary>
/// Hands the shard of a snapshot-only entity over to another actor system while the entity's last save is running.
/// PackageTests copies this file into an application.
/// </summary>
internal static class HandOverProgram
{
    public const string Expected = "recovered first, missed late, SaveSnapshotSuccess, stored next";

    private const string Id = "note";

    private static readonly TimeSpan _timeout = TimeSpan.FromSeconds(60);

    public static async Task<string> RunAsync(string endpoint)
    {
        var config = ConfigOf(endpoint);
        using var source = ActorSystem.Create("notes", config);
        using var target = ActorSystem.Create("notes", config);
        using var gate = new ManualResetEventSlim();
        var oldRegion = await JoinAsync(source, seed: source);
        await oldRegion.Ask<SaveSnapshotSuccess>(new Note { Text = "first" }, _timeout);
        var newRegion = await JoinAsync(target, seed: source);

        oldRegion.Tell(new Note { Text = "late", Gate = gate });
        await oldRegion.Ask<string>("get", _timeout);
        await oldRegion.GracefulStop(_timeout, GracefulShutdown.Instance);
        var recovered = await newRegion.Ask<string>("get", _timeout);
        gate.Set();
        // A load waits for the earlier saves of its actor system.
        var missed = await LoadAsync(source);

        var response = await newRegion.Ask(new Note { Text = "next" }, _timeout);
        return $"recovered {recovered}, missed {missed}, {response.GetType().Name}, stored {await LoadAsync(source)}";
    }

    private static Config ConfigOf(string endpoint) =>
        ConfigurationFactory
            .ParseString(
                $$"""
                akka {
                  loglevel = OFF
                  stdout-loglevel = OFF
                  actor.provider = cluster
                  remote.dot-netty.tcp { hostname = 127.0.0.1, port = 0 }
                  cluster.sharding.state-store-mode = ddata
                  coordinated-shutdown.run-by-actor-system-terminate = off
                  persistence {
                    journal.plugin = akka.persistence.journal.tikv
                    journal.tikv.connection-string = "{{endpoint}}"
                    snapshot-store.plugin = akka.persistence.snapshot-store.tikv
                    snapshot-store.tikv.connection-string = "{{endpoint}}"
                  }
                }
                """
            )
            .WithFallback(TikvPersistence.DefaultConfiguration)
            .WithFallback(ClusterSharding.DefaultConfig());

    /// <returns>The system's shard region.</returns>
    private static async Task<IActorRef> JoinAsync(ActorSystem system, ActorSystem seed)
    {
        using var limit = new CancellationTokenSource(_timeout);
        await AkkaCluster.Get(system).JoinAsync(AkkaCluster.Get(seed).SelfAddress, limit.Token);
        var sharding = ClusterSharding.Get(system);
        var extractor = HashCodeMessageExtractor.Create(1, _ => Id);
        return await sharding.StartAsync("notes", Props.Create<NoteActor>(), sharding.Settings, extractor);
    }

    private static async Task<string> LoadAsync(ActorSystem system)
    {
        var store = AkkaPersistence.Instance.Apply(system).SnapshotStoreFor("");
        var request = new LoadSnapshot(Id, SnapshotSelectionCriteria.Latest, long.MaxValue);
        var result = await store.Ask<LoadSnapshotResult>(request, _timeout);
        return ((Note)result.Snapshot.Snapshot).Text;
    }

    private sealed class Note
    {
        public string Text { get; init; } = "";

        /// <summary>The serializer reads this property, so a save waits for the gate.</summary>
        public bool HasPassedGate => Gate?.Wait(_timeout) ?? true;

        internal ManualResetEventSlim? Gate { get; init; }
    }

    private sealed class NoteActor : ReceivePersistentActor
    {
        private string _recovered = "nothing";
        private IActorRef _writer = ActorRefs.Nobody;

        public NoteActor()
        {
            Recover<SnapshotOffer>(offer => _recovered = ((Note)offer.Snapshot).Text);
            Command<string>(_ => Sender.Tell(_recovered));
            Command<Note>(note =>
            {
                _writer = Sender;
                SaveSnapshot(note);
            });
            Command<ISnapshotResponse>(response => _writer.Tell(response));
        }

        public override string PersistenceId => Id;
    }
}
