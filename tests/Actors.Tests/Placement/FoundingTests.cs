using TiKvActors.Actors.Tests.Cluster;

namespace TiKvActors.Actors.Tests.Placement;

public sealed class FoundingTests
{
    /// <summary>
    /// The node of the store is configured as if it had been started without --seed: to run PD for a cluster of its
    /// own.
    /// </summary>
    [Fact]
    public async Task PD_founds_no_second_cluster_on_the_node_of_an_existing_store()
    {
        await using var cluster = await TestCluster.StartAsync(2);
        var store = cluster.Node(2);
        await store.StopAsync();
        store.Config = TestCluster.MembersAt([store.Port]);
        store.MayRunPd = true;
        store.Start();
        await Eventually.TrueAsync(() => store.Log.Of("TKA406").Any(), "PD refuses to start");
    }
}
