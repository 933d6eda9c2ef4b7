namespace TiKvActors.Client.Tables;

/// <summary>An entry of an index, with its value and its record's primary key as text.</summary>
/// <param name="RecordKey">The stored key of the record.</param>
internal sealed record DecodedEntry(string Index, string Value, string Owner, byte[] RecordKey);

/// <summary>An index as tools see it, which don't have its function.</summary>
internal sealed class StoredIndex
{
    private readonly TableSection _records;
    private readonly StoredTupleType _key;

    private StoredIndex(string table, TableDefinition definition, string storedName)
    {
        var keys = new TableKeys(table, definition.IsPartitioned);
        _records = keys.Records;
        _key = StoredTupleType.Of(definition.Key);
        Name = TableDefinition.NameOf(storedName);
        Definition = definition.Indexes[storedName];
        Section = Definition.SectionOf(keys, storedName);
        var partition = _key.Elements.Take(Section.IsPartitioned ? 1 : 0);
        Type = new StoredTupleType([.. partition, .. StoredTupleType.Of(Definition.Type).Elements]);
    }

    public string Name { get; }

    public IndexDefinition Definition { get; }

    public TableSection Section { get; }

    /// <summary>The type of its values, after that of the partition if each partition has its own entries.</summary>
    public StoredTupleType Type { get; }

    public static List<StoredIndex> AllOf(string table, TableDefinition definition) =>
        [.. definition.Indexes.Keys.Select(storedName => new StoredIndex(table, definition, storedName))];

    /// <returns>Null if the pair is not an entry of this index, or names no record.</returns>
    public DecodedEntry? Decode(Pair pair)
    {
        if (Section.Parse(pair.Key)?.Decode() is not { } parts || Section.OwnerOf(pair) is not { } owner)
            return null;
        TikvBytes record = _records.KeyOf(owner);
        return new DecodedEntry(
            Name,
            Type.Format(parts.Take(Type.Elements.Count)),
            _key.Format(owner.Decode()),
            record.ToArray()
        );
    }
}
