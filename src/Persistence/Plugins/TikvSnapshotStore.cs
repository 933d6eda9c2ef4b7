using Akka.Configuration;
using Akka.Persistence;
using Akka.Persistence.Snapshot;
using TiKvActors.Persistence.Rows;

namespace TiKvActors.Persistence.Plugins;

/// <summary>The snapshot store plugin.</summary>
internal sealed class TikvSnapshotStore(Config config) : SnapshotStore
{
    private readonly Lazy<PluginStore> _store = PluginStore.Defer(Context.System, config);
    private readonly EntityQueues _queues = new();

    private PluginStore Store => _store.Value;

    public override async Task<PersistenceHealthCheckResult> CheckHealthAsync(CancellationToken cancellationToken = default) =>
        await Store.CheckHealthAsync(cancellationToken).ConfigureAwait(false);

    protected override async Task<SelectedSnapshot?> LoadAsync(
        string persistenceId, SnapshotSelectionCriteria criteria, CancellationToken cancellationToken)
    {
        var found = await _queues.RunAsync(persistenceId, () => Store.RetryAsync(
            () => Store.Snapshots.LoadAsync(persistenceId, RangeOf(criteria), cancellationToken), cancellationToken)).ConfigureAwait(false);
        if (found is null)
            return null;
        var metadata = new SnapshotMetadata(persistenceId, found.SequenceNr, new DateTime(found.Timestamp, DateTimeKind.Utc));
        return new SelectedSnapshot(metadata, Store.Codec.Deserialize(found.Payload));
    }

    protected override async Task SaveAsync(SnapshotMetadata metadata, object snapshot, CancellationToken cancellationToken)
    {
        var id = metadata.PersistenceId;
        var stored = new StoredSnapshot(metadata.SequenceNr, TicksOf(metadata.Timestamp), Store.Codec.Serialize(snapshot));
        await _queues.RunAsync(id, () => Store.Snapshots.SaveAsync(id, stored, cancellationToken)).ConfigureAwait(false);
    }

    /// <remarks>Akka also calls this after a failed save. A timestamp must match, so that the earlier snapshot survives that.</remarks>
    protected override Task DeleteAsync(SnapshotMetadata metadata, CancellationToken cancellationToken)
    {
        var (number, time) = (metadata.SequenceNr, metadata.Timestamp);
        var criteria = time == DateTime.MinValue || time == DateTime.MaxValue
            ? new SnapshotSelectionCriteria(number, DateTime.MaxValue, number)
            : new SnapshotSelectionCriteria(number, time, number, time);
        return DeleteAsync(metadata.PersistenceId, criteria, cancellationToken);
    }

    protected override Task DeleteAsync(string persistenceId, SnapshotSelectionCriteria criteria, CancellationToken cancellationToken) =>
        _queues.RunAsync(persistenceId, () => Store.Snapshots.DeleteAsync(persistenceId, RangeOf(criteria), cancellationToken));

    private static SnapshotRange RangeOf(SnapshotSelectionCriteria criteria) =>
        new(criteria.MinSequenceNr, criteria.MaxSequenceNr, TicksOf(criteria.MinTimestamp ?? default), TicksOf(criteria.MaxTimeStamp));

    private static long TicksOf(DateTime time) => (time.Kind == DateTimeKind.Local ? time.ToUniversalTime() : time).Ticks;
}
