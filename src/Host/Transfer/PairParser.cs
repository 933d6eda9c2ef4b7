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
    private bool _hasWarned;

    /// <summary>Whether an export has begun, and its end marker is still to come.</summary>
    public bool IsInExport { get; private set; }

    public static bool IsHeader(string line) => line is EscapedHeader or HexHeader;

    /// <returns>Null for a header or an end marker. Concatenated exports have several.</returns>
    /// <exception cref="FormatException"/>
    public KeyValueLine? Parse(ReadOnlySpan<byte> line, long number)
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
            CheckAmbiguity(Encoding.UTF8.GetString(line), pair, number);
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
    private void CheckAmbiguity(string line, KeyValueLine pair, long number)
    {
        if (!EscapedLine().IsMatch(line))
        {
            if (pair.Value.Contains((byte)'\t'))
                throw new FormatException(
                    "more than one tab; for a table add --key-field NAME, for tabs in values --format pairs"
                );
            return;
        }

        // JSON doubles its own backslashes. But \\u00FC is far more likely to be an export of JSON.
        var isPlainJson =
            !pair.Key.Contains((byte)'\\') && JsonLines.IsJson(pair.Value) && !DoubledUnicodeEscape().IsMatch(line);
        if (!isPlainJson)
            throw new FormatException(
                @"the line has \\, \xNN or ttl=, but the file doesn't say that it is an export; "
                    + "add --format escaped if 'tkv export' wrote it, or --format pairs to store it byte for byte"
                    + (
                        _hasWarned
                            ? ". With --format escaped, don't resume but start again: earlier lines differ too"
                            : ""
                    )
            );
        if (!_hasWarned)
            warn(
                $@"line {number}: JSON with \\ is stored byte for byte; "
                    + "if 'tkv export' wrote this file, import it again with --format escaped"
            );
        _hasWarned = true;
    }

    [GeneratedRegex(
        @"^(?:[^\\\t]|\\\\|\\x[0-9A-Fa-f]{2})+\t(?:[^\\\t]|\\\\|\\x[0-9A-Fa-f]{2})*(?:\tttl=[0-9]+)?$",
        RegexOptions.NonBacktracking
    )]
    private static partial Regex EscapedLine();

    [GeneratedRegex(@"\\\\u[0-9A-Fa-f]{4}")]
    private static partial Regex DoubledUnicodeEscape();
}
