using TiKvActors.Protocol.Keys;

namespace TiKvActors.Client.Tables;

/// <summary>
/// Converts between the tuples that an application uses and a table's stored keys. The records are one section, and
/// each index is another. In a partitioned table, a tuple's first element comes before the section's name.
/// See docs/internals/tables.md.
/// </summary>
internal sealed class TableKeys(string table, bool isPartitioned)
{
    public const string Records = "record";

    private readonly TupleKey _prefix = DefinitionOf(table);

    public bool IsPartitioned => isPartitioned;

    private int PartitionParts => isPartitioned ? 1 : 0;

    public static TupleKey DefinitionOf(string table) => new($"table:{table}");

    public static string SectionOf(string index) => $"by:{index}";

    public TupleKey KeyOf(string section, TupleKey tuple)
    {
        if (!isPartitioned)
            return _prefix.Append(section).Concat(tuple);
        var parts = tuple.Decode();
        if (parts.Count == 0)
            throw PartitionIsMissing();
        parts.Insert(1, section);
        return _prefix.Concat(TupleKey.FromParts(parts));
    }

    /// <summary>Like <see cref="KeyOf"/>, but refuses a tuple that is too short to name a single record.</summary>
    public TupleKey WholeKeyOf(string section, TupleKey tuple) =>
        isPartitioned && tuple.Count < 2 ? throw PartitionIsMissing() : KeyOf(section, tuple);

    public TikvBytes RecordKeyOf(TupleKey key) => WholeKeyOf(Records, key);

    public KeyRange RangeOf(string section, TupleRange? range)
    {
        range ??= TupleRange.All;
        return range.KeysAt(KeyOf(section, range.Leading));
    }

    /// <summary>Like <see cref="RangeOf"/>, but may span all partitions, with their other sections.</summary>
    public KeyRange RangeAround(string section, TupleRange? range = null) =>
        SpansPartitions(range) ? KeyRange.Prefix(_prefix) : RangeOf(section, range);

    public bool SpansPartitions(TupleRange? range) =>
        isPartitioned && (range is null || (range.Leading == default && !range.HasBounds));

    /// <summary>Reverses <see cref="KeyOf"/>. Returns null for a key of another section or table.</summary>
    public TupleKey? Parse(string section, TikvBytes key) =>
        PartsOf(section, key) is { } parts ? TupleKey.FromParts(parts) : null;

    /// <inheritdoc cref="Parse"/>
    public List<object?>? PartsOf(string section, TikvBytes key)
    {
        TikvBytes prefix = _prefix;
        var parts = key.Span.StartsWith(prefix.Span) ? TupleEncoding.TryReadParts(key.Span[prefix.Length..]) : null;
        if (parts is null || parts.ElementAtOrDefault(PartitionParts) as string != section)
            return null;
        parts.RemoveAt(PartitionParts);
        return parts;
    }

    private InvalidRequestException PartitionIsMissing() =>
        new($"table {table} is partitioned: begin each key and each query with the partition");
}
