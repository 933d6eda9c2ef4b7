namespace TiKvActors.Placement.Operators;

/// <summary>What a scheduler or the merge checker wants to do next.</summary>
/// <param name="Goal">Null if there is nothing to do.</param>
/// <param name="Finding">What it has found, for administrators.</param>
internal readonly record struct SchedulerProposal(OperatorGoal? Goal, string Finding)
{
    public static SchedulerProposal Nothing(string finding) => new(null, finding);
}
