using Akka.Actor;
using TiKvActors.ClusterSupport.Persistence;
using TiKvActors.Persistence.Plugins;
using TiKvActors.Persistence.Rows;

namespace TiKvActors.Akka.Tests;

[Collection(nameof(SharedCluster))]
public sealed class SnapshotStoreContractTests(SharedCluster shared) : SnapshotStorePluginTests
{
    private ActorSystem? _system;

    protected override ActorSystem System => _system ??= shared.StartSystem(Id);

    protected override string PluginId => "akka.persistence.snapshot-store.tikv";

    public override async ValueTask DisposeAsync() => await ReopenAsync();

    protected override Task ReopenAsync() => Interlocked.Exchange(ref _system, null)?.Terminate() ?? Task.CompletedTask;

    protected override (int SerializerId, string Manifest) StoredWith()
    {
        var stored = PluginTables
            .Of(System, PluginId)
            .Snapshots.LoadAsync(Id, new SnapshotCriteria(0, long.MaxValue), null, default)
            .Result!;
        return (stored.Payload.SerializerId, stored.Payload.Manifest);
    }
}
