using TiKvActors.Cluster.Membership;
using TiKvActors.Protocol;
using Member = TiKvActors.Protocol.MetaMembersResponse.Types.Member;

namespace TiKvActors.Cluster.Tests.Membership;

public sealed class PdMemberPlannerTests
{
    [Fact]
    public void Group_needs_an_odd_number_of_members_and_at_most_seven() =>
        Assert.Equal(
            [1, 1, 1, 3, 3, 5, 5, 7, 7, 7],
            Enumerable.Range(0, 10).Select(n => PdMemberPlanner.NeededFor((uint)n))
        );

    [Fact]
    public void New_member_is_a_healthy_node_in_the_site_with_the_fewest()
    {
        var nodes = "a1 a2 b1 b2 c1 c2 c3"
            .Split(' ')
            .ToDictionary(
                name => name,
                name => new NodeReport
                {
                    Address = name,
                    Site = name[..1],
                    MayRunPd = true,
                }
            );
        var report = new ClusterReport { Nodes = { nodes.Values } };
        Member[] members = [new() { Id = 1, Address = "a1" }, new() { Id = 2, Address = "b1" }];
        Assert.Equal("c1", PdMemberPlanner.ChooseNode(report, members));

        nodes["c1"].MayRunPd = false;
        nodes["c2"].Slowdown = new Slowdown { IsDegraded = true };
        nodes["c3"].StoreId = 9;
        report.Stores.Add(
            new StoreStatus
            {
                Store = new() { Id = 9 },
                Condition = StoreCondition.Removing,
            }
        );
        Assert.Equal("a2", PdMemberPlanner.ChooseNode(report, members));
        Assert.Equal("b2", PdMemberPlanner.ChooseNode(report, members, leaving: "b1"));
    }
}
