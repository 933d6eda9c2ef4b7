using System.Globalization;
using System.Numerics;
using System.Text;

namespace TiKvActors.Protocol.Keys;

/// <summary>
/// Converts tuple keys to text and back, such as <c>("order", 42, 1.5, 1.5f, b"\x00", true, null, ("nested"))</c>. A
/// GUID has no quotes. Between quotes, <see cref="KeyText"/> applies, and a quote is <c>\x22</c>.
/// </summary>
internal static class TupleText
{
    /// <summary>How the text of a tuple begins that <see cref="Recognize"/> accepts.</summary>
    public const string Beginning = "(\"";

    /// <returns>Null if the key is empty or not a tuple, or if its text would read back as another key.</returns>
    public static string? TryFormat(ReadOnlySpan<byte> key)
    {
        if (TupleEncoding.TryDecode(key) is not { Count: > 0 } parts)
            return null;
        var text = Format(parts);
        return key.SequenceEqual(Parse(text)) ? text : null;
    }

    /// <summary>Returns a key as a tuple if <see cref="Recognize"/> accepts it, and else as escaped text.</summary>
    public static string FormatAnyKey(ReadOnlySpan<byte> key)
    {
        if (Recognize(key) is { } tuple)
            return tuple;
        var text = KeyText.Escape(key);
        return text.StartsWith(Beginning, StringComparison.Ordinal) ? $@"\x28{text[1..]}" : text;
    }

    /// <summary>The inverse of <see cref="FormatAnyKey"/>.</summary>
    /// <exception cref="FormatException">The tuple or an escape is malformed.</exception>
    public static byte[] ParseAnyKey(string text) =>
        text.StartsWith(Beginning, StringComparison.Ordinal) ? Parse(text) : KeyText.Parse(text);

    /// <summary>
    /// Like <see cref="TryFormat"/>, but only for a tuple that begins with a string. Other keys, such as "&amp;", are
    /// more often tuples by accident.
    /// </summary>
    public static string? Recognize(ReadOnlySpan<byte> key) =>
        key is [TupleEncoding.StringCode, not 0, ..] ? TryFormat(key) : null;

    /// <returns>The bytes of the tuple, and those of any text after it: <c>("order")\xFF</c> ends a range.</returns>
    /// <exception cref="FormatException">The text is not a tuple.</exception>
    public static byte[] Parse(string text)
    {
        var rest = text.AsSpan();
        var parts = ParseTuple(ref rest, depth: 0);
        try
        {
            return [.. TupleEncoding.Encode(parts), .. KeyText.Parse(rest)];
        }
        catch (ArgumentException e)
        {
            throw new FormatException(e.Message, e);
        }
    }

    internal static string Format(List<object?> parts) => $"({string.Join(", ", parts.Select(FormatPart))})";

    private static string FormatPart(object? part) =>
        part switch
        {
            null => "null",
            byte[] bytes => "b" + Quote(bytes),
            string text => Quote(Encoding.UTF8.GetBytes(text)),
            List<object?> nested => Format(nested),
            bool flag => flag ? "true" : "false",
            float number => number.ToString("R", CultureInfo.InvariantCulture) + "f",
            double number => FormatDouble(number),
            _ => Convert.ToString(part, CultureInfo.InvariantCulture)!,
        };

    private static string Quote(byte[] bytes) => $"\"{KeyText.Escape(bytes).Replace("\"", @"\x22")}\"";

    private static string FormatDouble(double number)
    {
        var text = number.ToString("R", CultureInfo.InvariantCulture);
        var looksLikeInteger = text.TrimStart('-').All(char.IsAsciiDigit);
        return looksLikeInteger ? text + ".0" : text;
    }

    private static List<object?> ParseTuple(ref ReadOnlySpan<char> rest, int depth)
    {
        if (depth > TupleEncoding.MaxDepth)
            throw new FormatException($"tuples can be nested {TupleEncoding.MaxDepth} deep");
        if (!TrySkip(ref rest, "("))
            throw Expected("\"(\"", rest);
        var parts = new List<object?>();
        while (!TrySkip(ref rest, ")"))
        {
            if (parts.Count > 0 && !TrySkip(ref rest, ","))
                throw Expected("\",\" or \")\"", rest);
            parts.Add(ParsePart(ref rest, depth));
        }

        return parts;
    }

    private static object? ParsePart(ref ReadOnlySpan<char> rest, int depth)
    {
        if (rest.TrimStart().StartsWith('('))
            return ParseTuple(ref rest, depth + 1);
        if (TrySkip(ref rest, "b\""))
            return ParseQuoted(ref rest);
        if (TrySkip(ref rest, "\""))
        {
            var text = ParseQuoted(ref rest);
            return System.Text.Unicode.Utf8.IsValid(text)
                ? Encoding.UTF8.GetString(text)
                : throw new FormatException("a string in a tuple must be UTF-8: write other bytes as b\"…\"");
        }

        var length = rest.IndexOfAny(',', ')');
        if (length < 0)
            throw Expected("a part and \")\"", rest);
        var word = rest[..length].Trim();
        rest = rest[length..];
        return ParseWord(word);
    }

    private static byte[] ParseQuoted(ref ReadOnlySpan<char> rest)
    {
        var length = rest.IndexOf('"');
        if (length < 0)
            throw Expected("a closing quote", rest);
        var bytes = KeyText.Parse(rest[..length]);
        rest = rest[(length + 1)..];
        return bytes;
    }

    private static object? ParseWord(ReadOnlySpan<char> word)
    {
        var culture = CultureInfo.InvariantCulture;
        if (word is "null")
            return null;
        if (word is "true" or "false")
            return word is "true";
        if (BigInteger.TryParse(word, NumberStyles.AllowLeadingSign, culture, out var integer))
            return integer;
        if (Guid.TryParseExact(word, "D", out var id))
            return id;
        if (word.EndsWith('f') && float.TryParse(word[..^1], NumberStyles.Float, culture, out var single))
            return single;
        if (double.TryParse(word, NumberStyles.Float, culture, out var number))
            return number;
        throw Expected("a number, a GUID, true, false, null, or text in double quotes", word);
    }

    /// <summary>Skips white space, and then the token if it is next.</summary>
    private static bool TrySkip(ref ReadOnlySpan<char> rest, string token)
    {
        rest = rest.TrimStart();
        if (!rest.StartsWith(token, StringComparison.Ordinal))
            return false;
        rest = rest[token.Length..];
        return true;
    }

    private static FormatException Expected(string what, ReadOnlySpan<char> at) =>
        new($"expected {what} at {(at.IsEmpty ? "the end" : $"'{at}'")}");
}
