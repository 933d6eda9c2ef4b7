using System.Collections.Concurrent;
using Google.Protobuf;
using TiKvActors.Client.Transactions;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Client.Tables;

/// <summary>An entry of an index.</summary>
/// <param name="Key">The stored key. Unless the entry is unique, it ends with the owner.</param>
/// <param name="Value">The indexed value, after the partition if the index has one.</param>
/// <param name="Owner">The primary key of the record.</param>
internal readonly record struct IndexEntry(
    IndexSchema Index,
    TikvBytes Key,
    TupleKey Value,
    TupleKey Owner,
    bool IsUnique
)
{
    /// <summary>The stored key of the record that must exist; null if none.</summary>
    public TikvBytes? ParentKey => Index.Parent?.StoredKeyOf(Value);

    public bool IsTooLong => Key.Length > RequestLimits.MaxKeyBytes;

    public string TooLongError =>
        $"record {Owner} has an entry of {Key.Length} bytes in {Index}, and the limit is {RequestLimits.MaxKeyBytes}";

    public string MissingError => $"it lacks the value {Value} of record {Owner}";

    public string MissingParentError =>
        $"record {Owner} names the parent {Value} in {Index}, but table {Index.Parent!.Name} has no such record";

    /// <summary>Returns the record to which a value under this entry's key points; null if there is none.</summary>
    public TupleKey? OwnerIn(byte[]? stored) =>
        stored is null ? null : Index.Section.OwnerOf(new Pair(Key.ToArray(), stored));

    /// <summary>Says the same as <see cref="Is"/>, to a store. The value of a unique entry begins with its owner.</summary>
    public Condition ToCondition() =>
        new()
        {
            Value = IsUnique ? ByteString.CopyFrom(default(TupleKey).AppendNested(Owner).Span) : ByteString.Empty,
            IsPrefix = true,
        };

    /// <summary>Returns whether a value under this entry's key belongs to its record.</summary>
    public bool Is(byte[]? stored) => IsUnique ? OwnerIn(stored) == Owner : stored is not null;

    /// <summary>
    /// Returns the stored value. It is a tuple of the owner and the record if the index is covering, and of the owner
    /// if the entry is unique. Otherwise it is empty.
    /// </summary>
    /// <param name="record">The record's stored value.</param>
    public TikvBytes ToStoredValue(byte[] record)
    {
        if (Index.IsCovering)
            return TupleKey.FromParts([Owner.Decode(), record]);
        return IsUnique ? default(TupleKey).AppendNested(Owner) : default;
    }
}

