using TiKvActors.Coprocessor.Tipb;
using TiKvActors.Coprocessor.Types;
using TiKvActors.Protocol;

namespace TiKvActors.Coprocessor.Codecs;

/// <summary>
/// Decodes the rows of a table. A key is <c>t, table id(8), _r, handle</c>. The handle is an integer, or the datums of
/// a clustered primary key. The value is a <see cref="RowV2"/> or, in format 1, a list of datums: the id of a column,
/// its value, and so on.
/// </summary>
/// <param name="keyColumns">
/// The ids of the columns of a clustered primary key; empty if the handle is an integer.
/// </param>
internal sealed class TableDecoder(IReadOnlyList<ColumnInfo> columns, IList<long> keyColumns, EvalContext context)
    : RowDecoder(columns)
{
    /// <summary>The size of a key whose handle is an integer.</summary>
    public const int IntegerKeyBytes = PrefixBytes + sizeof(long);

    private const int PrefixBytes = 11;

    /// <summary>The memory of a decoded column of format 1.</summary>
    private const int EntryBytes = 128;

    private readonly Dictionary<ulong, Datum> _formatOne = new(SeededHashComparer.Instance);
    private (ReadOnlyMemory<byte> Key, ReadOnlyMemory<byte> FormatTwo) _current;

    /// <summary>The positions of the columns that are read for every row.</summary>
    private int[] _eager = [.. Enumerable.Range(0, columns.Count)];

    public override bool NeedsValues { get; } = !columns.All(column => column.PkHandle);

    /// <summary>
    /// Makes <see cref="Decode"/> read only these columns, so that a row that is filtered out costs less.
    /// </summary>
    /// <returns>An action that reads the other columns of the current row; null if none.</returns>
    public Action? DeferAllBut(IEnumerable<int> positions)
    {
        int[] deferred = [.. _eager.Except(positions)];
        _eager = [.. _eager.Except(deferred)];
        return deferred.Length == 0 ? null : () => Read(deferred);
    }

    public override Datum[] Decode(ReadOnlyMemory<byte> key, ReadOnlyMemory<byte> value)
    {
        var isV2 = value.Span is [RowV2.Marker, ..];
        _current = (key, isV2 ? value : default);
        _formatOne.Clear();
        // A row without columns is one NULL.
        for (var reader = new ByteReader(value); !isV2 && reader.Rest.Length > 1; )
        {
            context.Allocate(EntryBytes);
            _formatOne[(ulong)DatumCodec.Read(ref reader).Bits] = DatumCodec.Read(ref reader);
        }

        Read(_eager);
        return Row;
    }

    public override void ForgetRow()
    {
        base.ForgetRow();
        _current = default;
        _formatOne.Clear();
        _formatOne.TrimExcess();
    }

    private void Read(int[] positions)
    {
        var key = _current.Key;
        var row = _current.FormatTwo.IsEmpty ? default : new RowV2(_current.FormatTwo);
        foreach (var i in positions)
        {
            var column = Columns[i];
            if (column.PkHandle)
                Row[i] = After(PrefixBytes, key).ReadSortable();
            else if (!row.TryRead(column.ColumnId, Types[i], out Row[i]))
                Row[i] = DatumCodec.Interpret(
                    _formatOne.TryGetValue((ulong)column.ColumnId, out var found) ? found : Supply(i, key),
                    Types[i]
                );
        }
    }

    /// <summary>
    /// Returns a column that the value lacks, because it is in the key, or was added after the row was written.
    /// </summary>
    private Datum Supply(int index, ReadOnlyMemory<byte> key)
    {
        var column = Columns[index];
        if (column.ColumnId == PartitionColumn)
            return TableIdOf(key);
        context.Spend(2L * keyColumns.Count);
        var place = keyColumns.IndexOf(column.ColumnId);
        var reader = place >= 0 ? After(PrefixBytes, key) : new ByteReader(column.DefaultVal.Memory);
        context.Allocate(reader.Rest.Length);
        for (; place > 0; place--)
            DatumCodec.Read(ref reader);
        if (!reader.IsAtEnd)
            return DatumCodec.Read(ref reader);
        if (Types[index].IsNotNull)
            throw UnsupportedRequestException.Malformed($"a row lacks column {column.ColumnId}, which is NOT NULL");
        return Datum.Null;
    }
}
