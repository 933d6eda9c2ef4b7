using System.Globalization;
using TiKvActors.Host.Terminal;
using TiKvActors.Stress.Resources;

namespace TiKvActors.Stress.Check;

/// <summary>What a campaign has found, apart from its history.</summary>
/// <param name="Writes">The acknowledged writes of <see cref="OverwriteLoad"/>.</param>
/// <param name="Loss">The first of these that was lost; null if none was.</param>
/// <param name="DamagedLoad">The first bulk load whose rows are wrong; null if all are right.</param>
internal sealed record CampaignReport(
    long Writes,
    string? Loss,
    int Loads,
    string? DamagedLoad,
    int RestoredBackups,
    ResourceTrend Trend
)
{
    /// <summary>The decision if the campaign has failed; else null.</summary>
    public string? Failure
    {
        get
        {
            if (Loss is not null)
                return "A WRITE WAS LOST";
            if (DamagedLoad is not null)
                return "A BULK LOAD HAS WRONG ROWS";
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
        var rows = DamagedLoad is null ? "all rows are right" : $"WRONG ROWS in {DamagedLoad}";
        output.Line($"bulk loads {Text(Loads)} ingested; {rows}");
        output.Line($"backups    {Text(RestoredBackups)} restored, and checked as part of the history");
        output.Line("");
        new ResourceReport(Trend).Print(output);
    }

    private static string Text(long number) => number.ToString("N0", CultureInfo.InvariantCulture);
}
