using TiKvActors.Placement.Requests;
using TiKvActors.Placement.Settings;
using TiKvActors.Placement.Tables;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Common;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Placement.Rules;

/// <summary>Lists and changes the placement rules, and works out how many replicas and stores they need.</summary>
internal sealed class PlacementRuleService(
    PlacementRules placement,
    StoreTable stores,
    MaxReplicasSetting replicas,
    RuntimeSettings settings
)
{
    /// <summary>Whether all regions should have the same number of voters, because no rule has a range.</summary>
    public bool AreVoterCountsEqual => !placement.HasRanges;

    /// <summary>The number of voters of a region whose keys have no rules of their own.</summary>
    public uint GeneralVoters => placement.General.Voters is [_, ..] rules ? CountOf(rules) : replicas.Current;

    public RegionRules Of(Protocol.Metapb.Region region) => placement.Of(region);

    /// <summary>Returns how many replicas each region has by these rules.</summary>
    public uint CountOf(params PlacementRule[] rules) =>
        (uint)Math.Min(rules.Sum(r => (long)r.CountOr(replicas.Current)), int.MaxValue);

    public bool LacksVoters(TrackedRegion info) =>
        RegionTable.VotersOf(info.Region) < CountOf(placement.Of(info.Region).Voters);

    /// <summary>Returns whether one of the region's peers fits no rule for its role.</summary>
    public bool HasMisplacedPeer(Protocol.Metapb.Region region, RegionRules rules) =>
        !rules.AreDefault
        && region
            .Peers.GroupBy(p => p.Role == PeerRole.Learner ? rules.Learners : rules.Voters, p => p.StoreId)
            .Any(role => role.Key.Length > 0 && FitOf(role.Key).Keep(role).Count < role.Count());

    /// <summary>Returns for example <c>5 voters on stores with disk=ssd</c>.</summary>
    public string Describe(PlacementRule rule) =>
        Plurals.Count(CountOf(rule), rule.RoleName)
        + (rule.Constraints.Count == 0 ? "" : $" on stores with {RuleFit.Describe(rule)}")
        + (rule.IsolationLevel.Length == 0 ? "" : $", each in another {rule.IsolationLevel}");

    /// <summary>
    /// Returns why rules that have enough stores now would have too few without this one; null if none.
    /// </summary>
    public string? CheckRulesWithout(ulong storeId) =>
        placement
            .Combinations.Where(r => CheckEnoughStores(r) is null)
            .Select(r => CheckEnoughStores(r, leaving: storeId))
            .FirstOrDefault(reason => reason is not null);

    public void List(ListPlacementRulesRequest request, PdCall<ListPlacementRulesResponse> call)
    {
        var inForce = placement.Combinations.SelectMany(c => c.All).ToHashSet();
        call.Response.Groups.AddRange(placement.Groups);
        call.Response.Rules.AddRange(
            (request.Region is { } region ? Of(region).All : placement.All).Select(rule => new PlacementRuleStatus
            {
                Rule = rule,
                Replicas = CountOf(rule),
                Stores = RuleFit.Describe(rule),
                StoreIds = { AllowedStores(rule) },
                IsOverridden = !inForce.Contains(rule),
            })
        );
    }

    /// <summary>Applies the changes atomically.</summary>
    public void Change(ChangePlacementRuleRequest request, PdCall<ChangePlacementRuleResponse> call)
    {
        var next = new PlacementRules();
        next.Restore(placement.All, placement.Groups, placement.LacksDefault);
        foreach (var change in request.Changes)
        {
            if (change is { Removed: true, Rule: { } rule } && !request.IgnoresMissing && !next.Named(rule).Any())
            {
                call.Fail(ErrorType.EntryNotFound, $"there is no placement rule {rule.Name}");
                return;
            }

            next.Apply(change);
        }

        var added = next.All.Except(placement.All).ToHashSet();
        var problems = request
            .Changes.Select(Validate)
            .Concat(added.Select(rule => CheckUnambiguous(rule, next)))
            .Concat(
                next.Combinations.Select(rules =>
                    CheckLeaderRule(rules) ?? (added.Overlaps(rules.All) ? CheckEnoughStores(rules) : null)
                )
            );
        if (problems.FirstOrDefault(reason => reason is not null) is { } problem)
        {
            call.FailInvalid(problem);
            return;
        }

        // Without an explicit replica count, regions would keep a rule's count after its removal.
        if (added.Any(r => r.Role == PeerRole.Voter))
            replicas.MakeExplicit(call.Events);
        if (!next.All.SequenceEqual(placement.All) || !next.Groups.SequenceEqual(placement.Groups))
            call.Events.AddRange(request.Changes);
    }

    private static bool IsName(string name) =>
        name.Length > 0 && name.All(c => char.IsAsciiLetterOrDigit(c) || c is '-' or '_' or '.');

    private static string? Validate(PlacementRuleChanged change)
    {
        if ((change.Rule is null) == (change.Group is null))
            return "a change must have either a rule or a group";
        if (change.Rule is { } rule)
            return change.Removed ? null : Validate(rule);
        if (IsName(change.Group!.Id))
            return null;
        return $"\"{change.Group.Id}\" can't be the id of a rule group: use letters, digits, and -_.";
    }

    private static string? Validate(PlacementRule rule)
    {
        if (rule is { Group: "", Id: PlacementRule.DefaultId })
        {
            return "the default rule has the number of voters that max-replicas says (tkv ctl config set "
                + $"max-replicas N). To replace the rule, name its group, {PlacementRule.DefaultGroup}";
        }

        if (!IsName(rule.Id) || (rule.Group.Length > 0 && !IsName(rule.Group)))
            return $"\"{rule.Name}\" can't be the id of a placement rule: use letters, digits, and -_.";
        if (rule is { Group: "" } and ({ Index: not 0 } or { Override: true }))
            return "a rule with an index, or that overrides, needs a group";
        if (!PlacementRule.RoleNames.Contains(rule.RoleName))
            return $"a placement rule can't have the role {rule.Role}: "
                + $"use {string.Join(", ", PlacementRule.RoleNames)}";
        if (rule is { Role: PeerRole.Voter, HasCount: true, Count: 0 })
            return "a region needs at least 1 voter. "
                + "Without a number, the rule wants as many voters as max-replicas says";
        if (rule is { Leadership: RuleLeadership.Leads, Count: > 1 })
            return "a region has only 1 leader: add a rule for voters on the same stores";
        if (!rule.EndKey.IsEmpty && KeyRanges.Compare(rule.StartKey, rule.EndKey) >= 0)
            return "the key range is empty: its end must come after its start";
        if (rule.IsolationLevel.Length > 0 && !rule.LocationLabels.Contains(rule.IsolationLevel))
            return $"the isolation level {rule.IsolationLevel} is not one of the rule's location labels";
        var wrong = rule.Constraints.FirstOrDefault(c =>
            !Enum.IsDefined(c.Operator)
            || c.Key.Length == 0
            || (c.Values.Count > 0) != (c.Operator is LabelOperator.In or LabelOperator.NotIn)
            || c.Values.Contains("")
        );
        return wrong is null
            ? null
            : $"the constraint for label \"{wrong.Key}\" is not valid: "
                + "in and not-in need values, exists and not-exists have none";
    }

    private static string? CheckUnambiguous(PlacementRule rule, PlacementRules rules)
    {
        if (rules.FindConflictingRule(rule) is not { } other)
            return null;
        var overlap =
            other.StartKey.Equals(rule.StartKey) && other.EndKey.Equals(rule.EndKey)
                ? "the same range"
                : "a part of this range";
        return $"rule {other.Name} has {overlap}, so it would not be clear which rule counts. "
            + $"Use a range inside or around that of rule {other.Name}, change rule {other.Name}, "
            + $"or remove it: tkv ctl placement remove {other.Name}";
    }

    private static string? CheckLeaderRule(RegionRules rules)
    {
        if (Array.TrueForAll(rules.Voters, r => r.Leadership == RuleLeadership.Follows))
            return "some keys would have no rule for a leader or for voters";
        if (Array.FindAll(rules.Voters, r => r.Leadership == RuleLeadership.Leads) is [var first, var second, ..])
            return $"placement rules {first.Name} and {second.Name} would both want the leader of the same regions";
        return null;
    }

    private RuleFit FitOf(PlacementRule[] rules) =>
        new(rules, stores, settings.Current with { MaxReplicas = replicas.Current });

    /// <summary>Returns the stores that the rule allows, without those being removed.</summary>
    private List<ulong> AllowedStores(PlacementRule rule, ulong leaving = 0) =>
        [
            .. stores
                .All.Where(s => s.State == StoreState.Up && s.Id != leaving && stores.Satisfies(s.Id, rule))
                .Select(s => s.Id),
        ];

    /// <param name="leaving">A store that does not count; 0 if all do.</param>
    /// <returns>
    /// Null if there are enough stores for all of the rules together. The default rule alone is not checked.
    /// </returns>
    private string? CheckEnoughStores(RegionRules rules, ulong leaving = 0)
    {
        if (rules.AreDefault)
            return null;
        if (
            rules.All.Select(rule => CheckEnoughStores(rule, leaving)).FirstOrDefault(reason => reason is not null) is
            { } alone
        )
            return alone;
        var fit = FitOf([.. rules.All]);
        var allowed = rules.All.SelectMany(rule => AllowedStores(rule, leaving)).Distinct().ToList();
        var found = fit.CountIsolated(allowed);
        return found >= fit.Wanted
            ? null
            : "placement "
                + $"{string.Join(", and ", rules.All.Select(rule => $"rule {rule.Name} wants {Describe(rule)}"))}. "
                + $"That takes {fit.Wanted} stores, but only {found} fit"
                + (fit.Keep(allowed).Count > found ? $" with the isolation level {fit.IsolationLevel}" : "")
                + ". Start more nodes, or let a rule want fewer replicas";
    }

    private string? CheckEnoughStores(PlacementRule rule, ulong leaving)
    {
        var allowed = AllowedStores(rule, leaving);
        if (allowed.Count >= CountOf(rule))
            return null;
        var found =
            allowed.Count == 0
                ? "there is no such store"
                : $"there {(allowed.Count == 1 ? "is" : "are")} only {allowed.Count}: {string.Join(", ", allowed)}";
        var (key, value) = rule.Constraints.FirstOrDefault(c => c.Operator == LabelOperator.In) is { } wanted
            ? (wanted.Key, wanted.Values[0])
            : ("KEY", "VALUE");
        return $"placement rule {rule.Name} wants {Describe(rule)}, but {found}. "
            + (
                rule.Constraints.Count > 0
                    ? $"Label more stores: tkv ctl store label ID {key}={value}"
                    : "Start more nodes, or let the rule want fewer replicas"
            );
    }
}
