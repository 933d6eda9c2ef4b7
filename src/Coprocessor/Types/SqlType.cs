using System.Buffers.Binary;
using System.Text;
using TiKvActors.Coprocessor.Tipb;

namespace TiKvActors.Coprocessor.Types;

/// <summary>MySQL's numbers of column types.</summary>
internal enum ColumnType
{
    TinyInt = 1,
    SmallInt = 2,
    Int = 3,
    Float = 4,
    Double = 5,
    Null = 6,
    Timestamp = 7,
    BigInt = 8,
    MediumInt = 9,
    Date = 10,
    Time = 11,
    DateTime = 12,
    Year = 13,
    VarChar = 15,
    Bit = 16,
    Vector = 225,
    Json = 245,
    Decimal = 246,
    Enum = 247,
    Set = 248,
    TinyBlob = 249,
    Blob = 252,
    Char = 254,
}

/// <summary>The declared type of a column or an expression.</summary>
/// <param name="Length">The number of characters, digits or bits; -1 if it is not declared.</param>
/// <param name="Scale">The number of fractional digits; -1 if it is not declared.</param>
internal sealed record SqlType(ColumnType Code, uint Flags = 0, int Length = -1, int Scale = -1, int CollationId = 0)
{
    public DatumKind Kind { get; } =
        Code switch
        {
            ColumnType.TinyInt
            or ColumnType.SmallInt
            or ColumnType.MediumInt
            or ColumnType.Int
            or ColumnType.BigInt
            or ColumnType.Year
            or ColumnType.Bit
            or ColumnType.Enum
            or ColumnType.Set => DatumKind.Int,
            ColumnType.Float or ColumnType.Double => DatumKind.Real,
            ColumnType.Decimal => DatumKind.Decimal,
            ColumnType.Date or ColumnType.DateTime or ColumnType.Timestamp => DatumKind.Time,
            ColumnType.Time => DatumKind.Duration,
            ColumnType.Json => DatumKind.Json,
            ColumnType.Vector => DatumKind.Vector,
            ColumnType.Null => DatumKind.Null,
            _ => DatumKind.String,
        };

    /// <summary>The names of the members of an enum or a set.</summary>
    public IReadOnlyList<string> Members { get; private init; } = [];

    /// <summary>The name of the character set. Only the types of expressions have this.</summary>
    public string Charset { get; private init; } = "";

    public bool IsBinary => Charset == "binary";

    public bool IsNotNull => (Flags & 1) != 0;

    public bool IsUnsigned => (Flags & 1 << 5) != 0;

    /// <summary>True if a cast to this type parses a string as JSON, instead of making it a JSON string.</summary>
    public bool ParsesJson => (Flags & 1 << 18) != 0;

    public bool IsBoolean => (Flags & 1 << 19) != 0;

    /// <summary>
    /// True if a value is an integer or a string, depending on where it is used. It is stored as the integer.
    /// </summary>
    public bool IsHybrid => Code is ColumnType.Bit or ColumnType.Enum or ColumnType.Set;

    /// <summary>The number of fractional digits of a second.</summary>
    public int Fsp => Math.Clamp(Scale, 0, SqlTime.MaxFsp);

    public static SqlType Of(FieldType? type) =>
        type is null
            ? throw UnsupportedRequestException.Malformed("an expression has no type")
            : new((ColumnType)type.Tp, type.Flag, type.Flen, type.Decimal, type.Collate)
            {
                Members = type.Elems,
                Charset = type.Charset,
            };

    public static SqlType Of(ColumnInfo column) =>
        new((ColumnType)column.Tp, (uint)column.Flag, column.ColumnLen, column.Decimal, column.Collation)
        {
            Members = column.Elems,
        };

    /// <summary>Returns the string for a value of a hybrid type.</summary>
    public byte[] StringOf(long value)
    {
        if (Code == ColumnType.Enum)
            return value > 0 && value <= Members.Count ? Encoding.UTF8.GetBytes(Members[(int)value - 1]) : [];
        if (Code == ColumnType.Set)
            return Encoding.UTF8.GetBytes(string.Join(',', Members.Take(64).Where((_, i) => (value >> i & 1) != 0)));
        var bits = new byte[sizeof(long)];
        BinaryPrimitives.WriteInt64BigEndian(bits, value);
        return bits[^((Math.Clamp(Length, 1, 64) + 7) / 8)..];
    }
}
