using System.Buffers;
using System.Buffers.Binary;
using System.Runtime.InteropServices;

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

/// <summary>A member of an object, or an element of an array with an empty key.</summary>
internal readonly record struct JsonMember(ReadOnlyMemory<byte> Key, Json Value);

/// <summary>
/// A JSON value in TiDB's binary form. Its members are read in place. Numbers are little-endian.
/// <code>
/// object   count(4)  size(4)  [offset(4) length(2) of key]...  [type(1) offset(4) of value]...  sorted keys  values
/// array    the same without keys. A literal (null 0, true 1, false 2) stands in the place of its offset.
/// string   length(varint)  bytes
/// opaque   column type(1)  length(varint)  bytes
/// </code>
/// </summary>
/// <param name="level">The number of objects and arrays around the value.</param>
internal sealed class Json(JsonType type, ReadOnlyMemory<byte> data, int level = 0)
{
    public const int MaxDepth = 100;

    /// <summary>The work of reading one member.</summary>
    public const int MemberSteps = 8;

    /// <summary>The memory of an instance and its entry in a collection, without its data.</summary>
    public const int InstanceBytes = 96;

    private const int HeaderBytes = 8;
    private const int KeyEntryBytes = 6;
    private const int ValueEntryBytes = 5;

    /// <summary>
    /// An integer and a double that are closer than this are equal in TiDB and TiKV. MySQL compares them exactly.
    /// </summary>
    public const double Tolerance = 1.0 / (1L << 52);

    public static Json Null { get; } = new(JsonType.Literal, new byte[] { 0 });

    /// <summary>The order of the keys in an object.</summary>
    public static Comparer<byte[]> KeyOrder { get; } = Comparer<byte[]>.Create((a, b) => a.SequenceCompareTo(b));

    public JsonType Type => type;

    public ReadOnlyMemory<byte> Data => data;

    public bool IsContainer => type is JsonType.Object or JsonType.Array;

    /// <summary>The number of members. Only objects and arrays have any.</summary>
    public int Count
    {
        get
        {
            if (!IsContainer)
                return 0;
            long count = new ByteReader(data).ReadUInt32();
            return HeaderBytes + count * EntryBytesOf(type) <= data.Length
                ? (int)count
                : throw UnsupportedRequestException.Malformed("a JSON value is truncated");
        }
    }

    public IEnumerable<JsonMember> Members => IsContainer ? ReadMembers() : [];

    public IEnumerable<Json> Values => Members.Select(member => member.Value);

    /// <inheritdoc cref="Datum.RetainedBytes"/>
    public int RetainedBytes =>
        InstanceBytes + (MemoryMarshal.TryGetArray(data, out var part) ? part.Array!.Length : data.Length);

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
    public static Json OfString(ReadOnlySpan<byte> bytes, EvalContext context, ColumnType? opaque = null)
    {
        context.Allocate(bytes.Length);
        var output = new ArrayBufferWriter<byte>(bytes.Length + 16);
        if (opaque is { } code)
            output.WriteByte((byte)code);
        output.WriteVarint(bytes.Length);
        output.Write(bytes);
        return new Json(opaque is null ? JsonType.String : JsonType.Opaque, output.WrittenMemory);
    }

    /// <param name="elements">Enumerated twice.</param>
    public static Json OfArray(IEnumerable<Json> elements, EvalContext context) =>
        OfMembers(JsonType.Array, elements.Select(element => new JsonMember(default, element)), context);

    public static Json OfObject(SortedDictionary<byte[], Json> members, EvalContext context) =>
        OfMembers(JsonType.Object, members.Select(member => new JsonMember(member.Key, member.Value)), context);

    /// <param name="members">Sorted by their keys. They are enumerated twice: for their size, and to be copied.</param>
    public static Json OfMembers(JsonType type, IEnumerable<JsonMember> members, EvalContext context)
    {
        var (count, keyBytes, size) = PayFor(type, members, context);
        var bytes = new byte[size];
        BinaryPrimitives.WriteInt32LittleEndian(bytes, count);
        BinaryPrimitives.WriteInt32LittleEndian(bytes.AsSpan(4), size);
        var keyOffset = HeaderBytes + count * EntryBytesOf(type);
        var valueOffset = keyOffset + keyBytes;
        var keyEntries = bytes.AsSpan(HeaderBytes);
        var valueEntries = bytes.AsSpan(keyOffset - count * ValueEntryBytes);
        foreach (var (key, value) in members)
        {
            context.Spend(MemberSteps);
            if (type == JsonType.Object)
            {
                BinaryPrimitives.WriteInt32LittleEndian(keyEntries, keyOffset);
                BinaryPrimitives.WriteUInt16LittleEndian(keyEntries[4..], (ushort)key.Length);
                keyEntries = keyEntries[KeyEntryBytes..];
                key.Span.CopyTo(bytes.AsSpan(keyOffset));
                keyOffset += key.Length;
            }

            var isLiteral = value.Type == JsonType.Literal;
            valueEntries[0] = (byte)value.Type;
            BinaryPrimitives.WriteInt32LittleEndian(valueEntries[1..], isLiteral ? value.Data.Span[0] : valueOffset);
            valueEntries = valueEntries[ValueEntryBytes..];
            if (isLiteral)
                continue;
            value.Data.Span.CopyTo(bytes.AsSpan(valueOffset));
            valueOffset += value.Data.Length;
        }

        return new Json(type, bytes);
    }

