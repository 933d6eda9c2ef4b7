using System.Text.Json;

namespace TiKvActors.Client.Tables;

/// <summary>
/// Finds out whether a program's functions give the stored entries, for one client and table. It compares them on the
/// samples of each index, and on some stored records. See docs/internals/tables.md. Thread-safe.
/// </summary>
internal sealed class IndexMatcher(TableCatalog catalog, TableSchema table)
{
    private const int CheckedRecords = 16;
    private const int CheckedEntries = 256;

    private volatile IndexMap? _last;

    /// <summary>The last entry that a write has not found; null if none.</summary>
    private volatile Suspect? _suspect;

    /// <summary>Checks a revision once. After a finding, it checks again whenever the definition is read.</summary>
    /// <param name="lease">The program must be able to read its records.</param>
    public ValueTask<IndexMap> MapAsync(DefinitionLease lease, CancellationToken cancellation)
    {
        if (_last is not { } last || last.Definition.Revision != lease.Definition.Revision)
            return new(CompareAsync(lease, cancellation));
        var holds = last.Definition == lease.Definition || (last.Unbuilt.Count == 0 && last.FindWriteError() is null);
        return holds ? new(last) : new(CompareAsync(lease, cancellation));
    }

    /// <summary>Compares the latest state again, now and from now on with one more record.</summary>
    /// <returns>Null if the program can't read the table any more.</returns>
    public async Task<IndexMap?> SuspectAsync(IndexEntry missing, CancellationToken cancellation)
    {
        _suspect = new Suspect(table.StoredKeyOf(missing.Owner).ToArray(), missing.Key);
        var lease = await catalog.ReadLatestAsync(table.Name, cancellation).ConfigureAwait(false);
        return lease is null || catalog.Compare(table, lease).ReadError is not null
            ? null
            : await CompareAsync(lease, cancellation).ConfigureAwait(false);
    }

    /// <summary>Stores samples for the indexes that lack current ones, and deletes those of removed indexes.</summary>
    public async Task UpdateSamplesAsync(IndexMap map, CancellationToken cancellation)
    {
        await catalog.EditAsync(editor => editor.Indexes.UpdateSamplesAsync(map), cancellation).ConfigureAwait(false);
        if (_last == map)
            _last = map with { OutdatedSamples = [] };
    }

    private async Task<IndexMap> CompareAsync(DefinitionLease lease, CancellationToken cancellation)
    {
        var definition = lease.Definition;
        // Disposing of it would end the caller's snapshot, which may have the same timestamp.
        var snapshot = catalog.Client.SnapshotAt(lease.LastRead);
        var samples = table.ChecksEntries
            ? await IndexSamples.ReadAllAsync(snapshot, table.Keys, cancellation).ConfigureAwait(false)
            : [];
        var rows =
            table.ChecksEntries && table.Indexes.Count > 0
                ? await ReadSomeAsync(snapshot, cancellation).ConfigureAwait(false)
                : [];
        var hasLocalTimes =
            table.ShapeFor(snapshot.Serializer) is { } shape && rows.Exists(row => HasLocalTime(row, shape));
        var stored = new List<MappedIndex>();
        foreach (var (name, index) in definition.Indexes.Where(index => index.Value.State != IndexState.Purging))
        {
            var schema = table.FindIndex(TableDefinition.NameOf(name), index.Number)?.StoredAs(name);
            var difference = schema is null
                ? null
                : index.FindDifference(schema, samples.GetValueOrDefault(name), snapshot.Serializer, hasLocalTimes);
            if (schema is not null && index.IsComplete)
                difference ??= await CompareAsync(schema, rows, snapshot, cancellation).ConfigureAwait(false);
            stored.Add(Judge(name, definition, schema, difference));
        }

        var map = new IndexMap(table, lease, stored, [.. table.NewestIndexes.Where(IsUnbuilt)])
        {
            OutdatedSamples = table.ChecksEntries
                ? [.. samples.Keys.Union(definition.Indexes.Keys).Where(IsOutdated)]
                : [],
        };
        if (_last is not { } last || last.Lease.LastRead <= lease.LastRead)
            _last = map;
        return map;

        bool IsUnbuilt(IndexSchema index)
        {
            if (
                index is not { IsConstraint: true, IsPending: false }
                || definition.FindComplete(index.Name) is not null
            )
                return false;
            // The samples of an index outlive its drop, while programs still declare it.
            return definition.HasLive(index.Name)
                || !samples.Any(dropped =>
                    TableDefinition.NameOf(dropped.Key) == index.Name
                    && dropped.Value.Version == index.Version
                    && dropped.Value.FindDifference(index, catalog.Client.Serializer, hasLocalTimes) is null
                );
        }

        bool IsOutdated(string storedName)
        {
            var name = TableDefinition.NameOf(storedName);
            if (!definition.Indexes.TryGetValue(storedName, out var index))
                return definition.HasLive(name) || !table.Indexes.Exists(declared => declared.Name == name);
            var isCurrent =
                samples.GetValueOrDefault(storedName) is { } own
                && own.Id == index.Id
                && own.Form >= definition.Migration;
            return index.IsLive && !isCurrent && definition.Migration == table.Codec.Newest;
        }
    }

