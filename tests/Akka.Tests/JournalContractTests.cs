using Akka.Actor;
using TiKvActors.ClusterSupport.Persistence;
using TiKvActors.Persistence.Plugins;
using TiKvActors.Persistence.Rows;

namespace TiKvActors.Akka.Tests;

[Collection(nameof(SharedCluster))]
public sealed class JournalContractTests(SharedCluster shared) : JournalPluginTests
{
    private ActorSystem? _system;

    protected override ActorSystem System => _system ??= shared.StartSystem(Id);

    protected override string PluginId => "akka.persistence.journal.tikv";

    public override async ValueTask DisposeAsync() => await ReopenAsync();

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
