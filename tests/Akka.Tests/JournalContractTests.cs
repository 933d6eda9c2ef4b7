using Akka.Actor;
using TiKvActors.ClusterSupport.Persistence;
using TiKvActors.Persistence.Plugins;
using TiKvActors.Persistence.Rows;

namespace TiKvActors.Akka.Tests;

[Collection(nameof(SharedCluster))]
public sealed class GrpcJournalContractTests(SharedCluster shared) : JournalContractTests(shared.StartSystem);

[Trait("Tier", "Full")]
[Collection(nameof(SharedCluster))]
public sealed class ActorJournalContractTests(SharedCluster shared) : JournalContractTests(shared.StartRemoteSystem);

/// <param name="start">Starts a system whose journal has a key prefix.</param>
public abstract class JournalContractTests(Func<string, ActorSystem> start) : JournalPluginTests
{
    private ActorSystem? _system;

    protected override ActorSystem System => _system ??= start(Id);

    protected override string PluginId => "akka.persistence.journal.tikv";

    public override async ValueTask DisposeAsync()
    {
        await ReopenAsync();
        GC.SuppressFinalize(this);
    }

    protected override Task ReopenAsync() => Interlocked.Exchange(ref _system, null)?.Terminate() ?? Task.CompletedTask;

    protected override (int SerializerId, string Manifest) StoredWith()
    {
        var rows = PluginTables
            .Of(System, PluginId)
            .Events.ReadAsync([new Pointer { PersistenceId = Id, SequenceNr = 1 }], default)
            .Result;
        return (rows[0]!.Payload.SerializerId, rows[0]!.Payload.Manifest);
    }
}
