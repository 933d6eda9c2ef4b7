using Role = TiKvActors.Protocol.MetaMembersResponse.Types.Role;

namespace TiKvActors.Faults.Upgrades;

/// <summary>Removes nodes and replicas in ways that must cost neither PD nor a region its majority.</summary>
[Trait("Tier", "Full")]
public sealed class NodeRemovalTests(ITestOutputHelper print)
{
    [Fact]
    public async Task Fewer_replicas_just_after_two_deaths_keep_a_live_majority()
    {
        await using var cluster = await StartAsync(5);
        await cluster.RunAsync(["ctl", "region", "split", .. "bcdefghi".Select(key => $"{key}")]);
        await SetReplicasAsync(cluster, 5);
        await Task.WhenAll(cluster[3].KillAsync(), cluster[4].KillAsync());
        await SetReplicasAsync(cluster, 3);

        await using var tikv = await cluster.ConnectAsync();
        var live = (await tikv.Admin.Stores.ListStatusAsync())
            .Where(status => cluster.NodeAt(status.Store.Address) < 3)
            .Select(status => status.Store.Id);
        foreach (var status in await tikv.Admin.Regions.ListAsync())
        {
            var voters = status.Region.Peers.Where(p => p.Role == Protocol.Metapb.PeerRole.Voter);
            Assert.Equal(3, voters.Count());
            // In the first second PD can't tell the dead voters from the live ones, so it may keep one of them.
            Assert.InRange(voters.Count(p => live.Contains(p.StoreId)), 2, 3);
        }

        foreach (var key in "abcdefghi")
            await tikv.Raw.PutAsync($"{key}", "value");
    }

    [Fact]
    public async Task Two_PD_nodes_that_are_removed_at_once_are_replaced_by_the_two_spare_nodes()
    {
        await using var cluster = await StartAsync(5);
        await Task.WhenAll(RemoveAsync(cluster, 0), RemoveAsync(cluster, 1));
        cluster.Contacts = [2, 3, 4];
        await RemoveAsync(cluster, 1);
        Assert.Equal([2, 3, 4], await PdNodesAsync(cluster));
        Assert.Equal((0, 0), (await cluster[0].ExitAsync(), await cluster[1].ExitAsync()));
        await cluster[2].KillAsync();
        await cluster.RunAsync("txn", "put", "key", "value", "--timeout", "120");
    }

    [Fact]
    public async Task Cancelled_removal_of_a_rebooting_node_leaves_PD_three_members()
    {
        await using var cluster = await StartAsync(3);
        await cluster[2].KillAsync();
        await Eventually.TrueAsync(
            async () =>
                (await cluster.TryAsync("ctl", "store", "show", cluster.AddressOf(2))).Output.Contains("disconnected"),
            "PD notices the dead node"
        );
        var removal = await cluster.TryAsync("ctl", "cluster", "remove", cluster.AddressOf(2));
        Assert.Equal(1, removal.ExitCode);
        Assert.Contains("PD needs 3 members", removal.Error);
        await cluster.RunAsync("ctl", "store", "cancel-remove", cluster.AddressOf(2));
        await cluster.StartAsync(2);
        Assert.Equal([0, 1, 2], await PdNodesAsync(cluster));
        await cluster[0].KillAsync();
        await cluster.RunAsync("txn", "put", "key", "value", "--timeout", "120");
    }

    [Fact]
    public async Task Removed_member_is_not_added_again_and_diagnose_warns_until_another_node_takes_its_place()
    {
        await using var cluster = new ServerCluster(4, print);
        await cluster.StartAsync(0, 1, 2);
        await cluster.RunAsync("ctl", "member", "remove", cluster.AddressOf(2));
        var (exitCode, diagnosis, _) = await cluster.TryAsync("ctl", "diagnose");
        Assert.Equal(1, exitCode);
        Assert.Contains("PD has only 2 nodes", diagnosis);
        await cluster.StartAsync(3);
        Assert.Equal([0, 1, 3], await PdNodesAsync(cluster));
    }

