using System.Net;
using System.Net.Sockets;
using TiKvActors.Client;
using TiKvActors.Protocol;

namespace TiKvActors.Faults.Upgrades;

/// <summary>Adds and removes nodes in the obvious way, including nodes that are faulty from their start.</summary>
[Trait("Tier", "Full")]
public sealed class NewNodeTests(ITestOutputHelper print)
{
    [Fact, NeedsGcc]
    public async Task Empty_node_with_a_slow_disk_is_degraded_and_gets_no_replicas_until_it_recovers()
    {
        using var fs = new FaultFs();
        await using var cluster = new ServerCluster(4, print)
        {
            Root = fs.Root,
            Environment = node => node == 3 ? fs.Environment : null,
        };
        await cluster.StartAsync(0, 1, 2);
        await cluster.RunAsync(["ctl", "region", "split", .. "bcdefghijk".Select(key => $"{key}")]);
        await cluster.RunAsync("ctl", "config", "set", "region-schedule-limit", "0");
        await cluster.StartAsync(3);
        await using var tikv = await cluster.ConnectAsync();
        fs.Set("delay sync * 2500");
        await Eventually.TrueAsync(async () => (await StoreAsync(tikv, cluster, 3)).IsDegraded, "it is degraded");

        await cluster.RunAsync("ctl", "config", "set", "region-schedule-limit");
        var region = (await tikv.Admin.Regions.ListAsync())[0].Region.Id;
        Assert.Contains("it is degraded", await cluster.RunAsync("ctl", "region", "why", $"{region}"));
        Assert.Equal(0ul, (await StoreAsync(tikv, cluster, 3)).Regions);
        fs.Set();
        await Eventually.TrueAsync(async () => (await StoreAsync(tikv, cluster, 3)).Regions > 0, "it gets replicas");
    }

    [Fact]
    public async Task Address_that_clients_cannot_reach_is_named_by_diagnose_and_by_errors()
    {
        // Like a firewall, a socket with a full backlog ignores further attempts to connect.
        using var firewall = new TcpListener(IPAddress.Loopback, 0);
        firewall.Start(backlog: 0);
        var address = (IPEndPoint)firewall.LocalEndpoint;
        using var filler = new TcpClient();
        await filler.ConnectAsync(address);
        await using var cluster = new ServerCluster(3, print);
        await Task.WhenAll(
            cluster.StartAsync(0, 1),
            cluster.Launch(2, $"--set tikv.grpc.advertised-port={address.Port - cluster.PortOffset - 2}").ReadyAsync()
        );
        await cluster.RunAsync("ctl", "scheduler", "add", "grant-leader", "--store", cluster.AddressOf(2));
        await using var tikv = await cluster.ConnectAsync();
        await Eventually.TrueAsync(
            async () => await StoreAsync(tikv, cluster, 2) is { Leaders: > 0 } store && store.Leaders == store.Regions,
            "the node leads all regions"
        );

        var diagnosis = await cluster.TryAsync("ctl", "diagnose", "--json");
        Assert.Equal(1, diagnosis.ExitCode);
        Assert.Matches($@"cannot reach node {cluster.AddressOf(2)} \(store \d+\) at {address}\.", diagnosis.Output);
        var (_, _, error) = await cluster.TryAsync("raw", "get", "key", "--timeout", "10");
        Assert.Matches($@"leader does not respond \(store \d+ at {address}", error);
    }

    [Fact]
    public async Task Cluster_with_five_replicas_survives_the_loss_of_two_of_its_first_nodes()
    {
        await using var cluster = new ServerCluster(5, print);
        await cluster.StartAsync(0, 1, 2);
        await cluster.StartAsync(3, 4);
        await cluster.RunAsync("ctl", "config", "set", "max-replicas", "5", "--wait", "--timeout", "120");
        Assert.Equal([0, 1, 2, 3, 4], await NodeRemovalTests.PdNodesAsync(cluster));

        await Task.WhenAll(cluster[0].KillAsync(), cluster[1].KillAsync());
        await cluster.RunAsync("txn", "put", "key", "value", "--timeout", "120");
        await cluster.RunAsync("ctl", "config", "set", "max-replicas", "3");
        Assert.Equal([0, 1, 2, 3, 4], await NodeRemovalTests.PdNodesAsync(cluster));
    }

    [Fact]
    public async Task One_command_removes_a_node_with_its_store_and_its_member()
    {
        await using var cluster = new ServerCluster(4, print);
        await cluster.StartAsync(0, 1, 2);
        await cluster.RunAsync("txn", "put", "key", "value");
        await using var tikv = await cluster.ConnectAsync();
        var refusal = await RemoveAsync(0);
        Assert.Equal(1, refusal.ExitCode);
        Assert.Contains("3 replicas need as many stores", refusal.Error);
        Assert.Equal(3, (await RemoveAsync(3)).ExitCode);

        await cluster.StartAsync(3);
        var removal = await RemoveAsync(0);
        Assert.True(removal.ExitCode == 0, removal.Error);
        Assert.Contains($"({cluster.AddressOf(0)}) is being removed", removal.Error);
        Assert.Equal(0, await cluster[0].ExitAsync());
        Assert.Equal([1, 2, 3], await NodeRemovalTests.PdNodesAsync(cluster));
        Assert.Contains("tombstone", await cluster.RunAsync("ctl", "store", "show", cluster.AddressOf(0)));
        Assert.Equal(0, (await RemoveAsync(0)).ExitCode);

        await cluster[1].KillAsync();
        await Eventually.TrueAsync(
            async () => (await StoreAsync(tikv, cluster, 1)).Condition == StoreCondition.Disconnected,
            "PD notices the dead node"
        );
        await cluster.RunAsync("ctl", "cluster", "remove", cluster.AddressOf(1), "--force", "--timeout", "120");
        Assert.Equal([2, 3], await NodeRemovalTests.PdNodesAsync(cluster));
        Assert.Equal("value", await cluster.RunAsync("txn", "get", "key"));

        Task<(int ExitCode, string Output, string Error)> RemoveAsync(int node) =>
            cluster.TryAsync("ctl", "cluster", "remove", cluster.AddressOf(node), "--timeout", "120");
    }

    private static async Task<StoreStatus> StoreAsync(TikvClient tikv, ServerCluster cluster, int node) =>
        (await tikv.Admin.Stores.ListStatusAsync()).Single(status => status.Store.Address == cluster.AddressOf(node));
}
