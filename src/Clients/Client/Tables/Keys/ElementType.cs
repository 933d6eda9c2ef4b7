using System.Globalization;
using TiKvActors.Client.Serialization;
using TiKvActors.Protocol.Keys;

namespace TiKvActors.Client.Tables;

internal interface IDescending
{
    object? Value { get; }
}

/// <summary>The type of one element of a key or an indexed value. It encodes the element.</summary>
internal sealed class ElementType
{
    private const string Integer = "long";

    private static readonly Dictionary<Type, string> _kinds = new()
    {
        [typeof(string)] = "string",
        [typeof(byte[])] = "byte[]",
        [typeof(bool)] = "bool",
        [typeof(float)] = "float",
        [typeof(double)] = "double",
        [typeof(decimal)] = "decimal",
        [typeof(Guid)] = "Guid",
        [typeof(DateTime)] = "DateTime",
        [typeof(DateTimeOffset)] = "DateTime",
        [typeof(DateOnly)] = "DateOnly",
        [typeof(TimeOnly)] = "TimeOnly",
        [typeof(TimeSpan)] = "TimeSpan",
    };

    private readonly Type _type;
    private readonly string _kind;

    /// <exception cref="ArgumentException">A tuple cannot hold the type.</exception>
    public ElementType(Type type, string subject)
    {
        type = Nullable.GetUnderlyingType(type) ?? type;
        IsDescending = type.IsAssignableTo(typeof(IDescending));
        if (IsDescending)
            type = type.GenericTypeArguments[0];
        _type = Nullable.GetUnderlyingType(type) ?? type;
        _kind = KindOf(_type)
            ?? throw new ArgumentException(
                $"{subject} cannot contain a {_type.Name}: return a number, string, Guid, bool, enum, date, time or "
                    + "byte array, or a tuple of them. For a strongly typed id, return its value. "
                    + "For several values, use the method with Multi in its name"
            );
    }

    public bool IsDescending { get; }

    /// <summary>Returns the name that all types with the same encoding share; null if a tuple can't hold it.</summary>
    public static string? KindOf(Type type)
    {
        var isInteger = type.IsEnum || TupleEncoding.ConvertInteger(0, type) is not null;
        return isInteger ? Integer : _kinds.GetValueOrDefault(type);
    }

    /// <summary>Returns the name that a table's definition stores.</summary>
    public override string ToString() => IsDescending ? $"descending {_kind}" : _kind;

    /// <summary>Returns a value of this type as <see cref="TupleEncoding"/> takes it.</summary>
    public object? Encode(object? value)
    {
        var part = (value is IDescending descending ? descending.Value : value) switch
        {
            0d => 0d,
            0f => 0f,
            double.NaN => double.NaN,
            float.NaN => float.NaN,
            var other => TuplePart.ToStored(other),
        };
        if (!IsDescending || part is null)
            return part;
        // Without the zero, a string would still sort before the longer ones that begin with it and a zero byte.
        return TupleEncoding.Inverted([.. TupleEncoding.Encode([part]), 0]);
    }

    /// <summary>Encodes a value of a query, which may have another type.</summary>
    /// <exception cref="InvalidRequestException">This type has no equal value.</exception>
    public object? Convert(object? value, string subject)
    {
        if (value is null)
            return null;
        var converted = TryConvert(value)
            ?? throw new InvalidRequestException(
                $"{subject} has a {_type.Name} where the query has the {value.GetType().Name} "
                    + $"{System.Convert.ToString(value, CultureInfo.InvariantCulture)}: pass a {_type.Name}"
            );
        return Encode(converted);
    }

    private static bool IsNumber(Type type) => TypeFields.IsNumber(type) && !type.IsEnum;

    /// <summary>The double 9.99 stands for the decimal 9.99, although its exact value has many more digits.</summary>
    private static object? ChangeType(object number, Type type)
    {
        var culture = CultureInfo.InvariantCulture;
        if (number is not (float or double) || type != typeof(decimal))
            return System.Convert.ChangeType(number, type, culture);
        var digits = System.Convert.ToString(number, culture);
        return decimal.TryParse(digits, NumberStyles.Float, culture, out var parsed) ? parsed : null;
    }

    private object? TryConvert(object value)
    {
        var type = value.GetType();
        if (KindOf(type) == _kind)
            return type.IsEnum && _type.IsEnum && type != _type ? null : value;
        if (value is string text && _type == typeof(Guid))
            return Guid.TryParse(text, out var id) ? id : null;
        if (!IsNumber(type) || !IsNumber(_type))
            return null;
        try
        {
            return ChangeType(value, _type) is { } number && value.Equals(ChangeType(number, type)) ? number : null;
        }
        catch (OverflowException)
        {
            return null;
        }
    }
}
