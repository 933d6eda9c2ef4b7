namespace TiKvActors.Protocol.Common;

/// <summary>
/// Finds the cron expressions whose days have two meanings. If both the day of the month and the day of the week are
/// restricted, crontab takes the days that match either, and Cronos those that match both.
/// </summary>
internal static class CronDays
{
    public const string Problem =
        "restricts both the day of the month and the day of the week, which can mean either of them or both";

    public const string Advice =
        "For either, add two schedules, each with * in one of those fields. For both, say which weekday of the month "
        + "it is: \"0 3 * * 1#1\" is the first Monday, and \"0 3 13 * 5#2\" is Friday the 13th";

    public static string[] FieldsOf(string cron) => cron.Split((char[]?)null, StringSplitOptions.RemoveEmptyEntries);

    /// <summary>
    /// Returns whether both fields have plain values. Crontab has no L, W or #, and it too requires both days if a
    /// field begins with an asterisk.
    /// </summary>
    public static bool AreAmbiguous(string cron) =>
        FieldsOf(cron.ToUpperInvariant()) is [.., [not ('*' or '?'), ..] day, _, [not ('*' or '?'), ..] weekday]
        && !day.ContainsAny('L', 'W')
        && !weekday.ContainsAny('L', '#');
}
