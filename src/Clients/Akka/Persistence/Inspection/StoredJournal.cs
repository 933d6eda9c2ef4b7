using System.Diagnostics;
using System.Runtime.CompilerServices;
using System.Text;
using Google.Protobuf;
using TiKvActors.Client;
using TiKvActors.Client.Reads;
using TiKvActors.Client.Tables;
using TiKvActors.Persistence.Rows;
using TiKvActors.Protocol.Keys;

namespace TiKvActors.Persistence.Inspection;

/// <param name="LastSequenceNr">The highest one, which deletions don't lower; 0 if it has only saved snapshots.</param>
internal sealed record StoredEntity(string Id, long LastSequenceNr);

/// <summary>One step of a search for entities.</summary>
/// <param name="Part">What their persistence ids contain. Empty: all entities.</param>
/// <param name="After">The continuation token of the previous step; null for the first one.</param>
/// <param name="Duration">The step ends after this time, even if it has found nothing.</param>
internal sealed record EntitySearch(string Part, string? After, int Limit, TimeSpan Duration);

/// <summary>Selects events or snapshots of an entity.</summary>
/// <param name="From">The first sequence number in the order of the scan. Null: that of the first entry.</param>
/// <param name="EnoughBytes">How much of each snapshot's data is needed. An event is always read whole.</param>
internal sealed record EntryScan(EntryKind Kind, long? From, bool Reverse, int Limit, int EnoughBytes);

/// <summary>The events and snapshots under a key prefix, as tools see them. It only reads. Thread-safe.</summary>
internal sealed class StoredJournal(ITransactionClient transactions, string keyPrefix)
{
    public const string DefaultKeyPrefix = "akka/";

    /// <summary>A search reads at most this many keys of an entity before it skips to the next one.</summary>
    private const int BatchKeys = 256;

    private static readonly Comparer<byte[]> _keyOrder = Comparer<byte[]>.Create((a, b) => a.SequenceCompareTo(b));

    private readonly KeyLayout _keys = new(keyPrefix);

    private string Place => $"under the key prefix \"{StoredTable.Escape(keyPrefix)}\" in this keyspace";

    /// <summary>Reads a persistence id, or a part of one, as tools print it: with the escapes of a key.</summary>
    /// <exception cref="InvalidRequestException">No entity can have this id.</exception>
    public static string ParseId(string text)
    {
        try
        {
            var id = KeyText.StrictUtf8.GetString(KeyText.Parse(text));
            _ = KeyLayout.Encode(id);
            return id;
        }
        catch (Exception e) when (e is FormatException or ArgumentException)
        {
            var reason = e is DecoderFallbackException ? "it is not UTF-8" : e.Message;
            throw new InvalidRequestException($"the persistence id is not valid: {reason}");
        }
    }

    /// <summary>Explains that <see cref="FindAsync"/> has found nothing.</summary>
    public string DescribeAbsence(string id) =>
        $"entity \"{StoredTable.Escape(id)}\" has no events or snapshots {Place}";

    /// <summary>Explains that a step of a search has found nothing.</summary>
    public string DescribeAbsence(EntitySearch search, Page<StoredEntity> step) =>
        (search, step.ContinuationToken) switch
        {
            (_, not null) => "this part of the journal has no such entity",
            ({ After: not null }, _) => "there are no more entities",
            ({ Part: "" }, _) => $"there are no entities {Place}",
            _ => $"no persistence id contains \"{StoredTable.Escape(search.Part)}\" {Place}",
        };

    /// <returns>Null if the entity has never written an event, and has no snapshot.</returns>
    public async Task<StoredEntity?> FindAsync(string id, CancellationToken cancellation)
    {
        var head = await new EventTable(transactions, _keys).ReadHeadAsync(id, cancellation).ConfigureAwait(false);
        var exists =
            head > 0
            || await transactions
                .CountAsync(RangeOf(EntryKind.Snapshot, id, 0, long.MaxValue), limit: 1, cancellation)
                .ConfigureAwait(false) > 0;
        return exists ? new StoredEntity(id, head) : null;
    }

    /// <summary>
    /// Returns the next entities of a search, in the order of their ids' hashes. An exact match comes first. The search
    /// scans the entities' keys, because the index of persistence ids lacks those that have only snapshots.
    /// </summary>
    /// <exception cref="InvalidRequestException">The continuation token is malformed.</exception>
    public async Task<Page<StoredEntity>> SearchAsync(EntitySearch search, CancellationToken cancellation)
    {
        var began = Stopwatch.GetTimestamp();
        var (part, after, limit, duration) = search;
        var start = after is null ? default : ContinuationToken.RestOf(KeyRange.All, isReverse: false, after).Start;
        var ids = new List<string>();
        if (after is null && await FindAsync(part, cancellation).ConfigureAwait(false) is not null)
            ids.Add(part);

        using var snapshot = await transactions.SnapshotAsync(cancellation).ConfigureAwait(false);
        // No entity's suffix is this low.
        byte[] passed = [0];
        string? token = null;
        await foreach (var (id, end) in ScanIdsAsync(snapshot, start, cancellation).ConfigureAwait(false))
        {
            var isMatch = id is not null && id != part && id.Contains(part, StringComparison.Ordinal);
            if (isMatch && ids.Count == limit)
            {
                token = ContinuationToken.After(passed, isReverse: false);
                break;
            }

            if (isMatch)
                ids.Add(id!);
            passed = end;
            if (Stopwatch.GetElapsedTime(began) >= duration)
            {
                token = ContinuationToken.After(passed, isReverse: false);
                break;
            }
        }

        var heads = await snapshot
            .BatchGetAsync(ids.ConvertAll(id => (TikvBytes)_keys.Head(id)), cancellation)
            .ConfigureAwait(false);
        return new([.. ids.Zip(heads, (id, head) => new StoredEntity(id, Head.Decode(head)))], token);
    }

