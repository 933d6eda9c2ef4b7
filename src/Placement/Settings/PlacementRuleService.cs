using Google.Protobuf;
using TiKvActors.Placement.Requests;
using TiKvActors.Placement.Tables;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Placement.Settings;

/// <summary>Lists and changes the placement rules, and works out how many replicas and stores a rule needs.</summary>
internal sealed class PlacementRuleService(PlacementRules placement, StoreTable stores, ReplicaCount replicas)
{
    /// <summary>The id of the rule that applies where there is no other. It can't be changed.</summary>
    private const string DefaultRule = "default";

    /// <summary>Whether all regions should have the same number of voters, because no rule has a number of its own.</summary>
    public bool AreVoterCountsEqual => !placement.All.Any(r => r is { Role: PeerRole.Voter, HasCount: true });

    public RegionRules Of(Protocol.Metapb.Region region) => placement.Of(region);

    /// <summary>Returns how many voters or learners each region has by this rule.</summary>
    /// <param name="rule">Null: the default.</param>
    public uint CountOf(PlacementRule? rule) =>
        rule is { HasCount: true } ? rule.Count : rule is { Role: PeerRole.Learner } ? 1 : replicas.Current;

    public bool LacksVoters(RegionInfo info) => RegionTable.VotersOf(info.Region) < CountOf(placement.Of(info.Region).Voters);

    /// <summary>Returns for example <c>5 voters on stores with disk=ssd</c>.</summary>
    public string Describe(PlacementRule rule)
    {
        var count = CountOf(rule);
        return $"{count} {(rule.Role == PeerRole.Voter ? "voter" : "learner")}{(count == 1 ? "" : "s")}"
            + (rule.Constraints.Count == 0 ? "" : $" on stores with {PlacementRules.Describe(rule)}");
    }

    /// <summary>Returns why a rule that has enough stores now would have too few without this one; null if there is no such rule.</summary>
    public string? WhyStoreIsNeeded(ulong storeId) => placement.All.Where(r => WhyTooFewStores(r) is null)
        .Select(r => WhyTooFewStores(r, leaving: storeId)).FirstOrDefault(why => why is not null);

    public void List(ListPlacementRulesRequest request, PdCall<ListPlacementRulesResponse> call)
    {
        var rules = placement.All.OrderBy(r => r.StartKey, Comparer<ByteString>.Create(KeyRanges.Compare)).Prepend(NewDefaultRule());
        call.Response.Rules.AddRange(rules.Select(rule => new PlacementRuleStatus
        {
            Rule = rule,
            Replicas = CountOf(rule),
            Stores = PlacementRules.Describe(rule),
            StoreIds = { AllowedStores(rule) },
        }));
    }

    public void Change(ChangePlacementRuleRequest request, PdCall<ChangePlacementRuleResponse> call)
    {
        var rule = request.Rule ?? new PlacementRule();
        var known = placement.All.FirstOrDefault(r => r.Id == rule.Id);
        if (request.Remove && known is null)
        {
            call.Fail(ErrorType.EntryNotFound, $"there is no placement rule {rule.Id}");
            return;
        }

        if (!request.Remove && (WhyInvalid(rule) ?? WhyTooFewStores(rule)) is { } why)
        {
            call.Fail(ErrorType.InvalidValue, why);
            return;
        }

        // Without a number that was set, regions would keep the number of this rule when the rule is gone.
        if (rule is { Role: PeerRole.Voter, HasCount: true })
            replicas.MakeExplicit(call.Events);
        if (request.Remove || !rule.Equals(known))
            call.Events.Add(new PlacementRuleChanged { Rule = rule, Removed = request.Remove });
    }

    private static PlacementRule NewDefaultRule() => new() { Id = DefaultRule, Role = PeerRole.Voter };

    /// <summary>Returns the stores that the rule allows, without those that are being removed.</summary>
    private List<ulong> AllowedStores(PlacementRule? rule, ulong leaving = 0) =>
        [.. stores.All.Where(s => s.State == StoreState.Up && s.Id != leaving && stores.Satisfies(s.Id, rule)).Select(s => s.Id)];

