using System.Globalization;
using System.Text;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;

namespace TiKvActors.WebConsole.Web;

/// <summary>Writes statistics, times and keys for display. Times are in UTC.</summary>
internal static class Format
{
    public static string Number(double value) =>
        Invariant(value is > 0 and < 10 ? (FormattableString)$"{value:0.#}" : $"{value:N0}");

    /// <summary>Returns, for example, "1 region" or "2,000 regions".</summary>
    public static string Count(double count, string noun) => $"{Number(count)} {noun}{(count == 1 ? "" : "s")}";

    public static string Percent(double part, double whole) =>
        Invariant($"{(whole == 0 ? 0 : 100 * part / whole):0.#}%");

    public static string Micros(double micros) => Millis(micros / 1000);

    public static string Millis(double millis) =>
        Math.Max(0, millis) switch
        {
            < 1 and var ms => Invariant($"{ms:0.##} ms"),
            < 10 => Invariant($"{millis:0.#} ms"),
            < 1000 => Invariant($"{millis:0} ms"),
            < 10_000 => Invariant($"{millis / 1000:0.0} s"),
            < 120_000 => Invariant($"{millis / 1000:0} s"),
            < 7_200_000 => Invariant($"{millis / 60_000:0} min"),
            < 172_800_000 => Invariant($"{millis / 3_600_000:0.#} h"),
            _ => Invariant($"{millis / 86_400_000:0} days"),
        };

    /// <param name="millis">Unix milliseconds.</param>
    public static string Time(long millis) => Invariant($"{DateTimeOffset.FromUnixTimeMilliseconds(millis):HH:mm:ss}");

    /// <inheritdoc cref="Time"/>
    public static string DateAndTime(long millis) =>
        Invariant($"{DateTimeOffset.FromUnixTimeMilliseconds(millis):yyyy-MM-dd HH:mm:ss}");

    /// <summary>Returns the time of a timestamp, in Unix milliseconds.</summary>
    public static long MillisOf(ulong timestamp, Timeline? timeline) => (timeline ?? new Timeline()).TimeOf(timestamp);

    /// <summary>Writes a value of an enumeration as words in lower case.</summary>
    public static string Words(Enum value) =>
        string.Concat($"{value}".Select((c, i) => char.IsUpper(c) && i > 0 ? $" {c}" : $"{c}")).ToLowerInvariant();

    /// <summary>Makes a sentence of a message from a library or a node.</summary>
    public static string Sentence(string text) =>
        text.Length == 0 ? "" : char.ToUpperInvariant(text[0]) + text[1..] + (text[^1] is '.' or '?' ? "" : ".");

    /// <summary>
    /// Escapes the first bytes of a key or value. Spaces at its ends are escaped too, because they would be invisible.
    /// A tuple that fits is shown as one.
    /// </summary>
    public static string Preview(ReadOnlySpan<byte> bytes, int limit = 96)
    {
        var text = bytes.Length <= limit ? TupleText.FormatAnyKey(bytes) : $"{KeyText.Escape(bytes[..limit])}…";
        text = text.StartsWith(' ') ? $@"\x20{text[1..]}" : text;
        return text.EndsWith(' ') ? $@"{text[..^1]}\x20" : text;
    }

    /// <summary>
    /// Returns the first bytes of a value: printable text as it is, and anything else as <see cref="Preview"/> does.
    /// </summary>
    public static string Value(ReadOnlySpan<byte> bytes, int limit = 96) =>
        AsText(bytes, limit) ?? Preview(bytes, limit);

    /// <returns>Null if the first bytes of a value need escapes, or if it has spaces at its ends.</returns>
    public static string? AsText(ReadOnlySpan<byte> bytes, int limit)
    {
        const int MaxUtf8Bytes = 4;
        var first = bytes[..Math.Min(bytes.Length, limit)];
        // The limit may be inside a character.
        while (first.Length < bytes.Length && first.Length > limit - MaxUtf8Bytes && bytes[first.Length] >> 6 == 0b10)
            first = first[..^1];
        var text = Encoding.UTF8.GetString(first);
        if (KeyText.Escape(first) != text.Replace(@"\", @"\\") || bytes is [(byte)' ', ..] or [.., (byte)' '])
            return null;
        return first.Length < bytes.Length ? $"{text}…" : text;
    }

    /// <summary>Shortens a long key, but keeps the part in which it first differs from another one.</summary>
    public static string Distinguish(byte[] key, byte[] other)
    {
        const int HeadLength = 16;
        const int PartLength = 40;
        Rune[] text = [.. Preview(key, int.MaxValue).EnumerateRunes()];
        var common = text.AsSpan().CommonPrefixLength([.. Preview(other, int.MaxValue).EnumerateRunes()]);
        var end = Math.Min(text.Length, Math.Max(HeadLength + PartLength, common + (PartLength / 2)));
        var shown =
            end <= HeadLength + PartLength ? Part(0, end) : $"{Part(0, HeadLength)}…{Part(end - PartLength, end)}";
        return end < text.Length ? $"{shown}…" : shown;

        string Part(int from, int to) => string.Concat(text.Take(from..to));
    }

    private static string Invariant(FormattableString text) => text.ToString(CultureInfo.InvariantCulture);
}
