namespace TiKvActors.Coprocessor.Types;

/// <summary>
/// A date, with or without a time of day. MySQL can store dates that don't exist, such as 0000-00-00 or 2025-02-31.
/// </summary>
/// <param name="Bits">
/// As TiDB holds it in memory, from the highest bits: year (14), month (4), day (5), hour (5), minute (6), second (6),
/// microsecond (20), fractional digits or 7 for a date (3), and whether it is a timestamp (1).
/// </param>
internal readonly record struct SqlTime(ulong Bits) : IComparable<SqlTime>
{
    public const int MaxFsp = 6;

    private const ulong TypeBits = 0b1111;
    private const ulong DateType = 0b1110;

    /// <summary>Day, hour, minute and second, which have the same place in the stored form.</summary>
    private const ulong DayToSecond = ((1ul << 22) - 1) << 24;

    public int Year => Field(50, 14);

    public int Month => Field(46, 4);

    public int Day => Field(41, 5);

    public int Hour => Field(36, 5);

    public int Minute => Field(30, 6);

    public int Second => Field(24, 6);

    public int Microsecond => Field(4, 20);

    public ColumnType Type
    {
        get
        {
            if (Field(1, 3) == 7)
                return ColumnType.Date;
            if (Field(0, 1) == 1)
                return ColumnType.Timestamp;
            return ColumnType.DateTime;
        }
    }

    /// <summary>The number of fractional digits of the second.</summary>
    public int Fsp => Field(1, 3) % 7;

    public bool IsZero => Bits >> 4 == 0;

    public bool LacksMonthOrDay => Month == 0 || Day == 0;

    /// <summary>The form in rows and keys.</summary>
    public long Packed => (long)(Year * 13 + Month) << 46 | (long)(Bits & DayToSecond) | (uint)Microsecond;

    /// <summary>The value of the type DATE, without the time of day.</summary>
    public SqlTime Date => Of(Year, Month, Day).As(ColumnType.Date, fsp: 0);

    public SqlDuration TimeOfDay => new((((Hour * 60L + Minute) * 60 + Second) * 1_000_000 + Microsecond) * 1000);

    /// <summary>
    /// Needs a month and a day, as do the other properties of the calendar. For MySQL, the year 0 is no leap year.
    /// </summary>
    public int DayOfYear => new DateOnly(Year == 0 ? 1 : Year, Month, 1).DayOfYear + Day - 1;

    public int DayNumber => NewYearOf(Year) + DayOfYear - 1;

    // The calendar repeats after 400 years. Here the year 0 is a leap year, as in TiDB and TiKV, but not in MySQL.
    public DayOfWeek DayOfWeek => new DateOnly(2000 + Year % 400, Month, 1).AddDays(Day - 1).DayOfWeek;

    /// <summary>Returns a value of the type DATETIME(0).</summary>
    /// <param name="microseconds">The wall-clock time.</param>
    public static SqlTime Of(int year, int month, int day, long microseconds = 0)
    {
        var time = SqlDuration.OfMicroseconds(microseconds);
        var date = year << 9 | month << 5 | day;
        var clock = time.Hour << 12 | time.Minute << 6 | time.Second;
        return new SqlTime((ulong)date << 41 | (ulong)clock << 24 | (ulong)time.Microsecond << 4);
    }

    public static SqlTime Of(DateTime time) =>
        Of(time.Year, time.Month, time.Day, time.TimeOfDay.Ticks / TimeSpan.TicksPerMicrosecond);

    public static SqlTime Unpack(long packed, SqlType type)
    {
        var (year, month) = Math.DivRem((ulong)packed >> 46, 13);
        return year > 9999
            ? throw UnsupportedRequestException.Malformed("a year is beyond 9999")
            : new SqlTime(year << 50 | month << 46 | (ulong)packed & DayToSecond | ((ulong)packed & 0xFFFFF) << 4).As(
                type.Code,
                type.Fsp
            );
    }

    /// <summary>Changes the type, but not the value.</summary>
    public SqlTime As(ColumnType type, int fsp) =>
        new(
            Bits & ~TypeBits
                | (type == ColumnType.Date ? DateType : (uint)(fsp << 1 | (type == ColumnType.Timestamp ? 1 : 0)))
        );

    public SqlTime FromUtc(TimeZoneInfo zone) => IsZero ? this : Add(zone.GetUtcOffset(ToDateTime(DateTimeKind.Utc)));

    public SqlTime ToUtc(TimeZoneInfo zone) =>
        IsZero ? this : Add(-zone.GetUtcOffset(ToDateTime(DateTimeKind.Unspecified)));

    /// <summary>Returns the week, and the year to which it belongs.</summary>
    /// <param name="mode">The second argument of MySQL's <c>WEEK</c>.</param>
    public (int Year, int Week) WeekOf(long mode)
    {
        var beginsOnMonday = (mode & 1) != 0;
        var hasWeekZero = (mode & 2) == 0;
        var daysOfFirstWeek = (mode & 4) != 0 == beginsOnMonday ? 7 : 4;
        var year = Year;
        if (!hasWeekZero && DayNumber < FirstWeekOf(Year))
            year--;
        else if (!hasWeekZero && DayNumber >= FirstWeekOf(Year + 1))
            year++;
        return (year, (DayNumber - FirstWeekOf(year) + 7) / 7);

        int FirstWeekOf(int year)
        {
            var daysOfOldYear = (NewYearOf(year) % 7 + (beginsOnMonday ? 12 : 13)) % 7;
            return NewYearOf(year) - daysOfOldYear + (7 - daysOfOldYear >= daysOfFirstWeek ? 0 : 7);
        }
    }

    public int CompareTo(SqlTime other) => (Bits >> 4).CompareTo(other.Bits >> 4);

    /// <summary>Returns the digits as one number, such as 20251231235959.5.</summary>
    public SqlDecimal ToNumber() =>
        IsZero ? SqlDecimal.Zero : NumberText.ParseDecimal(string.Concat(ToString().Split('-', ' ', ':')), out _);

    public override string ToString() =>
        $"{Year:0000}-{Month:00}-{Day:00}{(Type == ColumnType.Date ? "" : $" {TimeOfDay.Format(Fsp)}")}";

    private static int NewYearOf(int year) => 1 + 365 * year + (year - 1) / 4 - (year - 1) / 100 + (year - 1) / 400;

    private int Field(int lowestBit, int bits) => (int)(Bits >> lowestBit) & (1 << bits) - 1;

    private DateTime ToDateTime(DateTimeKind kind) =>
        LacksMonthOrDay || Year is < 2 or > 9998
            ? throw new SqlException(SqlErrorCode.TruncatedWrongValue, $"Incorrect time value: '{this}'")
            : new DateTime(Year, Month, 1, 0, 0, 0, kind) + new TimeSpan(Day - 1, Hour, Minute, Second);

    private SqlTime Add(TimeSpan offset)
    {
        var seconds = Of(ToDateTime(DateTimeKind.Unspecified) + offset);
        return new SqlTime(seconds.Bits | Bits & 0xFFFFFF);
    }
}
