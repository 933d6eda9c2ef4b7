using System.Text.RegularExpressions;
using TiKvActors.Client;
using TiKvActors.Repository.Tests.Reference;

namespace TiKvActors.Repository.Tests.Metrics;

/// <summary>
/// Checks the metrics that the dashboard, the alerts and the docs name against those of running nodes.
/// </summary>
[Collection<SharedPlayground>]
public partial class MetricNameTests(SharedPlayground cluster)
{
    /// <summary>Begins the gauges of queues, which no node has.</summary>
    private static readonly string[] _ofApplications = ["tikv_queue_", "tikv_projection_"];

    /// <summary>The labels that Prometheus adds.</summary>
    private static readonly string[] _targetLabels = ["instance", "job"];

    [Fact]
    public async Task Reference_guides_and_deploy_name_the_metrics_that_nodes_have()
    {
        await using var client = await TikvClient.ConnectAsync(cluster.Endpoint);
        await MixedLoad.RunAsync(client);
        var scrape = await Eventually.NotNullAsync(
            async () =>
            {
                var now = await Scrape.OfAsync(cluster.Management);
                return
                    now.Sum("pd_schedule_operators_count", "admin") > 0
                    && now.ByName.Contains("pd_regions_status")
                    && now.ByName.Contains("pd_backup_age_seconds")
                    && now.ByName.Contains("pd_log_backup_lag_seconds")
                    ? now
                    : null;
            },
            "PD counts the operator, and has checked the regions and the backup schedule"
        );
        await client.Admin.LogBackups.RemoveAsync("metrics");

        MetricsPage.Create(scrape).Check();
        var variable = DeployFiles.Dashboard["templating"]!["list"]!.AsArray().Single(v => $"{v!["name"]}" == "node")!;
        var queries = DeployFiles
            .PanelQueries.Concat(DeployFiles.Alerts.Where(alert => !_ofApplications.Any(alert.Expression.Contains)))
            .Append(new("node", $"{variable["query"]}", ""));
        Assert.Empty(
            queries.SelectMany(query => Mistakes(query, scrape).Select(mistake => $"{query.Owner}: {mistake}"))
        );
        Assert.Empty(
            from page in Checkout.Files("docs", "*.md").Append("README.md").Append("deploy/README.md")
            from Match cited in CitedMetric().Matches(File.ReadAllText(Path.Combine(Checkout.Root, page)))
            where !scrape.Types.ContainsKey(cited.Groups[1].Value)
            select $"{page}: {cited.Groups[1].Value}"
        );
        var ofNodes = scrape.ByName.Where(metric => !metric.Key.StartsWith("dotnet_", StringComparison.Ordinal));
        Assert.All(ofNodes, metric => Assert.Contains("node", scrape.LabelsOf(metric.Key)));
        CheckValues(scrape);
    }

    [Fact]
    public void Alert_has_a_summary_and_says_what_to_do()
    {
        Assert.NotEmpty(DeployFiles.Alerts);
        Assert.All(DeployFiles.Alerts, alert => Assert.Matches(@"summary: "".+\.""\s+action: "".+\.""", alert.Text));
    }

    private static void CheckValues(Scrape scrape)
    {
        string[][] positive =
        [
            ["tikv_lock_manager_task_counter"],
            ["tikv_lock_manager_error_counter"],
            ["tikv_raftstore_elections_won_total"],
            ["tikv_raftstore_region_count", "leader"],
            ["tikv_store_size_bytes", "capacity"],
            ["tikv_store_size_bytes", "used"],
            ["tikv_engine_flow_bytes", "kv", "wal_file_bytes"],
            ["tikv_engine_wal_file_synced", "raft"],
            ["pd_tso_timestamps_total"],
        ];
        Assert.Empty(
            positive.Where(series => scrape.Sum(series[0], series[1..]) <= 0).Select(series => string.Join(' ', series))
        );
        Assert.Equal(3, scrape.Sum("tikv_store_open"));
        Assert.Equal(3, scrape.Sum("pd_cluster_status", "store_up_count"));
        Assert.Equal(1, scrape.Sum("pd_tso_role"));
        Assert.Equal(1, scrape.Sum("akka_cluster_leader"));
    }

    private static IEnumerable<string> Mistakes(DeployFiles.Query query, Scrape scrape)
    {
        var labels = _targetLabels.ToHashSet();
        var selectors = Selector().Matches(query.Expression);
        if (selectors.Count == 0)
            yield return "it names no metric";
        foreach (var selector in selectors.Where(s => s.Groups[1].Value != "up"))
        {
            var name = selector.Groups[1].Value;
            labels.UnionWith(scrape.LabelsOf(name));
            if (!scrape.ByName.Contains(name))
                yield return $"there is no metric {name}";
            foreach (Match matcher in Matcher().Matches(selector.Groups[2].Value))
            {
                var seen = scrape
                    .ByName[name]
                    .Select(series => series.Labels.GetValueOrDefault(matcher.Groups[1].Value))
                    .OfType<string>();
                if (
                    !matcher
                        .Groups[2]
                        .Value.Split('|')
                        .All(value => seen.Any(found => value == found || value == "$node"))
                )
                    yield return $"no series of {name} has {matcher.Value}";
            }
        }

        var used = Grouping()
            .Matches(query.Expression)
            .Concat(Placeholder().Matches(query.Text))
            .SelectMany(m => m.Groups[1].Value.Split(", "));
        foreach (var label in used.Except(labels))
            yield return $"its metrics have no label {label}";
    }

    [GeneratedRegex(@"(?<![""|\w])(up|(?:tikv|pd|akka|dotnet)_\w+)\b(?:\{([^}]*)\})?")]
    private static partial Regex Selector();

    [GeneratedRegex(@"(\w+)(?:=~|!=|!~|=)""([^""]*)""")]
    private static partial Regex Matcher();

    [GeneratedRegex(@"\b(?:by|on|without|ignoring) \(([^)]+)\)")]
    private static partial Regex Grouping();

    [GeneratedRegex(@"\{\{(?: \$labels\.)?(\w+)")]
    private static partial Regex Placeholder();

    [GeneratedRegex(@"`((?:tikv|pd|akka|dotnet)_\w*[a-z])[`{]")]
    private static partial Regex CitedMetric();
}
