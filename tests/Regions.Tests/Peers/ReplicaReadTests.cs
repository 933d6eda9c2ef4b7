using TiKvActors.Protocol;
using TiKvActors.Protocol.Errors;
using static TiKvActors.Support.Requests;

namespace TiKvActors.Regions.Tests.Peers;

/// <summary>Tests reads on followers, which ask the leader for its read index.</summary>
public sealed class ReplicaReadTests
{
    private readonly PeerCluster _cluster = new(3);

    [Fact]
    public void Follower_returns_the_latest_acknowledged_value()
    {
        var leader = _cluster.Elect();
        foreach (var follower in Followers(leader))
        {
            var value = $"{follower.StoreId}";
            _cluster.Submit(leader, TestWrite.Put(leader, "k", value));
            var get = GetFrom(follower);
            _cluster.Submit(follower, get);
            Assert.Equal(value, get.Outcome.Result);
        }
    }

    [Fact]
    public void Follower_on_a_degraded_node_refers_to_its_leader()
    {
        var leader = _cluster.Elect();
        var follower = Followers(leader)[0];
        _cluster
            .Liveness[follower.StoreId]
            .SetHealth(new HealthReport { Level = HealthLevel.Degraded, Cause = HealthCause.DiskReads });
        var get = GetFrom(follower);
        _cluster.Submit(follower, get);
        Assert.Equal(leader.Peer.Self, get.Outcome.Error!.NotLeader.Leader);
    }

    [Fact]
    public void Lagging_follower_answers_after_it_has_applied_the_write()
    {
        var leader = _cluster.Elect();
        var follower = Followers(leader)[0];
        follower.HoldApply = true;
        _cluster.Submit(leader, TestWrite.Put(leader, "k", "new"));
        var get = GetFrom(follower);
        _cluster.Submit(follower, get);
        _cluster.Tick(3);
        Assert.False(get.Outcome.IsSettled);
        follower.HoldApply = false;
        _cluster.Run();
        Assert.Equal("new", get.Outcome.Result);
        Assert.Equal(0, follower.Peer.Requests.Reads.Pending);
    }

    /// <summary>
    /// The follower's data may be old. It does not answer while it cannot ask the leader, and reports that it knows no
    /// leader when it has lost the leader.
    /// </summary>
    [Fact]
    public void Follower_that_is_cut_off_returns_no_value()
    {
        var leader = _cluster.Elect();
        _cluster.Submit(leader, TestWrite.Put(leader, "k", "old"));
        var follower = Followers(leader)[0];
        _cluster.CutOff(follower.StoreId);
        var get = GetFrom(follower);
        _cluster.Submit(follower, get);
        _cluster.Submit(leader, TestWrite.Put(leader, "k", "new"));
        _cluster.Tick();
        Assert.False(get.Outcome.IsSettled);
        _cluster.Tick(40);
        Assert.Equal(RegionErrorKind.NotLeader, get.Outcome.Kind);
        var next = GetFrom(follower);
        _cluster.Submit(follower, next);
        Assert.Equal(RegionErrorKind.NotLeader, next.Outcome.Kind);

        _cluster.Reconnect(follower.StoreId);
        _cluster.Tick(10);
        Assert.Null(next.Outcome.Error!.NotLeader.Leader);
        next = GetFrom(follower);
        _cluster.Submit(follower, next);
        Assert.Equal("new", next.Outcome.Result);
    }

    [Fact]
    public void Lost_read_index_request_is_sent_again()
    {
        var leader = _cluster.Elect();
        _cluster.Submit(leader, TestWrite.Put(leader, "k", "v"));
        var follower = Followers(leader)[0];
        _cluster.CutOff(follower.StoreId);
        var get = GetFrom(follower);
        _cluster.Submit(follower, get);
        _cluster.Reconnect(follower.StoreId);
        Assert.False(get.Outcome.IsSettled);
        _cluster.Tick();
        Assert.Equal("v", get.Outcome.Result);
    }

    [Fact]
    public void Follower_of_an_idle_region_answers_without_a_tick()
    {
        var leader = _cluster.Elect();
        _cluster.Submit(leader, TestWrite.Put(leader, "k", "v"));
        _cluster.Tick(60);
        Assert.All(_cluster.Replicas, r => Assert.Equal(int.MaxValue, r.Peer.IdleTicks));
        var follower = Followers(leader)[0];
        var get = GetFrom(follower);
        _cluster.Submit(follower, get);
        Assert.Equal("v", get.Outcome.Result);
    }

    [Fact]
    public void Follower_refuses_writes_and_reads_that_are_not_marked_as_replica_reads()
    {
        var leader = _cluster.Elect();
        var follower = Followers(leader)[0];
        var context = follower.Context();
        context.ReplicaRead = true;
        var get = TestRead.Get(follower, "k");
        var put = new TestWrite(context, TimeSpan.MaxValue, Put("k", "v"));
        var swap = new TestSwap(context, "k", null, "v");
        _cluster.Submit(follower, get, put, swap);
        Assert.All(new[] { get.Outcome, put.Outcome, swap.Outcome }, o =>
            Assert.Equal(RegionErrorKind.NotLeader, o.Kind)
        );
    }

    private PeerCluster.Replica[] Followers(PeerCluster.Replica leader) =>
        [.. _cluster.Replicas.Where(r => r != leader)];

    private static TestRead GetFrom(PeerCluster.Replica replica)
    {
        var context = replica.Context();
        context.ReplicaRead = true;
        return new TestRead(context, TimeSpan.MaxValue, "k");
    }
}
