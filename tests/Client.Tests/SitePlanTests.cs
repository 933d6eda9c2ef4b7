using Google.Protobuf;
using TiKvActors.Client.Admin;

namespace TiKvActors.Client.Tests;

public class SitePlanTests
{
    [Theory]
    [InlineData("a b c", "a", SurvivalGoal.Site, 5, "a 1 leader, a 1 voter, b 2 voter, c 1 follower")]
    [InlineData("a b c", "c", SurvivalGoal.Site, 5, "a 2 voter, b 2 follower, c 1 leader")]
    [InlineData("d c b a", "d", SurvivalGoal.Site, 3, "d 1 leader, c 1 voter, b 1 follower, a 1 learner")]
    [InlineData("a b", "b", SurvivalGoal.Node, 3, "a 1 learner, b 1 leader, b 2 voter")]
    public void Plan_becomes_rules_from_which_it_can_be_read(
        string sites,
        string primary,
        SurvivalGoal goal,
        int voters,
        string expected
    )
    {
        var plan = new SitePlan(sites.Split(' '), primary, goal, voters);
        var rules = plan.ToRules("", ByteString.Empty, ByteString.Empty).ToList();
        Assert.Equal(expected, string.Join(", ", rules.Select(r => $"{r.Site} {r.Count} {r.RoleName}")));
        var read = SitePlan.Of([.. rules.AsEnumerable().Reverse()])!;
        Assert.Equal(plan.Sites, read.Sites);
        Assert.Equal(plan, read with { Sites = plan.Sites });
    }

    [Theory]
    [InlineData("a b x", SurvivalGoal.Site, 5, "no store is in site \"x\": the sites are a, b, c")]
    [InlineData("a b", SurvivalGoal.Site, 3, "it takes three sites")]
    [InlineData("a b a", SurvivalGoal.Site, 3, "the sites must be different")]
    [InlineData("a c b", SurvivalGoal.Site, 5, "site c needs 2 stores")]
    [InlineData("a b c", SurvivalGoal.Site, 4, "a region can't have 4 voters")]
    [InlineData("a b c", SurvivalGoal.Node, 3, "site a needs 3 stores")]
    public void Plan_that_the_stores_cannot_satisfy_is_refused(
        string sites,
        SurvivalGoal goal,
        int voters,
        string reason
    ) =>
        Assert.StartsWith(
            reason,
            new SitePlan(sites.Split(' '), "a", goal, voters).CheckFeasible(
                new Dictionary<string, int>
                {
                    ["a"] = 2,
                    ["b"] = 2,
                    ["c"] = 1,
                }
            )
        );
}
