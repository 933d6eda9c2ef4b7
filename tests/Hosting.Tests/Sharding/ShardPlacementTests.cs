using Akka.Cluster;
using TiKvActors.Node.Sharding;

namespace TiKvActors.Hosting.Tests.Sharding;

/// <summary>Tests which node a shard is placed on, and when a shard may move.</summary>
public sealed class ShardPlacementTests
{
    private static readonly TimeSpan _timeout = TimeSpan.FromSeconds(60);

    private static readonly ShardHost<string>[] _hosts =
    [
        new("one", "h:1", 2),
        new("two", "h:2", 1),
        new("three", "h:3", 1),
    ];

    [Fact]
    public void Node_of_the_leader_is_chosen() => Assert.Equal("one", Choose("h:1", Up(1, 2, 3)));

    [Theory]
    [InlineData(null)]
    [InlineData("h:4")]
    public void First_node_with_the_fewest_shards_is_chosen_without_a_known_leader(string? leader) =>
        Assert.Equal("two", Choose(leader, Up(1, 2, 3, 4)));

    [Theory]
    [InlineData(MemberStatus.Joining, true)]
    [InlineData(MemberStatus.Leaving, true)]
    [InlineData(MemberStatus.Exiting, true)]
    [InlineData(MemberStatus.Down, true)]
    [InlineData(MemberStatus.Up, false)]
    public void Leader_on_a_leaving_or_unreachable_node_is_ignored(MemberStatus status, bool isReachable)
    {
        ClusterMemberInfo[] members = [.. Up(1, 3), new("h:2", status, isReachable)];
        Assert.Equal("three", Choose("h:2", members));
        Assert.Equal("three", Choose(null, members));
    }

    [Fact]
    public void Some_node_is_chosen_even_if_none_is_suitable()
    {
        Assert.Equal("two", Choose(null, []));
        Assert.Equal("two", Choose("h:1", [new("h:1", MemberStatus.Leaving, true)]));
    }

    [Theory]
    [InlineData(MemberStatus.Up, true, true)]
    [InlineData(MemberStatus.Up, false, false)]
    [InlineData(MemberStatus.Joining, true, false)]
    [InlineData(MemberStatus.WeaklyUp, true, false)]
    [InlineData(MemberStatus.Leaving, true, false)]
    [InlineData(MemberStatus.Exiting, true, false)]
    [InlineData(MemberStatus.Down, true, false)]
    public void Shards_move_only_while_all_members_are_up_and_reachable(
        MemberStatus status,
        bool isReachable,
        bool may
    ) => Assert.Equal(may, ShardPlacement.MayMove([.. Up(1, 2), new("client:3", status, isReachable)]));

    [Fact]
    public void Only_requested_shards_that_are_running_are_due_to_move()
    {
        var moves = new PendingShardMoves(_timeout);
        Assert.Empty(Due(moves, 0, "a", "b"));
        moves.Ask(["b", "c", "d"], TimeSpan.Zero);
        Assert.Equal(["b", "c"], Due(moves, 1, "c", "b", "a"));
        Assert.Equal(["c"], moves.Due(["b", "c"], new HashSet<string> { "b" }, TimeSpan.FromSeconds(1)));
        moves.Done("c");
        Assert.Equal(["b", "d"], Due(moves, 2, "b", "c", "d"));
    }

    [Fact]
    public void Request_to_move_all_shards_covers_those_that_run_at_the_next_check()
    {
        var moves = new PendingShardMoves(_timeout);
        moves.Ask([], TimeSpan.Zero);
        Assert.Equal(["a", "b"], Due(moves, 1, "b", "a"));
        moves.Done("a");
        Assert.Equal(["b"], Due(moves, 2, "a", "b", "later"));
    }

    [Fact]
    public void Requested_move_expires()
    {
        var moves = new PendingShardMoves(_timeout);
        moves.Ask(["a"], TimeSpan.Zero);
        moves.Ask(["b"], TimeSpan.FromSeconds(1));
        Assert.Equal(["a", "b"], Due(moves, 59, "a", "b"));
        Assert.Equal(["b"], Due(moves, 60, "a", "b"));
        moves.Ask([], TimeSpan.FromSeconds(60));
        Assert.Empty(Due(moves, 120, "a", "b"));
    }

    private static string Choose(string? leader, params ClusterMemberInfo[] members) =>
        ShardPlacement.Choose(_hosts, members, leader).Region;

    private static ClusterMemberInfo[] Up(params int[] nodes) =>
        [.. nodes.Select(n => new ClusterMemberInfo($"h:{n}", MemberStatus.Up, true))];

    private static IReadOnlyList<string> Due(PendingShardMoves moves, int seconds, params string[] living) =>
        moves.Due(living, new HashSet<string>(), TimeSpan.FromSeconds(seconds));
}
