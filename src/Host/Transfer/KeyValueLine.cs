using System.Globalization;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;

namespace TiKvActors.Host.Transfer;

/// <summary>
/// A line of the commands <c>import</c> and <c>export</c>: <c>key TAB value</c>, followed by <c>TAB ttl=SECONDS</c> if
/// the key expires. Key and value are either hexadecimal, or escaped so that they contain no tab or newline.
/// </summary>
/// <param name="Ttl">The TTL, which is written rounded up to whole seconds; null if the key never expires.</param>
internal readonly record struct KeyValueLine(byte[] Key, byte[] Value, TimeSpan? Ttl = null)
{
    private const string TtlField = "ttl=";

    private static readonly string _escapedMarkerPrefix = @"\x23" + PairParser.MarkerPrefix[1..];

    /// <exception cref="FormatException">
    /// No tab, an empty key, a malformed escape or TTL, or one field too many.
    /// </exception>
    public static KeyValueLine Parse(ReadOnlySpan<char> line, bool hex = false)
    {
        var tab = line.IndexOf('\t');
        if (tab < 0)
            throw new FormatException("no tab between key and value");
        if (tab == 0)
            throw new FormatException("the key is empty");
        var key = line[..tab];
        var value = line[(tab + 1)..];
        TimeSpan? ttl = null;
        var end = value.IndexOf('\t');
        if (end >= 0)
        {
            ttl = ParseTtl(value[(end + 1)..]);
            value = value[..end];
        }

        return hex
            ? new KeyValueLine(Convert.FromHexString(key), Convert.FromHexString(value), ttl)
            : new KeyValueLine(KeyText.Parse(key), KeyText.Parse(value), ttl);
    }

    public string Format(bool hex = false)
    {
        var ttl = Ttl is { } time
            ? string.Create(CultureInfo.InvariantCulture, $"\t{TtlField}{Math.Ceiling(time.TotalSeconds)}")
            : "";
        if (hex)
            return $"{Convert.ToHexStringLower(Key)}\t{Convert.ToHexStringLower(Value)}{ttl}";
        // An import would take a header in a value for the beginning of another export.
        var value = KeyText
            .Escape(Value)
            .Replace(PairParser.MarkerPrefix, _escapedMarkerPrefix, StringComparison.Ordinal);
        return $"{KeyText.Escape(Key)}\t{value}{ttl}";
    }

    private static TimeSpan ParseTtl(ReadOnlySpan<char> field)
    {
        if (!field.StartsWith(TtlField) || field.Contains('\t'))
            throw new FormatException("more than one tab; write a tab inside a key or value as \\x09");
        if (!long.TryParse(field[TtlField.Length..], NumberStyles.None, CultureInfo.InvariantCulture, out var seconds))
            throw new FormatException($"{field}: a time to live must be ttl= and a whole number of seconds");
        return RequestLimits.CheckTtl(seconds) is { } error
            ? throw new FormatException(error)
            : TimeSpan.FromSeconds(seconds);
    }
}
