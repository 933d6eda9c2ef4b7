using System.Buffers;
using TiKvActors.Coprocessor.Types;
using TiKvActors.Protocol.Keys;

namespace TiKvActors.Coprocessor.Codecs;

/// <summary>
/// Encodes a value as a tag and its bytes, as in keys, in rows of format 1, and in results that are not chunks. Compare
/// TiKV's components/tidb_query_datatype/src/codec/datum.rs.
/// </summary>
internal static class DatumCodec
{
    private enum Tag : byte
    {
        Null = 0,
        SortableBytes = 1,
        Bytes = 2,
        SortableInt = 3,
        SortableUnsigned = 4,
        Real = 5,
        Decimal = 6,
        Duration = 7,
        Int = 8,
        Unsigned = 9,
        Json = 10,
        Vector = 20,
    }

    /// <summary>Reads a value as far as its tag describes it. <see cref="Interpret"/> does the rest.</summary>
    public static Datum Read(ref ByteReader reader) =>
        (Tag)reader.ReadByte() switch
        {
            Tag.Null => Datum.Null,
            Tag.SortableBytes => ReadSortableBytes(ref reader),
            Tag.Bytes => reader.Read(reader.ReadZigZag()),
            Tag.SortableInt or Tag.Duration => reader.ReadSortable(),
            Tag.SortableUnsigned => reader.ReadBigEndian(),
            Tag.Int => reader.ReadZigZag(),
            Tag.Unsigned => reader.ReadVarint(),
            Tag.Real => ReadContent(ref reader, DatumKind.Real),
            Tag.Decimal => ReadContent(ref reader, DatumKind.Decimal),
            Tag.Json => ReadContent(ref reader, DatumKind.Json),
            Tag.Vector => ReadContent(ref reader, DatumKind.Vector),
            var tag => throw UnsupportedRequestException.Malformed($"a value has the unknown tag {tag}"),
        };

    /// <summary>
    /// Reads a real, a decimal, a JSON value or a vector without a tag. These look the same in all encodings.
    /// </summary>
    public static Datum ReadContent(ref ByteReader reader, DatumKind kind)
    {
        switch (kind)
        {
            case DatumKind.Real:
                var bits = reader.ReadBigEndian();
                return BitConverter.Int64BitsToDouble(bits < 0 ? bits & long.MaxValue : ~bits);
            case DatumKind.Decimal:
                return DecimalCodec.Read(ref reader);
            case DatumKind.Json:
                var json = Json.Read((JsonType)reader.ReadByte(), reader.Rest);
                reader.Read(json.Data.Length);
                return json;
            default:
                return Datum.OfVector(reader.Read((long)reader.ReadUInt32() * sizeof(float)));
        }
    }

    /// <summary>Converts a stored value to the column's type.</summary>
    public static Datum Interpret(Datum stored, SqlType type) =>
        stored.IsNull
            ? stored
            : type.Code switch
            {
                ColumnType.Timestamp => Datum.OfUtcTime(SqlTime.Unpack(stored.Bits, type)),
                ColumnType.Date or ColumnType.DateTime => SqlTime.Unpack(stored.Bits, type),
                ColumnType.Time => new SqlDuration(stored.Bits),
                ColumnType.Float => (double)(float)stored.Real,
                ColumnType.Decimal when type.Scale >= 0 && stored.Decimal.Scale > type.Scale => stored.Decimal.Round(
                    type.Scale
                ),
                _ => stored,
            };

    /// <summary>Returns whether values of a type, if they are stored as integers, have no sign.</summary>
    public static bool IsStoredUnsigned(SqlType type) =>
        type.IsHybrid
        || type.Kind == DatumKind.Time
        || (type.IsUnsigned && type.Code is not (ColumnType.Year or ColumnType.Time));

    public static void Write(ArrayBufferWriter<byte> output, Datum value, SqlType type, EvalContext context)
    {
        switch (value.Kind)
        {
            case DatumKind.Null:
                Tagged(Tag.Null);
                break;
            case DatumKind.Int when IsStoredUnsigned(type):
                Tagged(Tag.SortableUnsigned).WriteBigEndian(value.Bits);
                break;
            case DatumKind.Int:
                Tagged(Tag.SortableInt).WriteBigEndian(value.Bits ^ long.MinValue);
                break;
            case DatumKind.Real:
                var bits = BitConverter.DoubleToInt64Bits(value.Real);
                Tagged(Tag.Real).WriteBigEndian(bits < 0 ? ~bits : bits | long.MinValue);
                break;
            case DatumKind.Decimal:
                DecimalCodec.Write(Tagged(Tag.Decimal), value.Decimal);
                break;
            case DatumKind.String:
                Tagged(Tag.Bytes).WriteZigZag(value.Bytes.Length);
                output.Write(value.Bytes);
                break;
            case DatumKind.Time or DatumKind.UtcTime:
                SqlTime time;
                if (value.Kind == DatumKind.UtcTime)
                    time = value.UtcTime;
                else if (type.Code == ColumnType.Timestamp)
                    time = value.Time.ToUtc(context.Zone);
                else
                    time = value.Time;
                Tagged(Tag.SortableUnsigned).WriteBigEndian(time.Packed);
                break;
            case DatumKind.Duration:
                Tagged(Tag.Duration).WriteBigEndian(value.Duration.Nanoseconds ^ long.MinValue);
                break;
            default:
                ChunkColumn.WriteValue(Tagged(value.Kind == DatumKind.Json ? Tag.Json : Tag.Vector), value, type);
                break;
        }

        ArrayBufferWriter<byte> Tagged(Tag tag)
        {
            output.WriteByte((byte)tag);
            return output;
        }
    }

    private static byte[] ReadSortableBytes(ref ByteReader reader)
    {
        if (!Memcomparable.TryDecode(reader.Rest.Span, out var bytes, out var consumed))
            throw UnsupportedRequestException.Malformed("a string in a key is truncated");
        reader.Read(consumed);
        return bytes;
    }
}