    /// <summary>Returns an entity's events or snapshots, one at a time, ordered by sequence number.</summary>
    public async IAsyncEnumerable<JournalEntry> ScanAsync(
        string id,
        EntryScan scan,
        [EnumeratorCancellation] CancellationToken cancellation
    )
    {
        using var snapshot = await transactions.SnapshotAsync(cancellation).ConfigureAwait(false);
        var range = scan.Reverse
            ? RangeOf(scan.Kind, id, 0, scan.From ?? long.MaxValue)
            : RangeOf(scan.Kind, id, scan.From ?? 0, long.MaxValue);
        var options = new ScanOptions { Reverse = scan.Reverse, Limit = scan.Limit };
        await foreach (var pair in snapshot.ScanAsync(range, options, cancellation).ConfigureAwait(false))
        {
            JournalEntry entry;
            try
            {
                entry =
                    scan.Kind == EntryKind.Event
                        ? ParseEvent(pair)
                        : await ReadSnapshotAsync(snapshot, id, pair, scan.EnoughBytes, cancellation)
                            .ConfigureAwait(false);
            }
            catch (Exception e) when (e is InvalidProtocolBufferException or InvalidDataException)
            {
                entry = new JournalEntry(KeyLayout.NumberOf(pair.Key), 0, new Payload(), 0)
                {
                    Defect = $"it is damaged: {StoredTable.Escape(e.Message)}",
                };
            }

            yield return entry;
        }
    }

    /// <param name="sequenceNr">Null: the highest one that has an entry.</param>
    /// <returns>Null if there is no such entry.</returns>
    public async Task<JournalEntry?> ReadAsync(
        string id,
        EntryKind kind,
        long? sequenceNr,
        int enoughBytes,
        CancellationToken cancellation
    )
    {
        var scan = new EntryScan(kind, sequenceNr, Reverse: true, Limit: 1, enoughBytes);
        var entry = await ScanAsync(id, scan, cancellation).FirstOrDefaultAsync(cancellation).ConfigureAwait(false);
        return sequenceNr is null || entry?.SequenceNr == sequenceNr ? entry : null;
    }

    private static JournalEntry ParseEvent(Pair pair)
    {
        var row = EventRow.Parser.ParseFrom(pair.Value);
        var payload = row.Payload ?? throw new InvalidDataException("the row has no payload");
        return new JournalEntry(KeyLayout.NumberOf(pair.Key), row.Timestamp, payload, payload.Data.Length)
        {
            Tags = row.Tags,
            Writer = row.Writer,
            AdapterManifest = row.Manifest.Length > 0 ? row.Manifest : null,
        };
    }

    private async Task<JournalEntry> ReadSnapshotAsync(
        ISnapshot snapshot,
        string id,
        Pair pair,
        int enoughBytes,
        CancellationToken cancellation
    )
    {
        var table = new SnapshotTable(transactions, _keys);
        var sequenceNr = KeyLayout.NumberOf(pair.Key);
        var row = SnapshotRow.Parser.ParseFrom(pair.Value);
        var payload = row.Payload ?? throw new InvalidDataException("the row has no payload");
        payload.Data = await table
            .ReadDataAsync(snapshot, id, sequenceNr, row.Chunks, enoughBytes, cancellation)
            .ConfigureAwait(false);
        var bytes =
            row.Chunks > 1
                ? await table.MeasureAsync(snapshot, id, sequenceNr, row.Chunks, cancellation).ConfigureAwait(false)
                : payload.Data.Length;
        return new JournalEntry(sequenceNr, row.Timestamp, payload, bytes);
    }

    private KeyRange RangeOf(EntryKind kind, string id, long from, long to) =>
        kind == EntryKind.Event
            ? new KeyRange(_keys.Event(id, from), KeyLayout.After(_keys.Event(id, to)))
            : new KeyRange(_keys.Snapshot(id, from), KeyLayout.After(_keys.Snapshot(id, to)));

    /// <summary>Merges the entities that have events with those that have snapshots.</summary>
    /// <returns>What <see cref="KeyLayout.EntityOf"/> returns, once for each entity and each foreign key.</returns>
    private async IAsyncEnumerable<(string? Id, byte[] End)> ScanIdsAsync(
        ISnapshot snapshot,
        TikvBytes start,
        [EnumeratorCancellation] CancellationToken cancellation
    )
    {
        var options = new ScanOptions { KeysOnly = true, Limit = BatchKeys };
        while (true)
        {
            var batches = await Task.WhenAll(_keys.EntityPrefixes.Select(ReadBatchAsync)).ConfigureAwait(false);
            // Beyond the end of a full batch, the other batch may lack entities.
            var horizon = batches
                .Where(batch => batch.Count == BatchKeys)
                .Select(batch => batch[^1].End)
                .Min(_keyOrder);
            var found = batches.SelectMany(batch => batch).DistinctBy(key => (TikvBytes)key.End);
            foreach (var entity in found.OrderBy(key => key.End, _keyOrder))
            {
                if (horizon is null || _keyOrder.Compare(entity.End, horizon) <= 0)
                    yield return entity;
            }

            if (horizon is null)
                yield break;
            start = KeyLayout.After(horizon);
        }

        Task<List<(string? Id, byte[] End)>> ReadBatchAsync(byte[] prefix) =>
            snapshot
                .ScanAsync((byte[])[.. prefix, .. start.Span], KeyRanges.EndOfPrefix(prefix), options, cancellation)
                .Select(pair => KeyLayout.EntityOf(pair.Key[prefix.Length..]))
                .ToListAsync(cancellation)
                .AsTask();
    }
}
