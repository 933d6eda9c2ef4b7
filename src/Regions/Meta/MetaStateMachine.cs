using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Raft;
using TiKvActors.Storage;
using Command = TiKvActors.Protocol.MetaCommand.Types;
using Result = TiKvActors.Protocol.MetaResult.Types;

namespace TiKvActors.Regions.Meta;

/// <summary>
/// Executes the committed commands of the meta group, which stores journals, snapshots and a few named records. Does no
/// I/O. Deterministic: the result depends only on the command and the rows, so all members compute the same one.
/// <para>
/// Fencing: events are accepted only if the first one's number is the highest stored number plus one. If the same
/// writer sends the same events again, because it doesn't know whether they were stored, they are a duplicate and the
/// command succeeds. All other events are fenced, because another incarnation of the actor has written first.
/// </para>
/// </summary>
internal static class MetaStateMachine
{
    /// <exception cref="InvariantViolationException">
    /// The command is of an unknown kind, probably from a newer version. The peer must stop instead of skipping it.
    /// </exception>
    /// <exception cref="CorruptionException"/>
    public static MetaResult Execute(MetaCommand command, IMutableMetaRows rows) =>
        command switch
        {
            { AppendEvents: { } append } => Append(append, rows),
            { DeleteEvents: { } delete } => Delete(delete, rows),
            { SaveSnapshot: { } save } => Save(save, rows),
            { DeleteSnapshots: { } delete } => Delete(delete, rows),
            { PutRecord: { } put } => Put(put, rows),
            _ => throw new InvariantViolationException(
                "the kind of a command of the meta group is unknown: a newer release may have written it"
            ),
        };

    // ---- events

    /// <summary>Appends an event after the highest stored one. Only for a group that isn't running.</summary>
    public static void AppendNext(string persistenceId, IMutableMetaRows rows, MetaEvent next)
    {
        var numbered = new MetaEvent(next) { SequenceNr = rows.HeadOf(persistenceId).Highest + 1 };
        Append(new Command.AppendEvents { PersistenceId = persistenceId, Events = { numbered } }, rows);
    }

    private static MetaResult Append(Command.AppendEvents append, IMutableMetaRows rows)
    {
        var id = append.PersistenceId;
        var events = append.Events;
        if (Validate(events) is { } reason)
            return Invalid(reason);
        var head = rows.HeadOf(id);
        if (events[0].SequenceNr != head.Highest + 1)
            return events.All(e => IsStored(id, e, head, rows))
                ? Done(duplicate: true)
                : Fenced(id, events[0].SequenceNr, head, rows);
        foreach (var e in events)
            rows.Put(MetaRegion.Event(id, e.SequenceNr), e.ToByteArray());
        head.Highest = events[^1].SequenceNr;
        rows.Put(MetaRegion.Head(id), head.ToByteArray());
        return Done();
    }

    private static string? Validate(IList<MetaEvent> events)
    {
        if (events.Count == 0)
            return "the write has no events";
        for (var i = 1; i < events.Count; i++)
        {
            if (events[i].SequenceNr != events[0].SequenceNr + i)
                return $"event {events[i].SequenceNr} cannot follow event {events[i - 1].SequenceNr}";
        }

        return null;
    }

    private static bool IsStored(string id, MetaEvent e, MetaJournalHead head, IMutableMetaRows rows) =>
        e.Writer.Length > 0 && EventAt(id, e.SequenceNr, head, rows)?.Writer == e.Writer;

    private static MetaEvent? EventAt(string id, long sequenceNr, MetaJournalHead head, IMutableMetaRows rows)
    {
        if (sequenceNr <= head.DeletedTo || sequenceNr > head.Highest)
            return null;
        var key = MetaRegion.Event(id, sequenceNr);
        return rows.Read(key, MetaEvent.Parser)
            ?? throw new CorruptionException(
                "the meta group's rows",
                key,
                $"event {sequenceNr} is missing between {head.DeletedTo} and {head.Highest}"
            );
    }

