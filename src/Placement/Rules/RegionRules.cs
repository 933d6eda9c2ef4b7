using TiKvActors.Placement.Tables;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Metapb;

namespace TiKvActors.Placement.Rules;

/// <summary>The rules that apply to one region. Each requires its own replicas.</summary>
internal sealed class RegionRules(IReadOnlyList<PlacementRule> rules)
{
    /// <summary>Above the rank of every rule.</summary>
    public const int NoRank = 3;

    public IReadOnlyList<PlacementRule> All => rules;

    /// <summary>The rules for the leader, for voters and for followers.</summary>
    public PlacementRule[] Voters { get; } = [.. rules.Where(r => r.Role == PeerRole.Voter)];

    public PlacementRule[] Learners { get; } = [.. rules.Where(r => r.Role == PeerRole.Learner)];

    /// <summary>Whether the region has max-replicas voters on any stores, and no learners.</summary>
    public bool AreDefault { get; } = rules is [{ IsDefault: true }];

    /// <summary>Whether some voters should lead rather than others.</summary>
    public bool PreferLeaders { get; } = rules.Any(r => r.Leadership != RuleLeadership.MayLead);

    /// <summary>Returns a number that is lower the more a rule's voters should lead.</summary>
    public static int RankOf(PlacementRule rule) =>
        rule.Leadership switch
        {
            RuleLeadership.Leads => 0,
            RuleLeadership.MayLead => 1,
            _ => 2,
        };

    /// <summary>Returns 0 for a store that should lead, and a higher number the less it should.</summary>
    public int LeaderRank(ulong storeId, StoreTable stores) =>
        PreferLeaders
            ? Voters.Min(rule => stores.Satisfies(storeId, rule) ? RankOf(rule) : NoRank) - Voters.Min(RankOf)
            : 0;
}
