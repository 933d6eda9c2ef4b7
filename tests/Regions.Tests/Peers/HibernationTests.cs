using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Protocol.RaftCmdpb;
using TiKvActors.Protocol.RaftServerpb;

namespace TiKvActors.Regions.Tests.Peers;

/// <summary>
/// Tests three peers of a region that hibernates after five quiet ticks. The tests take the part of the stores, which
/// wake their peers.
/// </summary>
public sealed class HibernationTests
{
    private const int Long = 60;

    private readonly PeerCluster _cluster = new(3, c => c with { HibernateAfterTicks = 5 });

    [Fact]
    public void Idle_region_hibernates_until_a_request_comes()
    {
        var leader = FallAsleep();
        var term = leader.Peer.Raft.Term;
        Assert.False(leader.Peer.HasOutput);
        _cluster.Tick(Long);
        Assert.True(leader.Peer.IsLeader && leader.Peer.Raft.Term == term);
        Assert.False(leader.Peer.Raft.HasLease(_cluster.Now), "a lease outlived the heartbeats");

        var put = TestWrite.Put(leader, "k", "v");
        _cluster.Submit(leader, put);
        Assert.True(put.Outcome is { IsSettled: true, Error: null });
        Assert.All(_cluster.Replicas, r => Assert.False(r.Peer.Hibernation.IsAsleep));
        FallAsleep();
        var get = TestRead.Get(leader, "k");
        _cluster.Submit(leader, get);
        Assert.Equal("v", get.Outcome.Result);
        Assert.True(leader.Peer.Raft.HasLease(_cluster.Now));
        Assert.Equal(term, leader.Peer.Raft.Term);
    }

    /// <summary>
    /// Otherwise the regions of a store that has failed would all stay awake for as long as after a request.
    /// </summary>
    [Fact]
    public void Region_that_was_woken_without_a_request_hibernates_sooner()
    {
        var cluster = new PeerCluster(3, c => c with { HibernateAfterTicks = 1000 });
        cluster.Elect();
        cluster.Tick(20);
        Assert.All(cluster.Replicas, r => Assert.True(r.Peer.Hibernation.IsAsleep));
        var leader = cluster.Replicas.Single(r => r.Peer.IsLeader);
        cluster.Submit(leader, TestWrite.Put(leader, "k", "v"));
        cluster.Tick(100);
        Assert.DoesNotContain(cluster.Replicas, r => r.Peer.Hibernation.IsAsleep);
    }

    /// <summary>
    /// If the leader were lost, such a follower could not replace it, because it may not have the whole log.
    /// </summary>
    [Fact]
    public void Follower_that_has_not_applied_everything_keeps_the_leader_awake()
    {
        var leader = _cluster.Elect();
        var slow = Follower(leader);
        slow.HoldApply = true;
        _cluster.Submit(leader, TestWrite.Put(leader, "k", "v"));
        for (var i = 0; i < Long; i++)
        {
            _cluster.Tick();
            Assert.False(leader.Peer.Hibernation.IsAsleep || slow.Peer.Hibernation.IsAsleep);
        }

        slow.HoldApply = false;
        FallAsleep();
    }

    [Fact]
    public void Region_hibernates_without_a_follower_that_stays_away_and_wakes_when_it_returns()
    {
        var leader = _cluster.Elect();
        var away = Follower(leader);
        _cluster.CutOff(away.StoreId);
        _cluster.Submit(leader, TestWrite.Put(leader, "k", "v"));
        _cluster.Tick(15);
        Assert.False(leader.Peer.Hibernation.IsAsleep);
        _cluster.Tick(Long);
        Assert.Equal([away], _cluster.Replicas.Where(r => !r.Peer.Hibernation.IsAsleep));

        _cluster.Reconnect(away.StoreId);
        _cluster.Tick(Long);
        Assert.Equal(leader, FallAsleep());
        Assert.Equal(leader.Peer.Replica.AppliedIndex, away.Peer.Replica.AppliedIndex);
    }

