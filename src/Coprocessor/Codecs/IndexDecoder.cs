using TiKvActors.Coprocessor.Tipb;
using TiKvActors.Coprocessor.Types;

namespace TiKvActors.Coprocessor.Codecs;

/// <summary>
/// Decodes the entries of an index. A key is <c>t, table id(8), _i, index id(8)</c>, the datums of the columns and,
/// unless they are unique, those of the row's handle. A value of up to nine bytes has at most an integer handle. A
/// longer one is:
/// <code>
/// size of tail(1)  [125 version(1)]  [127 size(2) clustered handle]  [126 partition id(8)]  [original strings]  tail: [integer handle(8)]
/// </code>
/// A string in a key is the sort key of its collation, so the value has the original, in a <see cref="RowV2"/>.
/// </summary>
internal sealed class IndexDecoder(IReadOnlyList<ColumnInfo> columns, EvalContext context) : RowDecoder(columns)
{
    private const int PrefixBytes = 19;
    private const int MaxShortValueBytes = 9;

    private static readonly SqlType _countType = new(ColumnType.Bit);

    /// <summary>Returns the bytes of the first columns in a key.</summary>
    public static ReadOnlyMemory<byte> ColumnsOf(ReadOnlyMemory<byte> key, int count)
    {
        var reader = After(PrefixBytes, key);
        for (; count > 0; count--)
            DatumCodec.Read(ref reader);
        return key[PrefixBytes..^reader.Rest.Length];
    }

    public override Datum[] Decode(ReadOnlyMemory<byte> key, ReadOnlyMemory<byte> value)
    {
        var inKey = After(PrefixBytes, key);
        var tail = new ByteReader(value);
        var parts = default(ByteReader);
        if (value.Length > MaxShortValueBytes)
            parts = new ByteReader(tail.Read(value.Length - 1 - tail.ReadByte()));
        var countsSpaces = parts.TrySkip(125) && parts.ReadByte() == 1;
        var handle = new ByteReader(
            parts.TrySkip(127) ? parts.Read(parts.ReadByte() << 8 | parts.ReadByte()) : default
        );
        long? partition = parts.TrySkip(126) ? parts.ReadSortable() : null;
        var originals = parts.Rest.Span is [RowV2.Marker, ..] ? new RowV2(parts.Rest) : default;
        for (var i = 0; i < Row.Length; i++)
        {
            var id = Columns[i].ColumnId;
            var type = Types[i];
            Datum stored;
            if (id == PartitionColumn)
                stored = partition ?? TableIdOf(key);
            else if (!inKey.IsAtEnd)
                stored = DatumCodec.Read(ref inKey);
            else if (!handle.IsAtEnd)
                stored = DatumCodec.Read(ref handle);
            else
                stored = tail.ReadBigEndian();
            Row[i] =
                stored.Kind == DatumKind.String
                    ? Restore(stored, originals, id, type, countsSpaces)
                    : DatumCodec.Interpret(stored, type);
        }

        return Row;
    }

    /// <param name="countsSpaces">
    /// True if the original of a string that has only lost its trailing spaces is their number.
    /// </param>
    private Datum Restore(Datum sortKey, RowV2 originals, long id, SqlType type, bool countsSpaces)
    {
        if (!countsSpaces || Collation.Find(type.CollationId) is not ByteCollation)
            return originals.TryRead(id, type, out var original) ? original : sortKey;
        if (!originals.TryRead(id, _countType, out var spaces) || spaces.Bits == 0)
            return sortKey;
        var length = sortKey.Bytes.Length + (ushort)spaces.Bits;
        context.Allocate(length);
        var padded = new byte[length];
        Array.Fill(padded, (byte)' ');
        sortKey.Bytes.CopyTo(padded);
        return padded;
    }
}
