using TiKvActors.Cluster.Membership;
using TiKvActors.Protocol;

namespace TiKvActors.Cluster.Tests.Membership;

/// <summary>
/// Tests the single decisions of node b. Each letter is a node. The simulation of operators tests them together.
/// </summary>
public sealed class ClusterJoinTests
{
    private const ulong Own = 1;
    private const ulong Foreign = 2;

    [Theory]
    [InlineData("", "", "bootstrap b")]
    [InlineData("dbc", "c:new d:new", "bootstrap dbc")]
    [InlineData("bcd", "c:store d:new", "bootstrap bd")]
    [InlineData("bcd", "c:new", "d did not respond")]
    [InlineData("abc", "a:new c:new", "a has a lower address")]
    [InlineData("cd", "c:new d:new", "have no cluster yet")]
    [InlineData("bc", "c:wider", "need the same --join")]
    [InlineData("bcd", "c:new d:own", "join d")]
    [InlineData("bcd", "c:alone", "cannot grow")]
    [InlineData("bcd", "c:alone d:own", "join d")]
    [InlineData("bcd", "c:foreign d:own", "belong to different clusters")]
    [InlineData("b", "", "listens for nodes")]
    [InlineData("b", "c:own", "join c")]
    public void Empty_node_bootstraps_only_with_proof_that_there_is_no_cluster(
        string list,
        string seen,
        string expected
    )
    {
        var result = ClusterDiscovery.Decide(new("b", Nodes(list)), pending: null, See(list, seen), hasListened: false);

        Assert.Contains(expected, Describe(result));
    }

    [Theory]
    [InlineData(null, "only if InitialStores is set")]
    [InlineData(5, "needs 5 nodes")]
    [InlineData(1, "bootstrap b.")]
    [InlineData(2, "bootstrap bcd.")]
    public void Discovered_nodes_bootstrap_only_if_there_are_enough(int? initialStores, string expected)
    {
        var settings = new JoinSettings("b", []) { Service = "tkv", InitialStores = initialStores };

        var result = ClusterDiscovery.Decide(
            settings,
            pending: null,
            See("bcde", "c:new d:new e:new"),
            hasListened: true
        );

        Assert.Contains(expected, Describe(result));
    }

    [Fact]
    public void Node_that_would_bootstrap_if_it_discovered_nobody_joins_no_cluster()
    {
        var settings = new JoinSettings("b", []) { Service = "tkv", InitialStores = 1 };

        var result = ClusterDiscovery.Decide(settings, pending: null, See("bc", "c:own"), hasListened: true);

        Assert.Contains("Restart it without InitialStores", Describe(result));
    }

    [Theory]
    // A directory that ran alone.
    [InlineData("b", "bcd", "", ClusterIdVerdict.Confirmed)]
    [InlineData("b", "bcd", "c:new", ClusterIdVerdict.Confirmed)]
    [InlineData("b", "bcd", "c:foreign", ClusterIdVerdict.Refused)]
    [InlineData("b", "c", "c:alone", ClusterIdVerdict.Refused)]
    [InlineData("b", "cd", "", ClusterIdVerdict.Waits)]
    [InlineData("b", "cd", "c:new d:new", ClusterIdVerdict.Waits)]
    [InlineData("b", "cd", "c:wider", ClusterIdVerdict.Confirmed)]
    // A member of a larger cluster.
    [InlineData("bc", "bc", "c:alone", ClusterIdVerdict.Confirmed)]
    [InlineData("bcd", "bcd", "c:foreign", ClusterIdVerdict.Confirmed)]
    [InlineData("bcd", "bcd", "c:foreign d:foreign", ClusterIdVerdict.Refused)]
    // A plain store.
    [InlineData("cde", "cde", "c:foreign", ClusterIdVerdict.Waits)]
    [InlineData("cde", "cde", "c:foreign d:own", ClusterIdVerdict.Confirmed)]
    [InlineData("cde", "cde", "c:foreign d:foreign", ClusterIdVerdict.Refused)]
    internal void Node_with_data_is_refused_only_at_its_start_and_only_if_foreign_nodes_outnumber_its_own(
        string members,
        string list,
        string seen,
        ClusterIdVerdict expected
    )
    {
        var settings = new JoinSettings("b", Nodes(list));
        var node = NodeWith(members);

        Assert.Equal(expected, ClusterIdCheck.Decide(settings, node, See(list, seen), hasServed: false).Verdict);
        Assert.NotEqual(
            ClusterIdVerdict.Refused,
            ClusterIdCheck.Decide(settings, node, See(list, seen), hasServed: true).Verdict
        );
    }

