using System.Text;
using System.Text.RegularExpressions;

namespace TiKvActors.Host.Transfer;

/// <summary>
/// Parses lines of a key, a tab and a value. They are escaped only if the user or the header of an export says so.
/// </summary>
/// <param name="format">Null if the user has named none.</param>
internal sealed partial class PairParser(FileFormat? format, bool isHex, Action<string> warn)
{
    // A marker has no tab, so it can't be mistaken for a pair.
    public const string MarkerPrefix = "# tkv export: ";
    public const string EscapedHeader = MarkerPrefix + "escaped";
    public const string HexHeader = MarkerPrefix + "hex";
    public const string EndMarker = MarkerPrefix + "end";

    private bool _isEscaped = isHex || format == FileFormat.Escaped;
    private bool _isHex = isHex;

    /// <summary>Whether an export has begun, and its end marker is still to come.</summary>
    public bool IsInExport { get; private set; }

    public static bool IsHeader(string line) => line is EscapedHeader or HexHeader;

    /// <returns>Null for a header or an end marker. Concatenated exports have several.</returns>
    /// <exception cref="FormatException"/>
    public KeyValueLine? Parse(ReadOnlySpan<byte> line)
    {
        var tab = line.IndexOf((byte)'\t');
        if (tab < 0 || _isEscaped)
        {
            var text = Encoding.UTF8.GetString(line);
            if (tab >= 0 && !BeginsNextExport(text))
                return KeyValueLine.Parse(text, _isHex);
            ReadMarker(text);
            return null;
        }

        var pair = new KeyValueLine(line[..tab].ToArray(), line[(tab + 1)..].ToArray());
        if (format is null && (line.Contains((byte)'\\') || pair.Value.Contains((byte)'\t')))
            CheckAmbiguity(Encoding.UTF8.GetString(line), pair);
        return pair;
    }

    /// <summary>The header of an export that was appended to a truncated one may be in the middle of a line.</summary>
    private bool BeginsNextExport(string line) =>
        IsInExport
        && (
            line.EndsWith(EscapedHeader, StringComparison.Ordinal) || line.EndsWith(HexHeader, StringComparison.Ordinal)
        );

    private void ReadMarker(string line)
    {
        var isTruncated = BeginsNextExport(line);
        if (!isTruncated && !IsHeader(line) && line != EndMarker)
            throw new FormatException("no tab between key and value; CSV and JSON lines need --key-field");
        if (format == FileFormat.Pairs)
            throw new FormatException("the file is an export; leave out --format");
        IsInExport = line != EndMarker;
        if (!IsInExport)
            return;
        _isEscaped = true;
        _isHex = line.EndsWith(HexHeader, StringComparison.Ordinal);
        if (isTruncated)
            throw new FormatException("another export begins here, but the one before it is truncated");
    }

    /// <summary>Guards against an export without a header: one of 1.0.0-rc.1, or one that was filtered.</summary>
    private void CheckAmbiguity(string line, KeyValueLine pair)
    {
        const string Advice = "if 'tkv export' wrote this file, import all of it with --format escaped";
        var mayBeEscaped = EscapedLine().IsMatch(line);
        if (mayBeEscaped && JsonLines.IsJson(pair.Value) && !LikelyExport().IsMatch(line))
            warn($@"JSON with \\ is stored byte for byte; {Advice}");
        else if (mayBeEscaped)
            throw new FormatException($@"the line has \\, \xNN or ttl=; {Advice}, and otherwise add --format pairs");
        else if (pair.Value.Contains((byte)'\t'))
            throw new FormatException("more than one tab; add --key-field NAME for a table, or --format pairs");
    }

    [GeneratedRegex(
        @"^(?:[^\\\t]|\\\\|\\x[0-9A-Fa-f]{2})+\t(?:[^\\\t]|\\\\|\\x[0-9A-Fa-f]{2})*(?:\tttl=[0-9]+)?$",
        RegexOptions.NonBacktracking
    )]
    private static partial Regex EscapedLine();

    /// <summary>JSON doubles its own backslashes, but that explains neither one in the key nor \\u00FC.</summary>
    [GeneratedRegex(@"^[^\t]*\\|\\\\u[0-9A-Fa-f]{4}")]
    private static partial Regex LikelyExport();
}
