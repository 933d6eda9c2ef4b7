using System.Runtime.CompilerServices;
using System.Text.Json.Serialization.Metadata;
using TiKvActors.Client.Transactions;

namespace TiKvActors.Client.Tables;

/// <summary>A record with its primary key.</summary>
/// <param name="Value">The stored value, or the JSON of a record that is not written yet.</param>
internal sealed record Row(TupleKey Key, object Record, byte[] Value);

/// <summary>What this program has declared about a table. It no longer changes once the table is in use.</summary>
internal abstract class TableSchema(string name, TupleType keyType, bool isPartitioned)
{
    private readonly ConditionalWeakTable<TableDefinition, Compatibility> _compatibilities = [];
    private readonly ConditionalWeakTable<JsonTikvSerializer, RecordShape> _shapes = [];
    private volatile bool _isInUse;
    private volatile bool _hasCheckedFunctions;

    public string Name { get; } = CheckName(name);

    public TupleType KeyType => keyType;

    public TableKeys Keys { get; } = new(name, isPartitioned);

    public RecordCodec Codec { get; } = new(name);

    public List<IndexSchema> Indexes { get; } = [];

    /// <summary>The highest version of each index.</summary>
    public IEnumerable<IndexSchema> NewestIndexes =>
        Indexes.GroupBy(index => index.Name).Select(versions => versions.MaxBy(index => index.Version)!);

    public bool HasExpiry { get; private set; }

    /// <summary>The references whose parent this table is.</summary>
    public List<IndexSchema> Children { get; } = [];

    /// <summary>What the advice in errors calls the object that the application has declared.</summary>
    public string Noun { get; init; } = "table";

    /// <summary>Replaces the client's serializer; null if none.</summary>
    public ITikvSerializer? OwnSerializer { get; init; }

    /// <summary>False if the stored migrations are not the records': see <see cref="TableDefinition.ValueClass"/>.</summary>
    public bool Evolves { get; init; } = true;

    /// <summary>False if the functions never change, and the table's owner mends the wrong entries that it meets.</summary>
    public bool ChecksEntries { get; init; } = true;

    public abstract Type RecordType { get; }

