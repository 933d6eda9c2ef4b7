using System.Text.Json.Nodes;
using System.Text.RegularExpressions;

namespace TiKvActors.Repository.Tests.Metrics;

/// <summary>The queries in deploy/.</summary>
internal static partial class DeployFiles
{
    /// <param name="Owner">The title of the panel, or the name of the alert.</param>
    /// <param name="Text">The legend or the annotations, which can name labels of the result.</param>
    public sealed record Query(string Owner, string Expression, string Text);

    public static JsonNode Dashboard => JsonNode.Parse(Read("grafana/tikvactors.json"))!;

    public static IReadOnlyList<Query> PanelQueries =>
        [
            .. from panel in Dashboard["panels"]!.AsArray()
            from target in panel["targets"]?.AsArray() ?? []
            select new Query($"{panel["title"]}", $"{target["expr"]}", $"{target["legendFormat"]}"),
        ];

    public static IReadOnlyList<Query> Alerts =>
        [
            .. from rule in Read("prometheus/alerts.yml").Split("- alert: ").Skip(1)
            let parts = Rule().Match(rule).Groups
            select new Query(rule.Split('\n')[0], parts[1].Value, parts[2].Value),
        ];

    public static string Read(string file) => File.ReadAllText(Path.Combine(Checkout.Root, "deploy", file));

    [GeneratedRegex(@"expr: (?:>-)?(.*?)\n +(?:for|labels):.*annotations:(.*)", RegexOptions.Singleline)]
    private static partial Regex Rule();
}
