using TiKvActors.Simulation.Etcd;
using TiKvActors.Simulation.Operators;
using TiKvActors.Simulation.Stores;
using TiKvActors.Simulation.Timestamps;

namespace TiKvActors.Simulation;

/// <summary>
/// A level of simulation: groups of the Raft core, whole stores without and with merges of regions, the timestamp
/// oracle, etcd's API, or operators. The same seed means a different run on each level.
/// </summary>
internal sealed record SimLevel(
    string Name,
    int DefaultSteps,
    IReadOnlyList<string> Profiles,
    IReadOnlyList<string> Probes,
    Func<int, string?, int, TextWriter?, SimResult> Simulate
)
{
    public static readonly IReadOnlyList<SimLevel> All =
    [
        new("raft", Simulation.DefaultSteps, [.. SimProfile.All.Select(p => p.Name)], RaftProbes.All, Simulation.Run),
        new(
            "stores",
            StoreSimulation.DefaultSteps,
            [.. StoreProfile.All.Select(p => p.Name)],
            StoreProbes.All,
            StoreSimulation.Run
        ),
        new(
            "merges",
            StoreSimulation.DefaultSteps,
            [.. StoreProfile.Merges.Select(p => p.Name)],
            StoreProbes.OfMerges,
            StoreSimulation.RunWithMerges
        ),
        new(
            "timestamps",
            TimestampSimulation.DefaultSteps,
            TimestampSimulation.Profiles,
            TimestampSimulation.Probes,
            TimestampSimulation.Run
        ),
        new("etcd", EtcdSimulation.DefaultSteps, EtcdSimulation.Profiles, EtcdSimulation.Probes, EtcdSimulation.Run),
        new(
            "operators",
            OperatorSimulation.DefaultSteps,
            OperatorSimulation.Profiles,
            OperatorSimulation.Probes,
            OperatorSimulation.Run
        ),
    ];

    public SimResult Run(int seed, string? profile, int steps, TextWriter? trace)
    {
        // Simulated clients may never continue after an await. The synchronization context of a test would wait for
        // them forever.
        var context = SynchronizationContext.Current;
        SynchronizationContext.SetSynchronizationContext(null);
        try
        {
            return Simulate(seed, profile, steps, trace);
        }
        finally
        {
            SynchronizationContext.SetSynchronizationContext(context);
        }
    }

    public static SimLevel Of(string name) => All.First(l => l.Name == name);
}