    private static MetaResult Delete(Command.DeleteEvents delete, IMutableMetaRows rows)
    {
        var id = delete.PersistenceId;
        var head = rows.HeadOf(id);
        var to = Math.Min(delete.ToSequenceNr, head.Highest);
        if (to <= head.DeletedTo)
            return Done();
        rows.DeleteRange(MetaRegion.Event(id, head.DeletedTo + 1), MetaRegion.Event(id, to + 1));
        head.DeletedTo = to;
        rows.Put(MetaRegion.Head(id), head.ToByteArray());
        return Done();
    }

    // ---- snapshots

    private static MetaResult Save(Command.SaveSnapshot save, IMutableMetaRows rows)
    {
        var id = save.PersistenceId;
        var snapshot = save.Snapshot;
        if (snapshot is null || snapshot.SequenceNr < 0)
            return Invalid("the request has no snapshot, or a snapshot with a negative sequence number");
        var table = rows.SnapshotsOf(id);
        var at = 0;
        while (at < table.Entries.Count && table.Entries[at].SequenceNr < snapshot.SequenceNr)
            at++;
        if (at < table.Entries.Count && table.Entries[at].SequenceNr == snapshot.SequenceNr)
            table.Entries.RemoveAt(at);
        table.Entries.Insert(
            at,
            new MetaSnapshotTable.Types.Entry { SequenceNr = snapshot.SequenceNr, Timestamp = snapshot.Timestamp }
        );
        rows.Put(MetaRegion.Snapshot(id, snapshot.SequenceNr), snapshot.ToByteArray());
        rows.Put(MetaRegion.SnapshotTable(id), table.ToByteArray());
        return Done();
    }

    private static MetaResult Delete(Command.DeleteSnapshots delete, IMutableMetaRows rows)
    {
        if (delete.Bounds is null)
            return Invalid("the request to delete snapshots has no bounds");
        var id = delete.PersistenceId;
        var table = rows.SnapshotsOf(id);
        var left = new MetaSnapshotTable();
        foreach (var entry in table.Entries)
        {
            if (IsWithin(entry, delete.Bounds))
                rows.Delete(MetaRegion.Snapshot(id, entry.SequenceNr));
            else
                left.Entries.Add(entry);
        }

        if (left.Entries.Count == table.Entries.Count)
            return Done();
        if (left.Entries.Count == 0)
            rows.Delete(MetaRegion.SnapshotTable(id));
        else
            rows.Put(MetaRegion.SnapshotTable(id), left.ToByteArray());
        return Done();
    }

    public static bool IsWithin(MetaSnapshotTable.Types.Entry entry, SnapshotBounds bounds) =>
        entry.SequenceNr >= bounds.MinSequenceNr
        && entry.SequenceNr <= bounds.MaxSequenceNr
        && entry.Timestamp >= bounds.MinTimestamp
        && entry.Timestamp <= bounds.MaxTimestamp;

    // ---- named records

    /// <summary>
    /// Stores a record if it has the expected revision. Repeating the same command succeeds as a duplicate. If two
    /// writers could store equal values, each value has to contain something that identifies its writer.
    /// </summary>
    private static MetaResult Put(Command.PutRecord put, IMutableMetaRows rows)
    {
        var key = MetaRegion.Record(put.Name);
        var current = rows.Read(key, MetaRecord.Parser);
        var revision = current?.Revision ?? 0;
        if (revision == put.ExpectedRevision)
        {
            rows.Put(key, new MetaRecord { Revision = revision + 1, Value = put.Value }.ToByteArray());
            return Done();
        }

        if (revision == put.ExpectedRevision + 1 && current!.Value.Equals(put.Value))
            return Done(duplicate: true);
        return new MetaResult { Conflict = new Result.Conflict { Current = current } };
    }

    // ---- results

    private static MetaResult Done(bool duplicate = false) =>
        new() { Done = new Result.Done { Duplicate = duplicate } };

    private static MetaResult Invalid(string reason) => new() { Invalid = new Result.Invalid { Reason = reason } };

    private static MetaResult Fenced(string id, long refused, MetaJournalHead head, IMutableMetaRows rows) =>
        new()
        {
            Fenced = new Result.Fenced
            {
                HighestSequenceNr = head.Highest,
                Writer = EventAt(id, refused, head, rows)?.Writer ?? "",
            },
        };
}
