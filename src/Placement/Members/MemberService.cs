using TiKvActors.Placement.Rules;
using TiKvActors.Placement.Scheduling;
using TiKvActors.Placement.Versions;

namespace TiKvActors.Placement.Members;

/// <summary>Runs the <see cref="MemberChecker"/> on the last observation of the meta group. Not durable.</summary>
internal sealed class MemberService(ClusterViewFactory views, PlacementRuleService rules, ClusterVersionTable versions)
{
    private MemberObservation? _observed;

    /// <summary>The change that followed from the last observation, and so has outdated it; null if none.</summary>
    private MemberStep? _change;

    public void Observe(MemberObservation observed)
    {
        _observed = observed;
        _change = null;
    }

    /// <summary>Returns the step that the caller carries out.</summary>
    public MemberStep BeginStep(TimeSpan now)
    {
        var step = NextStep(now);
        if (step.Change is not null)
            _change = step;
        return step;
    }

    /// <summary>Returns whether a node had a member at the last observation, even one that is not admitted yet.</summary>
    public bool HasMemberAt(string address) =>
        _observed?.Members.Any(member => !member.Removed && member.Address == address) ?? false;

    /// <inheritdoc cref="MemberChecker.CheckCanLeave"/>
    public string? CheckCanLeave(ulong memberId, TimeSpan now) =>
        _observed is null
            ? NextStep(now).Progress
            : new MemberChecker(views.Cached(now), rules, versions, _observed).CheckCanLeave(memberId);

    /// <summary>Returns what PD is doing or waiting for.</summary>
    public MemberStep NextStep(TimeSpan now)
    {
        if (_observed is null)
            return new MemberStep("PD has yet to check its members");
        return _change ?? new MemberChecker(views.Cached(now), rules, versions, _observed).Next();
    }
}
