using System.Buffers;
using System.Globalization;
using System.Text.RegularExpressions;

namespace TiKvActors.Coprocessor.Types;

/// <summary>
/// Reads dates and date-times from strings and numbers. MySQL, TiDB and TiKV all accept different malformed strings,
/// and these are TiDB's rules. The methods return null for an invalid value, and leave it to the caller to report that.
/// </summary>
internal static partial class TimeParser
{
    /// <summary>Year, month, day, hour, minute and second.</summary>
    private const int FieldCount = 6;
    private const int DateFields = 3;
    private const int MaxOffsetMinutes = 14 * 60;

    /// <summary>The smallest number that has a time of day: 00-01-01 00:00:00.</summary>
    private const long FirstDateTime = 101_000_000;

    private const string Punctuation = """!"#$%&'()*+,-./:;<=>?@[\]^_`{|}~""";

    private static readonly char[] _punctuation = [.. Punctuation];
    private static readonly SearchValues<char> _punctuationButSigns = SearchValues.Create([
        .. Punctuation.Except("+-"),
    ]);

    /// <summary>Reads a string such as 25/12/31 23.59, 20251231235959.5 or 2025-12-31T23:59:59+01:00.</summary>
    public static SqlTime? Parse(string text, int fsp, EvalContext context)
    {
        // TiDB trims later, and so takes a space after a fraction or an offset for garbage. MySQL and TiKV don't.
        var body = text.Trim();
        var offset = Offset().Match(body);
        if (offset.Success)
            body = body[..offset.Index].TrimEnd(_punctuation);
        var fraction = TakeFraction(ref body, out var hasGarbage);
        if (Split(body) is not { } parts)
            return null;

        // What looks like a fraction or an offset may be further fields, as in 2025.12.31 or 2025-12-31.
        if (fraction.Length > 0 && !IsComplete(parts))
        {
            parts.Add(fraction);
            fraction = "";
        }
        if (offset.Success && !IsComplete(parts) && offset.Length is 3 or 6)
        {
            parts.AddRange(offset.Value[1..].Split(':'));
            offset = Match.Empty;
        }

        var isTruncated = parts.Count > FieldCount;
        var time = parts is [var digits] ? ReadDigits(digits, fraction, out isTruncated) : ReadParts(parts, fraction);
        if (time is null)
            return null;
        if (hasGarbage || isTruncated)
            context.Warn(
                SqlErrorCode.TruncatedWrongValue,
                $"Truncated incorrect datetime value: '{EvalContext.Quote(text)}'"
            );

        var hasSeconds = parts.Count >= FieldCount || parts is [{ Length: > 10 }];
        if (hasSeconds)
            time = SqlCalendar.Add(time.Value, RoundFraction(fraction, fsp));
        if (offset.Success)
            time = hasSeconds && time is { } local ? ToSessionZone(local, offset, context) : null;
        return Accept(time, context)?.As(ColumnType.DateTime, fsp);
    }

    /// <summary>Reads a number such as 251231 as a date, and one such as 20251231235959 as a date-time.</summary>
    public static SqlTime? Parse(long number, EvalContext context)
    {
        long? digits = number switch
        {
            0 => 0,
            >= 101 and <= 69_12_31 => (20_000_000 + number) * 1_000_000,
            >= 70_01_01 and <= 99_12_31 => (19_000_000 + number) * 1_000_000,
            > 99_12_31 and <= 9999_12_31 => number * 1_000_000,
            >= FirstDateTime and <= 69_12_31_235959 => 20_000_000_000_000 + number,
            >= 70_01_01_000000 and <= 99_12_31_235959 => 19_000_000_000_000 + number,
            > 99_12_31_235959 and <= 9999_12_31_235959 => number,
            _ => null,
        };
        if (digits is not { } rest)
            return null;
        Span<int> fields = stackalloc int[FieldCount];
        for (var i = FieldCount - 1; i > 0; i--)
        {
            fields[i] = (int)(rest % 100);
            rest /= 100;
        }
        fields[0] = (int)rest;
        return Accept(Compose(fields), context)?.As(number < FirstDateTime ? ColumnType.Date : ColumnType.DateTime, 0);
    }

    /// <summary>Reads the text of a number. Its fraction counts only if it has a time of day.</summary>
    public static SqlTime? ParseNumber(string text, int fsp, EvalContext context)
    {
        var (integer, fraction) = NumberText.SplitAtPoint(text);
        if (text.StartsWith('-') || Parse(long.CreateSaturating(integer), context) is not { } time)
            return null;
        var microseconds = time.Type == ColumnType.Date && !time.IsZero ? 0 : RoundFraction(fraction, fsp);
        if (time.IsZero && microseconds == TimeSpan.MicrosecondsPerSecond)
            return null;
        return Accept(SqlCalendar.Add(time, microseconds), context)?.As(ColumnType.DateTime, fsp);
    }

    /// <summary>Returns whether a string has the form of a date without a time of day.</summary>
    public static bool IsDate(string text) => Split(text) is [_, _, _] or [{ Length: 5 or 6 or 8 }];

    /// <summary>Returns the microseconds for the digits after a point. They can round up to a whole second.</summary>
    public static long RoundFraction(string digits, int fsp)
    {
        var kept = digits.PadRight(fsp + 1, '0').AsSpan(0, fsp + 1);
        var rounded = (long.Parse(kept, CultureInfo.InvariantCulture) + 5) / 10;
        return rounded * (long)SqlDecimal.PowerOfTen(SqlTime.MaxFsp - fsp);
    }

