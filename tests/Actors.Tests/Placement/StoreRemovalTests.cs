using System.Text;
using Akka.Actor;
using TiKvActors.Actors.Tests.Harness;
using TiKvActors.Client;
using TiKvActors.Protocol;

namespace TiKvActors.Actors.Tests.Placement;

/// <summary>Stores that are removed, replaced and moved by hand, under load.</summary>
[Trait("Tier", "Full")]
public sealed class StoreRemovalTests
{
    [Fact]
    public async Task Live_store_is_removed_and_refused_when_it_starts_again()
    {
        await using var cluster = await TestCluster.StartAsync(4, "tikv.pd.initial-stores = 3");
        await using var tikv = await ConnectAsync(cluster);
        var admin = tikv.Admin;
        await using var load = new WriteLoad(cluster.Client);
        await load.ProgressAsync(50);
        await cluster.Client.SplitAsync("h");
        await cluster.Client.SplitAsync("q");
        // Don't remove the store of node 1, because PD keeps its journal there.
        var node = cluster.Nodes.First(n => n.Number != 1 && n.Checksums().Count > 0);
        await cluster.MoveLeadershipAsync("a", node);
        var storeId = node.StoreId;
        var spare = cluster.Nodes.Single(n => n.Checksums().Count == 0).StoreId;

        await admin.Stores.RemoveAsync(storeId);
        var told = (await node.Tikv.Removed.WaitAsync(TimeSpan.FromSeconds(60))).Reason;
        Assert.Contains($"store {storeId} at 127.0.0.1:{node.Port} has been removed", told);
        Assert.Contains(node.DataDirectory, told);
        Assert.Contains("empty directory", told);
        Assert.Equal(StoreCondition.Tombstone, (await admin.Stores.GetStatusAsync(storeId))!.Condition);
        Assert.Equal(3u, (await admin.Stores.GetStatusAsync(spare))!.Regions);
        await load.ProgressAsync(50);

        // The removed store is refused at every start.
        await node.StopAsync();
        node.Start();
        Assert.Contains("has been removed", (await node.Tikv.Removed.WaitAsync(TimeSpan.FromSeconds(60))).Reason);
        Assert.Null(node.Tikv.Node!.Store);
        await node.StopAsync();

        // The replacement has another store id, and the same address.
        Directory.Delete(node.DataDirectory, true);
        node.Start();
        await Eventually.TrueAsync(() => node.StoreId > storeId, "the node joins as a new store");
        await Eventually.TrueAsync(
            async () => (await admin.Stores.GetStatusAsync(node.StoreId))?.Condition == StoreCondition.Up,
            "the new store is up"
        );
        await load.StopAsync();
        await node.StopAsync();
        await cluster.AllReplicasAreEqualAsync();
        await load.EveryAcknowledgedWriteIsThereAsync();
    }

    [Fact]
    public async Task Dead_store_is_replaced_by_a_new_one()
    {
        await using var cluster = await TestCluster.StartAsync(4, "tikv.pd.store-disconnect-time = 3s", later: 1);
        await using var tikv = await ConnectAsync(cluster);
        var admin = tikv.Admin;
        await using var load = new WriteLoad(cluster.Client);
        await load.ProgressAsync(50);
        await cluster.Client.SplitAsync("h");
        var dead = cluster.Node(3);
        var deadId = dead.StoreId;
        await dead.StopAsync();
        await load.ProgressAsync(20);

        // The dead store's regions cannot move until another store joins.
        await Eventually.TrueAsync(
            async () => (await admin.Stores.GetStatusAsync(deadId))!.Condition == StoreCondition.Disconnected,
            "the dead store is missed"
        );
        await admin.Stores.RemoveAsync(deadId);
        await Eventually.TrueAsync(
            async () =>
                (await admin.Stores.GetStatusAsync(deadId))!.WaitsFor.Contains(
                    "every store that is up already has a peer of the region",
                    StringComparison.Ordinal
                ),
            "the removal says what it waits for"
        );
        Assert.Equal(2u, (await admin.Stores.GetStatusAsync(deadId))!.Regions);
        cluster.Node(4).Start();
        await Eventually.TrueAsync(
            async () => (await admin.Stores.GetStatusAsync(deadId))!.Condition == StoreCondition.Tombstone,
            "every region has left the dead store"
        );
        await load.ProgressAsync(50);
        await load.StopAsync();
        await cluster.AllReplicasAreEqualAsync();
        Assert.Equal(2, cluster.Node(4).Checksums().Count);
        await load.EveryAcknowledgedWriteIsThereAsync();
        foreach (var region in await admin.Regions.ListAsync())
            Assert.Equal(
                3,
                region.Region.Peers.Count(p => p.Role == Protocol.Metapb.PeerRole.Voter && p.StoreId != deadId)
            );

        // When the dead node starts again, it learns that its store has been removed.
        dead.Start();
        Assert.Contains($"store {deadId}", (await dead.Tikv.Removed.WaitAsync(TimeSpan.FromSeconds(60))).Reason);
    }

    [Fact]
    public async Task Destroyed_store_is_replaced_at_the_same_address()
    {
        await using var cluster = await TestCluster.StartAsync(3, "tikv.pd.store-disconnect-time = 3s");
        await using var tikv = await ConnectAsync(cluster);
        var admin = tikv.Admin;
        await using var load = new WriteLoad(cluster.Client);
        await load.ProgressAsync(50);
        var node = cluster.Node(3);
        var deadId = node.StoreId;
        await node.StopAsync();
        Directory.Delete(node.DataDirectory, true);
        node.Start();
        await Eventually.TrueAsync(
            async () => (await admin.Stores.GetStatusAsync(deadId))!.Condition == StoreCondition.Tombstone,
            "the region has left the dead store"
        );
        await load.ProgressAsync(50);
        await load.StopAsync();
        await cluster.AllReplicasAreEqualAsync();
        await load.EveryAcknowledgedWriteIsThereAsync();
        Assert.NotEqual(deadId, node.StoreId);
    }

