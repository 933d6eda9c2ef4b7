using Google.Protobuf;
using TiKvActors.Placement.Tables;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Metapb;

namespace TiKvActors.Placement.Tests.Scheduling;

/// <summary>
/// Changes placement rules at random, and stops stores and PD, while regions are balanced and merged.
/// </summary>
public sealed class PlacementSimulationTests
{
    private static int Seeds => Tier.Count(3, full: 10);
    private const string Keys = "bdfhjlnprtv";
    private static readonly string[] _zones = ["a", "b", "c"],
        _disks = ["ssd", "hdd"];

    [Fact]
    public void Regions_come_to_rest_as_their_rules_say_after_random_changes()
    {
        for (var seed = 1; seed <= Seeds; seed++)
        {
            try
            {
                Run(new Random(seed));
            }
            catch (Exception e)
            {
                throw new InvalidOperationException($"seed {seed}: {e.Message}", e);
            }
        }
    }

    /// <summary>
    /// The rules overlap, so a store that is given to the first one that it suits may be missing in another.
    /// </summary>
    [Fact]
    public void Rules_that_add_up_are_accepted_and_met_exactly_if_some_assignment_of_stores_meets_them()
    {
        var stores = Enumerable.Range(1, 7).ToArray();
        var accepted = 0;
        var seeds = Tier.Count(60, full: 200);
        for (var seed = 1; seed <= seeds; seed++)
        {
            var random = new Random(seed);
            var cluster = new SimulatedCluster(
                string.Join(
                    '\n',
                    stores.Select(id => $"store {id} {Labels(id)}").Append("region 1 2 3 size=60 times=3")
                ),
                null,
                "balance-leader",
                "balance-region"
            );
            var rules = Enumerable
                .Range(0, 4)
                .Select(n => new PlacementRule
                {
                    Group = PlacementRule.DefaultGroup,
                    Id = n == 0 ? PlacementRule.DefaultId : $"r{n}",
                    RoleName = PlacementRule.RoleNames[n == 0 ? 0 : random.Next(1, 4)],
                    Count = n == 0 ? 1 : (uint)random.Next(1, 3),
                    Constraints = { NewRule(random).Constraints },
                })
                .ToList();
            var refusal = cluster.ChangeRules(rules);
            Assert.True(
                refusal.Length == 0 == Fit([.. rules.SelectMany(r => Enumerable.Repeat(r, (int)r.Count))], stores),
                $"{seed}: {refusal}"
            );
            if (refusal.Length > 0)
                continue;
            accepted++;
            var steps = cluster.Run(TimeSpan.FromMinutes(5)).Steps;
            Assert.True(steps == cluster.Run(TimeSpan.FromMinutes(1)).Steps, $"seed {seed} does not come to rest");
            var regions = cluster.Ask<ListRegionsResponse>(new ListRegionsRequest { Header = cluster.Header }).Regions;
            Assert.All(regions, r =>
                Assert.True(
                    r.Problems.Count == 0,
                    $"seed {seed}: {r.Problems} {r.Region.Peers} {string.Join('\n', rules)}"
                )
            );
        }

        Assert.InRange(accepted, 0.25 * seeds, 0.95 * seeds);

        static bool Fit(PlacementRule[] replicas, int[] free) =>
            replicas is []
            || free.Any(store =>
                replicas[0]
                    .Constraints.All(c =>
                        Labels(store).Split(' ').Contains($"{c.Key}={c.Values[0]}") == (c.Operator == LabelOperator.In)
                    ) && Fit(replicas[1..], [.. free.Except([store])])
            );
    }

