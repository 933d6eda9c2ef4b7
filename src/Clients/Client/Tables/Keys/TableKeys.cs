using TiKvActors.Protocol.Keys;

namespace TiKvActors.Client.Tables;

/// <summary>The layout of a table's keys. See docs/internals/tables.md.</summary>
internal sealed class TableKeys
{
    private readonly TupleKey _table;

    /// <summary>The prefix of what belongs to no partition. No record has the partition null.</summary>
    private readonly TupleKey _shared;

    public TableKeys(string table, bool isPartitioned)
    {
        _table = DefinitionOf(table);
        _shared = isPartitioned ? _table.Append(null) : _table;
        IsPartitioned = isPartitioned;
        Records = new TableSection(_table, "record", isPartitioned);
        Samples = new TableSection(_shared, "samples", isPartitioned: false);
    }

    public bool IsPartitioned { get; }

    public TableSection Records { get; }

    /// <summary>The <see cref="IndexSamples"/>, by the stored names of their indexes.</summary>
    public TableSection Samples { get; }

    /// <summary>The key with the timestamp at which the job that is changing the table counts as dead.</summary>
    public TupleKey Heartbeat => CheckpointOf("$change", 0);

    public static TupleKey DefinitionOf(string table) => new($"table:{table}");

    /// <summary>Returns all keys of a table. The first one is its definition.</summary>
    public static KeyRange RangeOf(string table) =>
        KeyRange.Prefix(DefinitionOf(table)) with
        {
            Start = DefinitionOf(table),
        };

    /// <param name="spansPartitions">
    /// True for a reference or an expiry, because a deletion must find its records in all partitions.
    /// </param>
    public TableSection EntriesOf(string index, bool spansPartitions) =>
        spansPartitions ? new(_shared, $"by:{index}", isPartitioned: false) : new(_table, $"by:{index}", IsPartitioned);

    public TupleKey SamplesOf(string index) => Samples.KeyOf(new TupleKey(index));

    /// <summary>Returns the key whose value says where a later call resumes a job.</summary>
    public TupleKey CheckpointOf(string job, ulong id) => _shared.Append("job", job, id);
}

/// <summary>
/// The records of a table, or the entries of an index. Converts between their tuples and the stored keys.
/// </summary>
/// <param name="isPartitioned">If true, a tuple's first element comes before the section's name.</param>
internal sealed class TableSection(TupleKey prefix, string name, bool isPartitioned)
{
    public bool IsPartitioned => isPartitioned;

    /// <summary>A range with all keys of the section. If there are partitions, it has other sections too.</summary>
    public KeyRange Bounds => KeyRange.Prefix(isPartitioned ? prefix : prefix.Append(name));

    private int NamePosition => isPartitioned ? 1 : 0;

    public TupleKey KeyOf(TupleKey tuple) => isPartitioned ? KeyOf(tuple.Decode()) : prefix.Append(name).Concat(tuple);

    public TupleKey KeyOf(List<object?> parts) =>
        prefix.Concat(TupleKey.FromParts([.. parts[..NamePosition], name, .. parts[NamePosition..]]));

    /// <summary>Reverses <see cref="KeyOf(TupleKey)"/>. Returns null for a key of another section or table.</summary>
    public TupleKey? Parse(TikvBytes key) => PartsOf(key) is { } parts ? TupleKey.FromParts(parts) : null;

    /// <inheritdoc cref="Parse"/>
    public List<object?>? PartsOf(TikvBytes key)
    {
        TikvBytes start = prefix;
        var parts = key.Span.StartsWith(start.Span) ? TupleEncoding.TryReadParts(key.Span[start.Length..]) : null;
        if (parts is null || parts.ElementAtOrDefault(NamePosition) as string != name)
            return null;
        parts.RemoveAt(NamePosition);
        return parts;
    }

    /// <summary>Returns the primary key to which an entry of an index points; null if it is malformed.</summary>
    public TupleKey? OwnerOf(Pair entry)
    {
        var part =
            entry.Value.Length == 0
                ? PartsOf(entry.Key)?.LastOrDefault()
                : TupleEncoding.TryReadParts(entry.Value)?.FirstOrDefault();
        return part is List<object?> { Count: > 0 } owner ? TupleKey.FromParts(owner) : null;
    }

    public bool Contains(Pair pair) => PartsOf(pair.Key) is not null;
}
