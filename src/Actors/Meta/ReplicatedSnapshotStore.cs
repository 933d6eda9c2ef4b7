using Akka.Actor;
using Akka.Configuration;
using Akka.Persistence;
using Akka.Persistence.Snapshot;
using Google.Protobuf;
using TiKvActors.Actors.Journal;
using TiKvActors.Actors.Workarounds;
using TiKvActors.Cluster.Meta;
using TiKvActors.Protocol;
using Command = TiKvActors.Protocol.MetaCommand.Types;
using Query = TiKvActors.Protocol.MetaQuery.Types;

namespace TiKvActors.Actors.Meta;

/// <summary>
/// The Akka.Persistence plugin <c>akka.persistence.snapshot-store.replicated</c>, for use with
/// <see cref="ReplicatedJournal"/>. It keeps one snapshot per sequence number; a later one with the same number
/// replaces it. A large snapshot is divided into parts, because an entry of the group's log has a maximum size. All
/// parts but the first one are snapshots of another persistence id. They are saved before the first part, and deleted
/// after it.
/// </summary>
internal sealed class ReplicatedSnapshotStore(Config config) : SnapshotStore
{
    /// <summary>
    /// The sequence number of a part is that of the snapshot times this, plus the number of the part.
    /// </summary>
    private const long MaxParts = 1 << 16;

    private readonly int _partBytes = (int)(
        config.GetByteSize("part-size")
        ?? throw new ArgumentException(
            "akka.persistence.snapshot-store.replicated.part-size must be a size, such as 4 MiB"
        )
    );
    private readonly ActorSystem _system = Context.System;
    private readonly MetaClient _group = MetaClient.Get(Context.System);
    private readonly PayloadCodec _codec = new((ExtendedActorSystem)Context.System);

    protected override async Task<SelectedSnapshot?> LoadAsync(
        string persistenceId,
        SnapshotSelectionCriteria criteria,
        CancellationToken cancellationToken
    )
    {
        var id = ShardCoordinatorIds.Stored(_system, persistenceId);
        if (await LoadAsync(id, BoundsOf(criteria)).ConfigureAwait(false) is not { } stored)
            return null;
        var payload = stored.MoreParts == 0 ? stored.Payload.Memory : await JoinAsync(id, stored).ConfigureAwait(false);
        var metadata = new SnapshotMetadata(
            persistenceId,
            stored.SequenceNr,
            new DateTime(stored.Timestamp, DateTimeKind.Utc)
        );
        return new SelectedSnapshot(metadata, _codec.Decode(payload, stored.SerializerId, stored.SerializerManifest));
    }

    private async Task<MetaSnapshot?> LoadAsync(string persistenceId, SnapshotBounds bounds)
    {
        var load = new Query.LoadSnapshot { PersistenceId = persistenceId, Bounds = bounds };
        return (
            await _group.QueryAsync(persistenceId, new MetaQuery { LoadSnapshot = load }).ConfigureAwait(false)
        ).Snapshot;
    }

    private async Task<ReadOnlyMemory<byte>> JoinAsync(string persistenceId, MetaSnapshot first)
    {
        var payload = new MemoryStream();
        payload.Write(first.Payload.Span);
        for (var i = 1; i <= first.MoreParts; i++)
        {
            var number = first.SequenceNr * MaxParts + i;
            var bounds = new SnapshotBounds
            {
                MinSequenceNr = number,
                MaxSequenceNr = number,
                MinTimestamp = first.Timestamp,
                MaxTimestamp = first.Timestamp,
            };
            var part = await LoadAsync(PartsOf(persistenceId), bounds).ConfigureAwait(false)
                ?? throw new MetaGroupException(
                    $"part {i} of {first.MoreParts} of snapshot {first.SequenceNr} of {persistenceId} is missing: "
                        + "another incarnation has probably saved a newer snapshot, and deleted this one"
                );
            payload.Write(part.Payload.Span);
        }

        return payload.GetBuffer().AsMemory(0, (int)payload.Length);
    }

    private static string PartsOf(string persistenceId) => $"{persistenceId}/parts";