    /// <summary>The learner may not exist yet. Only messages of the leader create it.</summary>
    [Fact]
    public void Absent_learner_keeps_the_leader_awake()
    {
        var leader = _cluster.Elect();
        _cluster.CutOff(4);
        _cluster.Submit(
            leader,
            new TestChangePeers(
                leader.Context(),
                new ChangePeerRequest
                {
                    ChangeType = ConfChangeType.AddLearnerNode,
                    Peer = new Protocol.Metapb.Peer { Id = 60, StoreId = 4 },
                }
            )
        );
        for (var i = 0; i < Long; i++)
        {
            _cluster.Tick();
            Assert.False(leader.Peer.Hibernation.IsAsleep);
        }
    }

    /// <summary>If the leader's peer fails, its store still runs, and nothing else would wake the followers.</summary>
    [Fact]
    public void Second_read_wakes_the_followers_too()
    {
        var leader = FallAsleep();
        _cluster.Submit(leader, TestRead.Get(leader, "k"));
        Assert.Single(_cluster.Replicas, r => !r.Peer.Hibernation.IsAsleep);
        _cluster.Submit(leader, TestRead.Get(leader, "k"));
        Assert.All(_cluster.Replicas, r => Assert.False(r.Peer.Hibernation.IsAsleep));
    }

    [Fact]
    public void Leader_without_a_majority_does_not_hibernate()
    {
        var leader = _cluster.Elect();
        foreach (var follower in _cluster.Replicas.Where(r => r != leader))
            _cluster.CutOff(follower.StoreId);
        _cluster.Tick(Long);
        Assert.DoesNotContain(_cluster.Replicas, r => r.Peer.Hibernation.IsAsleep);
    }

    /// <summary>The followers that have agreed already hibernate. The leader's next messages wake them.</summary>
    [Fact]
    public void Request_that_comes_before_the_hibernation_answers_keeps_the_leader_awake()
    {
        var leader = _cluster.Elect();
        List<RaftMessage> questions;
        do
        {
            leader.Peer.Tick(_cluster.Now);
            var sent = leader.Peer.TakeOutput(_cluster.Now).Messages;
            questions = sent.FindAll(m => m.ExtraMsg is not null);
            foreach (var answer in sent.Except(questions).SelectMany(Answer))
                leader.Peer.Step(answer, _cluster.Now);
        } while (questions.Count == 0);
        var answers = questions.SelectMany(Answer).ToList();
        Assert.All(answers, a => Assert.Equal(ExtraMessageType.MsgHibernateResponse, a.ExtraMsg.Type));
        Assert.Equal(2, _cluster.Replicas.Count(r => r.Peer.Hibernation.IsAsleep));

        var put = TestWrite.Put(leader, "k", "v");
        leader.Peer.Submit(put, _cluster.Now);
        foreach (var answer in answers)
            leader.Peer.Step(answer, _cluster.Now);
        Assert.False(leader.Peer.Hibernation.IsAsleep);
        _cluster.Run();
        Assert.True(put.Outcome is { IsSettled: true, Error: null });
        Assert.All(_cluster.Replicas, r => Assert.False(r.Peer.Hibernation.IsAsleep));
    }

    private List<RaftMessage> Answer(RaftMessage message)
    {
        var peer = _cluster[message.ToPeer.StoreId, 1].Peer;
        peer.Step(message, _cluster.Now);
        return peer.TakeOutput(_cluster.Now).Messages;
    }

    /// <summary>Only one store has noticed the loss. The other follower learns of it from the campaign.</summary>
    [Fact]
    public void Woken_follower_of_a_lost_leader_is_elected_although_the_other_follower_hibernates()
    {
        var leader = FallAsleep();
        var term = leader.Peer.Raft.Term;
        var follower = Follower(leader);
        _cluster.CutOff(leader.StoreId);
        _cluster.Tick(Long);
        Assert.All(_cluster.Replicas, r => Assert.True(r.Peer.Hibernation.IsAsleep));

        follower.Peer.Hibernation.WakeByStore(leader.StoreId, _cluster.Now);
        _cluster.Run();
        var next = _cluster.Elect();
        Assert.True(next.Peer.Raft.Term > term);
        Assert.False(leader.Peer.Raft.HasLease(_cluster.Now));

        _cluster.Reconnect(leader.StoreId);
        _cluster.Tick(5);
        Assert.False(leader.Peer.IsLeader);
        Assert.Equal(next, FallAsleep());
    }