    private static void Run(Random random)
    {
        var stores = random.Next(5, 9);
        var lines = Enumerable.Range(1, stores).Select(id => $"store {id} {Labels(id)}").ToList();
        var cluster = new SimulatedCluster(
            string.Join('\n', lines.Append($"region 1 2 3 size={random.Next(60)} times={random.Next(1, 12)}")),
            new SchedulingConfig
            {
                SplitMergeInterval = TimeSpan.FromMinutes(random.Next(3)),
                LocationLabels = random.Next(2) == 0 ? [] : ["zone"],
                MaxStoreDownTime = TimeSpan.FromMinutes(2),
                StoreLimit = 100,
            },
            "balance-leader",
            "balance-region"
        );
        for (var changes = 0; changes < 12; changes++)
        {
            switch (random.Next(6))
            {
                case 0:
                    var id = random.Next(1, stores + 1);
                    cluster.Kill((ulong)id);
                    cluster.Run(TimeSpan.FromMinutes(random.Next(5)));
                    cluster.StartStore((ulong)id, Labels(id).Split(' '));
                    break;
                case 1:
                    cluster.RestartPd();
                    break;
                default:
                    // PD refuses many of these rules.
                    cluster.ChangeRules([NewRule(random)], remove: random.Next(4) == 0);
                    break;
            }

            cluster.Run(TimeSpan.FromSeconds(random.Next(200)));
        }

        cluster.Run(TimeSpan.FromMinutes(40));
        var steps = cluster.Steps;
        cluster.Run(TimeSpan.FromMinutes(20));
        Assert.Equal(steps, cluster.Steps);
        var rules = cluster
            .Ask<ListPlacementRulesResponse>(new ListPlacementRulesRequest { Header = cluster.Header })
            .Rules;
        var regions = cluster.Ask<ListRegionsResponse>(new ListRegionsRequest { Header = cluster.Header }).Regions;
        foreach (var region in regions.Where(r => r.Problems.Any(p => p != RegionProblem.EmptyRegion)))
        {
            var reason = cluster
                .Ask<ExplainRegionResponse>(
                    new ExplainRegionRequest { Header = cluster.Header, RegionId = region.Region.Id }
                )
                .Findings[0]
                .Conclusion;
            Assert.False(
                ArePossible(
                    [.. rules.Where(r => reason.Contains($"By placement rule {r.Rule.Id}:", StringComparison.Ordinal))],
                    rules[0]
                ),
                reason
            );
        }
    }

    private static string Labels(int store) => $"zone={_zones[store % 3]} disk={_disks[store / 2 % 2]}";

    /// <summary>
    /// Returns whether there are enough stores for a region. The removal of a rule can leave two others that contradict
    /// each other.
    /// </summary>
    private static bool ArePossible(List<PlacementRuleStatus> rules, PlacementRuleStatus byDefault)
    {
        if (rules.TrueForAll(r => r.Rule.Role != PeerRole.Voter))
            rules.Add(byDefault);
        return rules.SelectMany(r => r.StoreIds).Distinct().Count() >= rules.Sum(r => r.Replicas);
    }

    private static PlacementRule NewRule(Random random)
    {
        var a = random.Next(Keys.Length);
        var b = random.Next(Keys.Length);
        var rule = new PlacementRule
        {
            Id = $"r{random.Next(5)}",
            StartKey = random.Next(4) == 0 ? ByteString.Empty : ByteString.CopyFromUtf8($"{Keys[Math.Min(a, b)]}"),
            EndKey = random.Next(4) == 0 ? ByteString.Empty : ByteString.CopyFromUtf8($"{Keys[Math.Max(a, b)]}"),
            Role = random.Next(3) == 0 ? PeerRole.Learner : PeerRole.Voter,
        };
        if (random.Next(2) == 0)
            rule.Count = (uint)random.Next(rule.Role == PeerRole.Voter ? 2 : 0, 5);
        if (random.Next(2) == 0)
            rule.Constraints.Add(Constraint("disk", _disks));
        if (random.Next(3) == 0)
            rule.Constraints.Add(Constraint("zone", _zones));
        return rule;

        LabelConstraint Constraint(string key, string[] values) =>
            new()
            {
                Key = key,
                Operator = (LabelOperator)random.Next(2),
                Values = { values[random.Next(values.Length)] },
            };
    }
}
