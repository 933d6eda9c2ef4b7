using System.Text.Json.Nodes;
using TiKvActors.Client;

namespace TiKvActors.Repository.Tests.Metrics;

/// <summary>Lets a real Prometheus scrape a playground, with the files in deploy/.</summary>
[Trait("Tier", "Full")]
public sealed class PrometheusTests : IAsyncDisposable
{
    private const string Program = "prometheus";

    private readonly TemporaryDirectory _directory = new();
    private readonly HttpClient _http = new();
    private TestProcess? _prometheus;

    [Fact, NeedsProgram(Program)]
    public async Task Prometheus_evaluates_the_dashboard_and_notices_a_stopped_store()
    {
        await using var playground = await PlaygroundProcess.StartAsync("--ephemeral");
        await using var client = await TikvClient.ConnectAsync(playground.Endpoints);
        await StartPrometheusAsync(playground);
        await MixedLoad.RunAsync(client);

        var empty = new List<string>();
        await Eventually.TrueAsync(
            async () =>
            {
                await MixedLoad.WriteAndReadAsync(client);
                empty.Clear();
                foreach (var query in DeployFiles.PanelQueries)
                {
                    var result = await QueryAsync(
                        query.Expression.Replace("$node", ".*").Replace("$__rate_interval", "1m")
                    );
                    // So little data stays in the write buffers, and the share of hits among no reads is not a number.
                    if (!result.Any(series => $"{series!["value"]![1]}" != "NaN" || query.Owner == "Block cache hits"))
                        empty.Add(query.Owner);
                }

                return empty.Count == 0;
            },
            () => $"all panels have data, but these have none: {string.Join(", ", empty)}"
        );
        await Eventually.TrueAsync(
            async () => (await RulesAsync()).All(rule => $"{rule["health"]}" == "ok"),
            "all rules are evaluated"
        );
        Assert.Equal(
            DeployFiles.Alerts.Select(a => a.Owner).Order(),
            (await RulesAsync()).Select(rule => $"{rule["name"]}").Order()
        );
        await UntilAsync("""count(ALERTS{alertname!="TikvDiskFillsUp"}) or vector(0)""", "0");

        // The metrics of the stopped node end, and those of the other nodes in its process continue.
        await playground.TypeAsync("stop 2");
        await UntilAsync("count(tikv_store_open)", "2");
        await UntilAsync("""count(ALERTS{alertname="TikvStoreUnavailable"})""", "1");
        await playground.TypeAsync("start 2");
        await UntilAsync("sum(tikv_store_open)", "3");
        await UntilAsync(
            "count(pd_tso_role) + sum(tikv_raftstore_leader_missing) + sum(tikv_lock_wait_queue_entries_gauge_vec)",
            "1"
        );
    }

    public async ValueTask DisposeAsync()
    {
        if (_prometheus is not null)
            await _prometheus.DisposeAsync();
        _http.Dispose();
        _directory.Dispose();
    }

    private async Task StartPrometheusAsync(PlaygroundProcess playground)
    {
        var target = new Uri(playground.Management);
        var config = DeployFiles
            .Read("prometheus/prometheus.yml")
            .Replace("127.0.0.1:8558", target.Authority)
            .Replace("15s", "1s");
        await File.WriteAllTextAsync(_directory.File("prometheus.yml"), config);
        await File.WriteAllTextAsync(_directory.File("alerts.yml"), DeployFiles.Read("prometheus/alerts.yml"));
        var address = $"127.0.0.1:{target.Port - playground.PortOffset + Ports.FreeOffset()}";
        _http.BaseAddress = new Uri($"http://{address}");
        string[] arguments =
        [
            $"--config.file={_directory.File("prometheus.yml")}",
            $"--storage.tsdb.path={_directory.File("data")}",
            $"--web.listen-address={address}",
        ];
        _prometheus = new TestProcess([Program, .. arguments]);
        await _prometheus.PrintsAsync("Server is ready");
    }

    private async Task UntilAsync(string query, string value)
    {
        JsonArray found = [];
        await Eventually.TrueAsync(
            async () =>
            {
                found = await QueryAsync(query);
                return found is [{ } single] && $"{single["value"]![1]}" == value;
            },
            () => $"{query} is {value}, but it is {found.ToJsonString()}"
        );
    }

    private async Task<JsonArray> QueryAsync(string query) =>
        (await GetAsync($"/api/v1/query?query={Uri.EscapeDataString(query)}"))["result"]!.AsArray();

    private async Task<IEnumerable<JsonNode>> RulesAsync() =>
        (await GetAsync("/api/v1/rules"))["groups"]!
            .AsArray()
            .SelectMany(group => group!["rules"]!.AsArray())
            .OfType<JsonNode>();

    private async Task<JsonNode> GetAsync(string path)
    {
        using var response = await _http.GetAsync(path);
        var text = await response.Content.ReadAsStringAsync();
        Assert.True(response.IsSuccessStatusCode, $"{Uri.UnescapeDataString(path)}: {text}");
        return JsonNode.Parse(text)!["data"]!;
    }
}
