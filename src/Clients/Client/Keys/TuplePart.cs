using System.Globalization;
using System.Numerics;
using TiKvActors.Protocol.Keys;

namespace TiKvActors.Client;

/// <summary>
/// A part of a <see cref="TupleKey"/>. The types that a tuple can hold convert to it implicitly, so any other type is a
/// compile error. Enums, decimals, dates and times become integers.
/// </summary>
public sealed class TuplePart
{
    /// <summary>Ten to the power of the most decimal places that a decimal has.</summary>
    private const decimal DecimalUnit = 1e28m;

    private TuplePart(object? source) => Source = source;

    /// <summary>The value in the application's type.</summary>
    internal object? Source { get; }

    /// <summary>Converts text, which sorts by its UTF-8 bytes.</summary>
    public static implicit operator TuplePart(string? text) => new(text);

    /// <summary>Converts bytes.</summary>
    public static implicit operator TuplePart(byte[]? bytes) => new(bytes);

    /// <summary>Converts bytes.</summary>
    public static implicit operator TuplePart(TikvBytes bytes) => new(bytes.ToArray());

    /// <summary>Converts a nested tuple.</summary>
    public static implicit operator TuplePart(TupleKey tuple) => new(tuple.Decode());

    /// <summary>Converts an integer.</summary>
    public static implicit operator TuplePart(ushort number) => new(number);

    /// <summary>Converts an integer.</summary>
    public static implicit operator TuplePart(int number) => new(number);

    /// <summary>Converts an integer.</summary>
    public static implicit operator TuplePart(uint number) => new(number);

    /// <summary>Converts an integer.</summary>
    public static implicit operator TuplePart(long number) => new(number);

    /// <summary>Converts an integer.</summary>
    public static implicit operator TuplePart(ulong number) => new(number);

    /// <summary>Converts an integer.</summary>
    public static implicit operator TuplePart(Int128 number) => new(number);

    /// <summary>Converts an integer.</summary>
    public static implicit operator TuplePart(UInt128 number) => new(number);

    /// <summary>Converts an integer.</summary>
    public static implicit operator TuplePart(BigInteger number) => new(number);

    /// <summary>Converts a floating-point number.</summary>
    public static implicit operator TuplePart(float number) => new(number);

    /// <summary>Converts a floating-point number.</summary>
    public static implicit operator TuplePart(double number) => new(number);

    /// <summary>Converts a decimal to the integer that is 10^28 times as large, so 1.0 equals 1.00.</summary>
    public static implicit operator TuplePart(decimal number) => new(number);

    /// <summary>Converts a Boolean.</summary>
    public static implicit operator TuplePart(bool flag) => new(flag);

    /// <summary>Converts a GUID, which sorts as its text does.</summary>
    public static implicit operator TuplePart(Guid id) => new(id);

    /// <summary>Converts a member of an enum to its number.</summary>
    public static implicit operator TuplePart(Enum? member) => new(member);

    /// <summary>Converts a time to its ticks in UTC. The offset is not kept.</summary>
    public static implicit operator TuplePart(DateTimeOffset time) => new(time);

    /// <summary>Converts a time to its ticks in UTC. An unspecified kind counts as UTC.</summary>
    public static implicit operator TuplePart(DateTime time) => new(time);

    /// <summary>Converts a date to its day number.</summary>
    public static implicit operator TuplePart(DateOnly date) => new(date);

    /// <summary>Converts a time of day to its ticks.</summary>
    public static implicit operator TuplePart(TimeOnly time) => new(time);

    /// <summary>Converts a duration to its ticks.</summary>
    public static implicit operator TuplePart(TimeSpan duration) => new(duration);

    /// <summary>Refuses a character, which would otherwise become an integer.</summary>
    [Obsolete("A tuple cannot hold a char: use a string.", error: true)]
    public static implicit operator TuplePart(char character) => throw new NotSupportedException();

    /// <summary>Returns a value as <see cref="TupleEncoding"/> takes it.</summary>
    internal static object? ToStored(object? source) =>
        source switch
        {
            Enum member => Convert.ChangeType(member, member.GetTypeCode(), CultureInfo.InvariantCulture),
            decimal number => (BigInteger)number * (BigInteger)DecimalUnit + (BigInteger)(number % 1 * DecimalUnit),
            DateTimeOffset time => time.UtcTicks,
            DateTime time => time.Kind == DateTimeKind.Local ? time.ToUniversalTime().Ticks : time.Ticks,
            DateOnly date => date.DayNumber,
            TimeOnly time => time.Ticks,
            TimeSpan duration => duration.Ticks,
            _ => source,
        };

    /// <summary>Reverses the conversions to integers.</summary>
    /// <returns>Null unless the part is an integer, and the type is stored as one.</returns>
    internal static object? FromInteger(object? part, Type type)
    {
        if (type.IsEnum)
            return FromInteger(part, Enum.GetUnderlyingType(type)) is { } number ? Enum.ToObject(type, number) : null;
        if (type == typeof(decimal) && TupleEncoding.ConvertInteger(part, typeof(BigInteger)) is BigInteger units)
        {
            var (whole, fraction) = BigInteger.DivRem(units, (BigInteger)DecimalUnit);
            return (decimal)whole + (decimal)fraction / DecimalUnit;
        }

        return part switch
        {
            long ticks when type == typeof(DateTimeOffset) => new DateTimeOffset(ticks, TimeSpan.Zero),
            long ticks when type == typeof(DateTime) => new DateTime(ticks, DateTimeKind.Utc),
            long days when type == typeof(DateOnly) => DateOnly.FromDayNumber(checked((int)days)),
            long ticks when type == typeof(TimeOnly) => new TimeOnly(ticks),
            long ticks when type == typeof(TimeSpan) => new TimeSpan(ticks),
            _ => TupleEncoding.ConvertInteger(part, type),
        };
    }
}
