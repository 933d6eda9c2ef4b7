namespace TiKvActors.Coprocessor.Types;

/// <summary>
/// Computes with dates in the Gregorian calendar. Unlike <see cref="DateTime"/>, it has the year 0, which is a leap
/// year as in TiDB, and the year 10000, which rounding can reach.
/// </summary>
internal static class SqlCalendar
{
    public const int MaxYear = 9999;

    /// <summary>The calendar repeats after this many years.</summary>
    private const int CycleYears = 400;
    private const int CycleDays = 146_097;

    private static readonly int _cycleStart = new DateOnly(CycleYears, 1, 1).DayNumber;
    private static readonly long _end = MicrosecondsOf(SqlTime.Of(MaxYear + 2, 1, 1));

    public static int DaysIn(int year, int month) => DateTime.DaysInMonth(CycleYears + year % CycleYears, month);

    /// <summary>Returns false for dates such as 2025-00-00 and 2025-02-31.</summary>
    public static bool Contains(SqlTime time) => !time.LacksMonthOrDay && time.Day <= DaysIn(time.Year, time.Month);

    /// <summary>Returns the year from 1970 to 2069 that two digits represent.</summary>
    public static int WithCentury(int year) => year + (year < 70 ? 2000 : 1900);

    /// <summary>Returns the time at a number of microseconds after the beginning of the year 0.</summary>
    /// <returns>Null outside the years 0 to 10000.</returns>
    public static SqlTime? At(Int128 microseconds)
    {
        if (microseconds < 0 || microseconds >= _end)
            return null;
        var (days, clock) = Math.DivRem((long)microseconds, TimeSpan.MicrosecondsPerDay);
        var (cycles, dayOfCycle) = Math.DivRem((int)days, CycleDays);
        var date = DateOnly.FromDayNumber(_cycleStart + dayOfCycle);
        return SqlTime.Of(date.Year + (cycles - 1) * CycleYears, date.Month, date.Day, clock);
    }

    /// <returns>Null outside the years 0 to 10000, and for leaving a day that is not in the calendar.</returns>
    public static SqlTime? Add(SqlTime time, Int128 microseconds)
    {
        var clock = time.TimeOfDay.TotalMicroseconds + microseconds;
        if (clock >= 0 && clock < TimeSpan.MicrosecondsPerDay)
            return SqlTime.Of(time.Year, time.Month, time.Day, (long)clock);
        return Contains(time) ? At(MicrosecondsOf(time) + microseconds) : null;
    }

    /// <summary>Adds months. A day that the new month lacks becomes its last one.</summary>
    /// <returns>Null outside the years 0 to 9999.</returns>
    public static SqlTime? AddMonths(SqlTime time, Int128 months)
    {
        var total = time.Year * 12 + time.Month - 1 + months;
        if (total < 0 || total / 12 > MaxYear)
            return null;
        var year = (int)total / 12;
        var month = (int)total % 12 + 1;
        return SqlTime.Of(year, month, Math.Min(time.Day, DaysIn(year, month)), time.TimeOfDay.TotalMicroseconds);
    }

    /// <summary>Rounds to a number of fractional digits. A date and the zero time stay as they are.</summary>
    /// <returns>Null as for <see cref="Add"/>.</returns>
    public static SqlTime? Round(SqlTime time, int fsp)
    {
        if (time.Type == ColumnType.Date || time.IsZero)
            return time;
        var change = time.TimeOfDay.Round(fsp).TotalMicroseconds - time.TimeOfDay.TotalMicroseconds;
        return Add(time, change)?.As(time.Type, fsp);
    }

    /// <summary>Converts a time that is a number of minutes ahead of UTC to a zone.</summary>
    /// <returns>Null outside the years 0 to 10000, and for a day that is not in the calendar.</returns>
    public static SqlTime? ToZone(SqlTime time, int offsetMinutes, TimeZoneInfo zone)
    {
        if (!Contains(time))
            return null;
        var utc = MicrosecondsOf(time) - offsetMinutes * TimeSpan.MicrosecondsPerMinute;
        var offset = zone.GetUtcOffset(NearestDateTime(utc, DateTimeKind.Utc));
        return At(utc + offset.Ticks / TimeSpan.TicksPerMicrosecond);
    }

    /// <summary>Returns whether a time in a zone is a value of the type TIMESTAMP.</summary>
    public static bool IsTimestamp(SqlTime time, TimeZoneInfo zone)
    {
        if (!Contains(time))
            return time.IsZero;
        var local = NearestDateTime(MicrosecondsOf(time), DateTimeKind.Unspecified);
        var sinceEpoch = local - DateTime.UnixEpoch - zone.GetUtcOffset(local);
        return !zone.IsInvalidTime(local) && sinceEpoch.Ticks / TimeSpan.TicksPerSecond is > 0 and <= int.MaxValue;
    }

    private static long MicrosecondsOf(SqlTime time)
    {
        var (cycles, year) = Math.DivRem(time.Year, CycleYears);
        var dayOfCycle = new DateOnly(CycleYears + year, time.Month, time.Day).DayNumber - _cycleStart;
        return (cycles * CycleDays + dayOfCycle) * TimeSpan.MicrosecondsPerDay + time.TimeOfDay.TotalMicroseconds;
    }

    private static DateTime NearestDateTime(long microseconds, DateTimeKind kind)
    {
        var ticks = (microseconds - MicrosecondsOf(SqlTime.Of(1, 1, 1))) * TimeSpan.TicksPerMicrosecond;
        return new DateTime(Math.Clamp(ticks, 0, DateTime.MaxValue.Ticks), kind);
    }
}
