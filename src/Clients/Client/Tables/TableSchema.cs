namespace TiKvActors.Client.Tables;

/// <summary>A record with its primary key, which begins with the partition if there is one.</summary>
/// <param name="Value">The serialized record.</param>
internal sealed record Row(TupleKey Key, object Record, byte[] Value);

/// <summary>What this program has declared about a table. It no longer changes once the table is in use.</summary>
internal sealed class TableSchema(string name, bool isPartitioned, Func<IKeyReader, Pair, object?> deserialize)
{
    private volatile bool _isInUse;

    public string Name { get; } = CheckName(name);

    public TableKeys Keys { get; } = new(name, isPartitioned);

    public List<IndexSchema> Indexes { get; } = [];

    /// <summary>The references whose parent this table is.</summary>
    public List<IndexSchema> Children { get; } = [];

    public static string CheckName(string name)
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(name);
        return name.Contains('.') ? throw new ArgumentException($"the name {name} contains a dot", nameof(name)) : name;
    }

    public void Add(IndexSchema index)
    {
        if (_isInUse || index.Parent is { _isInUse: true })
            throw new InvalidOperationException(
                $"{index} is declared too late: declare all tables, indexes and references before the first write, "
                    + "as static fields of a single class"
            );
        if (Indexes.Exists(other => other.Name == index.Name))
            throw new ArgumentException($"{index} is declared twice");
        Indexes.Add(index);
        index.Parent?.Children.Add(index);
    }

    public void MarkInUse() => _isInUse = true;

    /// <summary>Returns this table, and all that references connect with it.</summary>
    public List<TableSchema> FindRelated()
    {
        List<TableSchema> tables = [this];
        for (var i = 0; i < tables.Count; i++)
        {
            tables[i].MarkInUse();
            var parents = tables[i].Indexes.Select(index => index.Parent).OfType<TableSchema>();
            var children = tables[i].Children.Select(reference => reference.Table);
            tables.AddRange([.. parents.Concat(children).Except(tables)]);
        }

        return tables;
    }

    public object Deserialize(IKeyReader reader, Pair stored) =>
        deserialize(reader, stored)
        ?? throw new UnreadableValueException($"a record of table {Name} is null", stored.Key);

    /// <returns>The row of each key; null if it is absent.</returns>
    public async Task<List<Row?>> LoadAsync(IKeyReader reader, List<TupleKey> keys, CancellationToken cancellation)
    {
        var storedKeys = keys.ConvertAll(Keys.RecordKeyOf);
        var values = await reader.BatchGetAsync(storedKeys, cancellation).ConfigureAwait(false);
        return [.. values.Select(ToRow)];

        Row? ToRow(byte[]? value, int i) =>
            value is null
                ? null
                : new Row(keys[i], Deserialize(reader, new Pair(storedKeys[i].ToArray(), value)), value);
    }
}
