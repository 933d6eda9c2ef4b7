using System.Diagnostics;
using System.Text.Json;
using TiKvActors.Client;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Storage.Stores;

namespace TiKvActors.Host.Tests.Server;

/// <summary>Tests clusters of separate node processes: how they form, lose nodes, and take them back.</summary>
public class ServerTests(ITestOutputHelper print)
{
    /// <summary>PD considers a killed store alive, however long its successor takes to start.</summary>
    private const string PatientPd = "--set tikv.pd.store-disconnect-time=5m";

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Cluster_of_three_survives_the_loss_of_any_server()
    {
        await using var cluster = new ServerCluster(3, print);
        await cluster.StartAsync(0, 1, 2);
        await cluster.AreMembersAsync(0, 1, 2);
        await using var load = await ClusterLoad.StartAsync(cluster.Endpoints);

        // Kill PD's node, which is the oldest one.
        var pd = cluster.NodeAt((await cluster.ShowAsync(0)).Pd);
        var others = Enumerable.Range(0, 3).Where(n => n != pd).ToArray();
        await load.ProgressAsync();
        await cluster[pd].KillAsync();
        var watch = Stopwatch.StartNew();
        await load.TimestampsAsync(1);
        print.WriteLine($"timestamps are back {watch.Elapsed.TotalSeconds:0.0} s after PD's node was killed");
        await load.ProgressAsync();
        await cluster.AreMembersAsync(others);
        Assert.NotEqual(cluster.AddressOf(pd), (await cluster.ShowAsync(others[0])).Pd);
        await cluster.StartAsync(pd);
        await cluster.AreMembersAsync(0, 1, 2);
        await load.ProgressAsync();

        // Send SIGTERM to the next PD's node. It leaves the cluster and hands PD over before its process exits.
        var next = cluster.NodeAt((await cluster.ShowAsync(pd)).Pd);
        watch.Restart();
        Assert.Equal(0, await cluster[next].TerminateAsync());
        print.WriteLine($"PD's node ended {watch.Elapsed.TotalSeconds:0.0} s after SIGTERM");
        await cluster.AreMembersAsync([.. Enumerable.Range(0, 3).Where(n => n != next)]);
        await load.ProgressAsync();
        await cluster.StartAsync(next);
        await cluster.AreMembersAsync(0, 1, 2);

        // Pause PD's node for longer than any lease and any failure detection, then resume it. It joins the cluster
        // again on its own.
        var paused = cluster.NodeAt((await cluster.ShowAsync(next)).Pd);
        await cluster[paused].SignalAsync("STOP");
        await load.TimestampsAsync(1);
        await cluster.AreMembersAsync([.. Enumerable.Range(0, 3).Where(n => n != paused)]);
        await cluster[paused].SignalAsync("CONT");
        await cluster.AreMembersAsync(0, 1, 2);
        Assert.Contains("the actor system starts again", cluster[paused].Output, StringComparison.Ordinal);
        await load.ProgressAsync();

        // An administrator tells a node to leave the cluster. Its process exits.
        var leaving = (paused + 1) % 3;
        await cluster.RunAsync("ctl", "cluster", "leave", cluster.AddressOf(leaving));
        Assert.Equal(0, await cluster[leaving].ExitAsync());
        await load.ProgressAsync();
        await load.EndAsync();
    }

