using TiKvActors.Protocol;
using TiKvActors.Regions.Meta;
using TiKvActors.Storage;
using Query = TiKvActors.Protocol.MetaQuery.Types;

namespace TiKvActors.Cluster.Meta;

/// <summary>Answers queries from a consistent view of the meta group's rows. Reads the disk.</summary>
internal static class MetaQueries
{
    /// <exception cref="ArgumentException">The query is of an unknown kind, probably from a newer version.</exception>
    /// <exception cref="CorruptionException"/>
    public static MetaQueryResult Execute(MetaQuery query, IMetaView view) =>
        query switch
        {
            { ReadEvents: { } read } => ReadEvents(read, view),
            { ReadHighestSequenceNr: { } read } => new MetaQueryResult
            {
                HighestSequenceNr = view.HeadOf(read.PersistenceId).Highest,
            },
            { LoadSnapshot: { } load } => LoadSnapshot(load, view),
            { ReadRecord: { } read } => new MetaQueryResult { Record = MetaRecords.Read(view, read.Name) },
            _ => throw new ArgumentException(
                "the kind of the query is unknown: a newer release may have sent it",
                nameof(query)
            ),
        };

    private static MetaQueryResult ReadEvents(Query.ReadEvents read, IMetaView view)
    {
        var id = read.PersistenceId;
        var head = view.HeadOf(id);
        var response = new MetaQueryResult
        {
            HighestSequenceNr = head.Highest,
            DeletedTo = head.DeletedTo,
            NewestSnapshot = view.SnapshotsOf(id).Entries.LastOrDefault()?.SequenceNr ?? 0,
        };
        var from = Math.Max(read.FromSequenceNr, head.DeletedTo + 1);
        var to = Math.Min(read.ToSequenceNr, head.Highest);
        if (from > to || read.MaxEvents <= 0)
            return response;
        long bytes = 0;
        foreach (var row in view.Values(MetaRegion.Event(id, from), MetaRegion.Event(id, to + 1)))
        {
            if (response.Events.Count > 0 && bytes >= read.MaxBytes)
            {
                response.More = true;
                break;
            }

            var e = MetaRecords.Parse(MetaRegion.Event(id, from + response.Events.Count), row, MetaEvent.Parser)!;
            bytes += e.Payload.Length;
            response.Events.Add(e);
            if (response.Events.Count == read.MaxEvents)
                break;
        }

        return response;
    }

    private static MetaQueryResult LoadSnapshot(Query.LoadSnapshot load, IMetaView view)
    {
        var response = new MetaQueryResult();
        if (
            load.Bounds is null
            || view.SnapshotsOf(load.PersistenceId)
                .Entries.LastOrDefault(e => MetaStateMachine.IsWithin(e, load.Bounds))
                is not { } entry
        )
            return response;
        var key = MetaRegion.Snapshot(load.PersistenceId, entry.SequenceNr);
        response.Snapshot = view.Read(key, MetaSnapshot.Parser)
            ?? throw new CorruptionException(
                "the meta group's rows",
                key,
                $"snapshot {entry.SequenceNr} is in the table of snapshots, but its data is missing"
            );
        return response;
    }
}
