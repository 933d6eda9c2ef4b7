using TiKvActors.Placement.Tables;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Common;

namespace TiKvActors.Placement.Rules;

/// <summary>
/// Assigns stores to the replicas that placement rules require. A store may match several rules, but serves only one,
/// so this is a bipartite matching. Any matched set of stores can be extended to a maximum matching. So callers choose
/// stores greedily, without backtracking. Compare PD's pkg/schedule/placement/fit.go.
/// </summary>
internal readonly struct RuleFit(PlacementRule[] rules, StoreTable stores, SchedulingConfig config)
{
    /// <summary>
    /// The number of replicas that the rules want together. 0 for voters: a region keeps those that it has.
    /// </summary>
    public int Wanted
    {
        get
        {
            var sum = 0L;
            foreach (var rule in rules)
                sum += CountOf(rule);
            return (int)Math.Min(sum, int.MaxValue);
        }
    }

    /// <summary>The location labels by which replicas are isolated, from the top level down.</summary>
    public IReadOnlyList<string> Locations => LocationsOf(Array.Find(rules, r => r.LocationLabels.Count > 0));

    /// <summary>A string such as "placement rules a, b".</summary>
    public string Names =>
        $"placement {Plurals.Plural(rules.Length, "rule")} {string.Join(", ", rules.Select(r => r.Name))}";

    public bool HasConstraints => Array.Exists(rules, r => r.Constraints.Count > 0);

    /// <summary>The label in which the replicas of a rule must differ; empty if no rule has one.</summary>
    public string IsolationLevel => rules.Select(IsolationOf).FirstOrDefault(level => level.Length > 0, "");

    /// <summary>The end of the message for a store that matches the rules but violates their isolation level.</summary>
    public string IsolationConflict =>
        $"is in the {IsolationLevel} of another replica, and isolation-level allows only one in each {IsolationLevel}";

    /// <summary>Returns the constraints as a string that follows "stores with"; empty if none.</summary>
    public static string Describe(PlacementRule rule) =>
        string.Join(
            " and ",
            rule.Constraints.Select(c =>
                c.Operator switch
                {
                    LabelOperator.In => $"{c.Key}={string.Join('|', c.Values)}",
                    LabelOperator.NotIn => $"{c.Key} other than {string.Join('|', c.Values)}",
                    LabelOperator.Exists => $"a label {c.Key}",
                    _ => $"no label {c.Key}",
                }
            )
        );

    /// <summary>
    /// Returns the stores whose replicas may stay; earlier ones are preferred. Replicas that are not isolated stay
    /// until there is a better store. A single rule keeps any number of them.
    /// </summary>
    public List<ulong> Keep(IEnumerable<ulong> storeIds) => Match(storeIds, isolates: false);

    /// <summary>
    /// Returns how many of the stores can have a replica together, if each rule's replicas are isolated.
    /// </summary>
    public int CountIsolated(IEnumerable<ulong> storeIds) => Match(storeIds, isolates: true).Count;

    /// <summary>
    /// Returns whether the rules' labels and counts allow a replica on the store, besides those on the other stores.
    /// </summary>
    public bool HasRoom(ulong storeId, IEnumerable<ulong> others) =>
        rules is [var only] ? stores.Satisfies(storeId, only) : Keep(others.Append(storeId)).Contains(storeId);

    /// <summary>Like <see cref="HasRoom"/>, but the new replica must be isolated, too.</summary>
    public bool Takes(ulong storeId, IEnumerable<ulong> others) =>
        HasRoom(storeId, others)
        && (
            (rules is [var only] && IsolationOf(only).Length == 0)
            || Match(others.Append(storeId), isolates: true).Contains(storeId)
        );

    /// <summary>Returns whether a replica may move between two stores, and is no less isolated afterwards.</summary>
    public bool CanReplace(ulong source, ulong target, List<ulong> others) =>
        Takes(target, others) && Distance(target, others) >= Distance(source, others);

    /// <summary>Returns why <see cref="HasRoom"/> is false; empty if it is true.</summary>
    public string CheckFits(ulong storeId, IEnumerable<ulong> others)
    {
        if (HasRoom(storeId, others))
            return "";
        if (rules is [var only])
            return $"{Names} allows only stores with {Describe(only)}";
        return $"{Names} want no {(HasRoom(storeId, []) ? "further " : "")}replica on such a store";
    }

    /// <summary>
    /// Returns a store's isolation score, by location labels. A difference at a higher level counts for more than any
    /// number of differences at lower levels.
    /// </summary>
    public double Distance(ulong storeId, IEnumerable<ulong> others)
    {
        var labels = Locations;
        var sum = 0.0;
        foreach (var other in labels.Count == 0 ? [] : others)
        {
            var common = CommonUnits(storeId, other, labels);
            if (common < labels.Count)
                sum += Math.Pow(100, labels.Count - common - 1);
        }

        return sum;
    }

    /// <summary>
    /// Returns whether the store differs from all others in the top-level label. Then no other store is better
    /// isolated.
    /// </summary>
    public bool IsFarthest(ulong storeId, IEnumerable<ulong> others)
    {
        foreach (var other in others)
        {
            if (other != storeId && CommonUnits(storeId, other, Locations) > 0)
                return false;
        }

        return true;
    }

    private uint CountOf(PlacementRule rule) => rule.CountOr(config.MaxReplicas);

    private IReadOnlyList<string> LocationsOf(PlacementRule? rule) =>
        rule is { LocationLabels.Count: > 0 } ? rule.LocationLabels : config.LocationLabels;

    private string IsolationOf(PlacementRule rule) =>
        rule.LocationLabels.Count > 0 ? rule.IsolationLevel : config.IsolationLevel;

    private int CommonUnits(ulong a, ulong b, IReadOnlyList<string> labels)
    {
        var common = 0;
        while (common < labels.Count && stores.LabelOf(a, labels[common]) == stores.LabelOf(b, labels[common]))
            common++;
        return common;
    }

    private List<ulong> Match(IEnumerable<ulong> storeIds, bool isolates)
    {
        var holders = Array.ConvertAll(rules, _ => new List<ulong>());
        var matched = new List<ulong>();
        foreach (var id in storeIds)
        {
            if (!matched.Contains(id) && TryAssign(id, holders, isolates, moved: []))
                matched.Add(id);
        }

        return matched;
    }

    /// <summary>Assigns the store to a rule, reassigning another store if necessary (an augmenting path).</summary>
    private bool TryAssign(ulong storeId, List<ulong>[] holders, bool isolates, List<ulong> moved)
    {
        moved.Add(storeId);
        for (var r = 0; r < rules.Length; r++)
        {
            if (!stores.Satisfies(storeId, rules[r]))
                continue;
            var held = holders[r];
            var neighbour = isolates ? FindNeighbour(storeId, rules[r], held) : -1;
            if (neighbour < 0 && (rules.Length == 1 || held.Count < CountOf(rules[r])))
            {
                held.Add(storeId);
                return true;
            }

            for (var i = 0; i < held.Count; i++)
            {
                var other = held[i];
                if ((neighbour >= 0 && i != neighbour) || moved.Contains(other))
                    continue;
                held[i] = storeId;
                if (TryAssign(other, holders, isolates, moved))
                    return true;
                held[i] = other;
            }
        }

        return false;
    }

    /// <returns>
    /// The position of the store that the rule's isolation level forbids beside this one; -1 if none.
    /// </returns>
    private int FindNeighbour(ulong storeId, PlacementRule rule, List<ulong> held)
    {
        var labels = LocationsOf(rule);
        var level = IsolationOf(rule);
        for (var i = 0; level.Length > 0 && i < held.Count; i++)
        {
            if (labels.Take(CommonUnits(storeId, held[i], labels)).Contains(level))
                return i;
        }

        return -1;
    }
}
