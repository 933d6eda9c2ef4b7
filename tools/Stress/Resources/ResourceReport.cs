using TiKvActors.Host.Terminal;
using static System.FormattableString;

namespace TiKvActors.Stress.Resources;

/// <summary>Shows the use of resources over time, as a table and as a chart.</summary>
internal sealed class ResourceReport(ResourceTrend trend)
{
    private const int PrintedPeriods = 6;
    private const int PlottedPeriods = 120;
    private const int PanelsInRow = 3;
    private const int PanelWidth = 310;
    private const int PanelHeight = 170;
    private const int PlotWidth = 240;
    private const int PlotHeight = 110;

    /// <summary>Prints the mean and the peak of each resource in a few periods, and the decision.</summary>
    public void Print(Output output)
    {
        var periods = trend.Periods(PrintedPeriods);
        output.Table(
            ["mean (peak) until minute", .. periods.Select(period => Invariant($"{period.Key.TotalMinutes:0.#}"))],
            trend.Resources.Select(r => periods.Select(period => Cell(period, r)).Prepend(r.Name).ToArray())
        );
        output.Line("");
        var verdict = trend switch
        {
            { IsLongEnough: false } => "not judged: that takes an hour",
            { Growing.Count: 0 } => "level off",
            _ => $"STILL GROW: {string.Join(", ", trend.Growing)}",
        };
        output.Line($"resources  {verdict}");
    }

    /// <summary>Returns an SVG image with a panel for each resource.</summary>
    public string Chart()
    {
        var rows = (trend.Resources.Count + PanelsInRow - 1) / PanelsInRow;
        var panels = trend.Resources.SelectMany(
            (resource, i) =>
                SvgChart.At(
                    x: (i % PanelsInRow * PanelWidth) + 55,
                    y: (i / PanelsInRow * PanelHeight) + PlotHeight + 35,
                    Panel(resource)
                )
        );
        return SvgChart.Image(PanelsInRow * PanelWidth, rows * PanelHeight, panels);
    }

    private static string Cell(IEnumerable<ResourceSample> period, Resource resource)
    {
        List<double> values = [.. period.Select(sample => sample.Values[resource])];
        return Invariant($"{values.Average():N0} ({values.Max():N0})");
    }

    /// <summary>Returns the elements of a panel, relative to the point where its axes meet.</summary>
    private IEnumerable<FormattableString> Panel(Resource resource)
    {
        var means = trend
            .Periods(PlottedPeriods)
            .ConvertAll(period => (End: period.Key, Value: ResourceTrend.Mean(period, resource)));
        var end = means[^1].End;
        var top = Math.Max(1, means.Max(mean => mean.Value));
        var points = means.Select(m => Invariant($"{PlotWidth * m.End / end:0},{-PlotHeight * m.Value / top:0.#}"));
        yield return $"<text y='{-PlotHeight - 14}' font-weight='bold'>{resource.Name}</text>";
        yield return $"<text x='-8' y='{4 - PlotHeight}' text-anchor='end'>{top:N0}</text>";
        yield return $"<text x='-8' y='4' text-anchor='end'>0</text>";
        yield return $"<text x='{PlotWidth}' y='16' text-anchor='end'>{end.TotalMinutes:0} minutes</text>";
        yield return $"<path d='M0 {-PlotHeight}V0H{PlotWidth}' fill='none' stroke='black'/>";
        yield return $"<polyline points='{string.Join(' ', points)}' fill='none' stroke='#0072b2' stroke-width='2'/>";
    }
}