    [Fact]
    public void Woken_follower_wakes_its_leader_and_does_not_replace_it()
    {
        var leader = FallAsleep();
        var term = leader.Peer.Raft.Term;
        _cluster.Tick(Long);
        var woken = Follower(leader);
        woken.Peer.Hibernation.WakeByStore(0, _cluster.Now);
        _cluster.Run();
        // The other follower learns nothing from the leader's heartbeats, and sleeps on.
        Assert.Equal(
            [leader, woken],
            _cluster.Replicas.Where(r => !r.Peer.Hibernation.IsAsleep).OrderBy(r => r != leader)
        );
        Assert.Equal(leader, FallAsleep());
        Assert.Equal(term, leader.Peer.Raft.Term);
    }

    /// <summary>
    /// The follower restarts without a leader and campaigns. Hibernated peers trust their leader more than a candidate.
    /// </summary>
    [Fact]
    public void Restarted_follower_finds_the_hibernated_leader()
    {
        var leader = FallAsleep();
        var term = leader.Peer.Raft.Term;
        _cluster.Tick(Long);
        var restarted = _cluster.Restart(Follower(leader).StoreId, 1);
        _cluster.Tick(Long);
        Assert.Equal(leader.Peer.Self, restarted.Peer.Replica.Leader);
        Assert.Equal(leader, FallAsleep());
        Assert.Equal(term, leader.Peer.Raft.Term);
    }

    [Fact]
    public void Restarted_leader_is_replaced_although_its_followers_hibernate()
    {
        var leader = FallAsleep();
        var term = leader.Peer.Raft.Term;
        _cluster.Restart(leader.StoreId, 1);
        var next = _cluster.Elect();
        Assert.True(next.Peer.Raft.Term > term);
        Assert.Equal(next, FallAsleep());
    }

    /// <summary>
    /// The peer has missed every message about its removal, and every message that would have woken it.
    /// </summary>
    [Fact]
    public void Peer_that_was_removed_while_hibernated_is_destroyed_when_it_is_woken()
    {
        var leader = FallAsleep();
        var gone = Follower(leader);
        _cluster.CutOff(gone.StoreId);
        var removal = new ChangePeerRequest { ChangeType = ConfChangeType.RemoveNode, Peer = gone.Peer.Self };
        _cluster.Submit(leader, new TestChangePeers(leader.Context(), removal));
        _cluster.Reconnect(gone.StoreId);
        _cluster.Tick(Long);
        Assert.True(gone.Peer.Hibernation.IsAsleep);

        gone.Peer.Hibernation.WakeByStore(0, _cluster.Now);
        _cluster.Tick(Long);
        Assert.True(gone.IsDestroyed);
    }

    [Fact]
    public void Hibernated_leader_transfers_its_leadership()
    {
        var leader = FallAsleep();
        leader.Peer.Transfer.HandOver(_cluster.Now);
        _cluster.Tick(20);
        Assert.False(leader.Peer.IsLeader);
        Assert.True(leader.Peer.Transfer.HasHandedOver);
    }

    /// <summary>
    /// Such a peer does not answer the leader's question whether it can hibernate, so the leader must keep sending
    /// heartbeats.
    /// </summary>
    [Fact]
    public void Peer_that_never_hibernates_keeps_the_leader_awake()
    {
        var cluster = new PeerCluster(3, c => c with { HibernateAfterTicks = c.StoreId == 2 ? 0 : 5 });
        var leader = cluster.Elect();
        for (var i = 0; i < Long; i++)
        {
            cluster.Tick();
            Assert.False(leader.Peer.Hibernation.IsAsleep);
        }
    }

    private PeerCluster.Replica FallAsleep()
    {
        var leader = _cluster.Elect();
        for (var i = 0; i < 4 * Long && _cluster.Replicas.Any(r => !r.Peer.Hibernation.IsAsleep); i++)
            _cluster.Tick();
        Assert.All(_cluster.Replicas, r => Assert.True(r.Peer.Hibernation.IsAsleep));
        return leader;
    }

    private PeerCluster.Replica Follower(PeerCluster.Replica leader) => _cluster.Replicas.First(r => r != leader);
}
