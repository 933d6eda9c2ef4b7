using Cronos;

namespace TiKvActors.Placement.Backups;

/// <summary>Evaluates cron expressions in UTC. Times are Unix milliseconds.</summary>
internal static class CronSchedule
{
    /// <summary>The result if no time matches.</summary>
    public static readonly long Never = DateTimeOffset.MaxValue.ToUnixTimeMilliseconds();

    /// <returns>Null if the expression is valid, and matches a time after <paramref name="wall"/>.</returns>
    public static string? Validate(string cron, long wall)
    {
        const string Forms =
            "give minute, hour, day, month and weekday, as in \"30 2 * * *\", or @hourly, @daily, @weekly or @monthly";
        try
        {
            return Next(cron, wall) == Never ? $"the cron expression \"{cron}\" matches no date" : null;
        }
        catch (Exception e) when (e is CronFormatException or MissingSeedException or ArgumentException)
        {
            return $"\"{cron}\" is not a cron expression: {Forms}";
        }
    }

    public static long Next(string cron, long after) =>
        after == Never
            ? Never
            : CronExpression
                .Parse(cron)
                .GetNextOccurrence(DateTimeOffset.FromUnixTimeMilliseconds(after), TimeZoneInfo.Utc)
                ?.ToUnixTimeMilliseconds()
                ?? Never;
}
