using TiKvActors.Protocol.Eraftpb;

namespace TiKvActors.Regions.Tests.Peers;

/// <summary>Tests how a peer hands over its leadership when its store is about to shut down.</summary>
public sealed class HandOverTests
{
    [Fact]
    public void Leadership_moves_to_another_voter_immediately()
    {
        var cluster = new PeerCluster(3);
        var leader = cluster.Elect();
        var term = leader.Peer.Raft.Term;
        HandOver(cluster, leader);
        Assert.False(leader.Peer.IsLeader);
        Assert.True(leader.Peer.Transfer.HasHandedOver);
        var next = cluster.LeaderOf(1);
        Assert.Equal(term + 1, next.Peer.Raft.Term);
        Assert.Equal(next.Peer.Self, leader.Peer.Replica.Leader);
        var put = TestWrite.Put(next, "a", "1");
        cluster.Submit(next, put);
        Assert.Null(put.Outcome.Error);
    }

    [Fact]
    public void Voter_with_the_longest_log_is_preferred_as_the_next_leader()
    {
        var cluster = new PeerCluster(3);
        var leader = cluster.Elect();
        // The journal of one follower is slow, so this follower is alive, but behind.
        var behind = cluster.Replicas.First(r => r != leader);
        cluster.HoldJournal(behind.StoreId);
        cluster.Submit(leader, TestWrite.Put(leader, "a", "1"));
        cluster.Tick(3);
        HandOver(cluster, leader);
        Assert.Equal(cluster.Replicas.Single(r => r != leader && r != behind), cluster.LeaderOf(1));
    }

    [Fact]
    public void Unreachable_voter_is_not_chosen_in_an_idle_region()
    {
        foreach (var isFirst in new[] { true, false })
        {
            var cluster = new PeerCluster(3);
            var leader = cluster.Elect();
            var others = cluster.Replicas.Where(r => r != leader).ToList();
            var away = isFirst ? others[0] : others[1];
            cluster.CutOff(away.StoreId);
            // Long enough for the leader to notice.
            cluster.Tick(25);
            HandOver(cluster, leader);
            // Right after a quorum check, the leader counts no follower as active until the next heartbeats are
            // answered.
            cluster.Tick(3);
            Assert.Equal(others.Single(r => r != away), cluster.LeaderOf(1));
            Assert.True(leader.Peer.Transfer.HasHandedOver);
        }
    }

    [Fact]
    public void Failed_transfer_is_retried_with_another_voter()
    {
        var cluster = new PeerCluster(3);
        var leader = cluster.Elect();
        var behind = cluster.Replicas.First(r => r != leader);
        cluster.HoldJournal(behind.StoreId);
        cluster.Submit(leader, TestWrite.Put(leader, "a", "1"));
        var chosen = cluster.Replicas.Single(r => r != leader && r != behind);
        cluster.CutOff(chosen.StoreId);
        HandOver(cluster, leader);
        Assert.False(leader.Peer.Transfer.HasHandedOver);
        cluster.ReleaseJournal(behind.StoreId);
        cluster.Tick(30);
        Assert.Equal(behind, cluster.LeaderOf(1));
        Assert.True(leader.Peer.Transfer.HasHandedOver);
    }

    [Fact]
    public void Hand_over_ends_only_after_the_successor_has_committed_an_entry()
    {
        var cluster = new PeerCluster(3);
        var leader = cluster.Elect();
        cluster.IsLost = m => m.Message.MsgType == MessageType.MsgAppendResponse;
        HandOver(cluster, leader);
        Assert.Equal(cluster.LeaderOf(1).Peer.Self, leader.Peer.Replica.Leader);
        Assert.False(leader.Peer.Transfer.HasHandedOver);
        cluster.IsLost = _ => false;
        cluster.Tick(10);
        Assert.True(leader.Peer.Transfer.HasHandedOver);
    }

    [Fact]
    public void Pending_writes_are_answered_before_the_hand_over_ends()
    {
        var cluster = new PeerCluster(3);
        var leader = cluster.Elect();
        leader.HoldApply = true;
        var put = TestWrite.Put(leader, "a", "1");
        cluster.Submit(leader, put);
        HandOver(cluster, leader);
        Assert.False(leader.Peer.IsLeader);
        Assert.False(leader.Peer.Transfer.HasHandedOver);
        leader.HoldApply = false;
        cluster.Run();
        Assert.True(put.Outcome.IsSettled);
        Assert.Null(put.Outcome.Error);
        Assert.True(leader.Peer.Transfer.HasHandedOver);
    }

    [Fact]
    public void Hand_over_ends_immediately_for_a_follower_and_for_the_only_voter()
    {
        var three = new PeerCluster(3);
        var leader = three.Elect();
        var follower = three.Replicas.First(r => r != leader);
        HandOver(three, follower);
        Assert.True(follower.Peer.Transfer.HasHandedOver);
        Assert.True(leader.Peer.IsLeader);

        var alone = new PeerCluster(1);
        var only = alone.Elect();
        HandOver(alone, only);
        Assert.True(only.Peer.Transfer.HasHandedOver);
        Assert.True(only.Peer.IsLeader);
    }

    /// <summary>
    /// After a split the new region has no leader yet. It gets its first leader on the store that led the old region.
    /// </summary>
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Peer_that_is_elected_while_its_store_stops_transfers_the_leadership(bool anotherLeads)
    {
        var cluster = new PeerCluster(3);
        var leader = anotherLeads ? cluster.Elect() : null;
        var stops = cluster.Replicas.First(r => r != leader);
        HandOver(cluster, stops);
        Assert.Equal(anotherLeads, stops.Peer.Transfer.HasHandedOver);
        stops.Peer.Raft.Campaign(cluster.Now);
        cluster.Run();
        cluster.Tick(3);
        Assert.NotEqual(stops, cluster.LeaderOf(1));
        Assert.True(stops.Peer.Transfer.HasHandedOver);
    }

    private static void HandOver(PeerCluster cluster, PeerCluster.Replica replica)
    {
        replica.Peer.Transfer.HandOver();
        cluster.Run();
    }
}
