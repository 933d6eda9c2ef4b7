using Akka.Actor;
using Akka.Cluster.Sharding;
using Akka.Configuration;
using TiKvActors.Client;
using TiKvActors.Hosting.Sharding;

namespace TiKvActors.Hosting.Tests.Applications;

public class TestClusterTests
{
    [Theory]
    [Trait("Tier", "Full")]
    [InlineData(1)]
    [InlineData(4)]
    public async Task Cluster_serves_all_of_its_clients_and_leaves_nothing_behind(int nodes)
    {
        var directory = "";
        await using var cluster = await TikvTestCluster
            .StartAsync(
                new TikvTestClusterOptions
                {
                    Nodes = nodes,
                    ConfigureNode = node => directory = Path.GetDirectoryName(node.DataDirectory)!,
                }
            )
            .WaitAsync(TestApplication.Timeout);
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

    /// <summary>The entity lives on one of the nodes, so the messages of the other one cross the network.</summary>
    [Fact]
    [Trait("Tier", "Full")]
    public async Task Entity_gets_Hyperion_messages_from_every_node_and_uses_the_client_of_its_own()
    {
        var shards = new PlacementShards(prefixBytes: 8);
        var extractor = new PlacementExtractor(shards);
        await using var cluster = await TikvTestCluster
            .StartAsync(
                new TikvTestClusterOptions
                {
                    Nodes = 2,
                    ConfigureNode = node =>
                    {
                        // begin
                        node.WithActors(
                            (system, client) =>
                                TikvSharding
                                    .Get(system)
                                    .StartAsync("cart", id => Props.Create(() => new Cart(client)), extractor)
                        );
                        // end
                        node.Setups.Add(TikvHyperion.Allow(typeof(AddItem)));
                    },
                }
            )
            .WaitAsync(TestApplication.Timeout);
        var id = shards.EntityId(KeyMode.Raw, "ada", "ada");
        foreach (var node in cluster.Nodes)
        {
            var item = new AddItem("pear");
            var carts = ClusterSharding.Get(node.System).ShardRegion("cart");
            Assert.Equal(item, await carts.Ask<AddItem>(new ShardingEnvelope(id, item), TestApplication.Timeout));
        }

        Assert.Equal("pear;pear;", await cluster.Client.Raw.GetStringAsync("ada"));
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Cluster_starts_with_the_keyspaces_that_its_clients_name()
    {
        await using var cluster = await TikvTestCluster
            .StartAsync(
                new TikvTestClusterOptions
                {
                    Keyspaces = ["shop", "blog"],
                    ConfigureNode = node => node.Client.Keyspace = "shop",
                }
            )
            .WaitAsync(TestApplication.Timeout);
        await cluster.Client.Raw.PutAsync("key", "value");
        await using var shop = new TikvClient(cluster.ConnectionString, new TikvClientOptions { Keyspace = "shop" });
        await using var blog = new TikvClient(cluster.ConnectionString, new TikvClientOptions { Keyspace = "blog" });
        Assert.Equal("value", await shop.Raw.GetStringAsync("key"));
        Assert.Null(await blog.Raw.GetStringAsync("key"));
    }

    [Fact]
    public async Task Cluster_that_cannot_start_leaves_nothing_behind()
    {
        var directory = "";
        await Assert.ThrowsAsync<ConfigurationException>(() =>
            TikvTestCluster.StartAsync(
                new TikvTestClusterOptions
                {
                    ConfigureNode = node =>
                    {
                        directory = Path.GetDirectoryName(node.DataDirectory)!;
                        node.ApiMode = "v3";
                    },
                }
            )
        );
        Assert.NotEmpty(directory);
        Assert.False(Directory.Exists(directory));
    }

    private sealed record AddItem(string Name);

    private sealed class Cart : ReceiveActor
    {
        public Cart(ITikvClient client) =>
            ReceiveAsync<AddItem>(async item =>
            {
                await client.Raw.PutAsync("ada", $"{await client.Raw.GetStringAsync("ada")}{item.Name};");
                Sender.Tell(item);
            });
    }
}
