using System.Globalization;
using System.Text;
using TiKvActors.Regions.Coprocessor.Types;

namespace TiKvActors.Regions.Coprocessor.Expressions;

/// <summary>The functions of dates and durations whose result doesn't depend on the SQL mode.</summary>
internal static class TimeFunctions
{
    private const int IsoWeeks = 3;

    public static void AddTo(Functions table)
    {
        table.Add("Year", Kind.Time, t => t.Time.Year);
        table.Add("Month", Kind.Time, t => t.Time.Month);
        table.Add("DayOfMonth", Kind.Time, t => t.Time.Day);
        table.Add("Hour", Kind.Duration, d => d.Duration.Hour);
        table.Add("Minute", Kind.Duration, d => d.Duration.Minute);
        table.Add("Second", Kind.Duration, d => d.Duration.Second);
        table.Add("MicroSecond", Kind.Duration, d => d.Duration.Microsecond);
        table.Add("TimeToSec", Kind.Duration, d => d.Duration.TotalSeconds);
        table.Add("DayOfWeek", call => OfDay(call, day => (int)day.DayOfWeek + 1));
        table.Add("DayOfYear", call => OfDay(call, day => day.DayOfYear));
        table.Add("WeekOfYear", call => OfDay(call, day => day.WeekOf(IsoWeeks).Week));
        table.Add("DateDiff", Kind.Time, (a, b) =>
            a.Time.LacksMonthOrDay || b.Time.LacksMonthOrDay ? Datum.Null : a.Time.DayNumber - b.Time.DayNumber
        );
        table.Add("DateFormatSig", call =>
            call.Map(Kind.Time, Kind.String, (t, format) => Format(t.Time, format, call.Session))
        );
    }

    private static Evaluator OfDay(Call call, Func<SqlTime, int> function) =>
        call.Map(Kind.Time, value => IsDay(value.Time, call.Session) ? function(value.Time) : Datum.Null);

    /// <summary>
    /// Returns whether a date has a place in the calendar, and reports it if not, as TiDB and TiKV do. MySQL doesn't.
    /// </summary>
    private static bool IsDay(SqlTime time, Session session)
    {
        if (time.LacksMonthOrDay)
            session.ReportTruncation(SqlError.TruncatedWrongValue, $"Incorrect datetime value: '{time}'");
        return !time.LacksMonthOrDay;
    }

    private static Datum Format(SqlTime time, Datum format, Session session)
    {
        // Dates without a month or day follow TiDB. MySQL formats them, and TiKV reports them all.
        if (format.Bytes is [(byte)'0'])
            return format;
        if (time is { IsZero: true, Fsp: 0 } || !IsDay(time, session))
            return Datum.Null;
        session.Spend(8L * format.Bytes.Length);
        return Format(time, Encoding.UTF8.GetString(Utf8Text.Repair(format.Memory).Span));
    }

    private static string Format(SqlTime time, string format)
    {
        var text = new StringBuilder();
        for (var i = 0; i < format.Length; i++)
        {
            // TiDB and TiKV drop a % at the end. MySQL keeps it.
            if (format[i] != '%')
                text.Append(format[i]);
            else if (i + 1 < format.Length)
            {
                i++;
                text.Append(FormatPart(time, format[i]));
            }
        }

        return text.ToString();
    }

    private static string FormatPart(SqlTime t, char specifier) =>
        specifier switch
        {
            'Y' => $"{t.Year:0000}",
            'y' => $"{t.Year % 100:00}",
            'M' => DateTimeFormatInfo.InvariantInfo.GetMonthName(t.Month),
            'b' => FormatPart(t, 'M')[..3],
            'm' => $"{t.Month:00}",
            'c' => $"{t.Month}",
            'D' => $"{t.Day}{(t.Day / 10 == 1 ? 0 : t.Day % 10) switch { 1 => "st", 2 => "nd", 3 => "rd", _ => "th" }}",
            'd' => $"{t.Day:00}",
            'e' => $"{t.Day}",
            'j' => $"{t.DayOfYear:000}",
            'W' => $"{t.DayOfWeek}",
            'a' => FormatPart(t, 'W')[..3],
            'w' => $"{(int)t.DayOfWeek}",
            'U' or 'u' or 'V' or 'v' => $"{t.WeekOf("UuVv".IndexOf(specifier)).Week:00}",
            'X' or 'x' => $"{(uint)t.WeekOf(specifier == 'X' ? 2 : IsoWeeks).Year:0000}",
            'H' => $"{t.Hour:00}",
            'k' => $"{t.Hour}",
            'h' or 'I' => $"{(t.Hour + 11) % 12 + 1:00}",
            'l' => $"{(t.Hour + 11) % 12 + 1}",
            'p' => t.Hour < 12 ? "AM" : "PM",
            'i' => $"{t.Minute:00}",
            'S' or 's' => $"{t.Second:00}",
            'f' => $"{t.Microsecond:000000}",
            'T' => Format(t, "%H:%i:%s"),
            'r' => Format(t, "%h:%i:%s %p"),
            _ => $"{specifier}",
        };
}
