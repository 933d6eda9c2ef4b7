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
            Tag.Real => ReadContent(ref reader, Kind.Real),
            Tag.Decimal => ReadContent(ref reader, Kind.Decimal),
            Tag.Json => ReadContent(ref reader, Kind.Json),
            Tag.Vector => ReadContent(ref reader, Kind.Vector),
            var tag => throw RefusalException.Malformed($"a value has the unknown tag {tag}"),
        };

    /// <summary>
    /// Reads a real, a decimal, a JSON value or a vector without a tag. These look the same in all encodings.
    /// </summary>
    public static Datum ReadContent(ref ByteReader reader, Kind kind)
    {
        switch (kind)
        {
            case Kind.Real:
                var bits = reader.ReadBigEndian();
                return BitConverter.Int64BitsToDouble(bits < 0 ? bits & long.MaxValue : ~bits);
            case Kind.Decimal:
                return DecimalCodec.Read(ref reader);
            case Kind.Json:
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
        || type.Kind == Kind.Time
        || (type.IsUnsigned && type.Code is not (ColumnType.Year or ColumnType.Time));

    public static void Write(ArrayBufferWriter<byte> output, Datum value, SqlType type, Session session)
    {
        switch (value.Kind)
        {
            case Kind.Null:
                Tagged(Tag.Null);
                break;
            case Kind.Int when IsStoredUnsigned(type):
                Tagged(Tag.SortableUnsigned).WriteBigEndian(value.Bits);
                break;
            case Kind.Int:
                Tagged(Tag.SortableInt).WriteBigEndian(value.Bits ^ long.MinValue);
                break;
            case Kind.Real:
                var bits = BitConverter.DoubleToInt64Bits(value.Real);
                Tagged(Tag.Real).WriteBigEndian(bits < 0 ? ~bits : bits | long.MinValue);
                break;
            case Kind.Decimal:
                DecimalCodec.Write(Tagged(Tag.Decimal), value.Decimal);
                break;
            case Kind.String:
                Tagged(Tag.Bytes).WriteZigZag(value.Bytes.Length);
                output.Write(value.Bytes);
                break;
            case Kind.Time or Kind.UtcTime:
                SqlTime time;
                if (value.Kind == Kind.UtcTime)
                    time = value.UtcTime;
                else if (type.Code == ColumnType.Timestamp)
                    time = value.Time.ToUtc(session.Zone);
                else
                    time = value.Time;
                Tagged(Tag.SortableUnsigned).WriteBigEndian(time.Packed);
                break;
            case Kind.Duration:
                Tagged(Tag.Duration).WriteBigEndian(value.Duration.Nanoseconds ^ long.MinValue);
                break;
            default:
                ChunkColumn.WriteValue(Tagged(value.Kind == Kind.Json ? Tag.Json : Tag.Vector), value, type);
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
            throw RefusalException.Malformed("a string in a key is cut short");
        reader.Read(consumed);
        return bytes;
    }
}
