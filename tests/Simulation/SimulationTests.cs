using TiKvActors.Simulation.Stores;
using Xunit.Sdk;
using Xunit.v3;

[assembly: Parallelization(Mode = ParallelMode.All)]

namespace TiKvActors.Simulation;

/// <summary>
/// Runs the simulation as a test. <c>./tkv sim</c> runs more seeds, replays a single one, and prints its trace.
/// </summary>
public class SimulationTests
{
    public static TheoryData<string> Levels => [.. SimLevel.All.Select(l => l.Name)];

    /// <summary>In the full tier, all levels together take about ten minutes of one core.</summary>
    [Theory]
    [MemberData(nameof(Levels))]
    public void Simulation_of_many_seeds_finds_no_violation(string name)
    {
        var level = SimLevel.Of(name);
        var coverage = new Coverage();
        var failures = new List<string>();
        // Without a limit, the thread pool adds hundreds of threads, each with a cluster in memory.
        var options = new ParallelOptions { MaxDegreeOfParallelism = Environment.ProcessorCount };
        Parallel.For(1, Tier.Count(20, full: 3_000) + 1, options, seed =>
        {
            var result = level.Run(seed, null, level.DefaultSteps, null);
            lock (coverage)
            {
                coverage.Add(result.Coverage);
                if (result.Failure is not null)
                    failures.Add($"seed {seed} ({result.Profile}): {result.Failure}");
                if (result.Steps < Simulation.MinSteps || result.Faults < Simulation.MinFaults)
                    failures.Add($"seed {seed}: only {result.Steps} steps and {result.Faults} faults");
            }
        });
        Assert.Empty(failures);
        if (!Tier.IsFull)
            return;
        // If the seeds never met one of these situations, the result proves little.
        foreach (var probe in level.Probes)
            Assert.True(coverage[probe] > 0, $"never met: {probe}\n{coverage}");
    }

    [Fact]
    public void Simulation_of_regions_that_split_by_size_finds_no_violation() =>
        Run("stores-sizes", 100, ["splits by size"], times: 11);

    [Fact]
    public void Simulation_of_narrow_links_finds_no_violation() => Run("stores-links", 200, NarrowLinkRun.Probes);

    [Fact]
    public void Simulation_of_full_disks_finds_no_violation() =>
        Run("merges-full-disks", 500, ["full disks: a follower is short of space"]);

    [Fact]
    public void Simulation_of_slow_disks_makes_progress() =>
        Run("stores-slow-disks", 300, ["health: slow syncs", "health: hung reads"]);

    [Fact]
    public void Simulation_of_overloaded_stores_finds_no_violation() =>
        Run("stores-overload", 500, ["overload: leaders are full", "overload: followers are full"]);

    [Theory]
    [InlineData("stores-sites")]
    [InlineData("merges-sites")]
    public void Simulation_of_sites_finds_no_violation(string profile) =>
        Run(profile, 500, ["snapshots: pulled within the site"], times: 4);

    [Fact]
    public void Simulation_of_imports_finds_no_violation() => RunWithMerges("merges-imports", Stores.ImportRun.Probes);

    [Fact]
    public void Simulation_of_ingestions_finds_no_violation() =>
        RunWithMerges("merges-ingestions", Stores.IngestionRun.Probes);

    [Fact]
    public void Simulation_of_watches_finds_no_violation() => RunWithMerges("merges-watches", Stores.WatchRun.Probes);

    [Fact]
    public void Simulation_of_hot_keys_finds_no_violation() =>
        RunWithMerges("merges-hot-keys", [SimPeer.HandoverProbe]);

    [Fact]
    public void Simulation_of_serializable_transactions_finds_no_violation() =>
        RunWithMerges("merges-serializable", Stores.SerializableClient.Probes);

    [Fact]
    public void Simulation_finds_that_snapshot_isolation_is_not_serializable()
    {
        var serializable = Stores.StoreProfile.For(0, "merges-serializable", Stores.StoreProfile.Merges);
        var profile = serializable with { Isolation = TiKvActors.Client.TransactionIsolation.Snapshot };
        var failures = Enumerable
            .Range(1, 10)
            .Select(seed =>
                Stores.StoreSimulation.Run(seed, profile, Stores.StoreSimulation.DefaultSteps, null).Failure
            );
        Assert.Contains("serializability: ", failures.FirstOrDefault(failure => failure is not null));
    }

    /// <summary>Runs a profile that is used only by name, so that the test of many seeds doesn't cover it.</summary>
    /// <param name="seeds">How many seeds the full tier runs. The default tier stops once it has met the probes.</param>
    /// <param name="times">How often each probe must be met.</param>
    private static void Run(string profile, int seeds, IReadOnlyList<string> probes, int times = 1)
    {
        var level = SimLevel.Of(profile.Split('-')[0]);
        var coverage = new Coverage();
        for (var seed = 1; seed <= seeds; seed++)
        {
            var result = level.Run(seed, profile, level.DefaultSteps, null);
            coverage.Add(result.Coverage);
            Assert.True(result.Failure is null, $"seed {seed}: {result.Failure}");
            if (seed >= Tier.Count(4, full: seeds) && !probes.Any(IsMissing))
                break;
        }

        Assert.DoesNotContain(probes, IsMissing);

        bool IsMissing(string probe) => coverage[probe] < times;
    }

    private static void RunWithMerges(string profile, IReadOnlyList<string> probes) =>
        Run(profile, 500, [.. probes, "merges: applied by a replica", "snapshots: pulled"]);

    [Theory]
    [MemberData(nameof(Levels))]
    public void Simulation_of_one_seed_is_the_same_in_every_run(string name)
    {
        var level = SimLevel.Of(name);
        var first = new StringWriter();
        var second = new StringWriter();
        level.Run(7, null, level.DefaultSteps, first);
        level.Run(7, null, level.DefaultSteps, second);
        Assert.True(first.ToString().Length > 10_000);
        Assert.Equal(first.ToString(), second.ToString());
    }
}
