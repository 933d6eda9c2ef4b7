using System.Reflection;
using TiKvActors.Regions;
using TiKvActors.Storage;

namespace TiKvActors.Simulation.Stores;

/// <summary>The fault that happens when a store reaches a fail point.</summary>
internal enum PointFault
{
    LosePower,
    Kill,

    /// <summary>The code at the fail point throws: a disk error, or a bug in a handler.</summary>
    Throw,
    Pause,
}

/// <summary>Counts how often the run reaches each fail point, and injects the planned faults there.</summary>
internal sealed class FaultPlan(StoreCluster cluster)
{
    private sealed record Plan(SimStore? Store, string Name, PointFault Fault, int Skip);

    /// <summary>The names of all fail points except those of merges.</summary>
    public static IReadOnlyList<string> Names { get; } =
        NamesIn(typeof(FailPoints), typeof(RegionFailPoints), typeof(StoreFailPoints));

    public static IReadOnlyList<string> MergeNames { get; } = NamesIn(typeof(MergeFailPoints));

    /// <summary>The names at which this run may have faults.</summary>
    public IReadOnlyList<string> Possible { get; } =
        cluster.Profile.MergeWeight > 0 ? [.. Names, .. MergeNames, .. MergeNames, .. MergeNames] : Names;

    private static IReadOnlyList<string> NamesIn(params Type[] types) =>
        [
            .. types
                .SelectMany(t => t.GetFields(BindingFlags.Public | BindingFlags.Static))
                .Where(f => f.IsLiteral && f.FieldType == typeof(string))
                .Select(f => (string)f.GetRawConstantValue()!)
                .Order(StringComparer.Ordinal),
        ];

    // An exception at these fail points would end the store's own actors, or the journal and with it the process. The
    // nemesis kills the process there instead.
    private static readonly HashSet<string> CannotThrow =
    [
        .. typeof(StoreFailPoints)
            .GetFields(BindingFlags.Public | BindingFlags.Static)
            .Select(f => (string)f.GetRawConstantValue()!),
        FailPoints.JournalCommit,
        FailPoints.JournalDeletion,
        MergeFailPoints.MergedPeerRestarts,
        MergeFailPoints.MergedRegionCalled,
    ];

    private readonly Dictionary<string, long> _counts = [];
    private readonly List<Plan> _plans = [];

    public bool IsEmpty => _plans.Count == 0;

    public static bool CanThrow(string name) => !CannotThrow.Contains(name);

    /// <param name="store">
    /// The store that gets the fault, or null for the first store that reaches the fail point.
    /// </param>
    /// <param name="skip">How often the fail point is passed before the fault happens.</param>
    public void Add(SimStore? store, string name, PointFault fault, int skip)
    {
        if (_plans.Count < 8)
            _plans.Add(new Plan(store, name, fault, skip));
    }

    public void Clear() => _plans.Clear();

    public void Hit(SimStore store, string name)
    {
        System.Runtime.InteropServices.CollectionsMarshal.GetValueRefOrAddDefault(_counts, name, out _)++;
        if (_plans.Count > 0)
            Carry(store, name);
    }

    public void CountInto(Coverage coverage)
    {
        foreach (var (name, times) in _counts)
            coverage.Count("at " + name, times);
    }

    private void Carry(SimStore store, string name)
    {
        for (var i = 0; i < _plans.Count; i++)
        {
            var plan = _plans[i];
            if (plan.Name != name || (plan.Store is not null && plan.Store != store) || !store.IsUp)
                continue;
            if (plan.Skip > 0)
            {
                _plans[i] = plan with { Skip = plan.Skip - 1 };
                continue;
            }

            _plans.RemoveAt(i);
            Do(store, name, plan.Fault);
            return;
        }
    }

    private void Do(SimStore store, string name, PointFault fault)
    {
        var world = cluster.World;
        world.Coverage.Count($"fault at a fail point: {fault}");
        if (world.IsTracing)
            world.Trace($"store {store.Id} at {name}: {fault}");
        if (fault == PointFault.Throw)
            throw new SimulatedFaultException(name);
        if (fault == PointFault.Pause)
        {
            store.Pause(world.Between(TimeSpan.Zero, cluster.Timeout * 4), midStep: true);
            return;
        }

        store.Crash(powerFails: fault == PointFault.LosePower);
        world.After(
            world.Between(TimeSpan.Zero, world.Chance(0.5) ? cluster.Timeout / 10 : cluster.Timeout * 4),
            store.Start
        );
        throw new CrashException();
    }
}
