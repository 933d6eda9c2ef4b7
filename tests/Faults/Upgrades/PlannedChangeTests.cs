using TiKvActors.Protocol;

namespace TiKvActors.Faults.Upgrades;

[Trait("Tier", "Full")]
public class PlannedChangeTests(ITestOutputHelper print)
{
    /// <summary>A node that stops transfers its leaders.</summary>
    [Fact]
    public async Task Splits_and_a_rolling_restart_fail_no_call()
    {
        await using var cluster = new ServerCluster(3, print);
        await cluster.StartAsync(0, 1, 2);
        await using var client = await cluster.ConnectAsync();
        await using var load = new FaultlessLoad(cluster.Endpoints);
        for (var node = 0; node < 3; node++)
        {
            await load.ProgressAsync();
            await client.Admin.Regions.SplitAsync([$"{node}"], KeyKind.Raw);
            await Eventually.TrueAsync(
                async () => await client.Admin.Nodes.CheckSafeToStopAsync(cluster.AddressOf(node)) is [],
                $"node {node} is safe to stop"
            );
            Assert.Equal(0, await cluster[node].TerminateAsync());
            await load.ProgressAsync();
            await cluster.StartAsync(node);
        }

        await load.EndAsync();
        await load.VerifyAsync();
    }
}
