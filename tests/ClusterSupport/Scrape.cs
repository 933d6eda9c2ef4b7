using System.Globalization;
using System.Text.RegularExpressions;

namespace TiKvActors.ClusterSupport;

/// <summary>What a process's <c>/metrics</c> had at one moment.</summary>
internal sealed partial class Scrape(string page)
{
    public sealed record Series(string Name, Dictionary<string, string> Labels, double Value);

    /// <summary>The type of each metric. A histogram is one metric, whose series have names with a suffix.</summary>
    public Dictionary<string, string> Types { get; } =
        TypeLine().Matches(page).ToDictionary(m => m.Groups[1].Value, m => m.Groups[2].Value);

    public Dictionary<string, string> Descriptions { get; } =
        HelpLine().Matches(page).ToDictionary(m => m.Groups[1].Value, m => m.Groups[2].Value);

    public ILookup<string, Series> ByName { get; } =
        SeriesLine()
            .Matches(page)
            .Select(m => new Series(
                m.Groups[1].Value,
                Label().Matches(m.Groups[2].Value).ToDictionary(l => l.Groups[1].Value, l => l.Groups[2].Value),
                double.Parse(m.Groups[3].Value, CultureInfo.InvariantCulture)
            ))
            .ToLookup(series => series.Name);

    public static async Task<Scrape> OfAsync(string management)
    {
        using var http = new HttpClient();
        return new Scrape(await http.GetStringAsync($"{management}/metrics"));
    }

    /// <summary>Sums the series of a metric that have all these values among their labels.</summary>
    public double Sum(string name, params string[] labelValues) =>
        ByName[name].Where(series => labelValues.All(series.Labels.ContainsValue)).Sum(series => series.Value);

    public HashSet<string> LabelsOf(string name) => [.. ByName[name].SelectMany(series => series.Labels.Keys)];

    [GeneratedRegex(@"^# TYPE (\w+) (\w+)$", RegexOptions.Multiline)]
    private static partial Regex TypeLine();

    [GeneratedRegex(@"^# HELP (\w+) (.+)$", RegexOptions.Multiline)]
    private static partial Regex HelpLine();

    [GeneratedRegex(@"^(\w+)(?:\{(.*)\})? (\S+)", RegexOptions.Multiline)]
    private static partial Regex SeriesLine();

    [GeneratedRegex(@"(\w+)=""([^""]*)""")]
    private static partial Regex Label();
}
