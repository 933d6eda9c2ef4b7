using TiKvActors.Placement.Operators;
using TiKvActors.Placement.Rules;
using TiKvActors.Placement.Settings;
using TiKvActors.Placement.Tables;

namespace TiKvActors.Placement.Scheduling;

/// <summary>
/// Creates the <see cref="ClusterView"/> for each decision, and caches state between views. Not durable.
/// </summary>
internal sealed class ClusterViewFactory(
    StoreTable stores,
    RegionTable regions,
    OperatorTable operators,
    RuntimeSettings settings,
    PlacementRules placement,
    RequiredSplitKeys boundaries,
    ReplicaHealth health,
    CopysetTable copysets,
    SplitPolicy splits
)
{
    private readonly StoreLimits _limits = new();

    private readonly HashSet<string> _wellPlaced = [];

    /// <summary>
    /// What the running operators will change. It would take too long to compute this for each heartbeat.
    /// </summary>
    private OperatorInfluence? _expected;

    internal LeaderConstraints LeaderConstraints { get; set; } = new();

    internal PausedRanges Pauses { get; } = new();

    /// <summary>Returns a view whose scores are computed from the operators that run now.</summary>
    /// <param name="ignoresPauses">True for what an administrator has asked for.</param>
    internal ClusterView Exact(TimeSpan now, bool ignoresPauses = false) => Create(now, expected: null, ignoresPauses);

    /// <summary>
    /// Returns a cheaper view, whose scores count the operators as of the last <see cref="RefreshExpectedChanges"/>.
    /// </summary>
    /// <inheritdoc cref="Exact" path="/param"/>
    internal ClusterView Cached(TimeSpan now, bool ignoresPauses = false) => Create(now, _expected, ignoresPauses);

    public void RefreshExpectedChanges() => _expected = new OperatorInfluence(operators, regions);

    internal void Expect(OperatorGoal goal, TrackedRegion info) => _expected?.Add(goal, info);

    public void ForgetWellPlaced() => _wellPlaced.Clear();

    private ClusterView Create(TimeSpan now, OperatorInfluence? expected, bool ignoresPauses) =>
        new(
            stores,
            regions,
            operators,
            _limits,
            settings.Current,
            placement,
            boundaries,
            health,
            copysets,
            splits,
            LeaderConstraints,
            _wellPlaced,
            now,
            expected
        )
        {
            Pauses = ignoresPauses ? null : Pauses,
        };
}
