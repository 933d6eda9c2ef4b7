using TiKvActors.Actors.Tests.Harness;

namespace TiKvActors.Actors.Tests.Requests;

[Collection<ThreeNodes>]
public sealed class FirstStepsTests(ThreeNodes shared)
{
    [Fact]
    public async Task Three_nodes_form_a_cluster_and_serve_requests()
    {
        var cluster = shared.Cluster;
        var prefix = shared.NewPrefix();
        await cluster.Client.PutAsync($"{prefix}a", "1");
        Assert.Equal("1", await cluster.Client.GetAsync($"{prefix}a"));
        Assert.Null(await cluster.Client.GetAsync($"{prefix}b"));
        await cluster.AllReplicasAreEqualAsync();
    }
}
