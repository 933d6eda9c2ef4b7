using TiKvActors.Protocol.Metapb;

namespace TiKvActors.Protocol;

internal sealed partial class PlacementRule
{
    /// <summary>The id of the rule that a new cluster has.</summary>
    public const string DefaultId = "default";

    /// <summary>The group of the default rule, and of the rules for voters that were added without a group.</summary>
    public const string DefaultGroup = "pd";

    /// <summary>The group of the rules for learners that were added without a group.</summary>
    public const string LearnerGroup = "pd-learners";

    /// <summary>
    /// The index of the rules that were added without a group. Among them, the narrowest range counts.
    /// </summary>
    public const int NestedIndex = 1;

    /// <summary>PD's names of the roles, in the order in which their replicas should lead.</summary>
    public static IReadOnlyList<string> RoleNames { get; } = ["leader", "voter", "follower", "learner"];

    /// <summary>GROUP/ID, or only the id in the two built-in groups.</summary>
    public string Name => Group is "" or DefaultGroup or LearnerGroup ? Id : $"{Group}/{Id}";

    /// <summary>Whether this is the default rule, unchanged.</summary>
    public bool IsDefault => Id == DefaultId && Equals(NewDefault());

    /// <summary>
    /// <see cref="Role"/> and <see cref="Leadership"/> as one of <see cref="RoleNames"/>; empty if they are not valid.
    /// </summary>
    /// <exception cref="ArgumentException">The new value is not one of the names.</exception>
    public string RoleName
    {
        get => RoleNames.FirstOrDefault(name => Parse(name) == (Role, Leadership), "");
        set => (Role, Leadership) = Parse(value);
    }

    /// <summary>The only site in which the rule allows replicas; null if it names none, or several.</summary>
    public string? Site =>
        Constraints
            .FirstOrDefault(c => c is { Key: Sites.Label, Operator: LabelOperator.In, Values.Count: 1 })
            ?.Values[0];

    /// <summary>Returns the rule for max-replicas voters on any stores.</summary>
    public static PlacementRule NewDefault() => new() { Group = DefaultGroup, Id = DefaultId };

    /// <summary>Returns a rule that has only the group and the id of a <see cref="Name"/>.</summary>
    public static PlacementRule Named(string name) =>
        name.Split('/', 2) is [var group, var id] ? new() { Group = group, Id = id } : new() { Id = name };

    /// <summary>Returns the number of replicas that the rule wants.</summary>
    public uint CountOr(uint maxReplicas)
    {
        if (HasCount)
            return Count;
        if ((Role, Leadership) == (PeerRole.Voter, RuleLeadership.MayLead))
            return maxReplicas;
        return 1;
    }

    private static (PeerRole, RuleLeadership) Parse(string name) =>
        name switch
        {
            "leader" => (PeerRole.Voter, RuleLeadership.Leads),
            "voter" => (PeerRole.Voter, RuleLeadership.MayLead),
            "follower" => (PeerRole.Voter, RuleLeadership.Follows),
            "learner" => (PeerRole.Learner, RuleLeadership.MayLead),
            _ => throw new ArgumentException($"role must be one of {string.Join(", ", RoleNames)}"),
        };
}
