namespace TiKvActors.Regions.Tests.Peers;

/// <summary>Which entries a peer has applied immediately, and which may gather.</summary>
public class GatheredApplyTests
{
    private readonly PeerCluster _cluster = new(3, config => config with { MaxPendingRequests = 64 });
    private readonly PeerCluster.Replica _leader;

    public GatheredApplyTests()
    {
        _leader = _cluster.Elect();
        foreach (var replica in _cluster.Replicas)
            replica.AppliesOnlyIfAwaited = true;
    }

    private ulong Unapplied => _leader.Peer.Raft.LastIndex - _leader.Peer.Replica.AppliedIndex;

    [Fact]
    public void Put_is_answered_before_it_is_applied_and_the_next_get_sees_it()
    {
        Put("1");
        Assert.Equal(1ul, Unapplied);

        var get = TestRead.Get(_leader, "a");
        _cluster.Submit(_leader, get);
        Assert.Equal("1", get.Outcome.Result);
    }

    [Fact]
    public void Put_after_a_get_is_applied_immediately()
    {
        _cluster.Submit(_leader, TestRead.Get(_leader, "a"));
        Put("1");
        Assert.Equal(0ul, Unapplied);
    }

    [Fact]
    public void Compare_and_swap_sees_a_put_that_gathers()
    {
        Put("1");
        var swap = new TestSwap(_leader.Context(), "a", "1", "2");
        _cluster.Submit(_leader, swap);
        Assert.Equal(true, swap.Outcome.Result);
    }

    [Fact]
    public void Puts_that_gather_leave_room_for_new_ones()
    {
        for (var i = 0; i < 200; i++)
            Put($"{i}");
    }

    [Fact]
    public void Split_is_applied_immediately_on_all_replicas()
    {
        Put("1");
        _cluster.Submit(_leader, new TestSplit(_leader.Context(), "m"));
        Assert.Equal(6, _cluster.Replicas.Count());
    }

    private void Put(string value)
    {
        var put = TestWrite.Put(_leader, "a", value);
        _cluster.Submit(_leader, put);
        Assert.Equal((true, null), (put.Outcome.IsSettled, put.Outcome.Error));
    }
}
