using TiKvActors.Coprocessor.Tipb;
using TiKvActors.Coprocessor.Types;

namespace TiKvActors.Coprocessor.Codecs;

/// <summary>Turns the key-value pairs of a table or an index into rows.</summary>
internal abstract class RowDecoder(IReadOnlyList<ColumnInfo> columns)
{
    /// <summary>The hidden column with the id of the row's partition.</summary>
    protected const long PartitionColumn = -3;

    public SqlType[] Types { get; } = [.. columns.Select(SqlType.Of)];

    /// <summary>False if all columns are taken from the key.</summary>
    public virtual bool NeedsValues => true;

    protected ColumnInfo[] Columns { get; } = [.. columns];

    protected Datum[] Row { get; } = new Datum[columns.Count];

    /// <returns>The row, which is valid until the next call.</returns>
    public abstract Datum[] Decode(ReadOnlyMemory<byte> key, ReadOnlyMemory<byte> value);

    /// <summary>Drops all references to the last pair and its values.</summary>
    public virtual void ForgetRow() => Array.Clear(Row);

    /// <summary>Returns a reader for what follows the first bytes of a key.</summary>
    protected static ByteReader After(int prefixBytes, ReadOnlyMemory<byte> key) =>
        new(ByteReader.Slice(key, prefixBytes, key.Length - prefixBytes));

    protected static long TableIdOf(ReadOnlyMemory<byte> key) => After(1, key).ReadSortable();
}
