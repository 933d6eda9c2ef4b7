using TiKvActors.Placement.Tables;
using TiKvActors.Protocol.Pdpb;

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
            new SchedulingConfig { StoreLimit = 1000 },
            "balance-leader",
            "balance-region"
        );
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

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Restarted_store_gets_leaders_only_after_it_has_settled(bool hadPd)
    {
        var cluster = new SimulatedCluster(
            """
            store 1
            store 2
            store 3
            region 1 2 3 times=6
            """,
            new SchedulingConfig(),
            "balance-leader"
        );
        var balanced = cluster.Run(TimeSpan.FromMinutes(1)).Leaders;
        cluster.BeginStop(3);
        var without = cluster.Run(TimeSpan.FromSeconds(5)).Leaders;
        cluster.Kill(3);
        if (hadPd)
            cluster.RestartPd();
        cluster.Run(TimeSpan.FromSeconds(12));

        Assert.DoesNotContain(cluster.Operators, o => o.Status == OperatorStatus.Running);
        cluster.StartStore(3);

        Assert.NotEqual(balanced, without);
        Assert.Equal(without, cluster.Run(TimeSpan.FromSeconds(9)).Leaders);
        Assert.Equal(balanced, cluster.Run(TimeSpan.FromMinutes(1)).Leaders);
    }

    /// <summary>An import has scattered its regions, and has filled the first one.</summary>
    [Fact]
    public void Empty_regions_do_not_move_to_make_up_for_a_large_one()
    {
        var cluster = new SimulatedCluster(
            """
            store 1
            store 2
            store 3
            store 4
            region 1 2 3 size=96
            region 1 2 3 times=9
            region 2 3 4 times=10
            region 3 4 1 times=10
            region 4 1 2 times=10
            """,
            new SchedulingConfig { MergeScheduleLimit = 0 },
            "balance-region"
        );
        cluster.Run(TimeSpan.FromMinutes(5));
        Assert.Equal(0, cluster.Steps);

        cluster.StartStore(5);
        cluster.Run(TimeSpan.FromMinutes(5));
        Assert.InRange(int.Parse(cluster.Peers.Split(':')[^1]), 20, 30);
    }

    /// <summary>Empty regions don't count towards the stores' limits, so all their moves run concurrently.</summary>
    [Fact]
    public void Moves_that_are_half_done_cause_no_further_moves()
    {
        var cluster = new SimulatedCluster(
            "store 1\nstore 2\nstore 3\nregion 1 2 3 times=50",
            new SchedulingConfig { MergeScheduleLimit = 0 },
            "balance-region"
        )
        {
            StepsTakeTime = true,
        };
        cluster.StartStore(4);
        cluster.StartStore(5);
        cluster.Run(TimeSpan.FromMinutes(10));
        Assert.Equal("1:30 2:30 3:30 4:30 5:30", cluster.Peers);
        // The new stores need 60 peers.
        Assert.InRange(cluster.Operators.Count, 60, 63);
    }
}
