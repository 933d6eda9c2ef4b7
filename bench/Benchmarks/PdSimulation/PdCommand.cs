using System.CommandLine;
using System.Runtime;
using TiKvActors.Placement.Tables;

namespace TiKvActors.Benchmarks.PdSimulation;

/// <summary>The command <c>./tkv measure pd</c>.</summary>
internal static class PdCommand
{
    public static Command Create()
    {
        var regions = new Option<int>("--regions")
        {
            Description = "Number of regions, each with three replicas",
            DefaultValueFactory = _ => 1_000_000,
        };
        var stores = new Option<int>("--stores")
        {
            Description = "Number of stores at the beginning",
            DefaultValueFactory = _ => 100,
        };
        var added = new Option<int>("--add-stores")
        {
            Description = "Number of stores that are added",
            DefaultValueFactory = _ => 100,
        };
        var minutes = new Option<int>("--minutes")
        {
            Description = "How many virtual minutes PD may take to balance the cluster",
            DefaultValueFactory = _ => 60,
        };
        var seed = new Option<int>("--seed")
        {
            Description = "Seed of all random numbers",
            DefaultValueFactory = _ => 1,
        };
        var heartbeat = new Option<double>("--heartbeat")
        {
            Description = "How often leaders report their regions, in seconds",
            DefaultValueFactory = _ => 10,
        };
        var settings = new Option<string[]>("--set")
        {
            Description =
                "A setting of PD, for example store-limit=100; can be repeated (docs/operating/scheduling.md)",
            DefaultValueFactory = _ => [],
        };
        var csv = new Option<FileInfo?>("--csv") { Description = "File for the balance in each virtual minute" };
        var copysets = new Option<bool>("--copysets") { Description = "Gather the scattered regions in copysets" };
        var command = new Command("pd", "Measure PD with many regions and simulated stores, in virtual time")
        {
            regions,
            stores,
            added,
            minutes,
            seed,
            heartbeat,
            settings,
            csv,
            copysets,
        };
        command.SetAction(parsed =>
        {
            // Without background collections, the garbage that PD makes counts as its thread's CPU time.
            GCSettings.LatencyMode = GCLatencyMode.Batch;
            var scheduling = parsed
                .GetValue(settings)!
                .Select(s => s.Split('=', 2))
                .Aggregate(new SchedulingConfig(), (c, s) => SchedulingSettings.Change(c, s[0], s[1]));
            var cluster = new LargeCluster(
                new LargeClusterOptions(parsed.GetValue(regions), parsed.GetValue(stores), parsed.GetValue(seed))
                {
                    Scheduling = scheduling,
                    HasCopysets = parsed.GetValue(copysets),
                    RegionHeartbeatInterval = TimeSpan.FromSeconds(parsed.GetValue(heartbeat)),
                    CpuTime = ThreadTime.Now,
                }
            );
            new Measurement(cluster, parsed.GetValue(regions)).Run(
                parsed.GetValue(added),
                parsed.GetValue(minutes),
                parsed.GetValue(csv)?.FullName
            );
        });
        return command;
    }
}
