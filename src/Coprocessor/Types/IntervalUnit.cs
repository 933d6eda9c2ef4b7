namespace TiKvActors.Coprocessor.Types;

/// <summary>The unit of an <c>INTERVAL</c>, such as DAY or HOUR_SECOND.</summary>
/// <param name="Fields">The size of each field, from the first to the last, in months or in microseconds.</param>
internal sealed record IntervalUnit(bool CountsMonths, params long[] Fields)
{
    private const long Second = TimeSpan.MicrosecondsPerSecond;
    private const long Minute = TimeSpan.MicrosecondsPerMinute;
    private const long Hour = TimeSpan.MicrosecondsPerHour;
    private const long Day = TimeSpan.MicrosecondsPerDay;

    private static readonly Dictionary<string, IntervalUnit> _all = new(StringComparer.OrdinalIgnoreCase)
    {
        ["YEAR"] = OfMonths(12),
        ["YEAR_MONTH"] = OfMonths(12, 1),
        ["QUARTER"] = OfMonths(3),
        ["MONTH"] = OfMonths(1),
        ["WEEK"] = OfMicroseconds(7 * Day),
        ["DAY"] = OfMicroseconds(Day),
        ["DAY_HOUR"] = OfMicroseconds(Day, Hour),
        ["DAY_MINUTE"] = OfMicroseconds(Day, Hour, Minute),
        ["DAY_SECOND"] = OfMicroseconds(Day, Hour, Minute, Second),
        ["DAY_MICROSECOND"] = OfMicroseconds(Day, Hour, Minute, Second, 1),
        ["HOUR"] = OfMicroseconds(Hour),
        ["HOUR_MINUTE"] = OfMicroseconds(Hour, Minute),
        ["HOUR_SECOND"] = OfMicroseconds(Hour, Minute, Second),
        ["HOUR_MICROSECOND"] = OfMicroseconds(Hour, Minute, Second, 1),
        ["MINUTE"] = OfMicroseconds(Minute),
        ["MINUTE_SECOND"] = OfMicroseconds(Minute, Second),
        ["MINUTE_MICROSECOND"] = OfMicroseconds(Minute, Second, 1),
        ["SECOND"] = OfMicroseconds(Second),
        ["SECOND_MICROSECOND"] = OfMicroseconds(Second, 1),
        ["MICROSECOND"] = OfMicroseconds(1),
    };

    /// <summary>True if the unit makes a date-time of a date.</summary>
    public bool HasClock => !CountsMonths && Fields[^1] < Day;

    public bool IsCompound => Fields.Length > 1;

    public bool IsSecond => Fields is [Second];

    public bool EndsWithMicroseconds => !CountsMonths && Fields[^1] == 1;

    public static IntervalUnit Of(string name) =>
        _all.GetValueOrDefault(name) ?? throw UnsupportedRequestException.Malformed("an interval has an unknown unit");

    private static IntervalUnit OfMonths(params long[] fields) => new(CountsMonths: true, fields);

    private static IntervalUnit OfMicroseconds(params long[] fields) => new(CountsMonths: false, fields);
}
