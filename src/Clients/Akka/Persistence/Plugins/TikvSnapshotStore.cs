using Akka.Configuration;
using Akka.Persistence;
using Akka.Persistence.Snapshot;
using TiKvActors.Persistence.Rows;

namespace TiKvActors.Persistence.Plugins;

internal sealed class TikvSnapshotStore(Config config) : SnapshotStore
{
    private readonly Lazy<PluginTables> _store = PluginTables.Defer(Context.System, config);
    private readonly CallQueues<string> _queues = new();
    private SnapshotMetadata? _failedSave;

    private PluginTables Store => _store.Value;

    public override async Task<PersistenceHealthCheckResult> CheckHealthAsync(
        CancellationToken cancellationToken = default
    ) => await Store.CheckHealthAsync(cancellationToken).ConfigureAwait(false);

    /// <summary>
    /// Passes the fence of the snapshots for an incarnation that has reached a sequence number. Thread-safe.
    /// </summary>
    /// <inheritdoc cref="SnapshotTable.ClaimAsync"/>
    public Task ClaimAsync(string id, SnapshotFence fence, long sequenceNr, CancellationToken cancellationToken) =>
        _queues.RunAsync(id, () =>
        {
            fence.NoteSequenceNr(sequenceNr);
            return Store.Snapshots.ClaimAsync(id, fence, cancellationToken);
        });

    /// <inheritdoc cref="SnapshotTable.HasMissedAsync"/>
    public Task<bool> HasMissedAsync(string id, SnapshotFence fence, long fromSequenceNr) =>
        _queues.RunAsync(id, () =>
            Store.RetryAsync(() => Store.Snapshots.HasMissedAsync(id, fence, fromSequenceNr), CancellationToken.None)
        );

    protected override async Task<SelectedSnapshot?> LoadAsync(
        string persistenceId,
        SnapshotSelectionCriteria criteria,
        CancellationToken cancellationToken
    )
    {
        var fence = SenderFor(persistenceId)?.Snapshots;
        var found = await _queues
            .RunAsync(persistenceId, () =>
                Store.RetryAsync(
                    () => Store.Snapshots.LoadAsync(persistenceId, RangeOf(criteria), fence, cancellationToken),
                    cancellationToken
                )
            )
            .ConfigureAwait(false);
        if (found is null)
            return null;
        var metadata = new SnapshotMetadata(
            persistenceId,
            found.SequenceNr,
            new DateTime(found.Timestamp, DateTimeKind.Utc)
        );
        return new SelectedSnapshot(metadata, Store.Codec.Deserialize(found.Payload));
    }

    protected override async Task SaveAsync(
        SnapshotMetadata metadata,
        object snapshot,
        CancellationToken cancellationToken
    )
    {
        var id = metadata.PersistenceId;
        var stored = new LoadedSnapshot(
            metadata.SequenceNr,
            TicksOf(metadata.Timestamp),
            Store.Codec.Serialize(snapshot)
        );
        await ChangeAsync(
                id,
                stored.SequenceNr,
                fence => Store.Snapshots.SaveAsync(id, stored, fence, cancellationToken),
                cancellationToken
            )
            .ConfigureAwait(false);
    }

    protected override bool ReceivePluginInternal(object message)
    {
        _failedSave = (message as SaveSnapshotFailure)?.Metadata;
        return false;
    }

    protected override Task DeleteAsync(SnapshotMetadata metadata, CancellationToken cancellationToken)
    {
        // Akka cleans up after a failed save. But saves are atomic, and one whose response was lost may have replaced
        // the only snapshot.
        if (ReferenceEquals(metadata, _failedSave))
            return Task.CompletedTask;
        var number = metadata.SequenceNr;
        var time = metadata.Timestamp;
        var criteria =
            time == DateTime.MinValue || time == DateTime.MaxValue
                ? new SnapshotSelectionCriteria(number, DateTime.MaxValue, number)
                : new SnapshotSelectionCriteria(number, time, number, time);
        return DeleteAsync(metadata.PersistenceId, criteria, cancellationToken);
    }

    protected override Task DeleteAsync(
        string persistenceId,
        SnapshotSelectionCriteria criteria,
        CancellationToken cancellationToken
    ) =>
        ChangeAsync(
            persistenceId,
            sequenceNr: 0,
            fence => Store.Snapshots.DeleteAsync(persistenceId, RangeOf(criteria), fence, cancellationToken),
            cancellationToken
        );

    /// <summary>
    /// Changes snapshots, unless the sender has missed an event. The change itself checks for missed snapshots.
    /// </summary>
    /// <param name="sequenceNr">A sequence number that the sender has reached.</param>
    private Task ChangeAsync(
        string id,
        long sequenceNr,
        Func<SnapshotFence?, Task> change,
        CancellationToken cancellationToken
    )
    {
        var sender = SenderFor(id);
        return _queues.RunAsync(id, async () =>
        {
            if (sender?.Journal is { } journal)
                sequenceNr = await journal.CheckFenceAsync(id, sender, cancellationToken).ConfigureAwait(false);
            sender?.Snapshots.NoteSequenceNr(sequenceNr);
            await change(sender?.Snapshots).ConfigureAwait(false);
        });
    }

    private ObservedEntityState? SenderFor(string id)
    {
        var sender = ObservedEntityState.Of(Sender, id);
        sender?.SnapshotStore = this;
        return sender;
    }

    private static SnapshotCriteria RangeOf(SnapshotSelectionCriteria criteria) =>
        new(
            criteria.MinSequenceNr,
            criteria.MaxSequenceNr,
            TicksOf(criteria.MinTimestamp ?? default),
            TicksOf(criteria.MaxTimeStamp)
        );

    private static long TicksOf(DateTime time) =>
        (time.Kind == DateTimeKind.Local ? time.ToUniversalTime() : time).Ticks;
}
