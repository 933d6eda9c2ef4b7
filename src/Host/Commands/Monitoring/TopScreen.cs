using System.Globalization;
using Spectre.Console;
using Spectre.Console.Rendering;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Commands.Regions;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Common;
using RegionInfo = TiKvActors.Client.Admin.RegionInfo;
using Severity = TiKvActors.Protocol.Finding.Types.Severity;

namespace TiKvActors.Host.Commands.Monitoring;

/// <summary>
/// Lays out a snapshot of <c>tkv ctl top</c>. It fits into 80 columns, and shows a little more in a wider terminal.
/// </summary>
internal static class TopScreen
{
    private const int MaxFindings = 3;

    /// <summary>The width from which the column of free disk space fits, too.</summary>
    private const int Wide = 90;

    private const int Usual = 80;

    private static readonly Style _dim = new(decoration: Decoration.Dim);

    /// <param name="footer">The last line; empty for none.</param>
    public static IRenderable Draw(TopSnapshot snapshot, int width, RegionPrinter.KeyFormat format, string footer = "")
    {
        var time = snapshot.Time.ToString("HH:mm:ss", CultureInfo.InvariantCulture);
        var blank = new Text(" ");
        List<IRenderable> rows = snapshot.Report is not { } report
            ?
            [
                Headline(time, "no node responds", FindingPrinter.StyleOf(Severity.Critical), ""),
                new Text(snapshot.Error),
            ]
            :
            [
                Headline(time, FindingPrinter.Health(report), FindingPrinter.StyleOf(report), Totals(snapshot, report)),
                .. Findings(report),
                blank,
                .. Nodes(snapshot, report, width),
                blank,
                HotRegions(snapshot, width, format),
            ];
        if (footer.Length > 0)
            rows.AddRange(blank, new Text(footer, _dim));
        return new Rows(rows);
    }

    private static Paragraph Headline(string time, string health, Style style, string totals) =>
        new Paragraph($"{time}  ").Append(health, style).Append(totals);

    private static string Totals(TopSnapshot snapshot, ClusterReport report)
    {
        var loads = report.Nodes.Select(n => NodeLoad.Of(n, snapshot.Interval)).OfType<NodeLoad>().ToList();
        var regions = report.Regions is { } check ? $", {Count(check.Regions)} regions" : "";
        return $"  {report.Nodes.Count(n => n.Error.Length == 0)} of {report.Nodes.Count} nodes{regions}, "
            + $"{Count(loads.Sum(l => l.Reads))} reads/s, {Count(loads.Sum(l => l.Writes))} writes/s";
    }

    private static IEnumerable<IRenderable> Findings(ClusterReport report)
    {
        foreach (var finding in report.Findings.Take(MaxFindings))
        {
            yield return new Paragraph(
                $"{EnumNames.Of(finding.Severity)}: ",
                FindingPrinter.StyleOf(finding.Severity)
            ).Append(finding.Problem);
        }

        if (report.Findings.Count > MaxFindings || FindingPrinter.Worst(report) > Severity.Note)
        {
            var more = report.Findings.Count > MaxFindings ? $"shows all {report.Findings.Count} findings, and " : "";
            yield return new Text($"'tkv ctl diagnose' {more}says what to do.", _dim);
        }
    }

    private static IEnumerable<IRenderable> Nodes(TopSnapshot snapshot, ClusterReport report, int width)
    {
        string[] header =
        [
            "node",
            "store",
            "read/s",
            "write/s",
            "err/s",
            "p99",
            "leads",
            "regions",
            "used",
            "cpu",
            "mem",
            "free",
        ];
        // A narrow terminal loses columns on the right, so that the nodes' addresses stay whole.
        var shown = width switch
        {
            >= Wide => header.Length,
            >= Usual => header.Length - 1,
            _ => Math.Max(3, (width - 10) / 7),
        };
        yield return Table(
            header[..shown],
            width,
            texts: 1,
            report.Nodes.Select(n =>
                (Cells(snapshot, n)[..shown], n.Error.Length > 0 ? new Style(Color.Red) : Style.Plain)
            )
        );
        var processes = report
            .Nodes.Where(n => n.Resources is not null)
            .GroupBy(n => (n.Address[..n.Address.LastIndexOf(':')], n.Resources.ProcessId));
        if (processes.Any(nodes => nodes.Count() > 1))
            yield return new Text("Nodes in the same process show its whole cpu and mem.", _dim);
    }

