using TiKvActors.Actors.Tests.Harness;
using TiKvActors.Storage;

namespace TiKvActors.Actors.Tests.Engines;

[Trait("Tier", "Full")]
public sealed class EngineCloseTests
{
    /// <summary>
    /// This happens, for example, if a process was paused so long that the Akka cluster has removed its node. Then the
    /// actor system restarts while the disk still hangs.
    /// </summary>
    [Fact]
    public async Task Node_opens_its_store_again_after_a_write_outlasted_the_close_timeout()
    {
        await using var cluster = await TestCluster.StartAsync(config: "tikv.internal.storage.close-timeout = 1ms");
        await cluster.Client.PutAsync("a", "1");
        var node = cluster.Node(2);
        using var disk = new ManualResetEventSlim();
        var hangs = new TaskCompletionSource();
        node.Tikv.FailPoints.Set(FailPoints.JournalCommit, () =>
        {
            hangs.TrySetResult();
            disk.Wait();
        });
        await cluster.Client.PutAsync("a", "2");
        await hangs.Task;

        await node.StopAsync();
        node.Start();
        await Eventually.TrueAsync(() => node.Log.Of("TKA102").Count > 0, "the directory is still in use");
        disk.Set();
        await Eventually.TrueAsync(() => node.Tikv.Engines is not null, "the store opens");
        await cluster.AllReplicasAreEqualAsync();
    }

    [Fact]
    public async Task Terminated_actor_system_offers_no_gateway_to_the_ports()
    {
        await using var cluster = await TestCluster.StartAsync(1);
        var node = (await cluster.LeaderOfAsync("a")).Node;
        var tikv = node.Tikv;
        Assert.NotNull(tikv.Gateway);

        await node.StopAsync();

        Assert.Null(tikv.Gateway);
        Assert.Null(tikv.GatewayFor(1));
    }
}
