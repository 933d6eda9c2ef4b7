namespace TiKvActors.Regions.Tests.Peers;

/// <summary>Tests how a leader that cannot read some rows lets another replica serve.</summary>
public sealed class YieldLeadershipTests
{
    /// <summary>
    /// If leaders chose by another rule, two damaged replicas could pass the leadership between them forever.
    /// </summary>
    [Fact]
    public void Leadership_reaches_every_voter_if_each_leader_steps_aside()
    {
        var cluster = new PeerCluster(3);
        cluster.Elect();
        var leaders = new List<ulong>();
        for (var i = 0; i < 6; i++)
        {
            var leader = cluster.LeaderOf(1);
            leaders.Add(leader.StoreId);
            leader.Peer.Transfer.YieldLeadership();
            cluster.Run();
        }

        Assert.All(leaders.Chunk(3), round => Assert.Equal([1ul, 2, 3], round.Order().ToList()));
    }

    [Fact]
    public void Voter_that_does_not_respond_is_passed_over()
    {
        foreach (var isFirst in new[] { true, false })
        {
            var cluster = new PeerCluster(3);
            var leader = cluster.Elect();
            var others = cluster.Replicas.Where(r => r != leader).ToList();
            var away = isFirst ? others[0] : others[1];
            cluster.CutOff(away.StoreId);
            cluster.Tick(25);
            leader.Peer.Transfer.YieldLeadership();
            cluster.Run();
            Assert.Equal(others.Single(r => r != away), cluster.LeaderOf(1));
        }
    }

    [Fact]
    public void Replica_that_has_stepped_aside_still_counts_for_the_majority()
    {
        var cluster = new PeerCluster(3);
        var damaged = cluster.Elect();
        damaged.Peer.Transfer.YieldLeadership();
        cluster.Run();
        var leader = cluster.LeaderOf(1);
        cluster.CutOff(cluster.Replicas.Single(r => r != damaged && r != leader).StoreId);
        var put = TestWrite.Put(leader, "a", "1");
        cluster.Submit(leader, put);
        Assert.True(put.Outcome is { IsSettled: true, Error: null });
    }
}
