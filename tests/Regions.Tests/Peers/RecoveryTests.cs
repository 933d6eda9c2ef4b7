using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.RaftCmdpb;

namespace TiKvActors.Regions.Tests.Peers;

/// <summary>Tests how a region continues after it has lost the majority of its replicas permanently.</summary>
public sealed class RecoveryTests
{
    private readonly PeerCluster _cluster = new(5);
    private readonly ulong[] _lost;
    private readonly ulong[] _left;

    public RecoveryTests()
    {
        var leader = _cluster.Elect();
        _cluster.Submit(leader, TestWrite.Put(leader, "a", "1"));
        _cluster.Tick(5);
        _lost = [leader.StoreId, leader.StoreId % 5 + 1, (leader.StoreId + 1) % 5 + 1];
        _left = [.. _cluster.Stores.Keys.Except(_lost)];
        foreach (var store in _lost)
            _cluster.CutOff(store);
    }

    [Fact]
    public void Remaining_replicas_elect_a_leader_that_removes_the_lost_ones()
    {
        Ignore(_left, _lost);
        _cluster.Tick(100);
        var leader = _cluster.LeaderOf(1);
        Assert.Equal(_left, leader.Peer.Region.Peers.Select(p => p.StoreId).Order());
        var get = TestRead.Get(leader, "a");
        var put = TestWrite.Put(leader, "b", "2");
        _cluster.Submit(leader, get, put);
        Assert.Equal(("1", null), (get.Outcome.Result, put.Outcome.Error));

        // From now on both replicas are needed again.
        _cluster.CutOff(_left.Single(s => s != leader.StoreId));
        _cluster.Tick(100);
        Assert.False(_cluster.HasLeader(1));
    }

    [Fact]
    public void Lost_replicas_that_return_with_a_leader_of_their_own_are_destroyed()
    {
        var cluster = new PeerCluster(3);
        var oldLeader = cluster.Elect();
        var survivor = cluster.Replicas.First(r => !r.Peer.IsLeader);
        ulong[] lost = [.. cluster.Stores.Keys.Where(s => s != survivor.StoreId)];
        cluster.CutOff(survivor.StoreId);
        survivor.Peer.Membership.IgnoreStores(survivor.Peer.Region.RegionEpoch, lost, minVersion: 0);
        cluster.Tick(100);
        Assert.True(survivor.Peer.IsLeader && oldLeader.Peer.IsLeader);

        cluster.Reconnect(survivor.StoreId);
        cluster.Submit(oldLeader, TestWrite.Put(oldLeader, "a", "1"));
        cluster.Tick(100);
        Assert.Same(survivor, Assert.Single(cluster.Replicas));
    }

    [Fact]
    public void Restarted_replica_waits_until_it_is_told_again()
    {
        Ignore(_left, _lost);
        foreach (var store in _left)
            _cluster.Restart(store, 1);
        _cluster.Tick(100);
        Assert.False(_cluster.HasLeader(1));
        Ignore(_left, _lost);
        _cluster.Tick(100);
        Assert.True(_cluster.HasLeader(1));
    }

    [Fact]
    public void Replica_ignores_nobody_at_another_epoch_or_if_a_majority_is_left()
    {
        Ignore(_left, _lost, confVer: 2);
        Ignore(_left, _lost[..2]);
        Ignore(_left, [.. _lost, .. _left]);
        _cluster.Tick(100);
        Assert.False(_cluster.HasLeader(1));
    }

    /// <summary>The lost stores had split the region, and clients know the parts.</summary>
    [Fact]
    public void Region_gets_a_version_above_that_of_newer_regions_that_were_lost()
    {
        Ignore(_left, _lost, minVersion: 4);
        _cluster.Tick(100);
        var region = _cluster.LeaderOf(1).Peer.Region;
        Assert.Equal((4ul, 2), (region.RegionEpoch.Version, region.Peers.Count));
    }

    /// <summary>PD was moving the replica to another store, and all voters of the new configuration are lost.</summary>
    [Fact]
    public void Last_replica_stays_a_voter_even_if_it_was_to_be_demoted()
    {
        var cluster = new PeerCluster(3);
        var leader = cluster.Elect();
        cluster.Submit(leader, TestWrite.Put(leader, "a", "1"));
        var last = cluster.Replicas.First(r => !r.Peer.IsLeader);
        cluster.Stores[4] = new MemoryStore();
        var newcomer = new Peer
        {
            Id = 50,
            StoreId = 4,
            Role = PeerRole.Learner,
        };
        cluster.Submit(leader, Change(leader, (ConfChangeType.AddLearnerNode, newcomer)));
        cluster.Tick(20);
        cluster.Submit(
            leader,
            Change(leader, (ConfChangeType.AddNode, newcomer), (ConfChangeType.AddLearnerNode, last.Peer.Self))
        );
        Assert.Equal(PeerRole.DemotingVoter, last.Peer.Self.Role);

        ulong[] lost = [.. cluster.Stores.Keys.Where(s => s != last.StoreId)];
        foreach (var store in lost)
            cluster.CutOff(store);
        last.Peer.Membership.IgnoreStores(last.Peer.Region.RegionEpoch, lost, minVersion: 0);
        cluster.Tick(100);
        Assert.Equal((last.StoreId, PeerRole.Voter), OnlyPeer(cluster));
        var get = TestRead.Get(last, "a");
        cluster.Submit(last, get);
        Assert.Equal("1", get.Outcome.Result);
    }

