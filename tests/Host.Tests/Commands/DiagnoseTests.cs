using System.Globalization;
using System.Text.Json;
using System.Text.RegularExpressions;
using TiKvActors.Client;
using TiKvActors.Client.Admin;
using TiKvActors.Host.Playground;
using TiKvActors.Host.Tests.Bundles;
using TiKvActors.Protocol;
using Severity = TiKvActors.Protocol.Finding.Types.Severity;

namespace TiKvActors.Host.Tests.Commands;

/// <summary>
/// Tests the report of a cluster, <c>tkv ctl diagnose</c>, <c>tkv ctl top</c> and the demo, as a user runs them.
/// </summary>
[Trait("Tier", "Full")]
public class DiagnoseTests
{
    [Fact]
    public async Task Demo_splits_spreads_and_fails_over_without_a_false_warning()
    {
        await using var playground = await PlaygroundProcess.StartAsync("--demo");
        await using var tikv = await TikvClient.ConnectAsync(playground.Endpoints);
        await playground.PrintsAsync($"\n\n  Console  {playground.Management} ");
        await playground.PrintsAsync("(removed at the end)");
        await ReportAsync(tikv, report =>
        {
            Assert.DoesNotContain(report.Findings, f => f.Severity > Severity.Note);
            return report.Regions.Regions >= 16 && report.Stores.Count(s => s.Leaders > 0) == 4;
        });
        await ReportAsync(
            tikv,
            r => r.Nodes.Any(n => n.LockWaits.Count > 0),
            new NodeReportRequest { WithLockWaits = true }
        );

        await playground.TypeAsync("stop 2");
        await playground.PrintsAsync("node 2 is stopped");
        var stopped = $"127.0.0.1:{2552 + playground.PortOffset}";
        var restored = await ReportAsync(tikv, r => r.Stores.Any(s => s.Store.Address == stopped && s.Regions == 0));
        Assert.Contains(
            stopped,
            Assert.Single(restored.Findings, f => f.Severity > Severity.Note).Problem,
            StringComparison.Ordinal
        );
        // A repair makes a leader report early, with the load of only a moment.
        await Eventually.TrueAsync(
            async () =>
                (await tikv.Admin.Regions.ListAsync(new RegionFilter())).Regions.Any(r =>
                    r.Status is { Operator: null, Statistics: { Millis: >= 1000, ReadRequests: > 0 } }
                ),
            "PD knows the load of a whole interval"
        );
        using var top = JsonDocument.Parse((await RunAsync(playground, "top", "--json", "--count", "1")).Output);
        var rates = top
            .RootElement.GetProperty("nodes")
            .EnumerateArray()
            .Select(n => n.TryGetProperty("writesPerSecond", out var rate) ? rate.GetDouble() : 0);
        Assert.True(rates.Sum() > 0, $"the load has ended: {top.RootElement}");
        Assert.True(
            top.RootElement.GetProperty("hotRegions").GetArrayLength() > 0,
            $"no region is hot: {top.RootElement}"
        );

        using var snapshot = await tikv.Transactions.SnapshotAsync();
        var balances = await snapshot
            .ScanPrefixAsync("account:")
            .Select(a => int.Parse(a.ValueString, CultureInfo.InvariantCulture))
            .ToListAsync();
        Assert.Contains(balances, balance => balance != DemoWorkload.FirstBalance);
        Assert.Equal(balances.Count * DemoWorkload.FirstBalance, balances.Sum());
        Assert.DoesNotContain("demo: requests fail", playground.Output, StringComparison.Ordinal);
        Assert.Equal(0, await playground.TerminateAsync());
    }

