using System.Buffers;
using TiKvActors.Coprocessor.Types;

namespace TiKvActors.Coprocessor.Codecs;

/// <summary>
/// Collects a column of a result as TiDB holds it in memory. Unlike datums, chunks keep the hidden digits of partial
/// sums.
/// <code>
/// rows(4)  nulls(4)  [a bit for each row with a value, if there are nulls]  [offsets(8), if values differ in size]  values
/// </code>
/// </summary>
internal sealed class ChunkColumn(SqlType type)
{
    /// <summary>The size of each value; 0 if they differ.</summary>
    private readonly int _width = type.IsHybrid
        ? 0
        : type.Kind switch
        {
            DatumKind.Real when type.Code == ColumnType.Float => sizeof(float),
            DatumKind.Int or DatumKind.Real or DatumKind.Time or DatumKind.Duration => sizeof(long),
            DatumKind.Decimal => DecimalCodec.MemoryBytes,
            _ => 0,
        };

    private readonly ArrayBufferWriter<byte> _values = new();
    private readonly ArrayBufferWriter<byte> _ends = new();
    private readonly List<byte> _hasValue = [];
    private int _rows;
    private int _nulls;

    public static void WriteValue(ArrayBufferWriter<byte> output, Datum value, SqlType type)
    {
        switch (type.Kind)
        {
            case DatumKind.Int when type.IsHybrid:
                if (type.Code != ColumnType.Bit)
                    output.WriteLittleEndian(value.Bits);
                output.Write(type.StringOf(value.Bits));
                break;
            case DatumKind.Int:
                output.WriteLittleEndian(value.Bits);
                break;
            case DatumKind.Real when type.Code == ColumnType.Float:
                output.WriteLittleEndian(BitConverter.SingleToInt32Bits((float)value.Real));
                break;
            case DatumKind.Real:
                output.WriteLittleEndian(BitConverter.DoubleToInt64Bits(value.Real));
                break;
            case DatumKind.Decimal:
                DecimalCodec.WriteMemory(output, value.Decimal);
                break;
            case DatumKind.Time:
                output.WriteLittleEndian(value.Time.Bits);
                break;
            case DatumKind.Duration:
                output.WriteLittleEndian(value.Duration.Nanoseconds);
                break;
            case DatumKind.Json:
                output.WriteByte((byte)value.Json.Type);
                output.Write(value.Json.Data.Span);
                break;
            case DatumKind.Vector:
                output.WriteLittleEndian(value.Bytes.Length / sizeof(float));
                output.Write(value.Bytes);
                break;
            default:
                output.Write(value.Bytes);
                break;
        }
    }

    /// <returns>The number of bytes added.</returns>
    public int Add(Datum value)
    {
        var before = _values.WrittenCount + _ends.WrittenCount;
        if (_rows % 8 == 0)
            _hasValue.Add(0);
        if (value.IsNull)
        {
            _nulls++;
            _values.WriteZeros(_width);
        }
        else
        {
            _hasValue[^1] |= (byte)(1 << _rows % 8);
            WriteValue(_values, value, type);
        }

        _rows++;
        if (_width == 0)
            _ends.WriteLittleEndian((long)_values.WrittenCount);
        return _values.WrittenCount + _ends.WrittenCount - before;
    }

    /// <summary>Writes the column, and empties it.</summary>
    public void MoveTo(ArrayBufferWriter<byte> output)
    {
        output.WriteLittleEndian(_rows);
        output.WriteLittleEndian(_nulls);
        output.Write(_nulls > 0 ? _hasValue.ToArray() : []);
        output.WriteZeros(_width == 0 ? sizeof(long) : 0);
        output.Write(_ends.WrittenSpan);
        output.Write(_values.WrittenSpan);
        _rows = 0;
        _nulls = 0;
        _hasValue.Clear();
        _ends.ResetWrittenCount();
        _values.ResetWrittenCount();
    }
}
