using TiKvActors.Host.Terminal;
using TiKvActors.Stress;

namespace TiKvActors.Benchmarks.Comparison;

/// <summary>Shows the rows of a comparison as a table, as JSON and as a chart.</summary>
internal sealed class ComparisonReport(string etcdVersion, IReadOnlyList<Row> rows)
{
    private const int ChartWidth = 800;
    private const int BarsLeft = 350;
    private const int BarsTop = 44;
    private const int LongestBar = 380;
    private const int RowHeight = 28;

    public void PrintTable(Output output)
    {
        output.Table(
            ["work", "ours /s", "etcd /s", "ratio", "range", "p99 ms", "etcd's", "CPU us", "etcd's"],
            rows.Select(r =>
                new[]
                {
                    r.Work.Title + (r.Work.IsAgainstEtcd ? "" : " *"),
                    Text($"{r.Ours.PerSecond:N0}"),
                    Text($"{r.Other.PerSecond:N0}"),
                    Text($"{r.Ratio:0.00}"),
                    Text($"{r.Ratios.Min():0.00}-{r.Ratios.Max():0.00}"),
                    Text($"{r.Ours.P99.TotalMilliseconds:0.0}"),
                    Text($"{r.Other.P99.TotalMilliseconds:0.0}"),
                    Text($"{r.Ours.Cpu.TotalMicroseconds:N0}"),
                    Text($"{r.Other.Cpu.TotalMicroseconds:N0}"),
                }
            )
        );
        output.Line(
            Text(
                $"Medians, with etcd {etcdVersion} on {Environment.ProcessorCount} cores. CPU: in the servers, per operation."
            )
        );
        if (rows.Any(r => !r.Work.IsAgainstEtcd))
            output.Line(Text($"* Compared with {Work.FewKeys:N0} of the same keys, instead of etcd."));
    }

    public void PrintJson(Output output) =>
        output.JsonLine(json =>
        {
            json.WriteStartObject();
            json.WriteString("etcdVersion", etcdVersion);
            json.WriteNumber("cores", Environment.ProcessorCount);
            json.WriteStartArray("rows");
            foreach (var row in rows)
            {
                json.WriteStartObject();
                json.WriteString("id", row.Work.Id);
                json.WriteString("work", row.Work.Title);
                row.Ours.Write(json, "ours");
                row.Other.Write(json, row.Work.IsAgainstEtcd ? "etcd" : "fewKeys");
                json.WriteNumber("ratio", Math.Round(row.Ratio, 3));
                json.WriteStartArray("ratios");
                foreach (var ratio in row.Ratios)
                    json.WriteNumberValue(Math.Round(ratio, 3));
                json.WriteEndArray();
                json.WriteEndObject();
            }

            json.WriteEndArray();
            json.WriteEndObject();
        });

    /// <summary>Returns an SVG image with a bar for each ratio to etcd.</summary>
    public string Chart()
    {
        var bars = rows.Where(r => r.Work.IsAgainstEtcd).OrderByDescending(r => r.Ratio).ToList();
        var height = BarsTop + (RowHeight * (bars.Count + 1));
        return SvgChart.Image(ChartWidth, height, SvgChart.At(BarsLeft, BarsTop, Bars(bars)));
    }

    /// <summary>Returns the elements of the chart, relative to the upper left corner of the first bar.</summary>
    private IEnumerable<FormattableString> Bars(List<Row> bars)
    {
        var unit = LongestBar / bars.Select(r => r.Ratio).Append(1).Max();
        yield return $"<text y='-18' font-weight='bold'>Throughput as a multiple of etcd {etcdVersion}</text>";
        foreach (var (i, row) in bars.Index())
        {
            var y = RowHeight * i;
            var colour = row.Ratio < 1 ? "#e69f00" : "#56b4e9";
            yield return $"<text x='-10' y='{y + 15}' text-anchor='end'>{row.Work.Title}</text>";
            yield return $"<rect y='{y}' width='{row.Ratio * unit:0}' height='20' fill='{colour}'/>";
            yield return $"<text x='{(Math.Max(1, row.Ratio) * unit) + 8:0}' y='{y + 15}'>{row.Ratio:0.00}</text>";
        }
        var bottom = RowHeight * bars.Count;
        yield return $"<path d='M{unit:0} -6V{bottom}' stroke='black' stroke-dasharray='3'/>";
        yield return $"<text x='{unit:0}' y='{bottom + 16}' text-anchor='middle'>etcd</text>";
    }

    private static string Text(FormattableString text) => FormattableString.Invariant(text);
}
