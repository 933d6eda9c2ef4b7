using System.Diagnostics;
using System.Net;
using TiKvActors.Client;

namespace TiKvActors.Faults.Upgrades;

/// <summary>Tests the procedure "Restart nodes one by one" of docs/operating/nodes.md.</summary>
[Trait("Tier", "Full")]
public sealed class RollingRestartTests(ITestOutputHelper print) : IDisposable
{
    private const int Values = 160;

    private readonly HttpClient _http = new();

    public void Dispose() => _http.Dispose();

    [Fact]
    public async Task Writes_continue_while_nodes_restart_one_by_one_although_one_of_them_needs_snapshots()
    {
        await using var cluster = await StartWithNodeBehindAsync("1MiB");
        await using var load = await ClusterLoad.StartAsync(cluster.Endpoints);
        var (exitCode, output, _) = await cluster.TryAsync("ctl", "cluster", "safe-to-stop", cluster.AddressOf(1));
        Assert.Equal(1, exitCode);
        Assert.Contains("the meta group would have no majority", output, StringComparison.Ordinal);

        await StartUntilCatchingUpAsync(cluster);
        var (status, text) = await GetAsync(cluster, 1, "safe-to-stop");
        Assert.Equal(HttpStatusCode.ServiceUnavailable, status);
        Assert.Contains("still catching up", text, StringComparison.Ordinal);
        await IsOkAsync(cluster, 2, "ready");
        await cluster[2].ReadyAsync();

        foreach (var node in new[] { 1, 0, 2 })
        {
            await Eventually.TrueAsync(
                async () =>
                    (await cluster.TryAsync("ctl", "cluster", "safe-to-stop", cluster.AddressOf(node))).ExitCode == 0,
                $"node {node} is safe to stop"
            );
            await IsOkAsync(cluster, node, "safe-to-stop");
            Assert.Equal(0, await cluster[node].TerminateAsync());
            await WritesGoOnAsync(cluster, TimeSpan.FromSeconds(5));
            cluster.Launch(node);
            await IsOkAsync(cluster, node, "ready");
        }

        await load.EndAsync();
    }

    /// <summary>At the configured rate the snapshots would take minutes.</summary>
    [Fact]
    public async Task Writes_resume_soon_after_a_node_was_stopped_too_early()
    {
        await using var cluster = await StartWithNodeBehindAsync("128KiB");
        await StartUntilCatchingUpAsync(cluster);
        Assert.Equal(0, await cluster[1].TerminateAsync());
        await WritesGoOnAsync(cluster, TimeSpan.FromSeconds(15));
        await IsOkAsync(cluster, 2, "ready");
        Assert.Contains(
            $"PD node {cluster.AddressOf(1)} is not in",
            (await GetAsync(cluster, 2, "ready")).Text,
            StringComparison.Ordinal
        );
    }

    /// <summary>Stops node 2, and writes 16 MB to several regions, which is more than their logs keep for it.</summary>
    private async Task<ServerCluster> StartWithNodeBehindAsync(string snapshotRate)
    {
        var cluster = new ServerCluster(3, print)
        {
            HasManagement = true,
            Settings =
                $"--set tikv.snapshot.max-rate={snapshotRate} --set tikv.region.log-limit=1MiB "
                + "--set tikv.internal.region.catch-up-log-limit=2MiB --set tikv.region.split-size=8MiB",
        };
        try
        {
            await cluster.StartAsync(0, 1, 2);
            await cluster.RunAsync("raw", "put", "key", "value");
            await IsOkAsync(cluster, 2, "safe-to-stop");
            Assert.Equal(0, await cluster[2].TerminateAsync());
            await using var client = await TikvClient.ConnectAsync(cluster.Endpoints);
            var value = new byte[100_000];
            for (var key = 0; key < Values; key++)
            {
                Random.Shared.NextBytes(value);
                await client.Raw.PutAsync(new[] { (byte)key, (byte)0 }, value);
            }

            return cluster;
        }
        catch
        {
            await cluster.DisposeAsync();
            throw;
        }
    }

    private async Task StartUntilCatchingUpAsync(ServerCluster cluster)
    {
        cluster.Launch(2);
        await Eventually.TrueAsync(
            async () =>
            {
                var (status, text) = await GetAsync(cluster, 2, "ready");
                Assert.NotEqual(HttpStatusCode.OK, status);
                return text.Contains("has not caught up", StringComparison.Ordinal);
            },
            "node 2 says that it has not caught up"
        );
    }

    /// <summary>Writes to every region.</summary>
    private async Task WritesGoOnAsync(ServerCluster cluster, TimeSpan within)
    {
        var watch = Stopwatch.StartNew();
        await using var client = await TikvClient.ConnectAsync(cluster.Endpoints);
        await Task.WhenAll(
            Enumerable
                .Range(0, Values)
                .Select(key => client.Raw.PutUntilAcknowledgedAsync(new[] { (byte)key, (byte)1 }, new byte[1]))
        );
        print.WriteLine($"the writes took {watch.Elapsed.TotalSeconds:0.0} s");
        Assert.InRange(watch.Elapsed, TimeSpan.Zero, within);
    }

    private Task IsOkAsync(ServerCluster cluster, int node, string page)
    {
        (HttpStatusCode? Status, string Text) last = default;
        return Eventually.TrueAsync(
            async () => (last = await GetAsync(cluster, node, page)).Status == HttpStatusCode.OK,
            () => $"/{page} of node {node}: {last}"
        );
    }

    /// <returns>No status if the node doesn't listen yet.</returns>
    private async Task<(HttpStatusCode? Status, string Text)> GetAsync(ServerCluster cluster, int node, string page)
    {
        try
        {
            using var response = await _http.GetAsync(new Uri($"http://{cluster.ManagementOf(node)}/{page}"));
            return (response.StatusCode, await response.Content.ReadAsStringAsync());
        }
        catch (HttpRequestException e) when (e.HttpRequestError == HttpRequestError.ConnectionError)
        {
            return (null, e.Message);
        }
    }
}
