using TiKvActors.Protocol;
using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Regions.Stores;

namespace TiKvActors.Regions.Tests.Peers;

/// <summary>Tests what peers do when their own node, or that of another member, is degraded.</summary>
public sealed class DegradedNodeTests
{
    private readonly PeerCluster _cluster = new(3);
    private readonly PeerCluster.Replica _leader;
    private readonly PeerCluster.Replica[] _followers;

    public DegradedNodeTests()
    {
        _leader = _cluster.Elect();
        _followers = [.. _cluster.Replicas.Where(r => r != _leader)];
        _cluster.Tick(30);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Leader_leaves_without_writing_to_its_disk(bool hasPendingWrite)
    {
        _cluster.HoldJournal(_leader.StoreId);
        if (hasPendingWrite)
            _cluster.Submit(_leader, TestWrite.Put(_leader, "a", "1"));
        Degrade(_leader, HealthCause.DiskWrites);

        var next = _cluster.LeaderOf(1);
        Assert.NotEqual(_leader, next);
        var put = TestWrite.Put(next, "a", "2");
        _cluster.Submit(next, put);
        Assert.True(put.Outcome.IsSettled);
        Assert.Null(put.Outcome.Error);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void Leader_stays_if_the_election_would_have_to_wait_for_its_disk(bool areWritesSlow)
    {
        _cluster.CutOff(_followers[0].StoreId);
        _cluster.Tick(30);
        Degrade(_leader, areWritesSlow ? HealthCause.DiskWrites : HealthCause.DiskReads);
        Assert.Equal(areWritesSlow ? _leader : _followers[1], _cluster.LeaderOf(1));
    }

    [Fact]
    public void Leader_without_a_healthy_successor_stays_idle_until_one_recovers()
    {
        foreach (var replica in _followers.Append(_leader))
            Degrade(replica, HealthCause.Cpu);
        Assert.True(_leader.Peer.IsLeader);
        Assert.Equal(int.MaxValue, _leader.Peer.IdleTicks);

        _cluster.Liveness[_followers[1].StoreId].SetHealth(new HealthReport());
        _cluster.Tick(3);
        Assert.Equal(_followers[1], _cluster.LeaderOf(1));
    }

    [Fact]
    public void Election_does_not_time_out_while_its_votes_are_being_written()
    {
        var term = _leader.Peer.Raft.Term;
        _cluster.CutOff(_leader.StoreId);
        foreach (var follower in _followers)
            _cluster.HoldJournal(follower.StoreId);
        _cluster.Tick(60);
        foreach (var follower in _followers)
            _cluster.ReleaseJournal(follower.StoreId);
        Assert.Equal(term + 1, _cluster.Elect().Peer.Raft.Term);
    }

    [Fact]
    public void Transfer_to_a_degraded_node_is_refused()
    {
        Degrade(_followers[0], HealthCause.Network);
        var transfer = new TestTransfer(_leader.Context(), _followers[0].Peer.Self);
        _cluster.Submit(_leader, transfer);
        Assert.Contains("is degraded", transfer.Outcome.Error!.Message, StringComparison.Ordinal);
        Assert.True(_leader.Peer.IsLeader);
    }

    [Fact]
    public void Hung_leader_leaves_for_a_node_that_is_only_degraded()
    {
        foreach (var follower in _followers)
            Degrade(follower, HealthCause.Cpu);
        Degrade(_leader, HealthCause.DiskReads, HealthLevel.Hung);
        Assert.NotEqual(_leader, _cluster.LeaderOf(1));
    }

    [Fact]
    public void Transfers_that_keep_failing_leave_most_of_the_time_for_writes()
    {
        _cluster.IsLost = message => message.Message?.MsgType == MessageType.MsgTimeoutNow;
        Degrade(_leader, HealthCause.Cpu);
        var blockedTicks = 0;
        for (var tick = 0; tick < 600; tick++)
        {
            _cluster.Tick();
            blockedTicks += _leader.Peer.Raft.IsTransferring ? 1 : 0;
        }

        Assert.InRange(blockedTicks, 30, 100);
    }

    [Fact]
    public void Leader_that_leaves_a_slow_network_adds_no_write_to_its_links_for_a_limited_time()
    {
        _cluster.IsLost = message => message.Message?.MsgType == MessageType.MsgTimeoutNow;
        Degrade(_leader, HealthCause.Network);
        Assert.Equal(0, CountWrites(ticks: 60));
        Assert.NotEqual(0, CountWrites(ticks: 60));

        int CountWrites(int ticks)
        {
            var puts = Enumerable.Range(0, ticks).Select(_ => TestWrite.Put(_leader, "a", "1")).ToList();
            foreach (var put in puts)
            {
                _cluster.Submit(_leader, put);
                _cluster.Tick();
            }

            return puts.Count(put => put.Outcome is { IsSettled: true, Error: null });
        }
    }

    [Fact]
    public void Degraded_follower_has_caught_up_but_no_other_node_is_safe_to_stop()
    {
        Degrade(_followers[0], HealthCause.DiskWrites);
        var responses = _cluster
            .Replicas.Select(r => new ReplicaReportsResponse
            {
                StoreId = r.StoreId,
                IsComplete = true,
                Replicas = { r.Peer.Report() },
            })
            .ToList();
        var degraded = new ReplicaAvailability(_followers[0].StoreId, responses);
        Assert.True(degraded.HasCaughtUp);
        Assert.Empty(degraded.CheckSafeToStop());
        Assert.NotEmpty(new ReplicaAvailability(_followers[1].StoreId, responses).CheckSafeToStop());
    }

    private void Degrade(PeerCluster.Replica replica, HealthCause cause, HealthLevel level = HealthLevel.Degraded)
    {
        _cluster.Liveness[replica.StoreId].SetHealth(new HealthReport { Level = level, Cause = cause });
        _cluster.Tick(3);
    }
}
