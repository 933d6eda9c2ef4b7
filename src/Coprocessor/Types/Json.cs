using System.Buffers;
using System.Buffers.Binary;

namespace TiKvActors.Coprocessor.Types;

internal enum JsonType : byte
{
    Object = 1,
    Array = 3,
    Literal = 4,
    Integer = 9,
    Unsigned = 10,
    Double = 11,
    String = 12,
    Opaque = 13,
    Date = 14,
    DateTime = 15,
    Timestamp = 16,
    Duration = 17,
}

/// <summary>
/// A JSON value in TiDB's binary form. Its members are decoded when they are first needed. Numbers are little-endian.
/// <code>
/// object   count(4)  size(4)  [offset(4) length(2) of key]...  [type(1) offset(4) of value]...  sorted keys  values
/// array    the same without keys. A literal (null 0, true 1, false 2) stands in the place of its offset.
/// string   length(varint)  bytes
/// opaque   column type(1)  length(varint)  bytes
/// </code>
/// </summary>
/// <param name="level">The number of objects and arrays around the value.</param>
internal sealed class Json(JsonType type, ReadOnlyMemory<byte> data, int level = 0) : IComparable<Json>
{
    public const int MaxDepth = 100;

    private const int HeaderBytes = 8;
    private const int KeyEntryBytes = 6;
    private const int ValueEntryBytes = 5;

    /// <summary>
    /// An integer and a double that are closer than this are equal in TiDB and TiKV. MySQL compares them exactly.
    /// </summary>
    private const double Tolerance = 1.0 / (1L << 52);

    public static Json Null { get; } = new(JsonType.Literal, new byte[] { 0 });

    /// <summary>The order of the keys in an object.</summary>
    public static Comparer<byte[]> KeyOrder { get; } = Comparer<byte[]>.Create((a, b) => a.SequenceCompareTo(b));

    public JsonType Type => type;

    public ReadOnlyMemory<byte> Data => data;

    public bool IsContainer => type is JsonType.Object or JsonType.Array;

    /// <summary>
    /// The members of an object, or the elements of an array with empty keys. Other values have none.
    /// </summary>
    public (ReadOnlyMemory<byte> Key, Json Value)[] Members => field ??= IsContainer ? ReadMembers() : [];

    /// <summary>The value of a literal.</summary>
    public bool? Boolean => data.Span[0] == 0 ? null : data.Span[0] == 1;

    /// <summary>The value of a number, a time or a duration.</summary>
    public long Bits => BinaryPrimitives.ReadInt64LittleEndian(data.Span);

    public Int128 Integer => type == JsonType.Unsigned ? (ulong)Bits : Bits;

    public double Real
    {
        get
        {
            if (type == JsonType.Double)
                return BitConverter.Int64BitsToDouble(Bits);
            if (type == JsonType.Unsigned)
                return (ulong)Bits;
            return Bits;
        }
    }

    /// <summary>The content of a string or an opaque value.</summary>
    public ReadOnlyMemory<byte> Bytes
    {
        get
        {
            var reader = new ByteReader(type == JsonType.Opaque ? data[1..] : data);
            return reader.Read(reader.ReadVarint());
        }
    }

    /// <summary>The result of <c>JSON_TYPE</c>, and the rank by which values of different types are ordered.</summary>
    public (string Name, int Rank) Category =>
        type switch
        {
            JsonType.Literal => Boolean is null ? ("NULL", 0) : ("BOOLEAN", 5),
            JsonType.Integer => ("INTEGER", 1),
            JsonType.Unsigned => ("UNSIGNED INTEGER", 1),
            JsonType.Double => ("DOUBLE", 1),
            JsonType.String => ("STRING", 2),
            JsonType.Object => ("OBJECT", 3),
            JsonType.Array => ("ARRAY", 4),
            JsonType.Date => ("DATE", 6),
            JsonType.Duration => ("TIME", 7),
            JsonType.DateTime or JsonType.Timestamp => ("DATETIME", 8),
            _ => (ColumnType)data.Span[0] switch
            {
                ColumnType.VarChar or (>= ColumnType.TinyBlob and <= ColumnType.Char) => ("BLOB", 11),
                ColumnType.Bit => ("BIT", 10),
                _ => ("OPAQUE", 9),
            },
        };

    /// <summary>Reads the value at the start of some bytes.</summary>
    public static Json Read(JsonType type, ReadOnlyMemory<byte> bytes, int level = 0)
    {
        var reader = new ByteReader(bytes);
        reader.Read(
            type switch
            {
                JsonType.Object or JsonType.Array => 4,
                JsonType.Opaque => 1,
                _ => 0,
            }
        );
        if (type is JsonType.String or JsonType.Opaque)
            reader.Read(reader.ReadVarint());
        var length = type switch
        {
            JsonType.Object or JsonType.Array => reader.ReadUInt32(),
            JsonType.String or JsonType.Opaque => bytes.Length - reader.Rest.Length,
            JsonType.Literal => 1L,
            JsonType.Duration => 12,
            >= JsonType.Integer and <= JsonType.Timestamp => 8,
            _ => throw UnsupportedRequestException.Malformed("a JSON value has an unknown type"),
        };
        return new Json(type, ByteReader.Slice(bytes, 0, length), level);
    }

    public static SqlException TooDeep() =>
        new(SqlErrorCode.JsonTooDeep, "The JSON document exceeds the maximum depth.");

    public static Json Of(bool value) => new(JsonType.Literal, new[] { (byte)(value ? 1 : 2) });