    [Fact]
    public async Task PD_node_without_a_store_is_replaced_before_it_is_removed()
    {
        await using var cluster = new ServerCluster(4, print) { Settings = "--set tikv.pd.initial-stores=1" };
        await Task.WhenAll(cluster.StartAsync(0, 1), cluster.Launch(2, "--role pd").ReadyAsync());
        await cluster.StartAsync(3);
        Assert.Contains("stop its process", await RemoveAsync(cluster, 2));
        Assert.Equal([0, 1, 3], await PdNodesAsync(cluster));
    }

    [Fact]
    public async Task Cluster_survives_any_node_while_it_grows_replaces_its_first_nodes_and_shrinks()
    {
        await using var cluster = new ServerCluster(8, print);
        await cluster.StartAsync(0, 1, 2);
        await cluster.RunAsync("ctl", "region", "split", "b", "m");
        List<int> nodes = [0, 1, 2];
        await using var load = await ClusterLoad.StartAsync(
            string.Join(',', Enumerable.Range(0, 8).Select(cluster.PdOf))
        );

        await AddAsync(3, 4);
        await SetReplicasAsync(cluster, 5);
        await KillEachAsync(pdNodes: 5);
        for (var first = 0; first < 3; first++)
        {
            await AddAsync(5 + first);
            await TakeOutAsync(first);
            Assert.Equal(5, (await PdNodesAsync(cluster)).Count);
        }

        await KillEachAsync(pdNodes: 5);
        await SetReplicasAsync(cluster, 3);
        await TakeOutAsync(3, 6);
        await KillEachAsync(pdNodes: 3);
        await load.EndAsync();

        async Task AddAsync(params int[] added)
        {
            await cluster.StartAsync(added);
            nodes.AddRange(added);
            cluster.Contacts = [.. nodes];
        }

        async Task TakeOutAsync(params int[] removed)
        {
            nodes.RemoveAll(removed.Contains);
            cluster.Contacts = [.. nodes];
            await Task.WhenAll(removed.Select(node => RemoveAsync(cluster, node)));
            foreach (var node in removed)
                Assert.Equal(0, await cluster[node].ExitAsync());
        }

        async Task KillEachAsync(int pdNodes)
        {
            Assert.Equal(pdNodes, (await PdNodesAsync(cluster)).Count);
            foreach (var node in nodes)
            {
                await cluster[node].KillAsync();
                await load.ProgressAsync();
                await using (var tikv = await cluster.ConnectAsync())
                {
                    foreach (var key in "acz")
                        await tikv.Raw.PutAsync($"{key}", "value");
                }

                await cluster.StartAsync(node);
            }
        }
    }

    private async Task<ServerCluster> StartAsync(int nodes)
    {
        var cluster = new ServerCluster(nodes, print);
        try
        {
            await cluster.StartAsync(0, 1, 2);
            await cluster.StartAsync([.. Enumerable.Range(3, nodes - 3)]);
            return cluster;
        }
        catch
        {
            await cluster.DisposeAsync();
            throw;
        }
    }

    private static Task SetReplicasAsync(ServerCluster cluster, int replicas) =>
        cluster.RunAsync("ctl", "config", "set", "max-replicas", $"{replicas}", "--wait", "--timeout", "120");

    /// <returns>The command's messages.</returns>
    private static async Task<string> RemoveAsync(ServerCluster cluster, int node)
    {
        var (exitCode, _, messages) = await cluster.TryAsync(
            "ctl",
            "cluster",
            "remove",
            cluster.AddressOf(node),
            "--timeout",
            "120"
        );
        Assert.True(exitCode == 0, messages);
        return messages;
    }

    internal static async Task<List<int>> PdNodesAsync(ServerCluster cluster)
    {
        await using var tikv = await cluster.ConnectAsync();
        var members = await tikv.Admin.Members.ListAsync();
        return [.. members.Where(m => m.Role == Role.Voter).Select(m => cluster.NodeAt(m.Address)).Order()];
    }
}
