using TiKvActors.Placement.Tables;

namespace TiKvActors.Placement.Tests.Scheduling;

/// <summary>Tests balance within a tolerance. The cases with exact results are in <c>testdata/scheduling</c>.</summary>
public sealed class BalanceTests
{
    [Theory]
    [InlineData(1)]
    [InlineData(3)]
    public void Added_stores_get_their_share_of_the_data_and_leaders(int added)
    {
        var cluster = new SimulatedCluster(
            """
            store 1
            store 2
            store 3
            region 1 2 3 size=96 times=400
            """,
            new SchedulingConfig { StoreLimit = 1000 }, "balance-leader", "balance-region");
        for (var id = 4; id < 4 + added; id++)
            cluster.StartStore((ulong)id);
        cluster.Run(TimeSpan.FromMinutes(20));
        AssertBalanced(cluster.Peers, 1200.0 / (3 + added));
        AssertBalanced(cluster.Leaders, 400.0 / (3 + added));
        var steps = cluster.Steps;
        cluster.Run(TimeSpan.FromMinutes(10));
        Assert.Equal(steps, cluster.Steps);

        static void AssertBalanced(string counts, double mean) =>
            Assert.All(counts.Split(' '), c => Assert.InRange(int.Parse(c.Split(':')[1]), 0.95 * mean, 1.05 * mean));
    }
}
