using System.Runtime.CompilerServices;
using System.Text.Encodings.Web;
using System.Text.Json;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;

namespace TiKvActors.Client.Tables;

/// <summary>An entry of an index.</summary>
/// <param name="Key">The stored key. Unless the entry is unique, it ends with the owner.</param>
/// <param name="Value">The indexed value.</param>
/// <param name="Owner">The primary key of the record.</param>
internal readonly record struct IndexEntry(IndexSchema Index, TikvBytes Key, TupleKey Value, TupleKey Owner)
{
    /// <summary>As in SQL, a value with a null equals no other value, and names no parent.</summary>
    public bool IsUnique => Index.IsUnique && !HasNull;

    /// <summary>The stored key of the record that must exist; null if none.</summary>
    public TikvBytes? ParentKey =>
        Index.Parent is null || HasNull ? default(TikvBytes?) : Index.Parent.Keys.RecordKeyOf(Value);

    public bool IsTooLong => Key.Length > RequestLimits.MaxKeyBytes;

    public string TooLongError =>
        $"record {Owner} has an entry of {Key.Length} bytes in {Index}, and the limit is {RequestLimits.MaxKeyBytes}";

    public string MissingParentError =>
        $"record {Owner} names the parent {Value} in {Index}, but table {Index.Parent!.Name} has no such record";

    private bool HasNull => Value.Decode().Contains(null);

    /// <summary>Returns the stored value: empty, or for a unique entry the record's key as a JSON string.</summary>
    public byte[] ToStoredValue()
    {
        if (!IsUnique)
            return [];
        var text = TupleText.FormatAnyKey(Index.Table.Keys.RecordKeyOf(Owner).Span);
        var json = JsonEncodedText.Encode(text, JavaScriptEncoder.UnsafeRelaxedJsonEscaping);
        return [(byte)'"', .. json.EncodedUtf8Bytes, (byte)'"'];
    }
}

/// <summary>What this program has declared about an index. A reference is an index of its parents' keys.</summary>
internal sealed class IndexSchema(TableSchema table, string name, Func<object, IEnumerable<TupleKey>?> valuesOf)
{
    private const int RecordsPerRequest = 256;

    public TableSchema Table => table;

    public string Name { get; } = TableSchema.CheckName(name);

    public string FullName { get; } = $"{table.Name}.{name}";

    public string Section { get; } = TableKeys.SectionOf(name);

    public bool IsUnique { get; init; }

    /// <summary>Null unless the index is a reference.</summary>
    public TableSchema? Parent { get; init; }

    public bool Cascades { get; init; }

    public override string ToString() => $"{(Parent is null ? "index" : "reference")} {FullName}";

    /// <exception cref="InvalidOperationException">The application's function has failed.</exception>
    public List<TupleKey> ValuesOf(Row row)
    {
        try
        {
            return [.. (valuesOf(row.Record) ?? []).Where(value => value != default).Distinct()];
        }
        catch (Exception e)
        {
            throw new InvalidOperationException($"the function of {this} fails for record {row.Key}: {e.Message}", e);
        }
    }

    public List<IndexEntry> EntriesOf(Row? row) =>
        row is null ? [] : ValuesOf(row).ConvertAll(value => EntryOf(value, row.Key));

    /// <summary>Returns the primary key to which a stored entry points.</summary>
    public TupleKey OwnerOf(Pair entry)
    {
        if (entry.Value.Length == 0 && table.Keys.PartsOf(Section, entry.Key) is [.., List<object?> owner])
            return TupleKey.FromParts(owner);
        try
        {
            var text = JsonSerializer.Deserialize(entry.Value, TableJson.Default.String) ?? "";
            return table.Keys.Parse(TableKeys.Records, TupleText.ParseAnyKey(text)) ?? throw new FormatException();
        }
        catch (Exception e) when (e is JsonException or FormatException)
        {
            var message = $"key {KeyText.Brief(entry.Key)} is not an entry of {this}: delete it, and verify the index";
            throw new UnreadableValueException(message, entry.Key, e);
        }
    }

    /// <returns>The row of each entry; null if the record is absent, or no longer has that entry.</returns>
    public async Task<List<Row?>> LoadAsync(
        IKeyReader reader,
        IReadOnlyList<Pair> entries,
        CancellationToken cancellation
    )
    {
        var rows = await table.LoadAsync(reader, [.. entries.Select(OwnerOf)], cancellation).ConfigureAwait(false);
        return
        [
            .. rows.Zip(entries, (row, stored) => EntriesOf(row).Exists(own => own.Key == stored.Key) ? row : null),
        ];
    }

    public async IAsyncEnumerable<Row> ScanAsync(
        IKeyReader reader,
        KeyRange range,
        ScanOptions? options,
        [EnumeratorCancellation] CancellationToken cancellation
    )
    {
        await foreach (
            var entries in reader.ScanAsync(range, options, cancellation).Chunk(RecordsPerRequest).ConfigureAwait(false)
        )
        {
            var rows = await LoadAsync(reader, entries, cancellation).ConfigureAwait(false);
            foreach (var row in rows.OfType<Row>())
                yield return row;
        }
    }

    private IndexEntry EntryOf(TupleKey value, TupleKey owner)
    {
        if (Parent is { Keys.IsPartitioned: true } && value.Decode() is [not null])
            throw new InvalidRequestException($"{this} must return the parent's partition and key, not only {value}");
        // A reference is not local to the child's partition, because a deletion must find all children of a parent.
        if (table.Keys.IsPartitioned && Parent is null)
            value = TupleKey.FromParts(owner.Decode()[..1]).Concat(value);
        var key = table.Keys.KeyOf(Section, value);
        var entry = new IndexEntry(this, key, value, owner);
        return entry.IsUnique ? entry : entry with { Key = key.Append(owner) };
    }
}