/// <summary>What this program has declared about an index. A reference is an index of its parents' keys.</summary>
/// <param name="parent">Null unless the index is a reference.</param>
internal sealed class IndexSchema(
    TableSchema table,
    string name,
    Type valueType,
    Func<object, object?[]> valuesOf,
    TableSchema? parent = null,
    bool isExpiry = false
)
{
    private readonly ConcurrentDictionary<string, IndexSchema> _copies = [];

    public TableSchema Table => table;

    public TableSchema? Parent => parent;

    public string Name { get; } = TableSchema.CheckName(name);

    /// <summary>Differs from the name in a copy from <see cref="StoredAs"/>.</summary>
    public string StoredName { get; private set; } = name;

    /// <summary>The original of such a copy; otherwise this one.</summary>
    public IndexSchema Declared
    {
        get => field ?? this;
        private set;
    }

    /// <summary>The name by which a parent knows the reference.</summary>
    public string Link => $"{table.Name}.{StoredName}";

    /// <inheritdoc cref="TikvIndex{T}.Version" path="/summary"/>
    public int Version { get; set; } = 1;

    /// <inheritdoc cref="TikvIndex{T}.Pending" path="/summary"/>
    public bool IsPending { get; set; }

    /// <summary>False if older releases may lack it, which must be able to use a new table too.</summary>
    public bool IsCreatedWithTable =>
        !IsPending && !table.Indexes.Exists(other => other.Name == Name && other.Version < Version);

    public bool IsConstraint => IsUnique || parent is not null;

    public TupleType Type { get; } = new(valueType, $"index {table.Name}.{name}");

    public TableSection Section { get; private set; } =
        table.Keys.EntriesOf(name, spansPartitions: isExpiry || parent is not null);

    /// <summary>Whether its values are the times at which the records expire.</summary>
    public bool IsExpiry => isExpiry;

    public bool IsUnique { get; init; }

    /// <summary>Whether each entry holds a copy of its record.</summary>
    public bool IsCovering { get; init; }

    public bool Cascades { get; init; }

    public override string ToString() => $"{(Parent is null ? "index" : "reference")} {table.Name}.{Name}";

    /// <summary>Returns the declaration with the keys of one of the <see cref="TableDefinition.Indexes"/>.</summary>
    public IndexSchema StoredAs(string storedName) =>
        storedName == Name ? Declared : _copies.GetOrAdd(storedName, Copy);

    /// <summary>Returns the stored keys of the entries in a range.</summary>
    /// <param name="partition">Empty if the index has none.</param>
    public KeyRange KeysOf(TupleRange? range, TupleKey partition) =>
        (range ?? TupleRange.All).KeysIn(Section, Type, partition);

    /// <summary>Returns what lets a store follow entries to their records; null if the entries have copies.</summary>
    public KeyMapping? MappingIn(TxnContext client) =>
        IsCovering || client.IsTikv ? null : table.Keys.Records.MappingAfter(client.Keys.ToRequestStart([]).Length);

    /// <exception cref="InvalidOperationException">The application's function has failed.</exception>
    public List<IndexEntry> EntriesOf(Row? row)
    {
        if (row is null)
            return [];
        var values = ValuesOf(row);
        var entries = new List<IndexEntry>(values.Length);
        foreach (var parts in values)
        {
            if (EntryOf(row, parts) is { } entry)
                entries.Add(entry);
        }

        return entries.Count > 1 ? [.. entries.DistinctBy(entry => entry.Key)] : entries;
    }

    /// <summary>Checks that two copies of a record have the same entries.</summary>
    /// <exception cref="InvalidOperationException">They don't.</exception>
    public void CheckStable(Row row, Row copy)
    {
        if (!EntriesOf(row).ToHashSet().SetEquals(EntriesOf(copy)))
            throw TableSchema.Unstable(ToString(), row.Key);
    }

    /// <summary>Returns the record that an entry holds, or that has come with it.</summary>
    /// <returns>Null if there is none, or one that doesn't have this entry.</returns>
    public Row? ReadAttached(MappedPair entry, ITikvSerializer serializer)
    {
        var (pair, mapped) = entry;
        if (mapped is not null)
            return Section.OwnerOf(pair) is { } named ? ReadIfMatching(pair, named, mapped, serializer) : null;
        return IsCovering && TupleEncoding.TryReadParts(pair.Value) is [List<object?> owner, byte[] record]
            ? ReadIfMatching(pair, TupleKey.FromParts(owner), record, serializer)
            : null;
    }

    /// <returns>Null if the record doesn't have the entry.</returns>
    public Row? ReadIfMatching(Pair entry, TupleKey owner, byte[] record, ITikvSerializer serializer)
    {
        var row = table.Read(owner, record, serializer);
        return HasEntry(row, entry.Key) ? row : null;
    }

    /// <summary>Loads the records of as many of the first entries as a batch should hold, and at least one.</summary>
    /// <returns>The row of each of these; null if the record is absent, or doesn't have that entry.</returns>
    public async Task<List<Row?>> LoadFirstAsync(
        IBoundedReader reader,
        IReadOnlyList<Pair> entries,
        CancellationToken cancellation
    )
    {
        var owners = entries.Select(Section.OwnerOf).ToList();
        var keys = owners.OfType<TupleKey>().Distinct().ToList();
        var rows = await table.LoadFirstAsync(reader, keys, cancellation).ConfigureAwait(false);
        if (rows.Count < keys.Count)
            owners = owners[..owners.IndexOf(keys[rows.Count])];
        var matches = new Dictionary<(TupleKey? Owner, TikvBytes Entry), Row>();
        foreach (var row in rows.OfType<Row>())
            EntriesOf(row).ForEach(entry => matches[(row.Key, entry.Key)] = row);
        return [.. owners.Zip(entries, (owner, entry) => matches.GetValueOrDefault((owner, entry.Key)))];
    }

    /// <summary>Like <see cref="LoadFirstAsync"/>, for the entries of a complete index.</summary>
    /// <param name="snapshot">
    /// Returns the state from which a transaction has read the entries. It sees its own writes and locked records too,
    /// so it may have moved on from an entry that was right.
    /// </param>
    /// <returns>The row of each of the first entries; null if the transaction has moved on from it.</returns>
    /// <exception cref="UnreadableValueException">An entry doesn't match its record.</exception>
    public async Task<List<Row?>> LoadMatchingAsync(
        IBoundedReader reader,
        IReadOnlyList<Pair> entries,
        Func<Task<ISnapshot>> snapshot,
        CancellationToken cancellation
    )
    {
        var rows = await LoadFirstAsync(reader, entries, cancellation).ConfigureAwait(false);
        if (!table.ChecksEntries)
            return rows;
        foreach (var entry in entries.Take(rows.Count).Where((_, i) => rows[i] is null))
        {
            var stored = await snapshot().ConfigureAwait(false);
            if (await stored.GetAsync(entry.Key, cancellation).ConfigureAwait(false) is not { } value)
                continue;
            if (
                await LoadFirstAsync(ReaderHandle.Open(stored), [new Pair(entry.Key, value)], cancellation)
                    .ConfigureAwait(false)
                is [null]
            )
                throw new UnreadableValueException(
                    $"{this} has an entry that doesn't match record {Section.OwnerOf(entry)}. If its function has "
                        + $"changed, declare it with Version({Version + 1}) and call its BuildAsync, or the table's "
                        + "MigrateAsync if a migration is not active yet. If keys were written directly, call its "
                        + "VerifyAsync with repair",
                    entry.Key
                );
        }

        return rows;
    }

    public TupleKey[] ValuesOf(object record)
    {
        var values = valuesOf(record);
        var encoded = new TupleKey[values.Length];
        for (var i = 0; i < values.Length; i++)
            encoded[i] = Type.Encode(values[i]);
        return encoded;
    }

    /// <inheritdoc cref="EntriesOf" path="/exception"/>
    public TupleKey[] ValuesOf(Row row) => Run(row, static (index, record) => index.ValuesOf(record));

    /// <summary>Returns the time at which a record expires, with its kind; null if it never does.</summary>
    /// <inheritdoc cref="EntriesOf" path="/exception"/>
    public DateTime? TimeOf(Row row) => Run(row, (_, record) => (DateTime?)valuesOf(record).FirstOrDefault());

    private T Run<T>(Row row, Func<IndexSchema, object, T> function)
    {
        try
        {
            return function(this, row.Record);
        }
        catch (Exception e)
        {
            throw new InvalidOperationException($"the function of {this} fails for record {row.Key}: {e.Message}", e);
        }
    }

    private IndexEntry? EntryOf(Row row, TupleKey parts)
    {
        // As in SQL, a value with a null equals no other value, and names no parent.
        var hasNull = parts.HasNull;
        if (hasNull && Parent is not null)
            return null;
        var value = Section.IsPartitioned ? row.Key.First.Concat(parts) : parts;
        var isUnique = IsUnique && !hasNull;
        return new(this, isUnique ? Section.KeyOf(value) : Section.KeyOf(value, row.Key), value, row.Key, isUnique);
    }

    private bool HasEntry(Row row, TikvBytes key)
    {
        foreach (var parts in ValuesOf(row))
        {
            if (EntryOf(row, parts)?.Key == key)
                return true;
        }

        return false;
    }

    private IndexSchema Copy(string storedName)
    {
        var copy = (IndexSchema)MemberwiseClone();
        copy.Declared = Declared;
        copy.StoredName = storedName;
        copy.Section = table.Keys.EntriesOf(storedName, spansPartitions: isExpiry || parent is not null);
        return copy;
    }
}
