using System.Globalization;
using System.Text;
using TiKvActors.Coprocessor.Types;

namespace TiKvActors.Coprocessor.Expressions;

/// <summary>
/// The functions of dates and durations. TiDB sends neither the SQL mode nor default_week_format, so they assume the
/// defaults: NO_ZERO_DATE, and 0.
/// </summary>
internal static class TimeFunctions
{
    private const int IsoWeeks = 3;

    /// <summary>The number of 0001-01-01.</summary>
    private const int FirstDay = 366;

    /// <summary>From this number on, FROM_DAYS returns the zero date, and not NULL.</summary>
    private const int FirstDayOutOfRange = 3_652_500;

    public static void AddTo(FunctionRegistry table)
    {
        table.Add("Year", DatumKind.Time, t => t.Time.Year);
        table.Add("Month", DatumKind.Time, t => t.Time.Month);
        table.Add("DayOfMonth", DatumKind.Time, t => t.Time.Day);
        table.Add("Hour", DatumKind.Duration, d => d.Duration.Hour);
        table.Add("Minute", DatumKind.Duration, d => d.Duration.Minute);
        table.Add("Second", DatumKind.Duration, d => d.Duration.Second);
        table.Add("MicroSecond", DatumKind.Duration, d => d.Duration.Microsecond);
        table.Add("TimeToSec", DatumKind.Duration, d => d.Duration.TotalSeconds);
        table.Add("DayOfWeek", call => OfDay(call, day => (int)day.DayOfWeek + 1));
        table.Add("DayOfYear", call => OfDay(call, day => day.DayOfYear));
        table.Add("WeekOfYear", call => OfDay(call, day => day.WeekOf(IsoWeeks).Week));
        table.Add("WeekWithoutMode", call => OfDay(call, day => day.WeekOf(mode: 0).Week));
        table.Add("WeekWithMode", call =>
            call.Map(DatumKind.Time, DatumKind.Int, (t, mode) =>
                IsDay(t.Time, call.EvalContext) ? t.Time.WeekOf(mode.Bits).Week : Datum.Null
            )
        );
        table.Add("Date", call => OfDate(call, time => time.Date));
        table.Add("MonthName", call => OfDate(call, time => time.Month == 0 ? Datum.Null : FormatPart(time, 'M')));
        table.Add("FromDays", DatumKind.Int, days => FromDays(days.Bits));
        table.Add("MakeDate", DatumKind.Int, (year, day) => MakeDate(year.Bits, day.Bits));
        table.Add("MakeTime", call =>
            call.Map(DatumKind.Int, DatumKind.Int, DatumKind.Real, (h, m, s) =>
                MakeTime(h.Integer, m.Bits, s.Real, call.Type.Fsp)
            )
        );
        table.Add("SysDateWithFsp", SysDate);
        table.Add("SysDateWithoutFsp", SysDate);
        table.Add("DateDiff", DatumKind.Time, (a, b) =>
            a.Time.LacksMonthOrDay || b.Time.LacksMonthOrDay ? Datum.Null : a.Time.DayNumber - b.Time.DayNumber
        );
        table.Add("TimestampDiff", TimestampDiff);
        table.Add("DateFormatSig", call =>
            call.Map(DatumKind.Time, DatumKind.String, (t, format) => Format(t.Time, format, call.EvalContext))
        );
    }

    private static Evaluator OfDay(FunctionCall call, Func<SqlTime, int> function) =>
        call.Map(DatumKind.Time, value => IsDay(value.Time, call.EvalContext) ? function(value.Time) : Datum.Null);

    /// <summary>
    /// Rejects the zero date, as TiDB does with NO_ZERO_DATE, unless it is in a column. An application that stores it
    /// runs without that mode, and MySQL accepts a stored DATETIME in any mode. TiKV always rejects it.
    /// </summary>
    private static Evaluator OfDate(FunctionCall call, Func<SqlTime, Datum> function)
    {
        // A statement that allows no zero in a date certainly has NO_ZERO_DATE.
        var rejectsZero = !call[0].IsColumn || !call.EvalContext.AllowsZeroInDate;
        return call.Map(DatumKind.Time, t =>
            t.Time.IsZero && rejectsZero ? call.EvalContext.RejectTime(t.ToString()) : function(t.Time)
        );
    }

    /// <summary>
    /// Returns whether a date has a place in the calendar, and reports it if not, as TiDB and TiKV do. MySQL doesn't.
    /// </summary>
    private static bool IsDay(SqlTime time, EvalContext context)
    {
        if (time.LacksMonthOrDay)
            context.RejectTime(time.ToString());
        return !time.LacksMonthOrDay;
    }