    protected override async Task SaveAsync(
        SnapshotMetadata metadata,
        object snapshot,
        CancellationToken cancellationToken
    )
    {
        var id = ShardCoordinatorIds.Stored(_system, metadata.PersistenceId);
        var (serializerId, manifest, payload) = _codec.Encode(snapshot);
        var more = Math.Max(0, (payload.Length - 1) / _partBytes);
        for (var i = 1; i <= more; i++)
            await SaveAsync(PartsOf(id), PartOf(i, metadata.SequenceNr * MaxParts + i)).ConfigureAwait(false);
        var first = PartOf(0, metadata.SequenceNr);
        first.SerializerId = serializerId;
        first.SerializerManifest = manifest;
        first.MoreParts = more;
        await SaveAsync(id, first).ConfigureAwait(false);

        MetaSnapshot PartOf(int number, long sequenceNr)
        {
            var start = number * _partBytes;
            return new MetaSnapshot
            {
                SequenceNr = sequenceNr,
                Timestamp = metadata.Timestamp.Ticks,
                Payload = UnsafeByteOperations.UnsafeWrap(
                    payload.AsMemory(start, Math.Min(_partBytes, payload.Length - start))
                ),
            };
        }
    }

    private Task SaveAsync(string persistenceId, MetaSnapshot snapshot)
    {
        var save = new Command.SaveSnapshot { PersistenceId = persistenceId, Snapshot = snapshot };
        return _group.ExecuteAsync(persistenceId, new MetaCommand { SaveSnapshot = save });
    }

    protected override Task DeleteAsync(SnapshotMetadata metadata, CancellationToken cancellationToken)
    {
        // A caller that doesn't know the snapshot's timestamp passes DateTime.MinValue or DateTime.MaxValue.
        var isAnyTime = metadata.Timestamp == DateTime.MinValue || metadata.Timestamp == DateTime.MaxValue;
        return Delete(
            metadata.PersistenceId,
            new SnapshotBounds
            {
                MinSequenceNr = metadata.SequenceNr,
                MaxSequenceNr = metadata.SequenceNr,
                MinTimestamp = isAnyTime ? DateTime.MinValue.Ticks : metadata.Timestamp.Ticks,
                MaxTimestamp = isAnyTime ? DateTime.MaxValue.Ticks : metadata.Timestamp.Ticks,
            }
        );
    }

    protected override Task DeleteAsync(
        string persistenceId,
        SnapshotSelectionCriteria criteria,
        CancellationToken cancellationToken
    ) => Delete(persistenceId, BoundsOf(criteria));

    private async Task Delete(string persistenceId, SnapshotBounds bounds)
    {
        var id = ShardCoordinatorIds.Stored(_system, persistenceId);
        await DeleteEntriesAsync(id, bounds).ConfigureAwait(false);
        var parts = bounds.Clone();
        parts.MinSequenceNr = Math.Min(bounds.MinSequenceNr, long.MaxValue / MaxParts) * MaxParts;
        parts.MaxSequenceNr =
            bounds.MaxSequenceNr >= long.MaxValue / MaxParts
                ? long.MaxValue
                : (bounds.MaxSequenceNr + 1) * MaxParts - 1;
        await DeleteEntriesAsync(PartsOf(id), parts).ConfigureAwait(false);
    }

    private Task DeleteEntriesAsync(string persistenceId, SnapshotBounds bounds)
    {
        var delete = new Command.DeleteSnapshots { PersistenceId = persistenceId, Bounds = bounds };
        return _group.ExecuteAsync(persistenceId, new MetaCommand { DeleteSnapshots = delete });
    }

    private static SnapshotBounds BoundsOf(SnapshotSelectionCriteria criteria) =>
        new()
        {
            MinSequenceNr = criteria.MinSequenceNr,
            MaxSequenceNr = criteria.MaxSequenceNr,
            MinTimestamp = (criteria.MinTimestamp ?? DateTime.MinValue).Ticks,
            MaxTimestamp = criteria.MaxTimeStamp.Ticks,
        };
}
