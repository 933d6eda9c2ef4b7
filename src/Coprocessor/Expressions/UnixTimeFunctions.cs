using TiKvActors.Coprocessor.Types;

namespace TiKvActors.Coprocessor.Expressions;

/// <summary>Converts between the times of the session's zone and the seconds since 1970.</summary>
internal static class UnixTimeFunctions
{
    /// <summary>The last second of 3001-01-18 in UTC, which is MySQL's limit.</summary>
    private const long MaxSeconds = 32_536_771_199;

    private const int FirstYear = 1969;
    private const int LastYear = 3001;
    private const long Second = TimeSpan.MicrosecondsPerSecond;

    public static void AddTo(FunctionRegistry table)
    {
        table.Add("FromUnixTime1Arg", call =>
            call.Map(DatumKind.Decimal, seconds =>
                TimeAt(seconds.Decimal, call.Type.Fsp, call.EvalContext.Zone) is { } time ? time : Datum.Null
            )
        );
        table.Add("FromUnixTime2Arg", call =>
            call.Map(DatumKind.Decimal, DatumKind.String, (seconds, format) =>
                TimeAt(seconds.Decimal, SqlTime.MaxFsp, call.EvalContext.Zone) is { } time
                    ? TimeFunctions.Format(time, format, call.EvalContext)
                    : Datum.Null
            )
        );
        table.Add("UnixTimestampInt", call =>
            call.Map(DatumKind.Time, t => MicrosecondsOf(t.Time, call.EvalContext.Zone) / Second)
        );
        table.Add("UnixTimestampDec", call =>
            call.Map(DatumKind.Time, t => ToSeconds(MicrosecondsOf(t.Time, call.EvalContext.Zone), call.Type.Fsp))
        );
    }

    /// <returns>Null if the number is out of range.</returns>
    private static SqlTime? TimeAt(SqlDecimal seconds, int fsp, TimeZoneInfo zone)
    {
        if (seconds.Sign < 0 || seconds.IntegerPart > MaxSeconds)
            return null;
        var microseconds = (long)seconds.Round(fsp).Multiply(SqlDecimal.Of(Second)).IntegerPart;
        var utc = DateTime.UnixEpoch.AddTicks(microseconds * TimeSpan.TicksPerMicrosecond);
        return SqlTime.Of(utc).FromUtc(zone).As(ColumnType.DateTime, fsp);
    }

    private static SqlDecimal ToSeconds(long microseconds, int fsp) =>
        microseconds == 0
            ? SqlDecimal.Zero
            : SqlDecimal.Of(microseconds / SqlDecimal.PowerOfTen(SqlTime.MaxFsp - fsp), fsp);

    /// <returns>0 if the date doesn't exist, or is out of range.</returns>
    private static long MicrosecondsOf(SqlTime time, TimeZoneInfo zone)
    {
        if (!SqlCalendar.Contains(time) || time.Year is < FirstYear or > LastYear)
            return 0;
        var day = new DateTimeOffset(time.Year, time.Month, time.Day, 0, 0, 0, TimeSpan.Zero).ToUnixTimeSeconds();
        var wall = day + time.TimeOfDay.TotalMicroseconds / Second;
        // Of a time that occurs twice, this chooses the same one as TiDB does.
        var guess = wall - OffsetAt(wall, zone);
        var seconds = wall - OffsetAt(guess, zone);
        var microseconds = time.Microsecond;
        if (seconds + OffsetAt(seconds, zone) != wall)
        {
            // The clocks have skipped this time.
            seconds = FindTransition(Math.Min(guess, seconds), Math.Max(guess, seconds), zone);
            microseconds = 0;
        }

        return seconds is >= 1 and <= MaxSeconds ? seconds * Second + microseconds : 0;
    }

    /// <summary>Returns the first second with the later offset, between two seconds whose offsets differ.</summary>
    private static long FindTransition(long before, long after, TimeZoneInfo zone)
    {
        var later = OffsetAt(after, zone);
        while (after - before > 1)
        {
            var middle = (before + after) / 2;
            if (OffsetAt(middle, zone) == later)
                after = middle;
            else
                before = middle;
        }

        return after;
    }

    private static long OffsetAt(long seconds, TimeZoneInfo zone) =>
        (long)zone.GetUtcOffset(DateTimeOffset.FromUnixTimeSeconds(seconds)).TotalSeconds;
}
