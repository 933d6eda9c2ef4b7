using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Placement.Rules;

/// <summary>
/// The rules that say how many replicas the regions of a key range have, and on which stores. As in TiKV's PD, they are
/// ordered by group and index. All rules that contain a key apply together, but one that overrides cancels the earlier
/// ones of its group, and a group that overrides cancels the earlier groups. Among rules with the same index, a
/// narrower one comes later. Compare PD's pkg/schedule/placement/rule_manager.go.
/// </summary>
internal sealed class PlacementRules
{
    private static readonly Comparer<ByteString> _endOrder = Comparer<ByteString>.Create(
        (a, b) => RegionKeys.CompareEnds(a.Span, b.Span)
    );

    private readonly Dictionary<(string Group, string Id), PlacementRule> _rules = [];
    private readonly SortedDictionary<string, RuleGroup> _groups = new(StringComparer.Ordinal);

    // Derived from the rules and groups. Null after a change.
    private PlacementRule[]? _ordered;
    private ByteString[]? _bounds;
    private RegionRules?[]? _betweenBounds;
    private RegionRules? _general;

    public PlacementRules() => Apply(new PlacementRuleChanged { Rule = PlacementRule.NewDefault() });

    /// <summary>All rules, in the order in which they apply.</summary>
    public IReadOnlyList<PlacementRule> All =>
        _ordered ??= [
            .. _rules
                .Values.OrderBy(r => _groups.GetValueOrDefault(r.Group)?.Index ?? 0)
                .ThenBy(r => r.Group, StringComparer.Ordinal)
                .ThenBy(r => r.Index)
                .ThenBy(r => r.StartKey, ByteStringComparer.Instance)
                .ThenByDescending(r => r.EndKey, _endOrder)
                .ThenBy(r => !r.Override)
                .ThenBy(r => r.Id, StringComparer.Ordinal),
        ];

    /// <summary>The groups that have an index, or override.</summary>
    public IEnumerable<RuleGroup> Groups => _groups.Values;

    /// <summary>Whether some rule is for only part of the keys.</summary>
    public bool HasRanges => Bounds.Length > 1;

    public bool LacksDefault => Find(PlacementRule.NewDefault()) is null;

    /// <summary>The rules that apply where no rule has its own range.</summary>
    internal RegionRules General => _general ??= Select(ByteString.Empty, ByteString.Empty);

    /// <summary>The rule set of each range between two rule boundaries.</summary>
    internal IEnumerable<RegionRules> Combinations => Enumerable.Range(0, Bounds.Length).Select(After);

    /// <summary>The keys at which a rule begins or ends, ascending. The first one is empty.</summary>
    private ByteString[] Bounds =>
        _bounds ??= [
            .. _rules
                .Values.SelectMany(r => new[] { r.StartKey, r.EndKey })
                .Append(ByteString.Empty)
                .Distinct()
                .Order(ByteStringComparer.Instance),
        ];

    /// <summary>Returns the rule with the same group and id; null if none.</summary>
    public PlacementRule? Find(PlacementRule rule) => _rules.GetValueOrDefault((rule.Group, rule.Id));

    /// <summary>
    /// Returns the rules that a change replaces or removes. Without a group, it means the groups of both roles.
    /// </summary>
    public IEnumerable<PlacementRule> Named(PlacementRule rule) =>
        (rule.Group.Length > 0 ? [rule.Group] : new[] { PlacementRule.DefaultGroup, PlacementRule.LearnerGroup })
            .Select(group => _rules.GetValueOrDefault((group, rule.Id)))
            .OfType<PlacementRule>();

    public void Apply(PlacementRuleChanged changed)
    {
        _ordered = null;
        _bounds = null;
        _betweenBounds = null;
        _general = null;
        if (changed.Group is { Index: 0, Override: false })
            _groups.Remove(changed.Group.Id);
        else if (changed.Group is { } group)
            _groups[group.Id] = group;

        if (changed.Rule is null)
            return;
        foreach (var old in Named(changed.Rule))
            _rules.Remove((old.Group, old.Id));
        if (!changed.Removed)
        {
            var rule = WithGroup(changed.Rule);
            _rules[(rule.Group, rule.Id)] = rule;
        }
    }