    /// <summary>The lost voters had committed a write without the remaining one.</summary>
    [Fact]
    public void Learner_that_is_ahead_of_the_remaining_voter_is_removed()
    {
        var cluster = new PeerCluster(4);
        var leader = cluster.Elect();
        var followers = cluster.Replicas.Where(r => !r.Peer.IsLeader).ToList();
        var voter = followers[0];
        var learner = followers[1];
        cluster.Submit(leader, Change(leader, (ConfChangeType.AddLearnerNode, learner.Peer.Self)));
        cluster.Tick(5);
        cluster.CutOff(voter.StoreId);
        for (var i = 0; i < 10; i++)
            cluster.Submit(leader, TestWrite.Put(leader, "a", $"{i}"));
        cluster.Tick(5);
        Assert.True(learner.Peer.Raft.CommittedIndex > voter.Peer.Raft.LastIndex + 5);

        ulong[] lost = [leader.StoreId, followers[2].StoreId];
        foreach (var store in lost)
            cluster.CutOff(store);
        cluster.Reconnect(voter.StoreId);
        foreach (var left in new[] { voter, learner })
            left.Peer.Membership.IgnoreStores(voter.Peer.Region.RegionEpoch, lost, minVersion: 0);
        cluster.Tick(200);
        Assert.Equal((voter.StoreId, PeerRole.Voter), OnlyPeer(cluster));
        Assert.False(cluster.Has(learner.StoreId, 1));
    }

    [Fact]
    public void Learner_takes_over_a_region_without_voters_only_if_PD_names_it()
    {
        var cluster = new PeerCluster(3);
        var leader = cluster.Elect();
        var learners = cluster.Replicas.Where(r => !r.Peer.IsLeader).ToList();
        foreach (var learner in learners)
        {
            cluster.Submit(leader, Change(leader, (ConfChangeType.AddLearnerNode, learner.Peer.Self)));
            cluster.Tick(5);
        }

        cluster.CutOff(leader.StoreId);
        foreach (var learner in learners)
            learner.Peer.Membership.IgnoreStores(learner.Peer.Region.RegionEpoch, [leader.StoreId], minVersion: 0);
        cluster.Tick(100);
        Assert.DoesNotContain(learners, learner => learner.Peer.IsLeader);

        var successor = learners[1];
        successor.Peer.Membership.IgnoreStores(
            successor.Peer.Region.RegionEpoch,
            [leader.StoreId],
            minVersion: 0,
            isSuccessor: true
        );
        cluster.Tick(200);
        Assert.True(successor.Peer.IsLeader);
        Assert.Equal(
            [(successor.StoreId, PeerRole.Voter)],
            successor.Peer.Region.Peers.Select(p => (p.StoreId, p.Role))
        );
    }

    [Fact]
    public void Peer_that_PD_gives_up_is_destroyed_unless_it_has_changed_or_leads()
    {
        var cluster = new PeerCluster(3);
        var leader = cluster.Elect();
        var follower = cluster.Replicas.First(r => !r.Peer.IsLeader);
        var epoch = leader.Peer.Region.RegionEpoch;
        leader.Peer.Removal.GiveUp(epoch);
        follower.Peer.Removal.GiveUp(new RegionEpoch { ConfVer = epoch.ConfVer + 1, Version = epoch.Version });
        cluster.Run();
        Assert.Equal(3, cluster.Replicas.Count());
        follower.Peer.Removal.GiveUp(epoch);
        cluster.Run();
        Assert.False(cluster.Has(follower.StoreId, 1));
    }

    private static (ulong StoreId, PeerRole Role) OnlyPeer(PeerCluster cluster)
    {
        var only = Assert.Single(cluster.LeaderOf(1).Peer.Region.Peers);
        return (only.StoreId, only.Role);
    }

    private static TestChangePeers Change(
        PeerCluster.Replica leader,
        params (ConfChangeType Type, Peer Peer)[] changes
    ) => new(leader.Context(), [.. changes.Select(c => new ChangePeerRequest { ChangeType = c.Type, Peer = c.Peer })]);

    private void Ignore(ulong[] stores, ulong[] lost, ulong confVer = 1, ulong minVersion = 0)
    {
        foreach (var store in stores)
            _cluster[store, 1]
                .Peer.Membership.IgnoreStores(new RegionEpoch { ConfVer = confVer, Version = 1 }, lost, minVersion);
    }
}
