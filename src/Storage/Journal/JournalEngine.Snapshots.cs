using TiKvActors.Storage.Engines;

namespace TiKvActors.Storage.Journal;

internal sealed partial class JournalEngine
{
    /// <summary>
    /// Saves a snapshot; it is durable when the task completes. Replaces a snapshot with the same sequence number.
    /// </summary>
    public Task SaveSnapshotAsync(string persistenceId, long sequenceNr, byte[] record) =>
        _commits.Submit(
            (Engine: this, persistenceId, sequenceNr, record),
            static (batch, s) =>
            {
                var number = s.Engine.Register(s.persistenceId, batch);
                batch.Put(Keys.Snapshot(number, s.sequenceNr), s.record);
            },
            0,
            Keys.JournalKeyBytes + record.Length
        );

    /// <summary>
    /// Returns the newest snapshot for which <paramref name="fits"/> is true, with a sequence number within the
    /// inclusive bounds; null if none. Await <see cref="WhenDurable"/> first.
    /// </summary>
    /// <exception cref="CorruptionException"/>
    public StoredSnapshot? ReadSnapshot(
        string persistenceId,
        long minSequenceNr,
        long maxSequenceNr,
        Func<StoredSnapshot, bool> fits
    )
    {
        foreach (var snapshot in ReadSnapshots(persistenceId, minSequenceNr, maxSequenceNr))
            if (fits(snapshot))
                return snapshot;
        return null;
    }

    /// <summary>
    /// Deletes the snapshots for which <paramref name="fits"/> is true, with a sequence number within the inclusive
    /// bounds. Await <see cref="WhenDurable"/> first.
    /// </summary>
    public Task DeleteSnapshotsAsync(
        string persistenceId,
        long minSequenceNr,
        long maxSequenceNr,
        Func<StoredSnapshot, bool> fits
    )
    {
        if (!_numbers.TryGetValue(persistenceId, out var number))
            return Task.CompletedTask;
        var sequenceNrs = ReadSnapshots(persistenceId, minSequenceNr, maxSequenceNr)
            .Where(fits)
            .Select(s => s.SequenceNr)
            .ToArray();
        if (sequenceNrs.Length == 0)
            return Task.CompletedTask;
        return _commits.Submit(
            (number, sequenceNrs),
            static (batch, s) =>
            {
                foreach (var sequenceNr in s.sequenceNrs)
                    batch.Delete(Keys.Snapshot(s.number, sequenceNr));
            },
            0,
            0
        );
    }

    // Returns the newest snapshot first. A persistence id has few snapshots, so they are all read in one pass.
    private List<StoredSnapshot> ReadSnapshots(string persistenceId, long minSequenceNr, long maxSequenceNr)
    {
        using var scope = _gate.EnterScope();
        var snapshots = new List<StoredSnapshot>();
        if (!_numbers.TryGetValue(persistenceId, out var number) || maxSequenceNr < minSequenceNr || maxSequenceNr < 0)
            return snapshots;
        using var iterator = _db.NewRangeIterator(
            Keys.Snapshot(number, Math.Max(0, minSequenceNr)),
            maxSequenceNr == long.MaxValue ? Keys.Snapshot(number + 1, 0) : Keys.Snapshot(number, maxSequenceNr + 1)
        );
        for (iterator.SeekToLast(); iterator.ValidOrThrow(); iterator.Prev())
            snapshots.Add(JournalRecordCodec.DecodeSnapshot(_path, iterator.GetKeySpan(), iterator.GetValueSpan()));
        return snapshots;
    }
}
