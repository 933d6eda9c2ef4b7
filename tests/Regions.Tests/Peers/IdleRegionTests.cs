using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Protocol.RaftCmdpb;

namespace TiKvActors.Regions.Tests.Peers;

/// <summary>Tests what a region costs that has been idle for a minute, and that it still reacts to failures.</summary>
public sealed class IdleRegionTests
{
    private const int Minute = 600;

    private readonly PeerCluster _cluster = new(3, c => c with { Raft = c.Raft with { MaxDeferredBytes = 1 << 16 } });
    private readonly PeerCluster.Replica _leader;
    private readonly PeerCluster.Replica _follower;
    private readonly ulong _term;

    public IdleRegionTests()
    {
        _leader = _cluster.Elect();
        _follower = _cluster.Replicas.First(r => r != _leader);
        _term = _leader.Peer.Raft.Term;
        Put();
        _cluster.Tick(Minute);
    }

    // ---- costs

    [Fact]
    public void Idle_regions_get_no_tick_and_send_no_message()
    {
        _cluster.Submit(_leader, new TestSplit(_leader.Context(), "c", "m", "t"));
        Assert.Equal(4 * 3, _cluster.Replicas.Count());
        AwaitIdle();
    }

    [Fact]
    public void Get_costs_no_tick_and_no_message()
    {
        var get = TestRead.Get(_leader, "k");
        Assert.Equal((0, 0), CostOf(() => _cluster.Submit(_leader, get)));
        Assert.Equal("v", get.Outcome.Result);
        Assert.Equal((0, 0), CostOfAMinute());
    }

    [Fact]
    public void Put_costs_one_tick_and_five_messages_and_waits_for_two_of_them()
    {
        Assert.Equal((0, 2), CostOf(Put));
        Assert.Equal((1, 3), CostOfAMinute());
        AssertAllHaveApplied();
    }

    [Fact]
    public void Puts_to_a_busy_region_wait_for_as_many_messages_and_share_the_rest()
    {
        for (var i = 0; i < 3; i++)
        {
            Assert.Equal((0, 2), CostOf(Put));
            Assert.Equal((0, 0), CostOf(() => _cluster.Tick()));
        }

        Assert.Equal((1, 3), CostOfAMinute());
    }

    // ---- followers

    [Theory]
    [InlineData(MessageType.MsgAppend)]
    [InlineData(MessageType.MsgAppendResponse)]
    [InlineData(MessageType.MsgHeartbeat)]
    internal void Last_write_reaches_all_replicas_although_messages_are_lost(MessageType lost)
    {
        _cluster.IsLost = m => m.Message.MsgType == lost;
        _cluster.Submit(_leader, TestWrite.Put(_leader, "k", "new"));
        _cluster.Tick(5);
        _cluster.IsLost = _ => false;
        AwaitIdleInTheSameTerm();
    }

    [Fact]
    public void Leader_is_idle_without_a_lost_follower_and_updates_it_when_it_returns()
    {
        _cluster.CutOff(_follower.StoreId);
        _cluster.Tick(20);
        Put();
        _cluster.Tick(20);
        Assert.Equal([_follower], _cluster.Replicas.Where(r => r.Peer.IdleTicks != int.MaxValue));
        _cluster.Reconnect(_follower.StoreId);
        AwaitIdleInTheSameTerm();
    }