    public static Json Of(double value) => Of(JsonType.Double, BitConverter.DoubleToInt64Bits(value));

    public static Json Of(JsonType type, long bits)
    {
        var output = new ArrayBufferWriter<byte>(16);
        output.WriteLittleEndian(bits);
        if (type == JsonType.Duration)
            output.WriteLittleEndian(SqlTime.MaxFsp);
        return new Json(type, output.WrittenMemory);
    }

    /// <param name="opaque">The type of a binary string; null for a character string.</param>
    public static Json OfString(ReadOnlySpan<byte> bytes, ColumnType? opaque = null)
    {
        var output = new ArrayBufferWriter<byte>(bytes.Length + 16);
        if (opaque is { } code)
            output.WriteByte((byte)code);
        output.WriteVarint(bytes.Length);
        output.Write(bytes);
        return new Json(opaque is null ? JsonType.String : JsonType.Opaque, output.WrittenMemory);
    }

    /// <param name="keys">The sorted keys of an object; null for an array.</param>
    public static Json OfMembers(ICollection<Json> values, ICollection<byte[]>? keys = null)
    {
        var entries = new ArrayBufferWriter<byte>();
        var content = new ArrayBufferWriter<byte>();
        var start = HeaderBytes + values.Count * (ValueEntryBytes + (keys is null ? 0 : KeyEntryBytes));
        foreach (var key in keys ?? [])
        {
            entries.WriteLittleEndian(start + content.WrittenCount);
            entries.WriteLittleEndian(
                key.Length <= ushort.MaxValue
                    ? (ushort)key.Length
                    : throw new SqlException(
                        SqlErrorCode.JsonKeyTooLong,
                        "A key of a JSON object has more than 65535 bytes"
                    )
            );
            content.Write(key);
        }

        foreach (var value in values)
        {
            entries.WriteByte((byte)value.Type);
            entries.WriteLittleEndian(
                value.Type == JsonType.Literal ? value.Data.Span[0] : start + content.WrittenCount
            );
            content.Write(value.Type == JsonType.Literal ? [] : value.Data.Span);
        }

        byte[] bytes = [.. new byte[HeaderBytes], .. entries.WrittenSpan, .. content.WrittenSpan];
        BinaryPrimitives.WriteInt32LittleEndian(bytes, values.Count);
        BinaryPrimitives.WriteInt32LittleEndian(bytes.AsSpan(4), bytes.Length);
        return new Json(keys is null ? JsonType.Array : JsonType.Object, bytes);
    }

    /// <returns>Null if this is no object, or has no such member.</returns>
    public Json? Find(ReadOnlyMemory<byte> key) =>
        type == JsonType.Object ? Array.Find(Members, member => member.Key.Span.SequenceEqual(key.Span)).Value : null;

    public int CompareTo(Json? other) =>
        Category.Rank != other!.Category.Rank
            ? Category.Rank - other.Category.Rank
            : type switch
            {
                JsonType.Literal => Nullable.Compare(Boolean, other.Boolean),
                JsonType.String or JsonType.Opaque => Bytes.Span.SequenceCompareTo(other.Bytes.Span),
                JsonType.Object when Members.Length != other.Members.Length => Members.Length - other.Members.Length,
                JsonType.Object or JsonType.Array => Members
                    .Zip(other.Members, (a, b) =>
                        a.Key.Span.SequenceCompareTo(b.Key.Span) is not 0 and var keys
                            ? keys
                            : a.Value.CompareTo(b.Value)
                    )
                    .FirstOrDefault(order => order != 0, Members.Length - other.Members.Length),
                JsonType.Date or JsonType.DateTime or JsonType.Timestamp => new SqlTime((ulong)Bits).CompareTo(
                    new SqlTime((ulong)other.Bits)
                ),
                not JsonType.Double when other.Type != JsonType.Double => Integer.CompareTo(other.Integer),
                _ => type != other.Type && Math.Abs(Real - other.Real) < Tolerance ? 0 : Real.CompareTo(other.Real),
            };

    private (ReadOnlyMemory<byte>, Json)[] ReadMembers()
    {
        // JSON_EXTRACT can put further arrays around a stored document.
        if (level > 2 * MaxDepth)
            throw UnsupportedRequestException.Malformed("a JSON value is nested too deeply");
        var content = new ByteReader(data);
        long count = new ByteReader(content.Read(HeaderBytes)).ReadUInt32();
        var keys = new ByteReader(content.Read(type == JsonType.Object ? count * KeyEntryBytes : 0));
        var values = new ByteReader(content.Read(count * ValueEntryBytes));
        var members = new (ReadOnlyMemory<byte> Key, Json Value)[count];
        for (var i = 0; !keys.IsAtEnd; i++)
        {
            SkipTo(keys.ReadUInt32());
            members[i].Key = content.Read(keys.ReadUInt16());
        }

        for (var i = 0; i < count; i++)
        {
            var member = (JsonType)values.ReadByte();
            if (member == JsonType.Literal)
            {
                members[i].Value = Read(member, values.Read(4));
                continue;
            }

            SkipTo(values.ReadUInt32());
            members[i].Value = Read(member, content.Rest, level + 1);
            content.Read(members[i].Value.Data.Length);
        }

        return members;

        // Only forward: members that overlap would let a few bytes represent a huge document.
        void SkipTo(uint offset) => content.Read(offset - (data.Length - content.Rest.Length));
    }
}