    /// <summary>The failure detector would need an hour to suspect a node.</summary>
    [Fact]
    [Trait("Tier", "Full")]
    public async Task PD_stays_on_a_paused_node_and_moves_from_a_killed_one_without_waiting_for_the_failure_detector()
    {
        await using var cluster = new ServerCluster(3, print)
        {
            Settings = "--set akka.cluster.failure-detector.acceptable-heartbeat-pause=1h",
        };
        await cluster.StartAsync(0, 1, 2);
        await cluster.AreMembersAsync(0, 1, 2);
        await using var load = await ClusterLoad.StartAsync(cluster.Endpoints);
        var first = (await cluster.ShowAsync(0)).Pd;
        var pd = cluster.NodeAt(first);

        // Writes continue once the other nodes have elected leaders.
        await cluster[pd].SignalAsync("STOP");
        await load.WritesAsync();
        await cluster[pd].SignalAsync("CONT");
        await load.ProgressAsync();
        await cluster.AreMembersAsync(0, 1, 2);
        Assert.Equal(first, (await cluster.ShowAsync(0)).Pd);
        Assert.DoesNotContain("TKA604", cluster[pd].Output, StringComparison.Ordinal);

        await cluster[pd].KillAsync();
        await load.TimestampsAsync(10);
        await cluster.AreMembersAsync([.. Enumerable.Range(0, 3).Where(n => n != pd)]);
        await cluster.StartAsync(pd);
        await cluster.AreMembersAsync(0, 1, 2);
        await load.ProgressAsync();
        await load.EndAsync();
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Servers_form_a_cluster_with_lists_in_any_order_and_under_any_name_of_the_machine()
    {
        await using var cluster = new ServerCluster(3, print);
        string List(params int[] nodes) => string.Join(',', nodes.Select(cluster.AddressOf));
        await Task.WhenAll(
            cluster.Launch(0, join: List(0, 1, 2)).ReadyAsync(),
            cluster.Launch(1, join: List(2, 0, 1)).ReadyAsync(),
            cluster
                .Launch(2, join: List(1, 2, 0).Replace("127.0.0.1", "localhost", StringComparison.Ordinal))
                .ReadyAsync()
        );
        await cluster.AreMembersAsync(0, 1, 2);
        await cluster.RunAsync(
            "ctl",
            "cluster",
            "leave",
            cluster.AddressOf(2).Replace("127.0.0.1", "localhost", StringComparison.Ordinal)
        );
        Assert.Equal(0, await cluster[2].ExitAsync());
        await cluster.Launch(2, join: List(2, 1, 0)).ReadyAsync();
        await cluster.AreMembersAsync(0, 1, 2);
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Majority_serves_after_a_full_stop_and_a_minority_reports_the_missing_quorum()
    {
        await using var cluster = new ServerCluster(3, print);
        await cluster.StartAsync(0, 1, 2);
        await cluster.RunAsync("raw", "put", "key", "value");
        await Task.WhenAll(cluster[0].KillAsync(), cluster[1].KillAsync(), cluster[2].KillAsync());

        await cluster.StartAsync(1, 2);
        Assert.Equal("value", await cluster.RunAsync("raw", "get", "key"));
        await cluster.StartAsync(0);
        await cluster.AreMembersAsync(0, 1, 2);

        await using var tikv = await TikvClient.ConnectAsync(
            cluster.Endpoints,
            new TikvClientOptions { CallTimeout = TimeSpan.FromSeconds(5) }
        );
        var client = tikv.Raw;
        await client.PutAsync("key"u8.ToArray(), "other"u8.ToArray());
        await Task.WhenAll(cluster[0].KillAsync(), cluster[1].KillAsync());
        await Eventually.TrueAsync(
            async () =>
            {
                try
                {
                    await client.GetAsync("key"u8.ToArray());
                    return false;
                }
                catch (DeadlineExceededException e)
                {
                    return e.Message.Contains("has no quorum", StringComparison.Ordinal);
                }
            },
            "reads fail for want of a quorum"
        );

        // The third node keeps running, and joins the cluster that the other two form.
        await cluster.StartAsync(0, 1);
        await cluster.AreMembersAsync(0, 1, 2);
        Assert.Equal("other", await cluster.RunAsync("raw", "get", "key"));
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Regions_stay_available_and_elect_leaders_while_every_PD_node_is_down()
    {
        await using var cluster = new ServerCluster(4, print)
        {
            Members = 1,
            Settings = "--set tikv.pd.initial-stores=3",
        };
        await Task.WhenAll(
            cluster.Launch(0, "--role pd").ReadyAsync(),
            cluster.Launch(1, "--role store").ReadyAsync(),
            cluster.Launch(2, "--role store").ReadyAsync(),
            cluster.Launch(3, "--role store").ReadyAsync()
        );
        await using var load = await ClusterLoad.StartAsync(cluster.Endpoints);
        await cluster[0].KillAsync();
        await load.WritesAsync();
        // If this store is the leader, the other stores elect a new one without PD.
        await cluster[1].KillAsync();
        await load.WritesAsync();
        await cluster.StartAsync(0);
        await cluster.StartAsync(1);
        await cluster[2].KillAsync();
        await load.WritesAsync();
        await cluster.StartAsync(2);
        await cluster.AreMembersAsync(0, 1, 2, 3);
        await load.ProgressAsync();
        await load.EndAsync();
    }

    /// <summary>
    /// While the first node runs, the second one fails because the port is in use. After the first one was killed, the
    /// second one reports which store has its address, and that it will replace that store.
    /// </summary>
    [Fact]
    [Trait("Tier", "Full")]
    public async Task Second_node_with_the_same_address_waits_until_the_first_is_gone()
    {
        using var root = new TemporaryDirectory();
        await using var cluster = new ServerCluster(3, print) { Members = 1, Root = root.Path };
        await Task.WhenAll(
            cluster.Launch(0, PatientPd).ReadyAsync(),
            cluster.Launch(1, "--role store").ReadyAsync(),
            cluster.Launch(2, "--role store").ReadyAsync()
        );
        await cluster.AreMembersAsync(0, 1, 2);
        var address = cluster.AddressOf(2);
        var port = cluster.AddressOf(2).Split(':')[1];
        var (exitCode, output, error) = await Programs.TryTkvAsync([
            "server",
            "--data",
            root.File("other"),
            "--port",
            port,
            "--set",
            "tikv.management.enabled=off",
        ]);
        Assert.Equal((1, ""), (exitCode, output));
        Assert.Contains($"port {port} on 127.0.0.1 is in use", error, StringComparison.Ordinal);
        Assert.DoesNotContain("[ERROR]", error, StringComparison.Ordinal);

        await using var tikv = await TikvClient.ConnectAsync(cluster.PdOf(0));
        var admin = tikv.Admin;
        async Task<ulong> StoreThereAsync() =>
            (await admin.Stores.ListAsync()).SingleOrDefault(s => s.Address == cluster.StoreOf(2))?.Id ?? 0;
        await Eventually.TrueAsync(async () => await StoreThereAsync() != 0, "the first one's store is registered");
        var first = await StoreThereAsync();
        await cluster[2].KillAsync();
        Directory.Delete(root.File("node-2"), recursive: true);
        var second = cluster.Launch(2, "--role store");
        await Eventually.TrueAsync(
            () =>
                second
                    .Output.Split('\n')
                    .Any(line =>
                        line.Contains("TKA105", StringComparison.Ordinal)
                        && line.Contains(address, StringComparison.Ordinal)
                        && line.Contains("PD replaces it once", StringComparison.Ordinal)
                    ),
            () => $"the second is told who has its address, and the remedy:\n{second.Output}"
        );
        Assert.Equal(first, await StoreThereAsync());
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Cluster_begun_with_one_server_warns_and_adds_the_missing_replicas_when_stores_join()
    {
        await using var cluster = new ServerCluster(3, print) { Members = 1 };
        await cluster.Launch(0, join: "").ReadyAsync();
        await cluster.RunAsync("ctl", "region", "split", "h", "q");
        await cluster.RunAsync("raw", "put", "key", "value");
        var (_, _, silence) = await cluster.TryAsync("ctl", "store", "list");
        Assert.Equal("", silence);
        Assert.Equal(0, await cluster[0].TerminateAsync());
        await Task.WhenAll(cluster.StartAsync(0), cluster.Launch(1, "--role store").ReadyAsync());
        const string Warning = "warning: each region has only 1 replica, though there are 2 stores";
        await cluster[1].PrintsAsync(Warning);
        await cluster[0].PrintsAsync("TKA416 Too few replicas: each region has only 1 replica");
        Assert.Contains(Warning, (await cluster.TryAsync("ctl", "store", "list")).Error, StringComparison.Ordinal);
        var (exitCode, _, error) = await cluster.TryAsync("ctl", "config", "set", "max-replicas", "3");
        Assert.Equal(1, exitCode);
        Assert.Contains("3 replicas need as many stores, but only 2 of 2 are up", error, StringComparison.Ordinal);

        await cluster.Launch(2, "--role store").ReadyAsync();
        await using var client = await TikvClient.ConnectAsync(cluster.Endpoints);
        await Eventually.TrueAsync(
            async () =>
                await client.Admin.Regions.ListAsync() is { Count: > 2 } regions
                && regions.All(r => r.Region.Peers.Count(p => p.Role == PeerRole.Voter) == 3),
            "every region has three voters"
        );
        (exitCode, _, error) = await cluster.TryAsync(
            "ctl",
            "config",
            "set",
            "max-replicas",
            "3",
            "--wait",
            "--timeout",
            "60"
        );
        Assert.Equal(1, exitCode);
        Assert.Contains("PD needs 3 members", error, StringComparison.Ordinal);
        Assert.DoesNotContain(
            "region",
            (await cluster.TryAsync("ctl", "store", "list")).Error,
            StringComparison.Ordinal
        );
        // Every region has three replicas now, so the loss of one store loses no data.
        await cluster[2].KillAsync();
        Assert.Equal("value", await cluster.RunAsync("raw", "get", "key"));
    }

    /// <summary>
    /// A rolling replacement continues as soon as a node is ready. If this node were ready, the loss of one more
    /// directory would lose the cluster.
    /// </summary>
    [Fact]
    [Trait("Tier", "Full")]
    public async Task Server_that_lost_its_directory_is_not_ready_and_says_what_it_waits_for()
    {
        using var root = new TemporaryDirectory();
        await using var cluster = new ServerCluster(3, print) { Root = root.Path };
        await Task.WhenAll(Enumerable.Range(0, 3).Select(node => cluster.Launch(node, PatientPd).ReadyAsync()));
        await cluster.AreMembersAsync(0, 1, 2);
        await cluster[2].KillAsync();
        Directory.Delete(root.File("node-2"), recursive: true);
        var empty = cluster.Launch(2);
        await Eventually.TrueAsync(
            () =>
                empty
                    .Output.Split('\n')
                    .Any(line =>
                        line.StartsWith("waiting:", StringComparison.Ordinal)
                        && line.Contains("PD refuses store", StringComparison.Ordinal)
                        && line.Contains("PD replaces it once", StringComparison.Ordinal)
                    ),
            () => $"it waits to be let in:\n{empty.Output}"
        );
        Assert.False(empty.Ready.IsCompleted);

        using var http = new HttpClient();
        using var health = JsonDocument.Parse(
            await http.GetStringAsync(new Uri($"http://{cluster.PdOf(0)}/pd/api/v1/health"))
        );
        Assert.Equal(
            [true, true, false],
            health.RootElement.EnumerateArray().Select(m => m.GetProperty("health").GetBoolean())
        );
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Server_with_the_directory_of_another_cluster_refuses_to_start()
    {
        using var root = new TemporaryDirectory();
        await using var cluster = new ServerCluster(4, print) { Root = root.Path };
        await cluster.StartAsync(0, 1, 2);
        // The first start lacks --join, so the node bootstraps its own cluster.
        await cluster.Launch(3, join: "").ReadyAsync();
        var own = await ClusterIdAsync(3);
        var other = await ClusterIdAsync(0);
        Assert.Equal(0, await cluster[3].TerminateAsync());

        var stray = cluster.Launch(3);
        await Assert.ThrowsAsync<InvalidOperationException>(() => stray.Ready.WaitAsync(TimeSpan.FromSeconds(60)));
        Assert.Equal(1, await stray.ExitAsync());
        var error = stray.Output.Split('\n').Single(line => line.StartsWith("tkv:", StringComparison.Ordinal));
        Assert.Contains($"belongs to cluster {own}", error, StringComparison.Ordinal);
        Assert.Contains($"cluster {other}", error, StringComparison.Ordinal);
        Assert.Contains("empty directory", error, StringComparison.Ordinal);
        await cluster.AreMembersAsync(0, 1, 2);

        async Task<ulong> ClusterIdAsync(int node) =>
            (
                await Eventually.NotNullAsync(
                    () => Task.FromResult(StoreEngines.PeekIdent(root.File($"node-{node}"))),
                    "the store has an identity"
                )
            ).ClusterId;
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Copy_of_a_store_is_refused_and_the_original_continues()
    {
        using var root = new TemporaryDirectory();
        await using var cluster = new ServerCluster(4, print)
        {
            Members = 1,
            Root = root.Path,
            Settings = "--set tikv.pd.initial-stores=3",
        };
        await Task.WhenAll(
            cluster.Launch(0).ReadyAsync(),
            cluster.Launch(1, "--role store").ReadyAsync(),
            cluster.Launch(2, "--role store").ReadyAsync()
        );
        await using var load = await ClusterLoad.StartAsync(cluster.Endpoints);
        await load.ProgressAsync();
        Assert.Equal(0, await cluster[2].TerminateAsync());
        TemporaryDirectory.Copy(root.File("node-2"), root.File("node-3"));
        await cluster.Launch(2, "--role store").ReadyAsync();
        await load.ProgressAsync();

        var copy = cluster.Launch(3, "--role store");
        Assert.Equal(1, await copy.ExitAsync());
        var error = copy.Output.Split('\n').Single(line => line.StartsWith("tkv:", StringComparison.Ordinal));
        Assert.Contains(cluster.AddressOf(2), error, StringComparison.Ordinal);
        await using var client = await TikvClient.ConnectAsync(cluster.Endpoints);
        Assert.Equal(
            new[] { 0, 1, 2 }.Select(cluster.StoreOf).Order(),
            (await client.Admin.Stores.ListAsync()).Select(s => s.Address).Order()
        );
        // Without node 1, writes need the original store for a majority.
        await cluster[1].KillAsync();
        await load.WritesAsync();
        await load.EndAsync();
    }

    private const string Ssl = "akka.remote.dot-netty.tcp";

    [Theory]
    [InlineData("the roles \"client,pd\" are not allowed", "--role", "client,pd")]
    [InlineData("has \"nowhere\", which is not host:port", "--seed", "nowhere")]
    [InlineData("--set nonsense: it must be of the form key=value", "--set", "nonsense")]
    [InlineData("api-version", "--set", "tikv.pd.api-version=v9")]
    [InlineData(
        "--set tikv.pd.api: tikv.pd.api is not a setting; tikv.pd has api-version, ",
        "--set",
        "tikv.pd.api=v2"
    )]
    [InlineData("tikv.grpc.keep-alive-time is not a setting", "--set", "tikv.grpc.keep-alive-time=5s")]
    [InlineData("must be at least 3", "--set", "tikv.raft.election-timeout-ticks=2")]
    [InlineData("tikv.grpc.max-receiving-size = 0 is not allowed", "--set", "tikv.grpc.max-receiving-size=0")]
    [InlineData(
        "the client ports (tikv.grpc) would be open without TLS to every machine that can reach 0.0.0.0",
        "--host",
        "0.0.0.0"
    )]
    [InlineData("the client ports (tikv.grpc) would be open", "--set", "tikv.grpc.host=0.0.0.0")]
    [InlineData(
        "the actor protocol's port would be open without TLS to every machine that can reach 0.0.0.0",
        "--host",
        "0.0.0.0",
        "--no-grpc"
    )]
    [InlineData("the management port (tikv.management) would be open", "--set", "tikv.management.host=0.0.0.0")]
    [InlineData("would have no TLS, but the actor protocol has it", "--set", Ssl + ".enable-ssl=on")]
    [InlineData(
        "would accept connections without a valid certificate",
        "--set",
        Ssl + ".enable-ssl=on",
        "--set",
        Ssl + ".ssl.suppress-validation=on",
        "--no-grpc",
        "--set",
        "tikv.management.enabled=off"
    )]
    [InlineData("tikv.tls.key-file is not set", "--set", "tikv.tls.certificate-file=node.pem")]
    [InlineData(
        "/nonexistent/node.pfx is missing",
        "--allow-plaintext",
        "--set",
        Ssl + ".enable-ssl=on",
        "--set",
        Ssl + ".ssl.certificate.path=\"/nonexistent/node.pfx\""
    )]
    [InlineData("api-version", "--host", "0.0.0.0", "--allow-plaintext", "--set", "tikv.pd.api-version=v9")]
    public async Task Invalid_server_argument_is_named(string expected, params string[] arguments)
    {
        using var directory = new TemporaryDirectory();
        var port = Ports.FreeOffset() + 2551;
        var (exitCode, output, error) = await Programs.TryTkvAsync([
            "server",
            "--data",
            directory.File("data"),
            "--port",
            $"{port}",
            .. arguments,
        ]);
        Assert.Equal((2, ""), (exitCode, output));
        Assert.Contains(expected, error, StringComparison.Ordinal);
    }
}
