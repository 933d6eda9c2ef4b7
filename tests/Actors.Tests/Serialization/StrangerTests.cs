using TiKvActors.Actors.Tests.Harness;
using TiKvActors.Protocol;
using AkkaCluster = Akka.Cluster.Cluster;

namespace TiKvActors.Actors.Tests.Serialization;

/// <summary>
/// Nodes refuse messages and stores that don't belong to their cluster, and log both sides' cluster, version or
/// address.
/// </summary>
public sealed class StrangerTests
{
    [Fact]
    public async Task Store_that_starts_without_a_list_and_knows_no_PD_node_bootstraps_no_second_cluster()
    {
        await using var cluster = await TestCluster.StartAsync(2);
        var store = cluster.Node(2);
        await store.StopAsync();
        File.Delete(Path.Combine(store.DataDirectory, "members"));
        store.Config = "";
        store.MayRunPd = true;

        store.Start();

        Assert.Contains(
            "has no copy of PD's state",
            await store.Tikv.Membership.Refused.WaitAsync(TimeSpan.FromSeconds(60))
        );
        Assert.False(File.Exists(Path.Combine(store.DataDirectory, "meta")));
    }

    [Fact]
    public async Task Store_of_another_cluster_is_refused()
    {
        await using var cluster = await TestCluster.StartAsync(1);
        await using var other = await TestCluster.StartAsync(1);
        var here = cluster.Node(1).Tikv.Store!.ClusterId;
        var there = other.Node(1).Tikv.Store!.ClusterId;
        var stray = other.Node(1);
        await stray.StopAsync();
        stray.Config = TestCluster.JoinList([cluster.Node(1).Port]);
        stray.MayRunPd = false;
        stray.Start();
        var reason = await stray.Tikv.Membership.Refused.WaitAsync(TimeSpan.FromSeconds(60));
        Assert.Contains($"the data directory belongs to cluster {there}", reason, StringComparison.Ordinal);
        Assert.Contains($"belongs to cluster {here}", reason, StringComparison.Ordinal);

        // PD refuses the store, too, if its node gets into the Akka cluster nevertheless.
        AkkaCluster.Get(stray.System).Join(AkkaCluster.Get(cluster.Node(1).System).SelfAddress);
        await Eventually.TrueAsync(
            () =>
                stray
                    .Log.Of("TKA105")
                    .Any(line =>
                        line.Contains($"{here}", StringComparison.Ordinal)
                        && line.Contains($"{there}", StringComparison.Ordinal)
                        && line.Contains(stray.DataDirectory, StringComparison.Ordinal)
                    ),
            () => $"the store names clusters {here} and {there}: {string.Join('\n', stray.Log.Lines)}"
        );
        // The stray store still serves its own cluster, but this cluster has not registered it.
        Assert.Equal(
            [cluster.Node(1).StoreId],
            (await cluster.Client.RegionsAsync()).SelectMany(r => r.Region_.Peers).Select(p => p.StoreId)
        );
    }

    [Fact]
    public async Task Messages_of_another_protocol_version_cluster_or_actor_system_are_refused()
    {
        await using var cluster = await TestCluster.StartAsync(1);
        var node = cluster.Node(1);
        var services = node.Tikv.Store!;
        var store = cluster.Client.Selection(node, "store");
        store.Tell(
            new StoreRaftBatch
            {
                Header = new StoreHeader
                {
                    ClusterId = services.ClusterId,
                    FromStoreId = 77,
                    ToStoreId = node.StoreId,
                    ProtocolVersion = StoreProtocol.Version + 1,
                },
            }
        );
        store.Tell(
            new StoreRaftBatch
            {
                Header = new StoreHeader
                {
                    ClusterId = services.ClusterId + 1,
                    FromStoreId = 78,
                    ToStoreId = node.StoreId,
                    ProtocolVersion = StoreProtocol.Version,
                },
            }
        );
        await SaysAsync(
            "store 77",
            $"protocol version {StoreProtocol.Version + 1}",
            $"this store uses version {StoreProtocol.Version}"
        );
        await SaysAsync(
            "store 78",
            $"cluster {services.ClusterId + 1}",
            $"this store belongs to cluster {services.ClusterId}"
        );

        cluster.Client.System.ActorSelection($"akka.tcp://other@127.0.0.1:{node.Port}/user/tikv/kv").Tell("hello");
        await SaysAsync($"akka.tcp://other@127.0.0.1:{node.Port}", $"akka.tcp://tikv@127.0.0.1:{node.Port}");

        Task SaysAsync(params string[] words) =>
            Eventually.TrueAsync(
                () => node.Log.Lines.Any(line => words.All(word => line.Contains(word, StringComparison.Ordinal))),
                () => $"the node says \"{string.Join("\", \"", words)}\": {string.Join('\n', node.Log.Lines)}"
            );
    }
}