    /// <returns>Null if the rule is valid.</returns>
    private string? WhyInvalid(PlacementRule rule)
    {
        if (rule.Id == DefaultRule)
        {
            return "the default rule can't be changed: it has the number of voters that max-replicas says "
                + "(AdminApi.ChangeSettingAsync(\"max-replicas\", N))";
        }

        if (rule.Id.Length == 0 || !rule.Id.All(c => char.IsAsciiLetterOrDigit(c) || c is '-' or '_' or '.'))
            return $"\"{rule.Id}\" can't be the id of a placement rule: use letters, digits, and -_.";
        if (rule.Role is not (PeerRole.Voter or PeerRole.Learner))
            return $"a placement rule can't have the role {rule.Role}: use voter or learner";
        if (rule is { Role: PeerRole.Voter, HasCount: true, Count: 0 })
            return "a region needs at least 1 voter. Without a number, the rule wants as many voters as max-replicas says";
        if (!rule.EndKey.IsEmpty && KeyRanges.Compare(rule.StartKey, rule.EndKey) >= 0)
            return "the key range is empty: its end must come after its start";
        var wrong = rule.Constraints.FirstOrDefault(c => !Enum.IsDefined(c.Operator) || c.Key.Length == 0
            || (c.Values.Count > 0) != (c.Operator is LabelOperator.In or LabelOperator.NotIn) || c.Values.Contains(""));
        if (wrong is not null)
            return $"the constraint for label \"{wrong.Key}\" is not valid: in and not-in need values, exists and not-exists have none";
        if (placement.FindCrossing(rule) is not { } other)
            return null;
        var overlap = other.StartKey.Equals(rule.StartKey) && other.EndKey.Equals(rule.EndKey) ? "the same range" : "a part of this range";
        var role = rule.Role == PeerRole.Voter ? "voters" : "learners";
        return $"rule {other.Id} has {overlap}, so it would not be clear which rule counts for {role}. Use a range inside or around "
            + $"that of rule {other.Id}, change rule {other.Id}, or remove it: AdminApi.RemovePlacementRuleAsync(\"{other.Id}\")";
    }

    /// <summary>
    /// Looks for enough stores for the rule, and for those of the other role in the same range: a store has only one replica of a region.
    /// </summary>
    /// <param name="leaving">A store that does not count; 0 if all do.</param>
    /// <returns>Null if there are enough.</returns>
    private string? WhyTooFewStores(PlacementRule rule, ulong leaving = 0)
    {
        var (needed, allowed) = (CountOf(rule), AllowedStores(rule, leaving));
        if (allowed.Count < needed)
        {
            var found = allowed.Count == 0 ? "there is no such store"
                : $"there {(allowed.Count == 1 ? "is" : "are")} only {allowed.Count}: {string.Join(", ", allowed)}";
            var (key, value) = rule.Constraints.FirstOrDefault(c => c.Operator == LabelOperator.In) is { } wanted
                ? (wanted.Key, wanted.Values[0])
                : ("KEY", "VALUE");
            return $"placement rule {rule.Id} wants {Describe(rule)}, but {found}. "
                + (rule.Constraints.Count > 0
                    ? $"Label more stores: AdminApi.ChangeSettingAsync(\"label.{key}\", \"{value}\", ID)"
                    : "Start more nodes, or let the rule want fewer replicas");
        }

        foreach (var other in placement.FindPartners(rule).Select(r => r ?? NewDefaultRule()))
        {
            var (others, together) = (CountOf(other), allowed.Union(AllowedStores(other, leaving)).Count());
            if (needed + others > together)
            {
                return $"placement rule {rule.Id} wants {Describe(rule)}, and rule {other.Id} {Describe(other)}. "
                    + $"That takes {needed + others} stores, but the two allow only {together}. "
                    + "Start more nodes, or let a rule want fewer replicas";
            }
        }

        return null;
    }
}
