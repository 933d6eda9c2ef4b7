using System.Globalization;
using System.Runtime.InteropServices;
using System.Text;

namespace TiKvActors.Coprocessor.Types;

/// <summary>The kinds of values that expressions compute with. Signatures are named after them.</summary>
internal enum DatumKind : byte
{
    Null,
    Int,
    Real,
    Decimal,
    String,
    Time,
    Duration,
    Json,
    Vector,

    /// <summary>
    /// A timestamp as it is stored. Expressions see it as a <see cref="Time"/> in the session's zone.
    /// </summary>
    UtcTime,
}

/// <summary>
/// One SQL value. Reading it as another kind than it has throws an <see cref="UnsupportedRequestException"/>.
/// </summary>
internal readonly struct Datum
{
    private readonly object? _reference;

    /// <summary>The value itself or, for a part of an array, its offset and length.</summary>
    private readonly long _bits;

    private Datum(DatumKind kind, long bits, object? reference = null, bool isUnsigned = false)
    {
        Kind = kind;
        _bits = bits;
        _reference = reference;
        IsUnsigned = isUnsigned;
    }

    public static Datum Null => default;

    public DatumKind Kind { get; }

    public bool IsUnsigned { get; }

    public bool IsNull => Kind == DatumKind.Null;

    /// <summary>The 64 bits of an integer, signed or unsigned.</summary>
    public long Bits => BitsOf(DatumKind.Int);

    public Int128 Integer => IsUnsigned ? (ulong)Bits : Bits;

    public double Real => BitConverter.Int64BitsToDouble(BitsOf(DatumKind.Real));

    public SqlDecimal Decimal => _reference as SqlDecimal ?? throw IsNot(DatumKind.Decimal);

    /// <summary>The bytes of a string, or the floats of a vector.</summary>
    public ReadOnlyMemory<byte> Memory =>
        new(_reference as byte[] ?? throw IsNot(DatumKind.String), (int)(_bits >> 32), (int)_bits);

    public ReadOnlySpan<byte> Bytes =>
        new(_reference as byte[] ?? throw IsNot(DatumKind.String), (int)(_bits >> 32), (int)_bits);

    public SqlTime Time => new((ulong)BitsOf(DatumKind.Time));

    public SqlTime UtcTime => new((ulong)BitsOf(DatumKind.UtcTime));

    public SqlDuration Duration => new(BitsOf(DatumKind.Duration));

    public Json Json => _reference as Json ?? throw IsNot(DatumKind.Json);

    /// <summary>The approximate memory usage of the result of <see cref="Detach"/>.</summary>
    public int Size =>
        Kind switch
        {
            DatumKind.String or DatumKind.Vector => 48 + (int)_bits,
            DatumKind.Json => 128 + Json.Data.Length,
            DatumKind.Decimal => 128,
            _ => 24,
        };

    /// <summary>The memory that the value keeps alive. A part of a string or of a document keeps all of it.</summary>
    public int RetainedBytes =>
        _reference switch
        {
            byte[] bytes => 48 + bytes.Length,
            Json json => json.RetainedBytes,
            _ => Size,
        };

    public static implicit operator Datum(long value) => new(DatumKind.Int, value);

    public static implicit operator Datum(bool value) => new(DatumKind.Int, value ? 1 : 0);

    public static implicit operator Datum(double value) => new(DatumKind.Real, BitConverter.DoubleToInt64Bits(value));

    public static implicit operator Datum(SqlDecimal value) => new(DatumKind.Decimal, 0, value);

    public static implicit operator Datum(byte[] value) => new(DatumKind.String, value.Length, value);

    public static implicit operator Datum(ReadOnlyMemory<byte> value) => OfMemory(DatumKind.String, value);

    public static implicit operator Datum(string value) => Encoding.UTF8.GetBytes(value);

    public static implicit operator Datum(SqlTime value) => new(DatumKind.Time, (long)value.Bits);

    public static implicit operator Datum(SqlDuration value) => new(DatumKind.Duration, value.Nanoseconds);

    public static implicit operator Datum(Json? value) => value is null ? Null : new(DatumKind.Json, 0, value);

    public static Datum OfInteger(long bits, bool isUnsigned) => new(DatumKind.Int, bits, null, isUnsigned);

    public static Datum OfUtcTime(SqlTime value) => new(DatumKind.UtcTime, (long)value.Bits);

    public static Datum OfVector(ReadOnlyMemory<byte> floats) => OfMemory(DatumKind.Vector, floats);

    /// <summary>Returns the order of values of one kind. It doesn't accept NULL.</summary>
    public static Comparison<Datum> OrderOf(DatumKind kind, int collationId, EvalContext context) =>
        kind switch
        {
            DatumKind.Int => (a, b) => a.Integer.CompareTo(b.Integer),
            DatumKind.Real => (a, b) => a.Real.CompareTo(b.Real),
            DatumKind.Decimal => (a, b) => a.Decimal.CompareTo(b.Decimal),
            DatumKind.String => OrderOf(Collation.Of(collationId), context),
            DatumKind.Time => (a, b) => a.Time.CompareTo(b.Time),
            DatumKind.Duration => (a, b) => a.Duration.Nanoseconds.CompareTo(b.Duration.Nanoseconds),
            DatumKind.Json => (a, b) => a.Json.CompareTo(b.Json, context),
            _ => (a, b) =>
            {
                context.Spend(Math.Min(a.Size, b.Size) / sizeof(float));
                return MemoryMarshal
                    .Cast<byte, float>(a.Bytes)
                    .SequenceCompareTo(MemoryMarshal.Cast<byte, float>(b.Bytes));
            },
        };

    private static Comparison<Datum> OrderOf(Collation collation, EvalContext context) =>
        (a, b) =>
        {
            var left = a.Bytes;
            var right = b.Bytes;
            // Trailing spaces and characters without weight can make a collation read all of the longer string.
            context.Spend(1 + Math.Max(left.Length, right.Length) / 4);
            return collation.Compare(left, right);
        };

    /// <summary>Reinterprets an integer as signed or unsigned. Other values stay as they are.</summary>
    public Datum WithSign(bool isUnsigned) => new(Kind, _bits, _reference, isUnsigned);

    /// <summary>Converts a stored timestamp to the session's time zone. Other values stay as they are.</summary>
    public Datum InZoneOf(EvalContext context) => Kind == DatumKind.UtcTime ? UtcTime.FromUtc(context.Zone) : this;

    /// <summary>Returns a copy that doesn't refer to the bytes of the scanned row, and so can be kept.</summary>
    public Datum Detach() =>
        _reference switch
        {
            byte[] => OfMemory(Kind, Bytes.ToArray()),
            Json json => new Json(json.Type, json.Data.ToArray()),
            _ => this,
        };

    /// <summary>Returns the value as text. For one that can be large, use <see cref="EvalContext.TextOf"/>.</summary>
    public override string ToString() =>
        Kind switch
        {
            DatumKind.Int => Integer.ToString(CultureInfo.InvariantCulture),
            DatumKind.Real => Real.ToString(CultureInfo.InvariantCulture),
            DatumKind.Decimal => Decimal.ToString(),
            DatumKind.String => Encoding.UTF8.GetString(Bytes),
            DatumKind.Time => Time.ToString(),
            DatumKind.Json => new EvalContext(new()).TextOf(this),
            _ => Kind.ToString(),
        };

    private static Datum OfMemory(DatumKind kind, ReadOnlyMemory<byte> value)
    {
        var part = MemoryMarshal.TryGetArray(value, out var segment) ? segment : value.ToArray();
        return new Datum(kind, (long)part.Offset << 32 | (uint)part.Count, part.Array);
    }

    private long BitsOf(DatumKind kind) => Kind == kind ? _bits : throw IsNot(kind);

    private UnsupportedRequestException IsNot(DatumKind kind) =>
        UnsupportedRequestException.Malformed($"a value of kind {Kind} is used as {kind}");
}
