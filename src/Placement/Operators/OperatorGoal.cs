using TiKvActors.Placement.Tables;

namespace TiKvActors.Placement.Operators;

/// <summary>The setting that limits how many operators run concurrently.</summary>
internal enum ScheduleLimitKind
{
    /// <summary>An administrator's operators have no limit.</summary>
    None,
    Leader,
    Region,
    Replica,
    Hot,
    Merge,
}

/// <summary>
/// An operator's target placement for a region. <see cref="OperatorStepPlanner"/> derives the steps from the region's
/// configuration, so neither a lost step nor a new PD leaves anything half done.
/// </summary>
/// <param name="Kind">The name of the scheduler or checker that set this target, or admin.</param>
internal sealed record OperatorGoal(ulong RegionId, string Kind, string Reason, ScheduleLimitKind Limit)
{
    public const string Admin = "admin";

    /// <summary>The stores that are to have a voter. Empty if no peer is to move.</summary>
    public IReadOnlyList<ulong> Stores { get; init; } = [];

    /// <summary>
    /// The stores that are to have a learner. Learners on other stores are removed if the target has
    /// <see cref="Stores"/>.
    /// </summary>
    public IReadOnlyList<ulong> Learners { get; init; } = [];

    /// <summary>
    /// Whether a learner moves to another store. The target is reached only when the new one has caught up.
    /// </summary>
    public bool MovesLearner { get; init; }

    /// <summary>The store that is to lead the region. 0 if any store may lead it.</summary>
    public ulong Leader { get; init; }

    /// <summary>
    /// The adjacent region into which the region is to merge; its stores then replace those of this target. 0 if the
    /// region is not to merge.
    /// </summary>
    public ulong MergeInto { get; init; }

    /// <summary>
    /// Stores that had a voter when the target was set, or whose learner moves. A learner that remains there is
    /// removed.
    /// </summary>
    public IReadOnlyList<ulong> OriginalStores { get; init; } = [];

    /// <summary>
    /// Maps each new voter's store to the store that it replaces. Both change in one step, so the region stays
    /// isolated between the steps. Null if any voter may leave.
    /// </summary>
    public IReadOnlyDictionary<ulong, ulong>? Replacements { get; init; }

    /// <summary>
    /// The stores whose replica is damaged or wrong. It must not lead, because new replicas are copies of the leader's.
    /// </summary>
    public IReadOnlyList<ulong> Unhealthy { get; init; } = [];

    /// <summary>
    /// Whether the target is a repair. A repair follows from the state of the region and the stores, so it is
    /// determined again for each step.
    /// </summary>
    public bool IsRepair { get; init; }

    /// <summary>Whether the target replaces an operator that the region already has.</summary>
    public bool IsUrgent { get; init; }

    /// <summary>Why the target cannot be reached now; empty if it can.</summary>
    public string WaitReason { get; init; } = "";

    /// <summary>Returns this target with the move of the region's voter or learner from one store to another.</summary>
    internal OperatorGoal Moving(TrackedRegion info, ulong from, ulong to) =>
        info.Voters.Contains(from)
            ? this with
            {
                Stores = [.. info.Voters.Where(id => id != from), to],
                OriginalStores = [.. info.Voters],
            }
            : this with
            {
                Stores = [.. info.Voters],
                Learners = [to],
                OriginalStores = [from],
                MovesLearner = true,
            };
}