    public void Restore(IEnumerable<PlacementRule> rules, IEnumerable<RuleGroup> groups, bool lacksDefault)
    {
        Apply(new PlacementRuleChanged { Rule = PlacementRule.NewDefault(), Removed = lacksDefault });
        foreach (var rule in rules)
            Apply(new PlacementRuleChanged { Rule = rule });
        foreach (var group in groups)
            Apply(new PlacementRuleChanged { Group = group });
    }

    internal RegionRules Of(Region region)
    {
        var at = LastBoundUpTo(region.StartKey);
        // A region that has yet to be split follows the rules that all its keys have.
        return
            at + 1 < Bounds.Length
            && KeyRanges.Contains(region, Bounds[at + 1])
            && Select(region.StartKey, region.EndKey) is { Voters.Length: > 0 } common
            ? common
            : After(at);
    }

    /// <summary>Returns whether a rule's range begins or ends at this region key.</summary>
    public bool IsBound(ByteString key) => !key.IsEmpty && Bounds[LastBoundUpTo(key)].Equals(key);

    /// <summary>Returns the keys inside the region at which the range of a rule begins or ends.</summary>
    public IEnumerable<ByteString> BoundsIn(Region region) =>
        Bounds.Skip(LastBoundUpTo(region.StartKey) + 1).TakeWhile(key => KeyRanges.Contains(region, key));

    /// <summary>
    /// Returns a rule whose precedence over this one is ambiguous, because neither range is narrower.
    /// </summary>
    public PlacementRule? FindConflictingRule(PlacementRule rule) =>
        !rule.Override
            ? null
            : All.FirstOrDefault(r =>
                r.Override
                && r.Id != rule.Id
                && (r.Group, r.Index) == (rule.Group, rule.Index)
                && KeyRanges.Overlaps(r.StartKey, r.EndKey, rule.StartKey, rule.EndKey)
                && Contains(r, rule.StartKey, rule.EndKey) == Contains(rule, r.StartKey, r.EndKey)
            );

    /// <summary>Assigns a rule without a group to the group in which it overrides wider rules of its role.</summary>
    private static PlacementRule WithGroup(PlacementRule rule) =>
        rule.Group.Length > 0
            ? rule
            : new PlacementRule(rule)
            {
                Group = rule.Role == PeerRole.Learner ? PlacementRule.LearnerGroup : PlacementRule.DefaultGroup,
                Index = PlacementRule.NestedIndex,
                Override = true,
            };

    private static bool Contains(PlacementRule rule, ByteString startKey, ByteString endKey) =>
        KeyRanges.Compare(rule.StartKey, startKey) <= 0 && _endOrder.Compare(endKey, rule.EndKey) <= 0;

    private int LastBoundUpTo(ByteString key)
    {
        var at = Array.BinarySearch(Bounds, key, ByteStringComparer.Instance);
        return at >= 0 ? at : ~at - 1;
    }

    private RegionRules After(int bound) =>
        (_betweenBounds ??= new RegionRules?[Bounds.Length])[bound] ??= Select(
            Bounds[bound],
            bound + 1 < Bounds.Length ? Bounds[bound + 1] : ByteString.Empty
        );

    private RegionRules Select(ByteString startKey, ByteString endKey)
    {
        var selected = new List<PlacementRule>();
        foreach (var rule in All.Where(r => Contains(r, startKey, endKey)))
        {
            var groupOverrides = _groups.GetValueOrDefault(rule.Group) is { Override: true };
            selected.RemoveAll(earlier => earlier.Group == rule.Group ? rule.Override : groupOverrides);
            selected.Add(rule);
        }

        return new RegionRules(selected);
    }
}
