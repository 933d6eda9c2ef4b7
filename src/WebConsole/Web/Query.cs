using System.Globalization;
using Google.Protobuf;
using Microsoft.Extensions.Primitives;
using TiKvActors.Protocol.Keys;

namespace TiKvActors.WebConsole.Web;

/// <summary>
/// The parameters of a URL or a form. An empty parameter counts as absent. Each method throws a
/// <see cref="HttpErrorException"/> for a value that is malformed. Not thread-safe.
/// </summary>
internal sealed class Query
{
    private readonly Dictionary<string, string> _given = [];
    private readonly HashSet<string> _read = [];

    public Query(IEnumerable<KeyValuePair<string, StringValues>> parameters)
    {
        foreach (var (name, values) in parameters)
            _given[name] = values is [{ } value]
                ? value
                : throw new HttpErrorException($"The parameter {name} is given twice.");
    }

    /// <summary>Returns a URL with the parameters whose values are neither null nor empty.</summary>
    public static string Url(string path, params IEnumerable<(string Name, object? Value)> parameters) =>
        Join(path, NonEmpty(parameters));

    /// <summary>Writes a value as the methods of this class read it.</summary>
    public static string TextOf(object? value) =>
        value switch
        {
            Enum choice => Format.Words(choice).Replace(' ', '-'),
            byte[] key => TupleText.FormatAnyKey(key),
            ByteString regionKey => Convert.ToHexStringLower(regionKey.Span),
            _ => Convert.ToString(value, CultureInfo.InvariantCulture) ?? "",
        };

    /// <summary>Returns a URL with these parameters, of which some are changed. Null removes a parameter.</summary>
    public string With(string path, params (string Name, object? Value)[] changes) =>
        Join(
            path,
            _given.Where(p => changes.All(c => c.Name != p.Key)).Select(p => (p.Key, p.Value)).Concat(NonEmpty(changes))
        );

    /// <summary>Returns whether a parameter is given, even if it is empty.</summary>
    public bool Has(string name) => _given.ContainsKey(name);

    public string? Text(string name)
    {
        _read.Add(name);
        return _given.GetValueOrDefault(name) is { Length: > 0 } text ? text : null;
    }

    public ulong? Number(string name, ulong min = 1, ulong max = ulong.MaxValue) =>
        Text(name) switch
        {
            null => null,
            var text
                when ulong.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out var n)
                    && n >= min
                    && n <= max => n,
            _ => throw Malformed(
                name,
                max == ulong.MaxValue ? $"a whole number of at least {min}" : $"a whole number from {min} to {max}"
            ),
        };

    public T? Choice<T>(string name)
        where T : struct, Enum =>
        Text(name) is not { } text
            ? null
            : Enum.GetValues<T>().Cast<T?>().FirstOrDefault(value => TextOf(value) == text)
                ?? throw Malformed(
                    name,
                    $"one of {string.Join(", ", Enum.GetValues<T>().Select(value => TextOf(value)))}"
                );

    /// <summary>Reads a key: a tuple, or text in which <c>\xNN</c> represents a byte.</summary>
    public byte[]? Bytes(string name)
    {
        try
        {
            return Text(name) is { } text ? TupleText.ParseAnyKey(text) : null;
        }
        catch (FormatException e)
        {
            throw new HttpErrorException($"The parameter {name} is malformed: {e.Message}.");
        }
    }

    /// <summary>Reads a region key in hex; empty if it is absent.</summary>
    public ByteString RegionKey(string name) =>
        Text(name) switch
        {
            null => ByteString.Empty,
            var text when text.Length % 2 == 0 && text.All(char.IsAsciiHexDigit) => ByteString.CopyFrom(
                Convert.FromHexString(text)
            ),
            _ => throw Malformed(name, "pairs of hex digits"),
        };

    /// <summary>Reads the region keys <c>start</c> and <c>end</c>.</summary>
    public (ByteString Start, ByteString End) RegionRange()
    {
        var start = RegionKey("start");
        var end = RegionKey("end");
        return end.IsEmpty || KeyRanges.Compare(start, end) < 0 ? (start, end) : throw Malformed("end", "after start");
    }

    /// <summary>Refuses the request if it has a parameter that the page or action has not read.</summary>
    public void RefuseUnknown()
    {
        if (_given.Keys.FirstOrDefault(name => !_read.Contains(name)) is not { } unknown)
            return;
        throw new HttpErrorException(
            $"The parameter {unknown} is unknown. "
                + (_read.Count == 0 ? "There are none here." : $"Use {string.Join(", ", _read)}.")
        );
    }

    public static HttpErrorException Missing(string name) => new($"The parameter {name} is missing.");

    private static IEnumerable<(string Name, string Text)> NonEmpty(IEnumerable<(string Name, object? Value)> all) =>
        all.Select(p => (p.Name, Text: TextOf(p.Value))).Where(p => p.Text.Length > 0);

    private static string Join(string path, IEnumerable<(string Name, string Text)> parameters)
    {
        var query = string.Join('&', parameters.Select(p => $"{p.Name}={Uri.EscapeDataString(p.Text)}"));
        return query.Length == 0 ? path : $"{path}?{query}";
    }

    private static HttpErrorException Malformed(string name, string expected) =>
        new($"The parameter {name} must be {expected}.");
}
