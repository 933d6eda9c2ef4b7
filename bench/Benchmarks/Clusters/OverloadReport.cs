using TiKvActors.Host.Bench;
using TiKvActors.Host.Terminal;
using TiKvActors.Stress;
using static System.FormattableString;

namespace TiKvActors.Benchmarks.Clusters;

/// <summary>Shows the steps of <c>tkv measure overload</c> as a table and as a chart.</summary>
internal sealed class OverloadReport(IReadOnlyList<OverloadStep> steps)
{
    private const int PanelWidth = 400;
    private const int PanelHeight = 240;
    private const int PlotWidth = 290;
    private const int PlotHeight = 150;

    public void PrintTable(Output output) =>
        output.Table(
            [
                "load",
                "offered /s",
                "completed /s",
                "of best",
                "failed",
                "undetermined",
                "elections",
                "peak MiB",
                "get p50 ms",
                "get p99 ms",
            ],
            steps.Select(step =>
                new[]
                {
                    step.Kind.Title,
                    Offered(step),
                    Invariant($"{step.Load.PerSecond:N1}"),
                    Invariant($"{step.Load.PerSecond / BestRateOf(step.Kind):0%}"),
                    Invariant($"{step.Load.Errors.Sum(e => e.Value) + step.Reads.Errors - step.Load.Undetermined}"),
                    Invariant($"{step.Load.Undetermined}"),
                    Invariant($"{step.Elections}"),
                    Invariant($"{step.PeakMemoryBytes >> 20}"),
                    Invariant($"{step.Reads.GetMedian.TotalMilliseconds:0.0}"),
                    Invariant($"{step.Reads.GetP99.TotalMilliseconds:0.0}"),
                }
            )
        );

    public static string Offered(OverloadStep step) =>
        step.Load.Options.Rate is { } rate
            ? Invariant($"{rate:N0}")
            : Invariant($"{step.Load.Options.Clients} callers");

    /// <summary>Returns an SVG image with a panel of completed against offered load for each kind.</summary>
    public string Chart()
    {
        var kinds = steps.Where(step => step.Load.Options.Rate is not null).GroupBy(step => step.Kind).ToList();
        var panels = kinds.SelectMany(
            (kind, i) =>
                SvgChart.At(
                    x: (i % 2 * PanelWidth) + 70,
                    y: (i / 2 * PanelHeight) + PlotHeight + 45,
                    Panel(kind.Key, [.. kind.Select(step => step.Load)])
                )
        );
        return SvgChart.Image(2 * PanelWidth, (kinds.Count + 1) / 2 * PanelHeight, panels);
    }

    /// <summary>Returns the elements of a panel, relative to the point where its axes meet.</summary>
    private IEnumerable<FormattableString> Panel(OverloadKind kind, List<WorkloadResult> loads)
    {
        var best = BestRateOf(kind);
        var highest = loads.Max(load => load.Options.Rate!.Value);
        yield return $"<text y='{-PlotHeight - 20}' font-weight='bold'>{kind.Title}: completed a second</text>";
        yield return $"<text x='{PlotWidth}' y='34' text-anchor='end'>offered a second</text>";
        yield return $"<text x='-8' y='{4 - PlotHeight}' text-anchor='end'>{best:N0}</text>";
        yield return $"<text x='-8' y='4' text-anchor='end'>0</text>";
        yield return $"<path d='M0 {-PlotHeight}V0H{PlotWidth}' fill='none' stroke='black'/>";
        var line = "M0 0";
        foreach (var (i, load) in loads.Index())
        {
            var offered = load.Options.Rate!.Value;
            var x = (double)PlotWidth * offered / highest;
            var y = -PlotHeight * load.PerSecond / best;
            line += Invariant($"L{x:0} {y:0}");
            yield return $"<circle cx='{x:0}' cy='{y:0}' r='3' fill='#0072b2'/>";
            // The first two labels would overlap.
            if (i > 0)
                yield return $"<text x='{x:0}' y='16' text-anchor='middle'>{offered:N0}</text>";
        }
        yield return $"<path d='{line}' fill='none' stroke='#0072b2' stroke-width='2'/>";
    }

    private double BestRateOf(OverloadKind kind) =>
        steps.Where(step => step.Kind == kind).Max(step => step.Load.PerSecond);
}