    /// <summary>Returns null for a time beyond the year 9999, and for one that the statement doesn't allow.</summary>
    public static SqlTime? Accept(SqlTime? time, EvalContext context) =>
        time switch
        {
            { Year: > SqlCalendar.MaxYear } => null,
            { LacksMonthOrDay: true, Date.IsZero: false } when !context.AllowsZeroInDate => null,
            _ => time,
        };

    private static bool IsComplete(List<string> parts) => parts.Count >= FieldCount || parts is [{ Length: > 4 }];

    /// <summary>If the last punctuation is a point, removes it with all that follows, and returns the digits.</summary>
    private static string TakeFraction(ref string text, out bool hasGarbage)
    {
        hasGarbage = false;
        var point = text.AsSpan().LastIndexOfAny(_punctuationButSigns);
        if (point <= 0 || text[point] != '.')
            return "";
        var rest = text[(point + 1)..];
        var digits = string.Concat(rest.TakeWhile(char.IsAsciiDigit));
        // TiDB takes the hour of 2025.12.31 23 for garbage. MySQL and TiKV don't.
        if (digits.Length < rest.Length && char.IsAsciiDigit(rest[^1]) && Split(text) is { Count: DateFields + 1 })
            return "";
        hasGarbage = digits.Length < rest.Length;
        text = text[..point].TrimEnd(_punctuation);
        return digits;
    }

    /// <summary>Splits a string at its separators. The last part can be empty, or end with any character.</summary>
    /// <returns>At most one part more than there are fields. Null if a character is out of place.</returns>
    private static List<string>? Split(string text)
    {
        text = text.Trim();
        if (text.Length == 0 || !char.IsAsciiDigit(text[0]))
            return null;
        var parts = new List<string>(FieldCount + 1);
        var start = 0;
        for (var i = 1; i < text.Length && parts.Count < FieldCount; i++)
        {
            if (char.IsAsciiDigit(text[i]) || (i == text.Length - 1 && char.IsAscii(text[i])))
                continue;
            var end = i;
            while (i < text.Length && IsSeparator(text[i], parts.Count + 1))
                i++;
            if (i == end)
                return null;
            parts.Add(text[start..end]);
            start = i;
            i--;
        }

        parts.Add(text[start..]);
        return parts;
    }

    private static bool IsSeparator(char c, int fieldsBefore) =>
        fieldsBefore switch
        {
            DateFields when c is 'T' or ' ' or (>= '\t' and <= '\r') => true,
            FieldCount => !char.IsAsciiDigit(c),
            _ => Punctuation.Contains(c),
        };

    private static SqlTime? ReadParts(List<string> parts, string fraction)
    {
        if (parts.Count < DateFields)
            return null;
        Span<int> fields = stackalloc int[FieldCount];
        for (var i = 0; i < Math.Min(parts.Count, FieldCount); i++)
        {
            var number = NumberText.ParseInteger(parts[i], out var isWhole);
            if (!isWhole)
                return null;
            fields[i] = int.CreateSaturating(number);
        }

        // TiDB adds a century to a year of one digit, too. MySQL and TiKV don't.
        if (parts[0].Length == 2 && (fields.ContainsAnyExcept(0) || fraction.Length > 0))
            fields[0] = SqlCalendar.WithCentury(fields[0]);
        return Compose(fields);
    }

    /// <summary>Reads fields without separators. Without seconds, the fields continue after the point.</summary>
    private static SqlTime? ReadDigits(string digits, string fraction, out bool isTruncated)
    {
        isTruncated = false;
        var length = digits.Length;
        // TiDB counts a last character that is no digit as one, and so mistakes the fields.
        if (length is < 5 or 13 or > 14 || !char.IsAsciiDigit(digits[^1]))
            return null;
        var yearLength = length is 8 or 14 ? 4 : 2;
        var parts = PairsOf(digits[yearLength..]).Prepend(digits[..yearLength]).ToList();
        if (length is not 7 and <= 10)
        {
            parts.AddRange(PairsOf(fraction).Take(FieldCount));
            isTruncated = parts.Count > FieldCount;
        }

        Span<int> fields = stackalloc int[FieldCount];
        for (var i = 0; i < Math.Min(parts.Count, FieldCount); i++)
            fields[i] = (int)NumberText.ParseInteger(parts[i], out _);
        if (yearLength == 2)
            fields[0] = SqlCalendar.WithCentury(fields[0]);
        return Compose(fields);

        static IEnumerable<string> PairsOf(string text) => text.Chunk(2).Select(pair => new string(pair));
    }

    private static SqlTime? Compose(ReadOnlySpan<int> fields)
    {
        if (fields is not [<= SqlCalendar.MaxYear and var year, <= 12 and var month, var day, < 24, < 60, < 60])
            return null;
        if (day > (month == 0 ? 31 : SqlCalendar.DaysIn(year, month)))
            return null;
        var seconds = (fields[3] * 60 + fields[4]) * 60 + fields[5];
        return SqlTime.Of(year, month, day, seconds * TimeSpan.MicrosecondsPerSecond);
    }

    private static SqlTime? ToSessionZone(SqlTime time, Match offset, EvalContext context)
    {
        var hours = (int)NumberText.ParseInteger(offset.Groups["hours"].Value, out _);
        var minutes = (int)NumberText.ParseInteger(offset.Groups["minutes"].Value, out _);
        var total = hours * 60 + minutes;
        var isNegative = offset.ValueSpan[0] == '-';
        if (minutes > 59 || total > MaxOffsetMinutes || (isNegative && total == 0))
            return null;
        return SqlCalendar.ToZone(time, isNegative ? -total : total, context.Zone);
    }

    [GeneratedRegex(@"(Z|[+-](?<hours>[0-9]{2})(:?(?<minutes>[0-9]{2}))?)\z", RegexOptions.RightToLeft)]
    private static partial Regex Offset();
}
