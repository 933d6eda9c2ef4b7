using System.Globalization;
using System.Numerics;
using TiKvActors.Protocol.Keys;

namespace TiKvActors.Client.Tables;

/// <summary>A <see cref="TupleType"/> of which tools know only the name. Parses and formats its values.</summary>
internal sealed class StoredTupleType(IReadOnlyList<string> elements)
{
    private static readonly CultureInfo _culture = CultureInfo.InvariantCulture;

    private static readonly Dictionary<string, Element> _known = new[]
    {
        ElementsOf<string>("text", text => text),
        ElementsOf<byte[]>("bytes, each as \\xNN or as text", text => KeyText.Parse(text)),
        ElementsOf<bool>("true or false", text => bool.Parse(text)),
        ElementsOf<long>("a whole number, which for an enum is its value", text =>
            (BigInteger)Int128.Parse(text, _culture)
        ),
        ElementsOf<float>("a number, such as 1.5", text => float.Parse(text, NumberStyles.Float, _culture)),
        ElementsOf<double>("a number, such as 1.5", text => double.Parse(text, NumberStyles.Float, _culture)),
        ElementsOf<decimal>("a number, such as 1.5", text => decimal.Parse(text, NumberStyles.Float, _culture), "G"),
        ElementsOf<Guid>("a GUID of 32 hex digits", text => Guid.Parse(text)),
        ElementsOf<DateTime>(
            "a time, such as 2027-01-31T12:00:00Z",
            text => DateTimeOffset.Parse(text, _culture, DateTimeStyles.AssumeUniversal),
            "yyyy-MM-ddTHH:mm:ss.FFFFFFFK"
        ),
        ElementsOf<DateOnly>("a date, such as 2027-01-31", text => DateOnly.Parse(text, _culture), "O"),
        ElementsOf<TimeOnly>(
            "a time of day, such as 12:00:00",
            text => TimeOnly.Parse(text, _culture),
            "HH:mm:ss.FFFFFFF"
        ),
        ElementsOf<TimeSpan>("a duration, such as 1.02:30:00", text => TimeSpan.Parse(text, _culture), "c"),
    }
        .SelectMany(both => both)
        .ToDictionary(element => element.Encoding.ToString());

    /// <summary>The names of the elements' types, such as <c>descending DateTime</c>.</summary>
    public IReadOnlyList<string> Elements => elements;

    public bool CanParse => elements.Count > 0 && elements.All(_known.ContainsKey);

    /// <param name="name">A <see cref="TupleType.Name"/>.</param>
    public static StoredTupleType Of(string name) =>
        new(name.Trim('(', ')').Split(", ", StringSplitOptions.RemoveEmptyEntries));

    /// <summary>Returns the stored parts for one text per element. A time without an offset is in UTC.</summary>
    /// <exception cref="InvalidRequestException">A text is no value of its element's type.</exception>
    public List<object?> Parse(IEnumerable<string> texts) => [.. elements.Zip(texts, ParseElement)];

    /// <summary>Returns stored parts with their dates, decimals and descending values as a program has them.</summary>
    public string Format(IEnumerable<object?> parts) =>
        $"({string.Join(", ", parts.Select((part, i) => FormatElement(elements.ElementAtOrDefault(i) ?? "", part)))})";

    private static object? ParseElement(string name, string text)
    {
        var element = _known[name];
        try
        {
            return element.Encoding.Encode(element.Parse(text));
        }
        catch (Exception e) when (e is FormatException or OverflowException)
        {
            throw new InvalidRequestException($"\"{text}\" doesn't fit: this field takes {element.Takes}");
        }
    }

    private static string FormatElement(string name, object? part)
    {
        var element = _known.GetValueOrDefault(name);
        if (element is { Encoding.IsDescending: true } && part is byte[] { Length: > 0 } inverted)
            part = TupleEncoding.TryReadParts(TupleEncoding.Inverted(inverted.AsSpan(..^1))) is [var own] ? own : part;
        var stored = TupleText.Format([part])[1..^1];
        try
        {
            return element?.Format is { } format && TuplePart.FromInteger(part, element.Type) is IFormattable value
                ? value.ToString(format, _culture)
                : stored;
        }
        catch (Exception e) when (e is ArgumentOutOfRangeException or OverflowException)
        {
            // A key that was written directly can have any number.
            return stored;
        }
    }

    private static Element[] ElementsOf<T>(string takes, Func<string, object> parse, string? format = null) =>
        [
            new(new ElementType(typeof(T), "a search"), typeof(T), takes, parse, format),
            new(new ElementType(typeof(Descending<T>), "a search"), typeof(T), takes, parse, format),
        ];

    /// <param name="Takes">Describes valid texts to a user.</param>
    /// <param name="Format">The format of a type that is stored as an integer; null for other types.</param>
    private sealed record Element(
        ElementType Encoding,
        Type Type,
        string Takes,
        Func<string, object> Parse,
        string? Format
    );
}
