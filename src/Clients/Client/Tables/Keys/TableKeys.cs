using Google.Protobuf;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;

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

    /// <summary>
    /// Returns a key that never has a value. A search for entries deletes it, and so does a job that adds some, so the
    /// two conflict.
    /// </summary>
    public TupleKey SearchKeyOf(string index) => _shared.Append("job", index, "search");
}

/// <summary>
/// The records of a table, or the entries of an index. Converts between their tuples and the stored keys.
/// </summary>
/// <param name="isPartitioned">If true, a tuple's first element comes before the section's name.</param>
internal sealed class TableSection(TupleKey prefix, string name, bool isPartitioned)
{
    private readonly TupleKey _name = new(name);

    public bool IsPartitioned => isPartitioned;

    /// <summary>A range with all keys of the section. If there are partitions, it has other sections too.</summary>
    public KeyRange Bounds => BoundsOf(partition: default);

    private uint NamePosition => isPartitioned ? 1u : 0;

    /// <summary>Returns a range with all keys of one partition, or else the <see cref="Bounds"/>.</summary>
    public KeyRange BoundsOf(TupleKey partition) =>
        KeyRange.Prefix(isPartitioned && partition == default ? prefix : KeyOf(partition));

    public TupleKey KeyOf(TupleKey tuple) => TupleKey.FromEncoded(NewKey(tuple, spareBytes: 0));

    /// <summary>Returns the key of an entry that ends with its owner, as a nested tuple. That has no nulls.</summary>
    public TupleKey KeyOf(TupleKey tuple, TupleKey owner)
    {
        var nestedBytes = owner.Span.Length + 2;
        var key = NewKey(tuple, nestedBytes);
        key[^nestedBytes] = TupleEncoding.NestedCode;
        owner.Span.CopyTo(key.AsSpan(^(nestedBytes - 1)));
        return TupleKey.FromEncoded(key);
    }

    /// <summary>Tells a store how an entry of an index names its key in this section.</summary>
    /// <param name="keyspaceBytes">The length of the prefix that the client adds to each key.</param>
    public KeyMapping MappingAfter(int keyspaceBytes) =>
        new()
        {
            PrefixLength = (uint)(keyspaceBytes + prefix.Span.Length),
            LeadingElements = NamePosition,
            Infix = UnsafeByteOperations.UnsafeWrap(((TikvBytes)_name).Memory),
        };

    /// <summary>Reverses <see cref="KeyOf(TupleKey)"/>. Returns null for a key of another section or table.</summary>
    public TupleKey? Parse(TikvBytes key) =>
        TrySplit(key.Span, out var leading, out var rest) && TupleEncoding.IsWellFormed(rest)
            ? TupleKey.FromEncoded((byte[])[.. leading, .. rest])
            : null;

    /// <summary>Returns the primary key to which an entry of an index points; null if it is malformed.</summary>
    public TupleKey? OwnerOf(Pair entry)
    {
        TrySplit(entry.Key, out _, out var rest);
        var owner = MappedKeys.NameIn(rest, entry.Value);
        return owner.IsEmpty ? null : TupleKey.FromEncoded(owner);
    }

    public bool Contains(Pair pair) => Parse(pair.Key) is not null;

    private byte[] NewKey(TupleKey tuple, int spareBytes)
    {
        var leading = TupleEncoding.LengthOfParts(tuple.Span, NamePosition);
        return MappedKeys.KeyOf(prefix.Span, tuple.Span, leading, _name.Span, spareBytes);
    }

    /// <summary>Finds the parts before and after the section's name.</summary>
    /// <returns>False for a key of another section or table. Both parts are empty then.</returns>
    private bool TrySplit(ReadOnlySpan<byte> key, out ReadOnlySpan<byte> leading, out ReadOnlySpan<byte> rest)
    {
        leading = [];
        rest = [];
        if (!key.StartsWith(prefix.Span))
            return false;
        var tuple = key[prefix.Span.Length..];
        var nameEnd = TupleEncoding.LengthOfParts(tuple, NamePosition + 1);
        if (nameEnd < 0)
            return false;
        var nameStart = TupleEncoding.LengthOfParts(tuple, NamePosition);
        if (!tuple[nameStart..nameEnd].SequenceEqual(_name.Span))
            return false;
        leading = tuple[..nameStart];
        rest = tuple[nameEnd..];
        return true;
    }
}
