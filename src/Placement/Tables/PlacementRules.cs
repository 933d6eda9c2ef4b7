using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Metapb;

namespace TiKvActors.Placement.Tables;

/// <summary>The rules that apply to one region. Null: the default, which is max-replicas voters on any stores, and no learners.</summary>
internal readonly record struct RegionRules(PlacementRule? Voters, PlacementRule? Learners)
{
    public bool AreDefault => Voters is null && Learners is null;

    public PlacementRule? For(Peer peer) => peer.Role == PeerRole.Learner ? Learners : Voters;
}

/// <summary>
/// The rules that say how many replicas the regions of a key range have, and on which stores. For each role, the rule with the narrowest
/// range counts. So the ranges of one role are nested or have no common keys.
/// </summary>
internal sealed class PlacementRules
{
    /// <summary>
    /// Sorted so that the narrowest of the ranges that contain a region comes first: it begins last or, with the same start, ends first.
    /// </summary>
    private readonly List<PlacementRule> _rules = [];

    public IReadOnlyList<PlacementRule> All => _rules;

    public void Apply(PlacementRuleChanged changed)
    {
        _rules.RemoveAll(r => r.Id == changed.Rule.Id);
        if (changed.Removed)
            return;
        _rules.Add(changed.Rule);
        _rules.Sort((a, b) => KeyRanges.Compare(b.StartKey, a.StartKey) is not 0 and var order ? order : CompareEnds(a.EndKey, b.EndKey));
    }

    private static int CompareEnds(ByteString a, ByteString b) =>
        a.IsEmpty || b.IsEmpty ? a.IsEmpty.CompareTo(b.IsEmpty) : KeyRanges.Compare(a, b);

    // ---- Ranges

    public RegionRules Of(Region region) => _rules.Count == 0
        ? default
        : new RegionRules(Find(region.StartKey, region.EndKey, PeerRole.Voter), Find(region.StartKey, region.EndKey, PeerRole.Learner));

    /// <summary>Returns the narrowest rule for the whole range; null if there is none.</summary>
    public PlacementRule? Find(ByteString startKey, ByteString endKey, PeerRole role)
    {
        foreach (var rule in _rules)
        {
            if (rule.Role == role && Contains(rule, startKey, endKey))
                return rule;
        }

        return null;
    }

    /// <summary>
    /// Returns the rules of the other role that apply to some of the same regions, if this rule is added. Null stands for the default rule
    /// for voters.
    /// </summary>
    public IReadOnlyCollection<PlacementRule?> FindPartners(PlacementRule added)
    {
        var next = new PlacementRules();
        foreach (var rule in _rules.Append(added))
            next.Apply(new PlacementRuleChanged { Rule = rule });
        // The rules change only where a range begins or ends.
        var partners = next._rules.SelectMany(r => new[] { r.StartKey, r.EndKey }).Append(ByteString.Empty)
            .Select(key => next.Of(new Region { StartKey = key, EndKey = ByteString.CopyFrom([.. key.Span, 0]) }));
        return added.Role == PeerRole.Voter
            ? [.. partners.Where(p => p.Voters == added && p.Learners is not null).Select(p => p.Learners).Distinct()]
            : [.. partners.Where(p => p.Learners == added).Select(p => p.Voters).Distinct()];
    }

    private static bool Contains(PlacementRule rule, ByteString startKey, ByteString endKey) =>
        KeyRanges.Compare(rule.StartKey, startKey) <= 0 && CompareEnds(endKey, rule.EndKey) <= 0;

    /// <summary>Returns whether a rule's range begins or ends at this region key.</summary>
    public bool IsBound(ByteString key) => !key.IsEmpty && _rules.Exists(r => r.StartKey.Equals(key) || r.EndKey.Equals(key));

    /// <summary>Returns the keys inside the region at which the range of a rule begins or ends.</summary>
    public IEnumerable<ByteString> BoundsIn(Region region) => _rules.Count == 0
        ? []
        : _rules.SelectMany(r => new[] { r.StartKey, r.EndKey })
            .Where(key => !key.IsEmpty && !key.Equals(region.StartKey) && KeyRanges.Contains(region, key));

    /// <summary>
    /// Returns a rule of the same role with a common part of the range, where neither of the two ranges is the narrower one.
    /// </summary>
    public PlacementRule? FindCrossing(PlacementRule added) => _rules.Find(r => r.Id != added.Id && r.Role == added.Role
        && KeyRanges.Overlaps(r.StartKey, r.EndKey, added.StartKey, added.EndKey)
        && Contains(r, added.StartKey, added.EndKey) == Contains(added, r.StartKey, r.EndKey));

    /// <summary>Returns the constraints as a text that follows "stores with"; empty if there are none.</summary>
    public static string Describe(PlacementRule rule) => string.Join(" and ", rule.Constraints.Select(c => c.Operator switch
    {
        LabelOperator.In => $"{c.Key}={string.Join('|', c.Values)}",
        LabelOperator.NotIn => $"{c.Key} other than {string.Join('|', c.Values)}",
        LabelOperator.Exists => $"a label {c.Key}",
        _ => $"no label {c.Key}",
    }));
}