    public Json ValueAt(int index) => ValueAt(index, Count);

    /// <summary>Finds a member of an object by binary search.</summary>
    /// <returns>Its index or, if there is none, the bitwise complement of the index at which it belongs.</returns>
    public int IndexOf(ReadOnlySpan<byte> key, EvalContext context)
    {
        var low = 0;
        var high = Count - 1;
        while (low <= high)
        {
            context.Spend(2 + key.Length / RowBudget.BytesPerStep);
            var middle = (low + high) / 2;
            var order = KeyAt(middle).Span.SequenceCompareTo(key);
            if (order == 0)
                return middle;
            if (order < 0)
                low = middle + 1;
            else
                high = middle - 1;
        }

        return ~low;
    }

    /// <returns>Null if this is no object, or has no such member.</returns>
    public Json? Find(ReadOnlySpan<byte> key, EvalContext context)
    {
        var index = type == JsonType.Object ? IndexOf(key, context) : -1;
        return index >= 0 ? ValueAt(index) : null;
    }

    public int CompareTo(Json other, EvalContext context)
    {
        context.Spend(MemberSteps + Math.Min(data.Length, other.Data.Length) / RowBudget.BytesPerStep);
        if (Category.Rank != other.Category.Rank)
            return Category.Rank - other.Category.Rank;
        return type switch
        {
            JsonType.Literal => Nullable.Compare(Boolean, other.Boolean),
            JsonType.String or JsonType.Opaque => Bytes.Span.SequenceCompareTo(other.Bytes.Span),
            JsonType.Object when Count != other.Count => Count - other.Count,
            JsonType.Object or JsonType.Array => CompareMembers(other, context),
            JsonType.Date or JsonType.DateTime or JsonType.Timestamp => new SqlTime((ulong)Bits).CompareTo(
                new SqlTime((ulong)other.Bits)
            ),
            not JsonType.Double when other.Type != JsonType.Double => Integer.CompareTo(other.Integer),
            _ => type != other.Type && Math.Abs(Real - other.Real) < Tolerance ? 0 : Real.CompareTo(other.Real),
        };
    }

    private static int EntryBytesOf(JsonType type) => ValueEntryBytes + (type == JsonType.Object ? KeyEntryBytes : 0);

    /// <summary>Pays for the memory of a container, and returns its layout.</summary>
    private static (int Count, int KeyBytes, int Size) PayFor(
        JsonType type,
        IEnumerable<JsonMember> members,
        EvalContext context
    )
    {
        var count = 0;
        var keyBytes = 0;
        var size = HeaderBytes;
        foreach (var (key, value) in members)
        {
            if (key.Length > ushort.MaxValue)
                throw new SqlException(SqlErrorCode.JsonKeyTooLong, "A key of a JSON object has more than 65535 bytes");
            var memberBytes =
                EntryBytesOf(type) + key.Length + (value.Type == JsonType.Literal ? 0 : value.Data.Length);
            context.Spend(MemberSteps);
            context.Allocate(memberBytes);
            count++;
            keyBytes += key.Length;
            size += memberBytes;
        }

        return (count, keyBytes, size);
    }

    private int CompareMembers(Json other, EvalContext context)
    {
        context.Spend(4 * MemberSteps);
        foreach (var (a, b) in Members.Zip(other.Members))
        {
            var order = a.Key.Span.SequenceCompareTo(b.Key.Span);
            if (order == 0)
                order = a.Value.CompareTo(b.Value, context);
            if (order != 0)
                return order;
        }

        return Count - other.Count;
    }

    private IEnumerable<JsonMember> ReadMembers()
    {
        var count = Count;
        long size = HeaderBytes + count * EntryBytesOf(type);
        for (var i = 0; i < count; i++)
        {
            var key = type == JsonType.Object ? KeyAt(i) : default;
            var value = ValueAt(i, count);
            // Members that overlap would let a few bytes represent a huge document.
            size += key.Length + (value.Type == JsonType.Literal ? 0 : value.Data.Length);
            if (size > data.Length)
                throw UnsupportedRequestException.Malformed("the members of a JSON value overlap");
            yield return new JsonMember(key, value);
        }
    }

    private ReadOnlyMemory<byte> KeyAt(int index)
    {
        var entry = new ByteReader(data[(HeaderBytes + index * KeyEntryBytes)..]);
        return ByteReader.Slice(data, start: entry.ReadUInt32(), length: entry.ReadUInt16());
    }

    private Json ValueAt(int index, int count)
    {
        // JSON_EXTRACT can put further arrays around a stored document.
        if (level > 2 * MaxDepth)
            throw UnsupportedRequestException.Malformed("a JSON value is nested too deeply");
        var endOfEntries = HeaderBytes + count * EntryBytesOf(type);
        var entry = new ByteReader(data[(endOfEntries - (count - index) * ValueEntryBytes)..]);
        var member = (JsonType)entry.ReadByte();
        if (member == JsonType.Literal)
            return Read(member, entry.Rest);
        long offset = entry.ReadUInt32();
        return Read(member, ByteReader.Slice(data, offset, data.Length - offset), level + 1);
    }
}
