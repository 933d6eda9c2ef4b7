namespace TiKvActors.Regions.Tests.Peers;

/// <summary>Tests async and one-phase commits on a leader that has no timestamp from PD yet.</summary>
public class TimestampWaitTests
{
    [Fact]
    public void First_commit_of_a_leader_waits_for_a_timestamp_from_PD()
    {
        var cluster = new PeerCluster(1);
        var leader = cluster.Elect();
        var commit = new TestObserver(leader.Context(), 0) { IsFastCommit = true };
        cluster.Submit(leader, commit);
        Assert.False(commit.Outcome.IsSettled);

        // A timestamp that was requested in an earlier term doesn't cover the reads of other leaders.
        leader.Peer.Requests.Scheduler.TimestampIssued(leader.Peer.Raft.Term - 1, 500, cluster.Now);
        cluster.Tick(1);
        Assert.False(commit.Outcome.IsSettled);

        leader.Peer.Requests.Scheduler.TimestampIssued(leader.Peer.Raft.Term, 1000, cluster.Now);
        cluster.Tick(1);
        Assert.True(commit.Outcome.IsSettled);
        Assert.Equal(1000ul, commit.HighestReadTs);
    }

    [Fact]
    public void Commits_fall_back_to_two_phases_and_stop_waiting_while_PD_is_silent()
    {
        var cluster = new PeerCluster(1);
        var leader = cluster.Elect();
        var first = new TestObserver(leader.Context(), 0) { IsFastCommit = true };
        cluster.Submit(leader, first);
        cluster.Tick(10);
        var second = new TestObserver(leader.Context(), 0) { IsFastCommit = true };
        cluster.Submit(leader, second);
        Assert.All([first, second], commit =>
            Assert.True(commit is { Outcome: { IsSettled: true, Error: null }, HighestReadTs: null })
        );
    }

    [Fact]
    public void Waiting_commit_fails_when_its_peer_stops()
    {
        var cluster = new PeerCluster(1);
        var leader = cluster.Elect();
        var commit = new TestObserver(leader.Context(), 0) { IsFastCommit = true };
        cluster.Submit(leader, commit);
        leader.Peer.Requests.FailAll("the store closes");
        leader.Peer.Requests.Scheduler.TimestampIssued(leader.Peer.Raft.Term, 1000, cluster.Now);
        cluster.Tick(1);
        Assert.NotNull(commit.Outcome.Error?.NotLeader);
        Assert.Null(commit.HighestReadTs);
    }
}