    private static Datum FromDays(long days) =>
        days is < FirstDay or >= FirstDayOutOfRange
            ? new SqlTime(0).Date
            : DateOf(SqlCalendar.At(days * TimeSpan.MicrosecondsPerDay));

    private static Datum MakeDate(long year, long day)
    {
        if (year is < 0 or > SqlCalendar.MaxYear || day <= 0)
            return Datum.Null;
        var newYear = SqlTime.Of(year < 100 ? SqlCalendar.WithCentury((int)year) : (int)year, 1, 1);
        return DateOf(SqlCalendar.Add(newYear, (Int128)(day - 1) * TimeSpan.MicrosecondsPerDay));
    }

    private static Datum DateOf(SqlTime? time) =>
        time is { Year: <= SqlCalendar.MaxYear } valid ? valid.Date : Datum.Null;

    private static Evaluator TimestampDiff(FunctionCall call)
    {
        if (call[0].Constant is not { } name || IntervalUnit.Of($"{name}") is not { IsCompound: false } unit)
            throw UnsupportedRequestException.Malformed("the unit of TIMESTAMPDIFF is compound, or no constant");
        var first = call.Argument(1, DatumKind.Time);
        var second = call.Argument(2, DatumKind.Time);
        return row =>
        {
            var from = first(row);
            var to = second(row);
            if (from.IsNull || to.IsNull)
                return Datum.Null;
            // TiDB reports both dates.
            var areDays = IsDay(from.Time, call.EvalContext) & IsDay(to.Time, call.EvalContext);
            return areDays ? CountUnits(unit, from.Time, to.Time) : Datum.Null;
        };
    }

    /// <summary>Returns the number of whole units from one time to another.</summary>
    private static long CountUnits(IntervalUnit unit, SqlTime from, SqlTime to)
    {
        var microseconds = MicrosecondsOf(to.DayNumber, to) - MicrosecondsOf(from.DayNumber, from);
        if (!unit.CountsMonths)
            return microseconds / unit.Fields[0];
        var months = 12L * (to.Year - from.Year) + to.Month - from.Month;
        var rest = MicrosecondsOf(to.Day, to) - MicrosecondsOf(from.Day, from);
        if (Math.Sign(months) == -Math.Sign(rest))
            months -= Math.Sign(months);
        return months / unit.Fields[0];

        static long MicrosecondsOf(int days, SqlTime time) =>
            days * TimeSpan.MicrosecondsPerDay + time.TimeOfDay.TotalMicroseconds;
    }

    /// <summary>TiDB and TiKV clamp the result silently. MySQL warns.</summary>
    private static Datum MakeTime(Int128 hour, long minute, double second, int fsp)
    {
        if (minute is < 0 or >= 60 || second is not (>= 0 and < 60))
            return Datum.Null;
        var (whole, fraction) = NumberText.SplitAtPoint(NumberText.FormatPlain(second));
        var seconds = (Int128.Abs(hour) * 60 + minute) * 60 + whole;
        var microseconds = seconds * TimeSpan.MicrosecondsPerSecond + TimeParser.RoundFraction(fraction, fsp);
        var clamped = (long)Int128.Min(microseconds, SqlDuration.MaxMicroseconds);
        return SqlDuration.OfMicroseconds(hour < 0 ? -clamped : clamped);
    }

    /// <summary>MySQL and TiKV cut off the further digits. TiDB rounds, and so can be ahead of the clock.</summary>
    private static Evaluator SysDate(FunctionCall call)
    {
        var now = call.EvalContext.Now;
        var unit = (long)SqlDecimal.PowerOfTen(SqlTime.MaxFsp - call.Type.Fsp);
        var clock = now.TimeOfDay.TotalMicroseconds / unit * unit;
        Datum value = SqlTime.Of(now.Year, now.Month, now.Day, clock).As(ColumnType.DateTime, call.Type.Fsp);
        return _ => value;
    }

    public static Datum Format(SqlTime time, Datum format, EvalContext context)
    {
        // Dates without a month or day follow TiDB. MySQL formats them, and TiKV reports them all.
        if (format.Bytes is [(byte)'0'])
            return format;
        if (time is { IsZero: true, Fsp: 0 } || !IsDay(time, context))
            return Datum.Null;
        // The two bytes of %r become eleven characters, which are copied twice.
        context.Spend(32L * format.Bytes.Length);
        context.Allocate(32L * format.Bytes.Length);
        return Format(time, Encoding.UTF8.GetString(Utf8Text.Repair(format.Memory, context).Span));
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