    private static string[] Cells(TopSnapshot snapshot, NodeReport node)
    {
        var load = NodeLoad.Of(node, snapshot.Interval);
        var resources = node.Resources;
        return
        [
            node.Address,
            node.StoreId == 0 ? "-" : $"{node.StoreId}",
            node.Error.Length > 0 ? "down" : Count(load?.Reads),
            Count(load?.Writes),
            Count(load?.Errors),
            Latency(load?.P99Micros ?? 0),
            Count(load?.Leaders),
            Count(snapshot.RegionsOf(node)),
            Bytes(resources?.UsedBytes),
            load is null ? "-" : $"{Math.Round(load.Cores * 100)}%",
            Bytes(resources?.MemoryBytes),
            Bytes(resources?.AvailableBytes),
        ];
    }

    private static IRenderable HotRegions(TopSnapshot snapshot, int width, RegionPrinter.KeyFormat format)
    {
        if (snapshot.HotRegions.Count == 0)
            return new Text(
                snapshot.Error.Length > 0 ? "Hot regions are unknown without PD." : "No region has reported requests.",
                _dim
            );
        return Table(
            ["hot keys from", "to", "region", "leader", "read/s", "write/s", "size"],
            width,
            texts: 2,
            snapshot.HotRegions.Select(r => (Cells(r, format), Style.Plain))
        );
    }

    private static string[] Cells(RegionInfo region, RegionPrinter.KeyFormat format) =>
        [
            RegionPrinter.Boundary(
                region.StartKey,
                region.Keyspace is { Keys: KeyKind.Transactional } ? "first txn key" : "first",
                format
            ),
            RegionPrinter.Boundary(region.EndKey, "last", format),
            $"{region.Region.Id}",
            region.Leader is { } leader ? $"store {leader.StoreId}" : "-",
            Count(RegionPrinter.PerSecond(region, s => s.ReadRequests)),
            Count(RegionPrinter.PerSecond(region, s => s.WriteRequests)),
            Bytes(region.Status?.Statistics?.ApproximateSize),
        ];

    /// <param name="texts">
    /// The number of columns on the left that have text. They are cut short if the numbers need the room.
    /// </param>
    private static Grid Table(string[] header, int width, int texts, IEnumerable<(string[] Cells, Style Style)> body)
    {
        // A width that doesn't depend on the values keeps the columns from moving at each refresh.
        const int minNumberWidth = 5;
        List<(string[] Cells, Style Style)> rows = [(header, new Style(decoration: Decoration.Bold)), .. body];
        var widths = header
            .Select((_, i) => Math.Max(minNumberWidth, rows.Max(r => r.Cells[i].GetCellWidth())))
            .ToArray();
        var room = Math.Max(minNumberWidth, (width - widths[texts..].Sum() - (header.Length - 1)) / texts);
        var grid = new Grid();
        for (var i = 0; i < header.Length; i++)
        {
            grid.AddColumn(
                new GridColumn
                {
                    Width = i < texts ? Math.Min(widths[i], room) : widths[i],
                    NoWrap = true,
                    Alignment = i < texts ? Justify.Left : Justify.Right,
                    Padding = new Padding(0, 0, 1, 0),
                }
            );
        }

        foreach (var (cells, style) in rows)
            grid.AddRow([.. cells.Select((cell, i) => new Text(i < texts ? Shorten(cell, room) : cell, style))]);
        return grid;
    }

    private static string Shorten(string text, int width) =>
        text.GetCellWidth() <= width
            ? text
            : string.Concat(text.EnumerateRunes().TakeWhile(rune => (width -= rune.ToString().GetCellWidth()) > 0))
                + "…";

    private static string Count(double? count) =>
        count switch
        {
            null => "-",
            > 0 and < 0.95 => Format($"{count:0.0}"),
            < 99_999.5 => Format($"{count:0}"),
            < 9_999_500 => Format($"{count / 1e3:0}k"),
            _ => Format($"{count / 1e6:0}M"),
        };

    private static string Latency(uint micros) =>
        micros switch
        {
            0 => "-",
            < 9_950 => Format($"{Math.Max(0.1, micros / 1e3):0.0}ms"),
            < 999_500 => Format($"{micros / 1e3:0}ms"),
            _ => Format($"{micros / 1e6:0.0}s"),
        };

    /// <summary>Writes a size as <c>df -h</c> does.</summary>
    private static string Bytes(ulong? bytes)
    {
        if (bytes is not { } size)
            return "-";
        var (scaled, unit) = Sizes.Scale(size);
        return Format($"{Math.Round(scaled, scaled < 10 ? 1 : 0)}{unit[0]}");
    }

    private static string Format(FormattableString text) => FormattableString.Invariant(text);
}
