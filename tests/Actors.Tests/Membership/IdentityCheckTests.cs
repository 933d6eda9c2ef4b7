using TiKvActors.Actors.Membership;
using TiKvActors.Protocol;

namespace TiKvActors.Actors.Tests.Membership;

/// <summary>
/// Tests the decision of a node that starts. Nodes a, b and c are the configured members; x is another node.
/// </summary>
public sealed class IdentityCheckTests
{
    private static readonly ClusterIdentity New = new();
    private static readonly ClusterIdentity Ours = new() { ClusterId = 1, GroupId = 10 };
    private static readonly ClusterIdentity Other = new() { ClusterId = 2, GroupId = 20 };

    /// <summary>The identity of a node without a member of the meta group.</summary>
    private static readonly ClusterIdentity OurStore = new() { ClusterId = 1 };

    [Fact]
    public void Node_with_an_empty_directory_joins_any_cluster() =>
        Assert.Equal(IdentityVerdict.Confirmed, Decide(New, "x", [], ("a", Other)).Verdict);

    [Fact]
    public void Node_that_is_configured_with_itself_alone_needs_no_answer() =>
        Assert.Equal(IdentityVerdict.Confirmed, new IdentityCheck("x", ["x"]).Decide(Ours, ["x"]).Verdict);

    [Fact]
    public void Member_of_a_group_of_its_own_is_refused_by_any_node_of_another_cluster()
    {
        var decision = Decide(Ours, "x", ["x"], ("b", Other));
        Assert.Equal(IdentityVerdict.Refused, decision.Verdict);
        Assert.Contains("belongs to cluster 1, but b", decision.Why, StringComparison.Ordinal);
        Assert.Contains("belongs to cluster 2", decision.Why, StringComparison.Ordinal);
        Assert.Contains("empty directory", decision.Why, StringComparison.Ordinal);
        // It is refused even at the address of a member.
        Assert.Equal(IdentityVerdict.Refused, Decide(Ours, "c", ["c"], ("b", Other)).Verdict);
    }

    /// <summary>The group was stopped before its PD had chosen a cluster id.</summary>
    [Fact]
    public void Member_of_a_group_without_a_cluster_id_is_refused_too() =>
        Assert.Equal(
            IdentityVerdict.Refused,
            Decide(new ClusterIdentity { GroupId = 10 }, "x", ["x"], ("a", Other)).Verdict
        );

    [Fact]
    public void Member_of_a_group_of_its_own_waits_while_no_configured_node_answers()
    {
        Assert.Equal(IdentityVerdict.Waits, Decide(Ours, "x", ["x"]).Verdict);
        Assert.Equal(IdentityVerdict.Waits, Decide(Ours, "c", ["c"]).Verdict);
    }

    [Fact]
    public void Member_founds_a_cluster_with_new_nodes_that_it_is_configured_with() =>
        Assert.Equal(IdentityVerdict.Confirmed, Decide(Ours, "a", ["a"], ("b", New)).Verdict);

    [Fact]
    public void Member_of_a_group_of_its_own_waits_while_the_configured_nodes_found_a_group_without_it() =>
        Assert.Equal(IdentityVerdict.Waits, Decide(Ours, "x", ["x"], ("a", New), ("b", New), ("c", New)).Verdict);

    [Fact]
    public void Member_starts_although_the_other_members_are_down() =>
        Assert.Equal(IdentityVerdict.Confirmed, Decide(Ours, "a", ["a", "b", "c"]).Verdict);

    [Fact]
    public void Member_is_not_refused_because_of_one_other_member_with_a_wrong_directory()
    {
        Assert.Equal(IdentityVerdict.Confirmed, Decide(Ours, "a", ["a", "b", "c"], ("c", Other)).Verdict);
        Assert.Equal(IdentityVerdict.Confirmed, Decide(Ours, "a", ["a", "b", "c"], ("c", Other), ("b", Ours)).Verdict);
    }

    /// <summary>The member's own group had the same members, at the same addresses.</summary>
    [Fact]
    public void Member_is_refused_by_a_cluster_that_was_made_anew_at_the_same_addresses() =>
        Assert.Equal(IdentityVerdict.Refused, Decide(Ours, "c", ["a", "b", "c"], ("a", Other), ("b", Other)).Verdict);

    [Fact]
    public void Store_is_confirmed_by_any_one_node_of_its_cluster()
    {
        Assert.Equal(IdentityVerdict.Waits, Decide(OurStore, "x", []).Verdict);
        Assert.Equal(IdentityVerdict.Confirmed, Decide(OurStore, "x", [], ("b", Ours)).Verdict);
        Assert.Equal(IdentityVerdict.Waits, Decide(OurStore, "x", [], ("b", Other)).Verdict);
        Assert.Equal(IdentityVerdict.Refused, Decide(OurStore, "x", [], ("b", Other), ("c", Other)).Verdict);
    }

    /// <summary>PD has not read its journal yet, so the members of the group do not know their cluster id.</summary>
    [Fact]
    public void Store_waits_for_a_meta_group_whose_PD_has_not_started()
    {
        var begun = new ClusterIdentity { GroupId = 20 };
        Assert.Equal(
            IdentityVerdict.Waits,
            Decide(OurStore, "x", [], ("a", begun), ("b", begun), ("c", begun)).Verdict
        );
    }

    private static IdentityDecision Decide(
        ClusterIdentity own,
        string self,
        string[] members,
        params (string Address, ClusterIdentity Identity)[] answers
    )
    {
        var check = new IdentityCheck(self, ["a", "b", "c"]);
        foreach (var (address, identity) in answers)
            check.Receive(address, identity);
        return check.Decide(own, members);
    }
}