    [Theory]
    [InlineData("", "[b,c]")]
    [InlineData("b", "[b,c]")]
    [InlineData("bd", "[b,c]")]
    [InlineData("bc", null)]
    [InlineData("d", null)]
    public void Cluster_grows_only_if_its_node_could_not_bootstrap_without_the_others(string list, string? remedy)
    {
        var settings = new JoinSettings("b", Nodes(list));

        var refusal = BootstrapGuard.CheckGrowth(settings, NodeWith("b"), joiner: "c");
        var warning = BootstrapGuard.CheckSettings(settings, NodeWith("bc"));

        Assert.All([refusal, warning], text => Assert.Equal(remedy, text?[text.IndexOf('[')..]));
        Assert.Null(BootstrapGuard.CheckSettings(settings, NodeWith("b")));
    }

    [Theory]
    [InlineData("e", "e")]
    [InlineData("ed", "d")]
    public void Serving_node_follows_a_member_to_a_listed_address_unless_the_original_responds(
        string responders,
        string expected
    )
    {
        var time = TimeSpan.FromSeconds(1);
        var join = new ClusterJoin(new("b", Nodes("bce")), new() { CheckInterval = time }, hasServed: false);
        var node = NodeWith("bcd") with
        {
            GroupId = Own,
            View = AkkaClusterView.None with { Phase = AkkaMemberPhase.Up },
        };
        join.Tick(node, time);

        foreach (var address in Nodes(responders))
            join.Receive(new ProbedNode(address, new() { GroupId = Own }, new() { MemberId = 3 }), time);
        join.Tick(node, time);

        Assert.Equal([new(3, expected)], join.Actions.OfType<JoinAction.RecordAddress>());
    }

    private static List<string> Nodes(string letters) => [.. letters.Select(letter => $"{letter}")];

    private static MetaMemberList MemberListOf(string members) =>
        new() { Table = MemberTableRules.Of(ClusterDiscovery.Number(Nodes(members))) };

    private static LocalNodeInfo NodeWith(string members) =>
        new(new ClusterIdentity { ClusterId = Own }, MemberListOf(members))
        {
            MemberId = (ulong)(members.IndexOf('b') + 1),
        };

    private static ProbeResults See(string list, string seen)
    {
        var responders = seen.Split(' ', StringSplitOptions.RemoveEmptyEntries)
            .Select(entry => ContactOf(entry[..1], entry[2..], list))
            .ToList();
        var silent = Nodes(list).Except(responders.Select(c => c.Address).Append("b"));
        return new ProbeResults(Nodes(list), responders, [.. silent], IsComplete: true);
    }

    private static ProbedNode ContactOf(string address, string kind, string list)
    {
        var state = kind switch
        {
            "new" => new JoinState
            {
                IsNew = true,
                MayRunPd = true,
                MayBootstrap = true,
                Listed = { Nodes(list) },
            },
            "store" => new JoinState { IsNew = true, Listed = { Nodes(list) } },
            "wider" => new JoinState { IsNew = true, Listed = { Nodes("bcde") } },
            "own" => new JoinState { GroupId = Own, MemberList = MemberListOf("bcd") },
            "foreign" => new JoinState { GroupId = Foreign, MemberList = MemberListOf("cde") },
            "alone" => new JoinState
            {
                GroupId = Foreign,
                MemberList = MemberListOf(address),
                GrowthRefusal = "cannot grow",
            },
            _ => throw new ArgumentException(kind),
        };
        return new ProbedNode(address, new ClusterIdentity { ClusterId = state.GroupId }, state);
    }

    private static string Describe(DiscoveryResult result) =>
        result switch
        {
            DiscoveryResult.Bootstrap first => $"bootstrap {string.Concat(first.Members.Select(m => m.Address))}.",
            DiscoveryResult.Join join => $"join {join.ProbedNode.Address}",
            _ => $"{result}",
        };
}