    public static string CheckName(string name)
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(name);
        return name.Contains('.') ? throw new ArgumentException($"the name {name} contains a dot", nameof(name)) : name;
    }

    public void Add(IndexSchema index)
    {
        ThrowIfInUse(index.ToString());
        index.Parent?.ThrowIfInUse(index.ToString());
        HasExpiry |= index.IsExpiry;
        Indexes.Add(index);
        index.Parent?.Children.Add(index);
    }

    public IndexSchema? FindIndex(string name, int version) =>
        Indexes.Find(index => index.Name == name && index.Version == version);

    /// <summary>Returns the version of the expiry that is in force; null if the records don't expire.</summary>
    /// <param name="definition">Null if the table doesn't exist.</param>
    public IndexSchema? FindExpiry(TableDefinition? definition)
    {
        var declared = Indexes.FindAll(index => index.IsExpiry);
        return declared.Find(index => definition?.FindComplete(index.Name)?.Number == index.Version)
            ?? declared.Find(index => index.IsCreatedWithTable);
    }

    public void ThrowIfInUse(string declaration)
    {
        if (_isInUse)
            throw new InvalidOperationException(
                $"{declaration} is declared too late: declare all tables, indexes, references and migrations before "
                    + "their first use, as static fields of a single class"
            );
    }

    /// <inheritdoc cref="TikvTable{T, TKey}.Migration"/>
    public TableMigration AddMigration(int number)
    {
        ArgumentOutOfRangeException.ThrowIfLessThan(number, 1);
        ThrowIfInUse($"Migration({number}) of table {Name}");
        var migration = new TableMigration(this);
        return Codec.Migrations.TryAdd(number, migration)
            ? migration
            : throw new ArgumentException($"Migration({number}) of table {Name} is declared twice: chain its steps");
    }

    /// <summary>Returns this table, and all that references connect with it.</summary>
    public List<TableSchema> FindRelated()
    {
        List<TableSchema> tables = [this];
        for (var i = 0; i < tables.Count; i++)
        {
            tables[i].BeginUse();
            var parents = tables[i].Indexes.Select(index => index.Parent).OfType<TableSchema>();
            var children = tables[i].Children.Select(reference => reference.Table);
            tables.AddRange([.. parents.Concat(children).Except(tables)]);
        }

        return tables;
    }

    /// <param name="serializer">That of the client that has read the definition.</param>
    public Compatibility CompareWith(TableDefinition definition, ITikvSerializer serializer)
    {
        if (_compatibilities.TryGetValue(definition, out var known))
            return known;
        BeginUse();
        return _compatibilities.GetOrAdd(definition, new Compatibility(this, definition, serializer));
    }

    /// <returns>Null unless the serializer writes JSON.</returns>
    /// <exception cref="InvalidOperationException">The table has migrations, but they can't be applied.</exception>
    public RecordShape? ShapeFor(ITikvSerializer serializer)
    {
        serializer = OwnSerializer ?? serializer;
        var shape = serializer is JsonTikvSerializer json
            ? _shapes.GetOrAdd(json, own => ShapeReader.Read(ContractOf(own)))
            : null;
        if (Codec.Newest > 0 && shape?.IsAlwaysObject("") != true)
            throw new InvalidOperationException(
                $"the migrations of table {Name} need a JsonTikvSerializer, "
                    + "and a class without a custom converter, or a union of such classes"
            );
        return shape;
    }

    /// <exception cref="InvalidRequestException">The partition is null, or has another type.</exception>
    public TupleKey EncodePartition(TuplePart? partition) =>
        TupleKey.FromParts([
            KeyType.Convert(0, partition?.Source) ?? throw new InvalidRequestException("a partition cannot be null"),
        ]);

    /// <summary>Returns the stored key of a record.</summary>
    public TikvBytes StoredKeyOf(TupleKey key) => Keys.Records.KeyOf(key);

    /// <summary>Returns whether a range asks for the records of all partitions.</summary>
    public bool SpansPartitions(TupleRange? range) =>
        Keys.IsPartitioned && range is not ({ HasLeading: true } or { HasBounds: true });

    /// <summary>Returns the stored keys of the records in a range.</summary>
    public KeyRange KeysOf(TupleRange? range)
    {
        if (Keys.IsPartitioned && range is not { HasLeading: true })
            throw new InvalidRequestException($"table {Name} is partitioned: begin the range with the partition");
        return (range ?? TupleRange.All).KeysIn(Keys.Records, KeyType, partition: default);
    }

    /// <summary>Returns the row to write for a record. It has the record as a read will return it.</summary>
    /// <exception cref="InvalidOperationException">A function depends on something that is not stored.</exception>
    public Row ToRow(object record, ITikvSerializer serializer)
    {
        serializer = OwnSerializer ?? serializer;
        var given = new Row(KeyOf(record), record, Serialize(record, serializer, out var copy));
        if (given.Key.HasNull)
            throw new InvalidRequestException($"the key {given.Key} of table {Name} contains a null");
        var row = given with { Record = copy ?? Deserialize(given.Value, serializer) };
        if (KeyOf(row.Record) != row.Key)
            throw Unstable($"table {Name}", row.Key);
        // A mistake in a function shows at once, so later writes needn't run it three times.
        for (var i = 0; !_hasCheckedFunctions && i < Indexes.Count; i++)
            Indexes[i].CheckStable(given, row);
        _hasCheckedFunctions = true;
        return row;
    }

    public static InvalidOperationException Unstable(string subject, TupleKey key) =>
        new(
            $"the function of {subject} has two results for record {key}: it must depend only on stored members. "
                + "If older records lack such a member, give them a value with a migration's Add"
        );

    /// <summary>Reads a stored record, in whichever form it is.</summary>
    /// <exception cref="UnreadableValueException">The class can't read it, or gives it another key.</exception>
    /// <exception cref="TableDefinitionException">The program lacks a migration that the record needs.</exception>
    public Row Read(TupleKey key, byte[] value, ITikvSerializer serializer)
    {
        serializer = OwnSerializer ?? serializer;
        try
        {
            var record = Parse(value, serializer);
            var ownKey = KeyOf(record);
            return ownKey == key
                ? new Row(key, record, value)
                : throw new InvalidDataException($"it has the key {ownKey}");
        }
        catch (Exception e) when (e is not (TableDefinitionException or OutOfMemoryException))
        {
            throw new UnreadableValueException(
                $"record {key} of table {Name} cannot be read as {RecordType.Name}: {e.Message.TrimEnd('.')}. "
                    + RecordCodec.AdviceFor(value, serializer),
                StoredKeyOf(key).ToArray(),
                e
            );
        }
    }

    /// <summary>Reads the result of a get. Returns null if the record is absent.</summary>
    /// <inheritdoc cref="Read(TupleKey, byte[], ITikvSerializer)" path="/exception"/>
    public Row? Read(TupleKey key, MappedValue found, ITikvSerializer serializer) =>
        found.With(key) is { } record ? Read(key, record.Pair.Value, serializer) : null;

    /// <summary>Reads a stored value, and lets the errors of the class and the migrations pass.</summary>
    public object Parse(byte[] value, ITikvSerializer serializer) =>
        Deserialize(
            serializer is JsonTikvSerializer ? Codec.Upgrade(value, Codec.Newest, serializer) : value,
            serializer
        );

    /// <summary>Reads the records among stored pairs, and ignores those of other sections.</summary>
    public IEnumerable<Row> ReadAll(IEnumerable<Pair> pairs, ITikvSerializer serializer) =>
        pairs.Select(pair => ReadIfRecord(pair, serializer)).OfType<Row>();

    /// <returns>Null for a pair of another section.</returns>
    public Row? ReadIfRecord(Pair pair, ITikvSerializer serializer) =>
        Keys.Records.Parse(pair.Key) is { } key ? Read(key, pair.Value, serializer) : null;

    /// <returns>The row of each key; null if it is absent.</returns>
    public List<Row?> ReadAll(List<TupleKey> keys, IReadOnlyList<byte[]?> values, ITikvSerializer serializer) =>
        [.. keys.Zip(values, (key, value) => value is null ? null : Read(key, value, serializer))];

    /// <summary>Loads as many of the first records as a batch should hold, and at least one.</summary>
    /// <returns>The row of each of these; null if it is absent.</returns>
    public async Task<List<Row?>> LoadFirstAsync(
        IBoundedReader reader,
        List<TupleKey> keys,
        CancellationToken cancellation
    )
    {
        var values = await reader.BatchGetFirstAsync(keys.ConvertAll(StoredKeyOf), cancellation).ConfigureAwait(false);
        return ReadAll(keys, values, reader.Serializer);
    }

    public byte[] Serialize(object record, ITikvSerializer serializer) => Serialize(record, serializer, out _);

    public abstract JsonTypeInfo ContractOf(JsonTikvSerializer serializer);

    protected abstract TupleKey KeyOf(object record);

    /// <param name="copy">The record as a read returns it, if the serializer has made one.</param>
    protected abstract byte[] Serialize(object record, ITikvSerializer serializer, out object? copy);

    protected abstract object Deserialize(byte[] value, ITikvSerializer serializer);

    private void BeginUse()
    {
        if (!_isInUse && Indexes.Find(index => FindIndex(index.Name, index.Version) != index) is { } twice)
            throw new ArgumentException($"{twice} is declared twice: give the newer one a higher Version");
        _isInUse = true;
    }
}

/// <inheritdoc/>
internal sealed class TableSchema<T, TKey>(string name, Func<T, TKey> key, bool isPartitioned)
    : TableSchema(name, new TupleType(typeof(TKey), $"the key of table {name}"), isPartitioned)
    where T : notnull
{
    public override Type RecordType => typeof(T);

    public Func<T, TKey> KeyFunction { get; } = key ?? throw new ArgumentNullException(nameof(key));

    public TupleKey Encode(TKey key) => KeyType.Encode(key);

    public override JsonTypeInfo ContractOf(JsonTikvSerializer serializer) => serializer.TypeInfo<T>();

    protected override TupleKey KeyOf(object record) => Encode(KeyFunction((T)record));

    protected override byte[] Serialize(object record, ITikvSerializer serializer, out object? copy)
    {
        copy = null;
        return serializer is JsonTikvSerializer json
            ? json.Serialize((T)record, out copy)
            : serializer.Serialize((T)record);
    }

    protected override object Deserialize(byte[] value, ITikvSerializer serializer) =>
        serializer.Deserialize<T>(value) ?? throw new InvalidDataException("it is null");
}
