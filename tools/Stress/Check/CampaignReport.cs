using System.Globalization;
using TiKvActors.Host.Terminal;

namespace TiKvActors.Stress.Check;

/// <summary>What a campaign has found, apart from its history.</summary>
/// <param name="Writes">The acknowledged writes of <see cref="OverwriteLoad"/>.</param>
/// <param name="Loss">The first of these that was lost; null if none was.</param>
internal sealed record CampaignReport(long Writes, string? Loss, int RestoredBackups, ResourceTrend Trend)
{
    private const int PrintedPeriods = 6;

    /// <summary>The verdict if the campaign has failed; else null.</summary>
    public string? Failure
    {
        get
        {
            if (Loss is not null)
                return "A WRITE WAS LOST";
            if (Trend.Growing.Count > 0)
                return "RESOURCES DO NOT LEVEL OFF";
            return null;
        }
    }

    public void Print(Output output)
    {
        output.Line(
            $"raw keys   {Text(Writes)} writes of large values; {(Loss is null ? "none lost" : $"LOST: {Loss}")}"
        );
        output.Line($"backups    {Text(RestoredBackups)} restored, and checked as part of the history");
        output.Line("");
        output.Table(
            ["until minute", .. ResourceTrend.Resources.Select(r => $"{r.Name} (peak)")],
            Trend
                .Periods(PrintedPeriods)
                .Select(period =>
                    (string[])
                        [
                            period.Key.TotalMinutes.ToString("0.#", CultureInfo.InvariantCulture),
                            .. ResourceTrend.Resources.Select(r =>
                                $"{Text(period.Average(r.ValueOf))} ({Text(period.Max(r.ValueOf))})"
                            ),
                        ]
                )
        );
        output.Line("");
        var resources = Trend switch
        {
            { IsLongEnough: false } => "not judged: that takes a campaign of an hour",
            { Growing.Count: 0 } => "level off",
            _ => $"STILL GROW: {string.Join(", ", Trend.Growing)}",
        };
        output.Line($"resources  {resources}");
    }

    private static string Text(double number) => number.ToString("N0", CultureInfo.InvariantCulture);
}