    [Fact]
    public async Task Store_that_restarts_at_another_address_is_found_by_peers_and_clients()
    {
        // The heartbeat intervals are so long that no heartbeat announces the new address.
        await using var cluster = await TestCluster.StartAsync(
            3,
            """
            tikv.store.pd-heartbeat-interval = 600s
            tikv.store.region-heartbeat-interval = 600s
            """
        );
        await using var tikvOfClient = await ActorClient.ConnectAsync($"127.0.0.1:{cluster.Node(1).Port}");
        var client = tikvOfClient.Raw;
        await using var tikv = await ConnectAsync(cluster);
        var admin = tikv.Admin;
        await using var load = new WriteLoad(cluster.Client);
        await load.ProgressAsync(50);
        await client.PutAsync("k"u8.ToArray(), "before"u8.ToArray());
        var node = cluster.Node(2);
        var storeId = node.StoreId;
        var oldPort = node.Port;
        await node.StopAsync();
        node.Port = TestCluster.FreePorts(1)[0];
        Assert.NotEqual(oldPort, node.Port);
        node.Start();
        await Eventually.TrueAsync(
            async () => (await admin.Stores.GetStatusAsync(storeId))!.Store.Address == $"127.0.0.1:{node.Port}",
            "PD knows the new address"
        );

        // Raft messages reach the node at its new address, and so do clients' requests when it leads.
        await cluster.MoveLeadershipAsync("k", node);
        Assert.Equal("before", Encoding.UTF8.GetString((await client.GetAsync("k"u8.ToArray()))!));
        await client.PutAsync("k"u8.ToArray(), "after"u8.ToArray());
        Assert.Equal("after", Encoding.UTF8.GetString((await client.GetAsync("k"u8.ToArray()))!));
        await load.ProgressAsync(50);
        await load.StopAsync();
        await cluster.AllReplicasAreEqualAsync();
        await load.EveryAcknowledgedWriteIsThereAsync();
    }

    /// <summary>
    /// The test has no host. In production, the host would stop the node, and PD on it, when the store has been
    /// removed.
    /// </summary>
    [Fact]
    public async Task Store_removal_takes_a_spare_member_of_the_meta_group_with_it()
    {
        // The last store asks PD less often, so most probably it joins too late to get a peer of the first region.
        await using var cluster = await TestCluster.StartAsync(
            4,
            "tikv.pd.initial-stores = 3",
            c => c.Node(4).Config += "\ntikv.internal.store.pd-retry-interval = 2s",
            allAreMembers: true
        );
        // PD has to run on the node whose store and member it removes.
        await Task.WhenAll(cluster.Nodes.Select(n => n.IsAdmittedAsync()));
        await cluster.StopAsync();
        foreach (var other in cluster.Nodes.Skip(1))
            other.MayRunPd = false;
        cluster.Start();
        await Eventually.TrueAsync(() => cluster.Nodes.All(n => n.StoreId != 0), "all stores serve");
        await using var tikv = await ConnectAsync(cluster);
        var admin = tikv.Admin;
        await using var load = new WriteLoad(cluster.Client);
        cluster.Client.Asks = n => n.Number != 1;
        var node = cluster.Node(1);
        var storeId = node.StoreId;
        // Writes pause until the store is removed. After that, the other nodes still believe that it leads the region,
        // and have to find the new leader.
        if ((await cluster.LeaderOfAsync("a")).Status.Region.Peers.Any(p => p.StoreId == storeId))
            await cluster.MoveLeadershipAsync("a", node);
        await load.ProgressAsync(50);
        load.Pause();
        await Eventually.TrueAsync(() => load.Waiting == 0, "no write is in progress");
        // PD refuses the removal until the last store has joined.
        await Eventually.TrueAsync(async () => (await admin.Stores.ListAsync()).Count == 4, "all stores have joined");
        await admin.Stores.RemoveAsync(storeId);
        await Eventually.TrueAsync(
            async () =>
            {
                var group = await cluster
                    .Node(2)
                    .System.ActorSelection("/user/tikv/members")
                    .Ask<MetaMembersResponse>(new MetaMembersRequest { List = new() }, TimeSpan.FromSeconds(20));
                return group.Members.Any(member => member is { Id: 1, Removed: true });
            },
            "the member is removed"
        );
        Assert.True((await node.Tikv.Removed.WaitAsync(TimeSpan.FromSeconds(60))).IsPlanned);
        load.Resume();
        await load.ProgressAsync(50);

        // The meta group still works with two of its three members.
        await cluster.Node(4).StopAsync();
        Assert.Equal(StoreCondition.Tombstone, (await admin.Stores.GetStatusAsync(storeId))!.Condition);
        await admin.Keyspaces.CreateAsync("later");
        await load.ProgressAsync(50);
        await load.StopAsync();
        await load.EveryAcknowledgedWriteIsThereAsync();
    }

    private static async Task<TikvClient> ConnectAsync(TestCluster cluster) =>
        await ActorClient.ConnectAsync($"127.0.0.1:{cluster.Node(1).Port}");
}
