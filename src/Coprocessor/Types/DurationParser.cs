using System.Globalization;
using System.Text;
using System.Text.RegularExpressions;

namespace TiKvActors.Coprocessor.Types;

/// <summary>Reads values of the type TIME from strings, by TiDB's rules.</summary>
internal static partial class DurationParser
{
    /// <summary>
    /// A string of this many bytes is invalid if garbage follows the time. A shorter one is only truncated.
    /// </summary>
    private const int LongText = 12;

    private const string Space = @"[\t-\r\ ]";
    private const string Part = "(?<part>(?>[0-9]+))";
    private const string Colon = $"{Space}*:{Space}*";

    /// <summary>Reads a string such as -1 23:59:59.5, 23:59, 235959 or a date-time.</summary>
    /// <param name="isExact">False if the text was truncated, clamped or invalid. The caller reports that.</param>
    /// <returns>Null if the text is invalid.</returns>
    public static SqlDuration? Parse(string text, int fsp, EvalContext context, out bool isExact)
    {
        text = text.Trim();
        var duration = Read(text, fsp, out isExact);
        if (isExact || !DateTimeStart().IsMatch(text))
            return duration;
        var time = TimeParser.Parse(text, SqlTime.MaxFsp, context);
        isExact = time is not null;
        return time?.TimeOfDay.Round(fsp);
    }

    private static SqlDuration? Read(string text, int fsp, out bool isExact)
    {
        isExact = false;
        if (Duration().Match(text) is not { Success: true, Groups: var groups } match)
            return null;
        var hasGarbage = match.Length < text.Length;
        if (hasGarbage && Encoding.UTF8.GetByteCount(text.AsSpan(groups["sign"].Length)) >= LongText)
            return null;
        if (SecondsOf(groups) is not { } seconds)
            return null;
        var fraction = TimeParser.RoundFraction(groups["fraction"].Value, fsp);
        var microseconds = seconds * TimeSpan.MicrosecondsPerSecond + fraction;
        isExact = !hasGarbage && microseconds <= SqlDuration.MaxMicroseconds;
        var clamped = (long)Int128.Min(microseconds, SqlDuration.MaxMicroseconds);
        return SqlDuration.OfMicroseconds(text.StartsWith('-') ? -clamped : clamped);
    }

    private static Int128? SecondsOf(GroupCollection groups)
    {
        // Hours, minutes and seconds, or all of them as one number.
        Span<uint> parts = [0, 0, 0];
        var captures = groups["part"].Captures;
        for (var i = 0; i < captures.Count; i++)
        {
            // TiDB clamps a number beyond 32 bits. For MySQL and TiKV it is invalid.
            if (!uint.TryParse(captures[i].ValueSpan, CultureInfo.InvariantCulture, out parts[i]))
                return null;
        }

        var days = 0u;
        if (groups["days"].Success && !uint.TryParse(groups["days"].ValueSpan, CultureInfo.InvariantCulture, out days))
            return null;
        if (groups["compact"].Success)
            parts = [parts[0] / 10_000, parts[0] / 100 % 100, parts[0] % 100];
        if (parts is not [var hours, < 60 and var minutes, < 60 and var seconds])
            return null;
        return (((Int128)days * 24 + hours) * 60 + minutes) * 60 + seconds;
    }

    [GeneratedRegex(
        $$"""
            ^(?<sign>-?{{Space}}*)
            (
                # Hours follow days, or have a colon after them. No colon may be left over before the seconds.
                ((?<days>[0-9]+){{Space}}+ | (?=[0-9]+{{Colon}}))
                {{Part}} (({{Colon}}{{Part}}){2} | ({{Colon}}{{Part}})?(?!{{Colon}}))
            |
                (?<compact>{{Part}})
            )
            {{Space}}*(\.(?<fraction>[0-9]*))?
            """,
        RegexOptions.IgnorePatternWhitespace | RegexOptions.ExplicitCapture
    )]
    private static partial Regex Duration();

    /// <summary>As in MySQL and TiKV, any punctuation separates the fields. TiDB excludes symbols such as +.</summary>
    [GeneratedRegex(@"^(([0-9]{12}|[0-9]{14})(?![0-9])|([0-9]+[!-~-[0-9A-Za-z]]){2}[0-9]+[ T])")]
    private static partial Regex DateTimeStart();
}
