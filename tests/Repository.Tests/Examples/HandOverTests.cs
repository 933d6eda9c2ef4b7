using TiKvActors.Hosting;

namespace TiKvActors.Repository.Tests.Examples;

[Trait("Tier", "Full")]
public sealed class HandOverTests
{
    [Fact]
    public async Task Snapshot_only_entity_saves_after_a_shard_hand_over()
    {
        await using var cluster = await TikvTestCluster.StartAsync();
        Assert.Equal(HandOverProgram.Expected, await HandOverProgram.RunAsync(cluster.ConnectionString));
    }
}
