using TiKvActors.Placement.Rules;
using TiKvActors.Placement.Scheduling;
using TiKvActors.Placement.Versions;

namespace TiKvActors.Placement.Members;

/// <summary>Runs the <see cref="MemberChecker"/> on the last observation of the meta group. Not durable.</summary>
internal sealed class MemberService(ClusterViewFactory views, PlacementRuleService rules, ClusterVersionTable versions)
{
    public MemberObservation? Observed { get; set; }

    public MemberStep NextStep(TimeSpan now) =>
        Observed is null
            ? new MemberStep("PD has yet to check its members")
            : new MemberChecker(views.Cached(now), rules, versions, Observed).Next();
}
