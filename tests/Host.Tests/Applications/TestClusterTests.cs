using Akka.Configuration;
using TiKvActors.Client;
using TiKvActors.Hosting;

namespace TiKvActors.Host.Tests.Applications;

public class TestClusterTests
{
    [Theory]
    [Trait("Tier", "Full")]
    [InlineData(1)]
    [InlineData(4)]
    public async Task Cluster_serves_all_of_its_clients_and_leaves_nothing_behind(int nodes)
    {
        var directory = "";
        await using var cluster = await TikvTestCluster.StartAsync(
            new TikvTestClusterOptions { Nodes = nodes, ConfigureNode = node => directory = Path.GetDirectoryName(node.DataDirectory)! })
            .WaitAsync(TestApplication.Patience);
        await using (var outsider = new TikvClient(cluster.ConnectionString))
        {
            for (var i = 0; i < nodes; i++)
            {
                await cluster.Nodes[i].Client.Raw.PutAsync("writer", $"{i}");
                Assert.Equal($"{i}", await outsider.Raw.GetStringAsync("writer"));
            }
        }

        Assert.True(Directory.Exists(directory));
        await cluster.DisposeAsync();
        Assert.False(Directory.Exists(directory));
        Assert.All(cluster.Nodes, node => Assert.True(node.System.WhenTerminated.IsCompleted));
    }

    [Fact]
    public async Task Cluster_that_cannot_start_leaves_nothing_behind()
    {
        var directory = "";
        await Assert.ThrowsAsync<ConfigurationException>(() => TikvTestCluster.StartAsync(new TikvTestClusterOptions
        {
            ConfigureNode = node => (directory, node.ApiMode) = (Path.GetDirectoryName(node.DataDirectory)!, "v3"),
        }));
        Assert.NotEmpty(directory);
        Assert.False(Directory.Exists(directory));
    }
}
