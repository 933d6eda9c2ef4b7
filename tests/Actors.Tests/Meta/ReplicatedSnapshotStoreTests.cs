using Akka.Actor;
using Akka.Persistence;
using TiKvActors.ClusterSupport.Persistence;
using TiKvActors.Protocol;
using TiKvActors.Storage;

namespace TiKvActors.Actors.Tests.Meta;

/// <summary>Tests the replicated snapshot store beyond <see cref="SnapshotStorePluginTests"/>.</summary>
public sealed class ReplicatedSnapshotStoreTests(GroupPlugins plugins)
    : SnapshotStorePluginTests,
        IClassFixture<GroupPlugins>
{
    protected override ActorSystem System => plugins.System;

    protected override string PluginId => "akka.persistence.snapshot-store.replicated";

    [Fact]
    public async Task Snapshot_larger_than_an_entry_is_stored_in_parts()
    {
        var large = Event(new string('x', 9 << 20));
        foreach (var number in new[] { 10, 20 })
            await Succeeds<SaveSnapshotSuccess>(
                new SaveSnapshot(new SnapshotMetadata(Id, number, DateTime.UtcNow), large)
            );
        await Succeeds<DeleteSnapshotsSuccess>(new DeleteSnapshots(Id, new SnapshotSelectionCriteria(10)));
        await ReopenAsync();
        var loaded = await Succeeds<LoadSnapshotResult>(
            new LoadSnapshot(Id, SnapshotSelectionCriteria.Latest, long.MaxValue)
        );
        Assert.Equal((20, large), (loaded.Snapshot.Metadata.SequenceNr, loaded.Snapshot.Snapshot));
        using (var snapshot = plugins.Node.Tikv.Engines!.Data.NewSnapshot())
        {
            var parts = MetaSnapshotTable.Parser.ParseFrom(
                snapshot.Get(ColumnFamily.Meta, MetaRegion.SnapshotTable($"{Id}/parts"))
            );
            Assert.Equal([(20 << 16) + 1, (20 << 16) + 2], parts.Entries.Select(e => e.SequenceNr));
        }

        await Succeeds<DeleteSnapshotSuccess>(new DeleteSnapshot(new SnapshotMetadata(Id, 20, DateTime.MinValue)));
        Assert.Empty(await Numbers());
    }

    protected override Task ReopenAsync() => plugins.ReopenAsync();

    protected override (int SerializerId, string Manifest) StoredWith()
    {
        using var snapshot = plugins.Node.Tikv.Engines!.Data.NewSnapshot();
        var stored = MetaSnapshot.Parser.ParseFrom(snapshot.Get(ColumnFamily.Meta, MetaRegion.Snapshot(Id, 10)));
        return (stored.SerializerId, stored.SerializerManifest);
    }
}
