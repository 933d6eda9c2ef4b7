using RocksDbSharp;
using TiKvActors.Storage.Engines;

namespace TiKvActors.Storage.Journal;

internal sealed partial class JournalEngine
{
    /// <summary>
    /// Returns durable events of a persistence id in ascending order. Both bounds are inclusive. Stops early at
    /// <paramref name="maxBytes"/> of payload, but returns at least one event if there is one. Does not wait for
    /// pending writes. Peers read old Raft entries with it.
    /// </summary>
    /// <exception cref="CorruptionException"/>
    public IReadOnlyList<StoredEvent> ReadEvents(
        string persistenceId,
        long from,
        long to,
        long maxBytes,
        int maxEvents = int.MaxValue
    )
    {
        using var scope = _gate.EnterScope();
        var events = new List<StoredEvent>();
        if (to < from || !_numbers.TryGetValue(persistenceId, out var number))
            return events;
        // Start after the deleted events, so that the iterator doesn't have to skip their tombstones.
        var first = Math.Max(from, HeadOf(number).DeletedTo + 1);
        if (to < first)
            return events;
        using var iterator = _db.NewRangeIterator(
            Keys.Event(number, first),
            to == long.MaxValue ? Keys.Event(number + 1, 0) : Keys.Event(number, to + 1)
        );
        long bytes = 0;
        for (
            iterator.SeekToFirst();
            iterator.ValidOrThrow() && bytes < maxBytes && events.Count < maxEvents;
            iterator.Next()
        )
        {
            var stored = JournalRecordCodec.DecodeEvent(_path, iterator.GetKeySpan(), iterator.GetValueSpan());
            bytes += stored.Payload.Length;
            events.Add(stored);
        }
        return events;
    }

    /// <summary>
    /// Removes a persistence id with all its events and snapshots. Only for a destroyed peer whose Tombstone is
    /// durable, because the id must never be used again. Durable when the task completes.
    /// </summary>
    public Task PurgeAsync(string persistenceId)
    {
        if (!_numbers.TryGetValue(persistenceId, out var number))
            return WhenDurable();
        return _commits.Submit(
            (Engine: this, persistenceId, number),
            static (batch, s) =>
            {
                if (!s.Engine.StillHasNumber(s.persistenceId, s.number))
                    return;
                batch.DeleteRange(Keys.Event(s.number, 0), Keys.Event(s.number + 1, 0));
                batch.DeleteRange(Keys.Snapshot(s.number, 0), Keys.Snapshot(s.number + 1, 0));
                batch.Delete(Keys.Head(s.number));
                batch.Delete(Keys.PersistenceId(s.persistenceId));
                s.Engine._numbers.TryRemove(s.persistenceId, out _);
                s.Engine._heads.TryRemove(s.number, out _);
                s.Engine._purged.Enqueue(s.number);
            },
            0,
            0
        );
    }

    /// <summary>
    /// Appends events in order, all with the same sync; they are durable when the task completes. The caller encodes
    /// the records, so that this method can't fail half-way.
    /// </summary>
    /// <param name="ended">See <see cref="GroupCommit.Submit"/>.</param>
    public Task AppendAsync(
        List<(string PersistenceId, long SequenceNr, byte[] Record)> events,
        Action<Exception?>? ended = null
    )
    {
        long bytes = 0;
        foreach (var e in events)
            bytes += Keys.JournalKeyBytes + e.Record.Length;
        return _commits.Submit(
            (Engine: this, events),
            static (batch, s) =>
            {
                foreach (var (persistenceId, sequenceNr, record) in s.events)
                    batch.Put(Keys.Event(s.Engine.Register(persistenceId, batch), sequenceNr), record);
            },
            events.Count,
            bytes,
            ended
        );
    }

    /// <summary>
    /// Returns the highest sequence number ever stored for the id, or 0 for an unknown id. Sees only durable events:
    /// await <see cref="WhenDurable"/> first.
    /// </summary>
    public long ReadHighestSequenceNr(string persistenceId)
    {
        using var scope = _gate.EnterScope();
        if (!_numbers.TryGetValue(persistenceId, out var number))
            return 0;
        var head = HeadOf(number);
        using var iterator = _db.NewRangeIterator(Keys.Event(number, head.DeletedTo + 1), Keys.Event(number + 1, 0));
        iterator.SeekToLast();
        var last = iterator.ValidOrThrow() ? Keys.SequenceNrOf(iterator.GetKeySpan()) : 0;
        return Math.Max(head.Highest, last);
    }

    /// <summary>
    /// Deletes all events up to and including <paramref name="toSequenceNr"/>, but remembers the highest sequence
    /// number. Await <see cref="WhenDurable"/> first.
    /// </summary>
    public Task DeleteEventsToAsync(string persistenceId, long toSequenceNr)
    {
        if (!_numbers.TryGetValue(persistenceId, out var number))
            return Task.CompletedTask;
        var highest = ReadHighestSequenceNr(persistenceId);
        var head = new JournalSequenceBounds(highest, Math.Min(toSequenceNr, highest));
        using (_gate.EnterScope())
        {
            if (head.DeletedTo <= HeadOf(number).DeletedTo)
                return Task.CompletedTask;
        }

        _failPoints.Hit(FailPoints.JournalDeletion);
        return _commits.Submit(
            (Engine: this, persistenceId, number, head),
            static (batch, s) =>
            {
                // Don't write the head of a purged number: it would hide the first events of the next id that gets the
                // same number.
                if (!s.Engine.StillHasNumber(s.persistenceId, s.number))
                    return;
                var merged = s.Engine._heads.AddOrUpdate(s.number, s.head, (_, known) => known.Merge(s.head));
                batch.DeleteRange(Keys.Event(s.number, 0), Keys.Event(s.number, merged.DeletedTo + 1));
                batch.Put(Keys.Head(s.number), JournalRecordCodec.Encode(merged));
            },
            0,
            0
        );
    }

    /// <summary>
    /// Returns the number of a persistence id, and registers the id if it is new. Call it only under the lock of the
    /// group commit.
    /// </summary>
    private ulong Register(string persistenceId, WriteBatch batch)
    {
        if (_numbers.TryGetValue(persistenceId, out var number))
            return number;
        number = ++_lastNumber;
        _heads[number] = default;
        batch.Put(Keys.PersistenceId(persistenceId), JournalRecordCodec.EncodeNumber(number));
        return _numbers[persistenceId] = number;
    }

    /// <summary>
    /// Returns false if the id was purged after the caller looked up its number. Call it only under the lock of the
    /// group commit.
    /// </summary>
    private bool StillHasNumber(string persistenceId, ulong number) =>
        _numbers.TryGetValue(persistenceId, out var now) && now == number;

    /// <summary>
    /// Returns the head of a persistence id's events. May read the database, so call it only inside the gate.
    /// </summary>
    private JournalSequenceBounds HeadOf(ulong number) =>
        _heads.GetOrAdd(
            number,
            static (n, engine) =>
            {
                var key = Keys.Head(n);
                return engine._db.Get(key) is { } record
                    ? JournalRecordCodec.DecodeHead(engine._path, key, record)
                    : default;
            },
            this
        );
}
