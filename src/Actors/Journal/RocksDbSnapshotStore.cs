using Akka.Actor;
using Akka.Configuration;
using Akka.Persistence;
using Akka.Persistence.Snapshot;
using TiKvActors.Storage.Journal;

namespace TiKvActors.Actors.Journal;

/// <summary>
/// The snapshot store plugin <c>akka.persistence.snapshot-store.rocksdb</c>. It uses the same engine and group commit
/// as the journal, so a saved snapshot is durable. A new snapshot replaces an older one with the same sequence number.
/// </summary>
internal sealed class RocksDbSnapshotStore(Config config) : SnapshotStore
{
    private readonly StorageExtension _storage = StorageExtension.Get(Context.System);
    private readonly PayloadCodec _codec = new((ExtendedActorSystem)Context.System);
    private readonly ReplayDispatcher _reads = new(Context.System, config.GetString("replay-dispatcher"));

    protected override async Task<SelectedSnapshot?> LoadAsync(
        string persistenceId,
        SnapshotSelectionCriteria criteria,
        CancellationToken cancellationToken
    )
    {
        var journal = _storage.Engines.Journal;
        await journal.WhenDurable();
        return await _reads.Run(() =>
        {
            if (
                journal.ReadSnapshot(persistenceId, criteria.MinSequenceNr, criteria.MaxSequenceNr, s =>
                    IsWithin(s, criteria)
                )
                is not { } stored
            )
                return null;
            var metadata = new SnapshotMetadata(
                persistenceId,
                stored.SequenceNr,
                new DateTime(stored.Timestamp, DateTimeKind.Utc)
            );
            return new SelectedSnapshot(
                metadata,
                _codec.Decode(stored.Payload, stored.SerializerId, stored.SerializerManifest)
            );
        });
    }

    protected override Task SaveAsync(SnapshotMetadata metadata, object snapshot, CancellationToken cancellationToken)
    {
        var (serializerId, manifest, payload) = _codec.Encode(snapshot);
        var stored = new StoredSnapshot(metadata.SequenceNr, serializerId, manifest, metadata.Timestamp.Ticks, payload);
        return _storage.Engines.Journal.SaveSnapshotAsync(
            metadata.PersistenceId,
            metadata.SequenceNr,
            JournalRecordCodec.Encode(stored)
        );
    }

    protected override Task DeleteAsync(SnapshotMetadata metadata, CancellationToken cancellationToken)
    {
        // A caller that doesn't know the timestamp passes DateTime.MinValue or DateTime.MaxValue.
        var anyTime = metadata.Timestamp == DateTime.MinValue || metadata.Timestamp == DateTime.MaxValue;
        return Delete(metadata.PersistenceId, metadata.SequenceNr, metadata.SequenceNr, s =>
            anyTime || s.Timestamp == metadata.Timestamp.Ticks
        );
    }

    protected override Task DeleteAsync(
        string persistenceId,
        SnapshotSelectionCriteria criteria,
        CancellationToken cancellationToken
    ) => Delete(persistenceId, criteria.MinSequenceNr, criteria.MaxSequenceNr, s => IsWithin(s, criteria));

    private static bool IsWithin(StoredSnapshot snapshot, SnapshotSelectionCriteria criteria) =>
        snapshot.Timestamp <= criteria.MaxTimeStamp.Ticks
        && snapshot.Timestamp >= (criteria.MinTimestamp ?? DateTime.MinValue).Ticks;

    private async Task Delete(
        string persistenceId,
        long minSequenceNr,
        long maxSequenceNr,
        Func<StoredSnapshot, bool> fits
    )
    {
        var journal = _storage.Engines.Journal;
        await journal.WhenDurable();
        var deleted = await _reads.Run(() =>
            journal.DeleteSnapshotsAsync(persistenceId, minSequenceNr, maxSequenceNr, fits)
        );
        await deleted;
    }
}