    /// <inheritdoc cref="IndexDefinition.FindDifference"/>
    private async Task<string?> CompareAsync(
        IndexSchema schema,
        List<Row> rows,
        ISnapshot snapshot,
        CancellationToken cancellation
    )
    {
        List<IndexEntry> entries;
        try
        {
            var suspect = _suspect?.Entry;
            entries =
            [
                .. rows.SelectMany(schema.EntriesOf).OrderBy(entry => entry.Key != suspect).Take(CheckedEntries),
            ];
        }
        catch (InvalidOperationException e)
        {
            return e.Message;
        }

        var keys = entries.TakeWhile(entry => !entry.IsTooLong).Select(entry => entry.Key).ToList();
        var values = keys.Count == 0 ? [] : await snapshot.BatchGetFirstAsync(keys, cancellation).ConfigureAwait(false);
        return entries
            .Zip(values, (entry, value) => entry.Is(value) ? null : entry.MissingError)
            .FirstOrDefault(error => error is not null);
    }

    /// <summary>Returns whether a record has a time with an offset in a member that is no DateTimeOffset.</summary>
    private static bool HasLocalTime(Row row, RecordShape shape)
    {
        var offsets = shape
            .Members.Where(member => member.Value == nameof(DateTimeOffset))
            .Select(member => member.Key);
        var names = offsets.Select(path => RecordShape.JsonNameOf(path.TrimEnd('*', '.'))).ToHashSet();
        var json = new Utf8JsonReader(row.Value, new() { MaxDepth = int.MaxValue });
        var name = "";
        while (json.Read())
        {
            name = json.TokenType == JsonTokenType.PropertyName ? json.GetString()! : name;
            var isLocal =
                json.TokenType == JsonTokenType.String
                && json.TryGetDateTime(out var time)
                && time.Kind == DateTimeKind.Local;
            if (isLocal && !names.Contains(name))
                return true;
        }

        return false;
    }

    private MappedIndex Judge(string storedName, TableDefinition definition, IndexSchema? schema, string? difference)
    {
        var index = definition.Indexes[storedName];
        var name = TableDefinition.NameOf(storedName);
        var subject = $"{(index.Parent is null ? "index" : "reference")} {table.Name}.{name}";
        var newest = table.NewestIndexes.FirstOrDefault(declared => declared.Name == name);
        if (schema is null && newest?.Version > index.Number)
            difference = $"it has Version({index.Number})";
        var seen = new MappedIndex(storedName, index, index.SectionOf(table.Keys, storedName))
        {
            Schema = difference is null ? schema : null,
            Differs = difference is not null,
        };
        // One function can't give the entries of both, even if no record has shown that yet.
        var hasTwin =
            definition
                .Named(name)
                .Count(other => other.Value.Number == index.Number && other.Value.State != IndexState.Purging) > 1;
        if (seen.Schema is not null && (index.IsComplete || !hasTwin))
            return seen;
        if (newest is null)
            return seen with
            {
                Error = TableDefinition.UndeclaredError(
                    $"{(index.IsExpiry ? "use" : "write")} table {table.Name}",
                    index.Parent is null ? "index" : "reference",
                    name
                ),
            };
        if (definition.IsReplacement(storedName))
            return seen with
            {
                Error = $"{subject} is being built anew with another function. {IndexMap.ChangeAdvice}",
            };
        if (difference is null)
            return seen with
            {
                Error =
                    $"this program is too old for {subject}: deploy one that declares its Version({index.Number}). "
                    + "To go back instead, call the table's DropIndexAsync, and then the index's BuildAsync",
            };
        var advice =
            table.Codec.Newest > definition.Migration
                ? "Call the table's MigrateAsync, which builds it anew"
                : "If the function has changed, call the index's BuildAsync. To run beside the older release until "
                    + $"then, declare that function too, and give the new one Version({index.Number + 1}). If keys "
                    + "were written directly, call its VerifyAsync with repair";
        return seen with { Error = $"{subject} is not stored as this program declares it: {difference}. {advice}" };
    }

    /// <summary>Reads the suspect, and the last records of the table. Those that can't be read show nothing.</summary>
    private async Task<List<Row>> ReadSomeAsync(ISnapshot snapshot, CancellationToken cancellation)
    {
        var options = new ScanOptions { Limit = CheckedRecords, Reverse = true };
        var scan = snapshot.ScanAsync(table.Keys.Records.Bounds, options, cancellation);
        var pairs = await TableJob.ReadBatchAsync(scan).ConfigureAwait(false);
        if (
            _suspect?.Record is { } key
            && await snapshot.GetAsync(key, cancellation).ConfigureAwait(false) is { } value
        )
            pairs.Insert(0, new Pair(key, value));
        var rows = new List<Row>();
        foreach (var pair in pairs)
        {
            try
            {
                rows.AddRange(table.ReadAll([pair], snapshot.Serializer));
            }
            catch (Exception e) when (e is UnreadableValueException or TableDefinitionException)
            {
                // Only the calls that need this record fail.
            }
        }

        return rows;
    }

    /// <summary>The stored keys of an entry and its record.</summary>
    private sealed record Suspect(byte[] Record, TikvBytes Entry);
}
