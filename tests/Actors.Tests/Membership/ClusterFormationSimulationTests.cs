using TiKvActors.Cluster.Membership;

namespace TiKvActors.Actors.Tests.Membership;

public sealed class ClusterFormationSimulationTests(ITestOutputHelper output)
{
    private static readonly TimeSpan Long = TimeSpan.FromSeconds(120);

    /// <summary>The time within which every node must be a member again after the network is back.</summary>
    private static readonly TimeSpan Recovery = TimeSpan.FromSeconds(30);

    /// <summary>
    /// With the first three, a node asked a voter that it had quarantined too seldom to notice that it was isolated.
    /// With the last, restarted nodes kept joining the part of the cluster that had to give way.
    /// </summary>
    private static readonly int[] SeedsThatFailed = [104, 188, 396, 1422];

    /// <summary>
    /// A node downs the first one that it loses, because it still has a majority. With the lower address, it also downs
    /// the second.
    /// </summary>
    [Theory]
    [InlineData(1, 2, 3)]
    [InlineData(1, 3, 2)]
    [InlineData(2, 1, 3)]
    [InlineData(2, 3, 1)]
    [InlineData(3, 1, 2)]
    [InlineData(3, 2, 1)]
    public void Node_that_loses_the_others_one_after_the_other_returns_when_the_network_does(
        int node,
        int first,
        int second
    )
    {
        for (var seed = 1; seed <= Tier.Count(2, full: 50); seed++)
        {
            var simulation = new FormationSimulation(seed, voters: 3, others: 0);
            simulation.StartAll();
            simulation.Run(Recovery);
            foreach (var (other, seconds) in new[] { (first, 3), (second, 20) })
            {
                simulation.Cut(node, other);
                simulation.Cut(other, node);
                simulation.Run(TimeSpan.FromSeconds(seconds));
            }

            simulation.Heal();
            simulation.Run(Recovery);
            Assert.True(simulation.IsOneCluster(), $"seed {seed}: {simulation.Show()}");
        }
    }

    [Fact]
    public void Nodes_return_when_the_network_does_whatever_the_order_of_cuts()
    {
        var isolated = 0;
        foreach (var seed in Enumerable.Range(1, Tier.Count(100, full: 2000)).Union(SeedsThatFailed))
        {
            var simulation = new FormationSimulation(seed, voters: seed % 3 == 0 ? 5 : 3, others: seed % 4);
            simulation.StartAll();
            simulation.Run(Recovery);
            simulation.CutAtRandom();
            simulation.Run(TimeSpan.FromSeconds(seed % 25));
            simulation.Heal();
            simulation.Run(Recovery);
            Assert.True(simulation.IsOneCluster(), $"seed {seed}: {simulation.Show()}");
            isolated += simulation.Causes.GetValueOrDefault(RestartCause.Isolated);
        }

        Assert.True(isolated > Tier.Count(2, full: 40), $"only {isolated} nodes had to end a mutual quarantine");
    }

    /// <summary>
    /// The simulation itself throws if a node is in another cluster than that of its incarnation, or forms a cluster
    /// without a committed record.
    /// </summary>
    [Fact]
    public void Nodes_end_in_one_cluster_after_random_faults()
    {
        var causes = new Dictionary<RestartCause, int>();
        var incarnations = 0;
        var restarts = 0;
        for (var seed = 1; seed <= Tier.Count(200, full: 1000); seed++)
        {
            var simulation = new FormationSimulation(seed, voters: seed % 3 == 0 ? 5 : 3, others: seed % 4);
            try
            {
                simulation.StartAll();
                simulation.Trouble(TimeSpan.FromSeconds(120));
                simulation.Settle();
                simulation.Run(Long);
                Assert.True(simulation.IsOneCluster(), simulation.Show());
            }
            catch (Exception e)
            {
                throw new InvalidOperationException($"seed {seed}: {e.Message}", e);
            }

            incarnations += simulation.Incarnations;
            restarts += simulation.Restarts;
            foreach (var (cause, count) in simulation.Causes)
                causes[cause] = causes.GetValueOrDefault(cause) + count;
        }

        output.WriteLine(
            $"{incarnations} incarnations; started again: {string.Join(", ", causes.Select(c => $"{c.Key} {c.Value}"))}"
        );
        if (!Tier.IsFull)
            return;
        // The situations that the simulation is meant for must have occurred.
        Assert.True(incarnations > 1500, $"{incarnations} incarnations");
        RestartCause[] ofPd =
        [
            RestartCause.SingletonLost,
            RestartCause.SlowsPd,
            RestartCause.BecomesPdNode,
            RestartCause.BecomesStore,
        ];
        foreach (var cause in Enum.GetValues<RestartCause>().Except(ofPd))
            Assert.True(
                causes.GetValueOrDefault(cause) > 10,
                $"{cause}: {causes.GetValueOrDefault(cause)} of {restarts} restarts"
            );
    }

    [Fact]
    public void Cluster_start_without_faults_makes_one_incarnation_and_restarts_no_node()
    {
        for (var seed = 1; seed <= Tier.Count(30, full: 200); seed++)
        {
            var simulation = new FormationSimulation(seed, voters: 3, others: 2);
            simulation.StartAll();
            simulation.Run(Long);
            Assert.True(simulation.IsOneCluster(), $"seed {seed}: {simulation.Show()}");
            Assert.Equal((1, 1, 0), (simulation.Incarnations, simulation.SelfJoins, simulation.Restarts));

            simulation.StopAll();
            simulation.StartSome(voters: 2);
            simulation.Run(Long);
            Assert.True(simulation.IsOneCluster(), $"seed {seed}: {simulation.Show()}");
            Assert.Equal((2, 2, 0), (simulation.Incarnations, simulation.SelfJoins, simulation.Restarts));

            simulation.StartAll();
            simulation.Run(Long);
            Assert.True(simulation.IsOneCluster(), $"seed {seed}: {simulation.Show()}");
            Assert.Equal((2, 2, 0), (simulation.Incarnations, simulation.SelfJoins, simulation.Restarts));
        }
    }
}
