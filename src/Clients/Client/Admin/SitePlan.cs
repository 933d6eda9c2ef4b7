using Google.Protobuf;
using TiKvActors.Protocol;

namespace TiKvActors.Client.Admin;

/// <summary>The largest failure through which data must stay available.</summary>
public enum SurvivalGoal
{
    /// <summary>
    /// The loss of any one site. The voters are in three sites, so a write waits for a round trip to another site.
    /// </summary>
    Site,

    /// <summary>
    /// The loss of a node. All voters are in the primary site, so writes are fast, but stop if that site is lost.
    /// </summary>
    Node,
}

/// <summary>
/// Where the replicas and leaders of the cluster, or of one keyspace, should be. See docs/operating/sites.md.
/// </summary>
/// <param name="Sites">
/// The sites, the preferred one first. To survive the loss of a site, the first three share the voters. A site without
/// voters gets a learner.
/// </param>
/// <param name="Primary">The site that has the leaders. If it fails, they go to the first other one.</param>
/// <param name="Voters">The number of voters of each region: 3, 5, 7 or 9.</param>
public sealed record SitePlan(IReadOnlyList<string> Sites, string Primary, SurvivalGoal Survives, int Voters)
{
    private const string IdPrefix = "sites.";
    private const int VotingSites = 3;

    /// <summary>
    /// The keyspace's name. Null: the plan is for PD, and for all keys that have no plan of their own.
    /// </summary>
    public string? Keyspace { get; init; }

    /// <summary>Returns the number of voters that each region has in a site.</summary>
    public int VotersIn(string site)
    {
        if (Survives == SurvivalGoal.Node)
            return site == Primary ? Voters : 0;
        var place = Sites.ToList().IndexOf(site);
        return place is >= 0 and < VotingSites ? (Voters + VotingSites - 1 - place) / VotingSites : 0;
    }

    internal static bool Owns(PlacementRule rule) =>
        rule is { Group: PlacementRule.DefaultGroup, Site: not null }
        && rule.Id.StartsWith(IdPrefix, StringComparison.Ordinal);

    /// <summary>Reads what <see cref="ToRules"/> has written; null if the rules are no plan.</summary>
    internal static SitePlan? Of(IReadOnlyList<PlacementRule> rules)
    {
        var voters = rules.Where(r => r.Role == Protocol.Metapb.PeerRole.Voter).ToList();
        return voters.Find(r => r.Leadership == RuleLeadership.Leads) is not { Site: { } primary }
            ? null
            : new SitePlan(
                rules.OrderBy(r => r.Id, StringComparer.Ordinal).Select(r => r.Site!).Distinct().ToList(),
                primary,
                voters.TrueForAll(r => r.Site == primary) ? SurvivalGoal.Node : SurvivalGoal.Site,
                voters.Sum(r => (int)r.Count)
            );
    }

    /// <param name="stores">The number of stores in each site.</param>
    /// <returns>Null if the plan is possible.</returns>
    internal string? CheckFeasible(IReadOnlyDictionary<string, int> stores)
    {
        if (Sites.Append(Primary).FirstOrDefault(site => !stores.ContainsKey(site)) is { } unknown)
        {
            return $"no store is in site \"{unknown}\": "
                + (
                    stores.Count == 0
                        ? "start each node with its site"
                        : $"the sites are {string.Join(", ", stores.Keys.Order())}"
                );
        }

        if (Sites.Distinct().Count() < Sites.Count || !Sites.Contains(Primary))
            return $"the sites must be different, and include the primary one, {Primary}";
        if (Voters is not (3 or 5 or 7 or 9))
            return $"a region can't have {Voters} voters here: use 3, 5, 7 or 9";
        if (Survives == SurvivalGoal.Site && Sites.Count < VotingSites)
            return "it takes three sites to survive the loss of one. "
                + "With fewer, the goal must be to survive the loss of a node";
        if (VotersIn(Primary) == 0)
            return $"site {Primary} can't be the primary one: only the first three sites have voters";
        return Sites.FirstOrDefault(site => stores[site] < VotersIn(site)) is { } small
            ? $"site {small} needs {VotersIn(small)} stores for its voters, but has only {stores[small]}: "
                + "start more nodes there"
                + (Voters > 3 ? ", or ask for 3 voters" : "")
            : null;
    }

    /// <param name="name">Tells the rules of different ranges apart.</param>
    internal IEnumerable<PlacementRule> ToRules(string name, ByteString start, ByteString end)
    {
        var second = Sites.FirstOrDefault(site => site != Primary);
        foreach (var (place, site) in Sites.Index())
        {
            var voters = VotersIn(site);
            (string Role, int Count)[] wanted;
            if (site == Primary)
                wanted = [("leader", 1), ("voter", voters - 1)];
            else if (voters == 0)
                wanted = [("learner", 1)];
            else
                wanted = [(site == second ? "voter" : "follower", voters)];
            foreach (var (role, count) in wanted.Where(w => w.Count > 0))
            {
                yield return new PlacementRule
                {
                    Group = PlacementRule.DefaultGroup,
                    Id = $"{IdPrefix}{name}{place + 1:00}-{role}",
                    Index = PlacementRule.NestedIndex,
                    Override = role == "leader",
                    StartKey = start,
                    EndKey = end,
                    RoleName = role,
                    Count = (uint)count,
                    Constraints =
                    {
                        new LabelConstraint { Key = Protocol.Sites.Label, Values = { site } },
                    },
                };
            }
        }
    }
}
