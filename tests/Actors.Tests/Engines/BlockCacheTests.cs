using TiKvActors.Actors.Tests.Harness;

namespace TiKvActors.Actors.Tests.Engines;

public sealed class BlockCacheTests
{
    private const int ValueBytes = 100_000;

    /// <summary>
    /// A node replaces its actor system after a long partition. Each former one kept an eighth of the node's memory.
    /// </summary>
    [Fact]
    public async Task Terminated_actor_system_frees_its_block_cache()
    {
        await using var cluster = await TestCluster.StartAsync(1);
        var node = cluster.Node(1);
        await using (var tikv = await ActorClient.ConnectAsync($"127.0.0.1:{node.Port}"))
            await tikv.Raw.PutAsync("key", new byte[ValueBytes]);
        // A restart moves the value to an SST file.
        await node.StopAsync();
        node.Start();
        await cluster.LeaderOfAsync("key");
        await using (var tikv = await ActorClient.ConnectAsync($"127.0.0.1:{node.Port}"))
            Assert.NotNull(await tikv.Raw.GetAsync("key"));
        var cache = node.Tikv.EngineOwner.BlockCache!;
        Assert.InRange(cache.UsedBytes, ValueBytes, long.MaxValue);

        await node.StopAsync();

        Assert.InRange(cache.UsedBytes, 0, ValueBytes / 10);
    }
}
