using System.Buffers.Binary;
using TiKvActors.Coprocessor.Types;

namespace TiKvActors.Coprocessor.Codecs;

/// <summary>
/// A row of format 2, in which a column can be found without reading the others. Numbers are little-endian. A column id
/// has one byte, and the offset at which a value ends has two. In a large row both have four. Compare TiKV's
/// components/tidb_query_datatype/src/codec/row/v2.
/// <code>
/// 128  flags(1)  values(2)  nulls(2)  sorted ids of values  sorted ids of nulls  ends of values  values  [checksum]
/// </code>
/// </summary>
internal readonly ref struct RowV2
{
    public const byte Marker = 128;

    private const int HeaderBytes = 6;

    private readonly bool _isLarge;
    private readonly int _valueCount;
    private readonly ReadOnlySpan<byte> _ids;
    private readonly ReadOnlySpan<byte> _ends;
    private readonly ReadOnlyMemory<byte> _values;

    public RowV2(ReadOnlyMemory<byte> bytes)
    {
        var header = ByteReader.Slice(bytes, 0, HeaderBytes).Span;
        _isLarge = (header[1] & 1) != 0;
        _valueCount = BinaryPrimitives.ReadUInt16LittleEndian(header[2..]);
        var idBytes = (_valueCount + BinaryPrimitives.ReadUInt16LittleEndian(header[4..])) * (_isLarge ? 4 : 1);
        if (!_isLarge && idBytes > byte.MaxValue + 1)
            throw UnsupportedRequestException.Malformed("a row has a column twice");
        var directory = ByteReader.Slice(bytes, HeaderBytes, idBytes + _valueCount * (_isLarge ? 4 : 2)).Span;
        _ids = directory[..idBytes];
        _ends = directory[idBytes..];
        _values = bytes[(HeaderBytes + directory.Length)..];
    }

    /// <returns>False if the row doesn't have the column.</returns>
    public bool TryRead(long id, SqlType type, out Datum value)
    {
        var index = IndexOf(id);
        value = Datum.Null;
        if (index < 0 || index >= _valueCount)
            return index >= 0;
        var start = index == 0 ? 0 : EndOf(index - 1);
        var content = new ByteReader(ByteReader.Slice(_values, start, EndOf(index) - start));
        value = DatumCodec.Interpret(
            type.Kind switch
            {
                DatumKind.Int or DatumKind.Time or DatumKind.Duration => ReadInteger(
                    content.Rest.Span,
                    DatumCodec.IsStoredUnsigned(type)
                ),
                DatumKind.String or DatumKind.Null => content.Rest,
                _ => DatumCodec.ReadContent(ref content, type.Kind),
            },
            type
        );
        return true;
    }

    private static long ReadInteger(ReadOnlySpan<byte> bytes, bool isUnsigned) =>
        bytes.Length switch
        {
            1 => isUnsigned ? bytes[0] : (sbyte)bytes[0],
            2 => isUnsigned
                ? BinaryPrimitives.ReadUInt16LittleEndian(bytes)
                : BinaryPrimitives.ReadInt16LittleEndian(bytes),
            4 => isUnsigned
                ? BinaryPrimitives.ReadUInt32LittleEndian(bytes)
                : BinaryPrimitives.ReadInt32LittleEndian(bytes),
            8 => BinaryPrimitives.ReadInt64LittleEndian(bytes),
            _ => throw UnsupportedRequestException.Malformed("an integer has an impossible size"),
        };

    private int IndexOf(long id)
    {
        if (!_isLarge)
            return id is >= 0 and <= byte.MaxValue ? _ids.IndexOf((byte)id) : -1;
        var index = SearchLarge(id, 0, _valueCount);
        return index >= 0 ? index : SearchLarge(id, _valueCount, _ids.Length / 4);
    }

    /// <summary>Finds a column by binary search in a part of the ids of a large row.</summary>
    private int SearchLarge(long id, int start, int end)
    {
        while (start < end)
        {
            var middle = (start + end) / 2;
            var found = BinaryPrimitives.ReadUInt32LittleEndian(_ids[(4 * middle)..]);
            if (found == id)
                return middle;
            if (found < id)
                start = middle + 1;
            else
                end = middle;
        }

        return -1;
    }

    private long EndOf(int index) =>
        ReadInteger(_isLarge ? _ends.Slice(4 * index, 4) : _ends.Slice(2 * index, 2), isUnsigned: true);
}
