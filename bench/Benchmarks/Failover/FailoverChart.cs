using TiKvActors.Stress;

namespace TiKvActors.Benchmarks.Failover;

/// <summary>Draws the matrix as a heat table: a row for each fault, and a group of columns for each victim.</summary>
internal static class FailoverChart
{
    private const int Left = 170;
    private const int Top = 76;
    private const int BoxWidth = 33;
    private const int RowHeight = 24;
    private const int GroupWidth = 4 * BoxWidth + 14;

    private const string NoGap = "#a6dba0";
    private const string WithinGoal = "#e6f5c9";
    private const string BeyondGoal = "#fdd58b";
    private const string Failed = "#f4877a";
    private const string NotRequired = "#d9d9d9";

    /// <summary>In the order of <see cref="Victim"/>.</summary>
    private static readonly string[] _victims =
    [
        "follower",
        "data leader",
        "meta leader",
        "PD's node",
        "all (control)",
    ];

    /// <summary>In the order of <see cref="RequestKind"/>.</summary>
    private static readonly string[] _kinds = ["get", "put", "txn", "ts"];

    private static readonly (string Color, string Meaning)[] _legend =
    [
        (NoGap, "no gap"),
        (WithinGoal, "within the goal"),
        (BeyondGoal, "beyond the goal"),
        (Failed, "failed"),
        (NotRequired, "need not serve"),
    ];

    public static string Draw(IReadOnlyList<CellResult> results)
    {
        var rows = Fault
            .All.SelectMany(fault => results.Where(r => r.Cell.Fault == fault).OrderBy(r => r.Cell.OnlyReads))
            .GroupBy(r => r.Cell.Fault.Title + (r.Cell.OnlyReads ? ", only gets" : ""))
            .ToList();
        var bottom = Top + rows.Count * RowHeight;
        const string Title = "Seconds until 95% of the requests succeed within a second again, while the fault lasts";
        return SvgChart.Image(
            Left + _victims.Length * GroupWidth,
            bottom + 40,
            [
                $"<text x='{Left}' y='22' font-size='14'>{Title}</text>",
                .. _victims.SelectMany((victim, i) => SvgChart.At(Left + i * GroupWidth, Top, Heading(victim))),
                .. rows.SelectMany((row, i) => SvgChart.At(Left, Top + i * RowHeight, Row(row))),
                .. _legend.SelectMany((entry, i) => SvgChart.At(Left + i * GroupWidth, bottom + 14, Legend(entry))),
            ]
        );
    }

    private static IEnumerable<FormattableString> Heading(string victim)
    {
        yield return $"<text x='{2 * BoxWidth}' y='-25' text-anchor='middle' font-weight='bold'>{victim}</text>";
        foreach (var (column, kind) in _kinds.Index())
            yield return $"<text x='{(column + 0.5) * BoxWidth}' y='-8' text-anchor='middle'>{kind}</text>";
    }

    private static IEnumerable<FormattableString> Legend((string Color, string Meaning) entry) =>
        [$"<rect width='14' height='14' fill='{entry.Color}'/>", $"<text x='20' y='11'>{entry.Meaning}</text>"];

    private static IEnumerable<FormattableString> Row(IGrouping<string, CellResult> row)
    {
        const int Height = RowHeight - 2;
        yield return $"<text x='-10' y='15' text-anchor='end'>{row.Key}</text>";
        for (var group = 0; group < _victims.Length; group++)
            yield return $"<rect x='{group * GroupWidth}' width='{4 * BoxWidth}' height='{Height}' fill='#f8f8f8'/>";
        foreach (var result in row)
        {
            foreach (var (kind, seconds) in result.RecoverySeconds.DefaultIfEmpty())
            {
                var x = (int)result.Cell.Victim * GroupWidth + (int)kind * BoxWidth;
                var color = ColorOf(result, kind, seconds);
                var text = seconds is null ? "–" : FormattableString.Invariant($"{seconds:0.#}");
                yield return $"<rect x='{x}' width='{BoxWidth - 1}' height='{Height}' fill='{color}'/>";
                yield return $"<text x='{x + BoxWidth / 2}' y='15' text-anchor='middle'>{text}</text>";
            }
        }
    }

    private static string ColorOf(CellResult result, RequestKind kind, double? seconds) =>
        seconds switch
        {
            _ when result.Failures.Count > 0 => Failed,
            0 => NoGap,
            _ when !result.Cell.MustServe => NotRequired,
            _ when seconds <= GoalSeconds(result.Cell.Victim, kind) => WithinGoal,
            _ => BeyondGoal,
        };

    private static int GoalSeconds(Victim victim, RequestKind kind) =>
        victim switch
        {
            Victim.Follower or Victim.All => 0,
            Victim.Meta or Victim.Pd when kind is RequestKind.Transactions or RequestKind.Timestamps => 8,
            _ => 5,
        };
}
