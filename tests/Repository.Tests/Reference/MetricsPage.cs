namespace TiKvActors.Repository.Tests.Reference;

/// <summary>Lists the metrics of running nodes. Only measurements tell which labels a metric has.</summary>
internal static class MetricsPage
{
    public static ReferencePage Create(Scrape scrape)
    {
        var page = new ReferencePage("metrics.md", "Metrics");
        page.Add(
            """
            These are a node's metrics, as Prometheus sees them. Each also has the label `node`.
            [Monitoring](../operating/monitoring.md#metrics) says how to collect and read them.
            The .NET client has [its own](../coding/dotnet.md#logs-traces-and-metrics).
            """
        );
        page.AddTable(
            ["metric", "type", "labels", "meaning"],
            from name in scrape.Types.Keys.Order(StringComparer.Ordinal)
            where !name.StartsWith("dotnet_", StringComparison.Ordinal)
            let type = scrape.Types[name]
            let labels = scrape.LabelsOf(type == "histogram" ? $"{name}_count" : name).Except(["node"]).Order()
            select new[]
            {
                $"`{name}`",
                type,
                string.Join(", ", labels),
                ReferencePage.Prose(scrape.Descriptions[name]),
            }
        );
        return page;
    }
}