    [Fact]
    public async Task Killed_nodes_stay_in_the_report_even_without_PD_and_top_continues()
    {
        await using var playground = await PlaygroundProcess.StartAsync("--ephemeral --processes --stores 4");
        await using var tikv = new TikvClient(playground.Endpoints);
        await playground.PrintsAsync("node 4 is process");
        await ReportAsync(tikv, r => r is { Stores.Count: 4, Findings.Count: 0 });
        await using var top = new TkvProcess($"ctl top --json --interval 1 --endpoint {playground.Endpoints}");
        await top.PrintsAsync("\"health\":\"healthy\"");

        Kill(playground, 4);
        var report = await ReportAsync(tikv, r => r.Cluster.Members.Count == 3);
        Assert.Equal([false, false, false, true], report.Nodes.Select(n => n.Error.Length > 0));
        var (exitCode, output, _) = await RunAsync(playground, "diagnose");
        Assert.Equal(1, exitCode);
        Assert.Matches(
            $@"^nodes +warning\n +Node 127.0.0.1:{2554 + playground.PortOffset} \(store \d+\) does not respond",
            output
        );

        Kill(playground, 2);
        Kill(playground, 3);
        report = await ReportAsync(tikv, r => r.PdError.Length > 0 && r.Nodes.Count(n => n.Error.Length > 0) == 3);
        Assert.All(report.Nodes, n => Assert.NotEqual(0ul, n.StoreId));
        Assert.Contains("PD has no majority", Assert.Single(report.Findings).Problem, StringComparison.Ordinal);
        using var directory = new TemporaryDirectory();
        Assert.Contains(
            "the bundle lacks regions.json",
            (await RunAsync(playground, "diagnose", "--bundle", directory.File("b"))).Error
        );
        await top.PrintsAsync("\"health\":\"critical\"");

        Kill(playground, 1);
        await top.PrintsAsync("\"health\":\"unknown\"");
        Assert.Equal(0, await top.TerminateAsync());
        Assert.Equal(0, await playground.TerminateAsync());
    }

    [Fact]
    public async Task Small_cluster_passes_with_a_note_and_its_bundle_has_no_keys()
    {
        await using var playground = await PlaygroundProcess.StartAsync(
            "--ephemeral --stores 1 --set tikv.monitoring.slow-threshold=1ms"
        );
        await using var tikv = await TikvClient.ConnectAsync(playground.Endpoint);
        await tikv.Admin.Regions.SplitAsync([Secrets.Key], KeyKind.Transactional);
        await tikv.Admin.Regions.SplitAsync([Secrets.Key], KeyKind.Raw);
        await Eventually.TrueAsync(
            async () =>
            {
                await tikv.Raw.PutAsync(Secrets.Key, string.Concat(Enumerable.Repeat(Secrets.Key, 50_000)));
                var report = await tikv.Admin.Monitoring.GetReportAsync(
                    new NodeReportRequest { WithSlowRequests = true }
                );
                return report
                    .Nodes.SelectMany(n => n.SlowRequests)
                    .Any(r => r.Key.ToStringUtf8().Contains(Secrets.Key));
            },
            "the key is in the slow log"
        );

        using var directory = new TemporaryDirectory();
        var file = directory.File("bundle.zip");
        var (exitCode, output, _) = await RunAsync(playground, "diagnose", "--json", "--bundle", file);
        Assert.True(exitCode == 0, output);
        using var json = JsonDocument.Parse(output);
        var checks = json.RootElement.GetProperty("checks").Deserialize<Dictionary<string, string>>()!;
        Assert.Equal(("note", "ok", "ok"), (checks["redundancy"], checks["pd"], checks["settings"]));
        var files = Secrets.Read(file);
        Assert.Equal(7, files.Count);
        Assert.Contains(files.Values, text => text.Contains("raw_put", StringComparison.Ordinal));
        Secrets.AreAbsentFrom(files);
        Assert.Equal(2, (await RunAsync(playground, "diagnose", "--bundle", file)).ExitCode);
        Assert.Equal(0, await playground.TerminateAsync());
    }

    private static void Kill(PlaygroundProcess playground, int store)
    {
        var id = Regex.Match(playground.Output, $@"node {store} is process (\d+)").Groups[1].Value;
        using var process = System.Diagnostics.Process.GetProcessById(int.Parse(id, CultureInfo.InvariantCulture));
        process.Kill();
    }

    /// <summary>Returns the first report that satisfies a condition.</summary>
    private static async Task<ClusterReport> ReportAsync(
        TikvClient tikv,
        Func<ClusterReport, bool> holds,
        NodeReportRequest? parts = null
    )
    {
        ClusterReport report = null!;
        await Eventually.TrueAsync(
            async () => holds(report = await tikv.Admin.Monitoring.GetReportAsync(parts)),
            () => $"not {report}"
        );
        return report;
    }

    private static Task<(int ExitCode, string Output, string Error)> RunAsync(
        PlaygroundProcess playground,
        params string[] arguments
    ) => Programs.TryTkvAsync(["ctl", .. arguments, "--endpoint", playground.Endpoints]);
}
