using System.Diagnostics;
using System.Runtime.InteropServices;
using TiKvActors.Simulation.Stores;

namespace TiKvActors.Simulation;

/// <summary>
/// Runs the simulation as a test. <c>./tkv sim</c> runs more seeds, replays a single one, and prints its trace.
/// </summary>
public class SimulationTests
{
    /// <summary>
    /// Leaves the CPU to tests with real deadlines. The process can't be started with a low priority: on a busy machine
    /// it would then miss the test runner's deadline for connecting. On Linux each thread has its own priority, and new
    /// threads inherit it.
    /// </summary>
    public SimulationTests()
    {
        const int OneThread = 0,
            LowestPriority = 19;
        using var process = Process.GetCurrentProcess();
        if (!OperatingSystem.IsLinux())
        {
            process.PriorityClass = ProcessPriorityClass.Idle;
            return;
        }

        // The call fails only for a thread that has just ended.
        foreach (ProcessThread thread in process.Threads)
            _ = SetPriority(OneThread, thread.Id, LowestPriority);
    }

    public static TheoryData<string> Levels => [.. SimLevel.All.Select(l => l.Name)];

    /// <summary>In the full tier, all levels together take about ten minutes of one core.</summary>
    [Theory]
    [MemberData(nameof(Levels))]
    public void Simulation_of_many_seeds_finds_no_violation(string name)
    {
        var level = SimLevel.Of(name);
        var coverage = new Coverage();
        var failures = new List<string>();
        Parallel.For(1, Tier.Count(75, full: 3_000) + 1, seed =>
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

    /// <summary>This profile is used only by name, so the test of many seeds doesn't cover it.</summary>
    [Fact]
    public void Simulation_of_regions_that_split_by_size_finds_no_violation()
    {
        var level = SimLevel.Of("stores");
        var coverage = new Coverage();
        for (var seed = 1; seed <= 100; seed++)
        {
            var result = level.Run(seed, "stores-sizes", level.DefaultSteps, null);
            coverage.Add(result.Coverage);
            Assert.True(result.Failure is null, $"seed {seed}: {result.Failure}");
        }

        Assert.True(coverage["splits by size"] > 10, $"{coverage}");
    }

    [Fact]
    public void Simulation_of_narrow_links_finds_no_violation()
    {
        var level = SimLevel.Of("stores");
        var coverage = new Coverage();
        for (var seed = 1; seed <= Tier.Count(12, full: 200); seed++)
        {
            var result = level.Run(seed, "stores-links", level.DefaultSteps, null);
            coverage.Add(result.Coverage);
            Assert.True(result.Failure is null, $"seed {seed}: {result.Failure}");
        }

        Assert.All(NarrowLinkRun.Probes, probe => Assert.True(coverage[probe] > 0, probe));
    }

    [Fact]
    public void Simulation_of_full_disks_finds_no_violation()
    {
        var level = SimLevel.Of("merges");
        var coverage = new Coverage();
        for (var seed = 1; seed <= Tier.Count(10, full: 500); seed++)
        {
            var result = level.Run(seed, "merges-full-disks", level.DefaultSteps, null);
            coverage.Add(result.Coverage);
            Assert.True(result.Failure is null, $"seed {seed}: {result.Failure}");
        }

        Assert.True(coverage["full disks: a follower is short of space"] > 0, $"{coverage}");
    }

    [Fact]
    public void Simulation_of_slow_disks_makes_progress()
    {
        var level = SimLevel.Of("stores");
        var coverage = new Coverage();
        for (var seed = 1; seed <= Tier.Count(15, full: 300); seed++)
        {
            var result = level.Run(seed, "stores-slow-disks", level.DefaultSteps, null);
            coverage.Add(result.Coverage);
            Assert.True(result.Failure is null, $"seed {seed}: {result.Failure}");
        }

        Assert.True(coverage["health: slow syncs"] > 0 && coverage["health: hung reads"] > 0, $"{coverage}");
    }

    [Fact]
    public void Simulation_of_overloaded_stores_finds_no_violation()
    {
        var level = SimLevel.Of("stores");
        var coverage = new Coverage();
        for (var seed = 1; seed <= Tier.Count(30, full: 500); seed++)
        {
            var result = level.Run(seed, "stores-overload", level.DefaultSteps, null);
            coverage.Add(result.Coverage);
            Assert.True(result.Failure is null, $"seed {seed}: {result.Failure}");
        }

        Assert.True(coverage["overload: leaders are full"] > 0, $"{coverage}");
        Assert.True(coverage["overload: followers are full"] > 0, $"{coverage}");
    }

    [Theory]
    [InlineData("stores")]
    [InlineData("merges")]
    public void Simulation_of_sites_finds_no_violation(string name)
    {
        var level = SimLevel.Of(name);
        var coverage = new Coverage();
        for (var seed = 1; seed <= Tier.Count(30, full: 500); seed++)
        {
            var result = level.Run(seed, $"{name}-sites", level.DefaultSteps, null);
            coverage.Add(result.Coverage);
            Assert.True(result.Failure is null, $"seed {seed}: {result.Failure}");
        }

        Assert.True(coverage["snapshots: pulled within the site"] > 3, $"{coverage}");
    }

    /// <summary>These profiles, too, are used only by name.</summary>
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

    private static void RunWithMerges(string profile, IReadOnlyList<string> ownProbes)
    {
        var level = SimLevel.Of("merges");
        var coverage = new Coverage();
        for (var seed = 1; seed <= Tier.Count(30, full: 500); seed++)
        {
            var result = level.Run(seed, profile, level.DefaultSteps, null);
            coverage.Add(result.Coverage);
            Assert.True(result.Failure is null, $"seed {seed}: {result.Failure}");
        }

        string[] probes = [.. ownProbes, "merges: applied by a replica", "snapshots: pulled"];
        Assert.DoesNotContain(probes, probe => coverage[probe] == 0);
    }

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

    [DllImport("libc", EntryPoint = "setpriority")]
    private static extern int SetPriority(int which, int who, int priority);
}