    /// <summary>Only messages of the leader create the learner.</summary>
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void Learner_that_was_absent_for_long_is_created(bool isStoreSilent)
    {
        _cluster.Stores[4] = new MemoryStore();
        _cluster.IsLost = m => m.ToPeer.StoreId == 4;
        if (isStoreSilent)
            _cluster.CutOff(4);
        Change(ConfChangeType.AddLearnerNode, new Protocol.Metapb.Peer { Id = 60, StoreId = 4 });
        _cluster.Tick(Minute);
        _cluster.IsLost = _ => false;
        _cluster.Reconnect(4);
        AwaitIdleInTheSameTerm();
        Assert.True(_cluster.Has(4, 1));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void Restarted_follower_finds_its_leader(bool withStore)
    {
        Restart(_follower, withStore);
        AwaitIdleInTheSameTerm();
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void Peer_that_has_missed_its_removal_is_destroyed(bool isLearner)
    {
        if (isLearner)
            Change(ConfChangeType.AddLearnerNode, _follower.Peer.Self);
        _cluster.CutOff(_follower.StoreId);
        Change(ConfChangeType.RemoveNode, _follower.Peer.Self);
        _cluster.Reconnect(_follower.StoreId);
        Assert.Equal(int.MaxValue, _follower.Peer.IdleTicks);
        AwaitIdleInTheSameTerm();
        Assert.True(_follower.IsDestroyed);
    }

    // ---- leaders

    [Fact]
    public void Leader_that_is_cut_off_steps_down_and_is_replaced()
    {
        _cluster.CutOff(_leader.StoreId);
        var next = _cluster.Elect();
        Assert.False(_leader.Peer.Raft.HasLease(_cluster.Now));
        _cluster.Tick(10);
        Assert.False(_leader.Peer.IsLeader);
        _cluster.Reconnect(_leader.StoreId);
        AwaitIdle();
        Assert.Same(next, _cluster.LeaderOf(1));
    }

    [Fact]
    public void Request_is_served_an_election_timeout_after_the_loss_of_the_leader()
    {
        _cluster.CutOff(_leader.StoreId);
        _cluster.Tick(10);
        Assert.False(_cluster.HasLeader(1));
        var get = TestRead.Get(_follower, "k");
        _cluster.Submit(_follower, get);
        Assert.Equal("v", get.Outcome.Result);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void Restarted_leader_is_replaced(bool withStore)
    {
        Restart(_leader, withStore);
        AwaitIdle();
        Assert.True(_cluster.LeaderOf(1).Peer.Raft.Term > _term);
    }

    /// <summary>The only voter has a majority without its followers, but they would never be in touch again.</summary>
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void Leader_that_has_hung_ends_its_term(bool isOnlyVoter)
    {
        if (isOnlyVoter)
        {
            foreach (var replica in _cluster.Replicas.Where(r => r != _leader))
                Change(ConfChangeType.AddLearnerNode, replica.Peer.Self);
        }

        _leader.Peer.Liveness.Depose();
        AwaitIdle();
        Assert.True(_cluster.LeaderOf(1).Peer.Raft.Term > _term);
    }

    [Fact]
    public void Idle_leader_hands_over_without_a_tick()
    {
        _leader.Peer.Transfer.HandOver();
        _cluster.Run();
        Assert.True(_leader.Peer.Transfer.HasHandedOver);
        AwaitIdle();
    }

    private void Put()
    {
        var put = TestWrite.Put(_leader, "k", "v");
        _cluster.Submit(_leader, put);
        Assert.True(put.Outcome is { IsSettled: true, Error: null });
    }

    private void Change(ConfChangeType type, Protocol.Metapb.Peer peer) =>
        _cluster.Submit(
            _leader,
            new TestChangePeers(_leader.Context(), new ChangePeerRequest { ChangeType = type, Peer = peer })
        );

    private void Restart(PeerCluster.Replica replica, bool withStore)
    {
        if (withStore)
            _cluster.Liveness.Restart(replica.StoreId);
        _cluster.Restart(replica.StoreId, 1);
    }

    private (int Ticks, int Messages) CostOf(Action action)
    {
        var ticks = _cluster.TicksSent;
        var messages = _cluster.MessagesSent;
        action();
        return (_cluster.TicksSent - ticks, _cluster.MessagesSent - messages);
    }

    private (int Ticks, int Messages) CostOfAMinute() => CostOf(() => _cluster.Tick(Minute));

    private void AwaitIdle()
    {
        _cluster.Tick(60);
        Assert.Equal((0, 0), CostOfAMinute());
        Assert.True(_cluster.LeaderOf(1).Peer.Raft.HasLease(_cluster.Now));
    }

    private void AwaitIdleInTheSameTerm()
    {
        AwaitIdle();
        Assert.Equal(_term, _leader.Peer.Raft.Term);
        AssertAllHaveApplied();
    }

    private void AssertAllHaveApplied() =>
        Assert.All(_cluster.Replicas, r => Assert.Equal(_leader.Peer.Raft.LastIndex, r.Peer.Replica.AppliedIndex));
}
