using TiKvActors.Protocol.Errors;
using static TiKvActors.Support.Requests;

namespace TiKvActors.Regions.Tests.Peers;

public sealed class LeaderChangeTests
{
    [Fact]
    public void Old_leader_holds_a_write_until_it_can_name_the_new_leader()
    {
        var cluster = new PeerCluster(3);
        var (leader, next) = BeginSlowTransfer(cluster);
        var put = TestWrite.Put(leader, "a", "1");
        cluster.Submit(leader, put);
        Assert.False(put.Outcome.IsSettled);

        cluster.ReleaseJournal(next.StoreId);
        cluster.Run();

        Assert.Equal(next.Peer.Self, put.Outcome.Error!.NotLeader.Leader);
        Assert.All(cluster.Stores.Values, store => Assert.Empty(store.Data));
    }

    [Fact]
    public void Candidate_serves_the_requests_that_came_before_it_was_elected()
    {
        var cluster = new PeerCluster(3);
        var (_, next) = BeginSlowTransfer(cluster);
        var put = TestWrite.Put(next, "a", "1");
        var get = TestRead.Get(next, "b");
        cluster.Submit(next, put, get);
        Assert.False(put.Outcome.IsSettled || get.Outcome.IsSettled);

        cluster.ReleaseJournal(next.StoreId);
        cluster.Run();

        Assert.True(put.Outcome is { IsSettled: true, Error: null } && get.Outcome is { IsSettled: true, Error: null });
        Assert.Equal("1", cluster.Stores[next.StoreId].Data[Bytes("a")].ToStringUtf8());
    }

    [Fact]
    public void Leader_reads_during_its_transfer()
    {
        var cluster = new PeerCluster(3);
        var (leader, _) = BeginSlowTransfer(cluster);
        var get = TestRead.Get(leader, "a");
        cluster.Submit(leader, get);
        Assert.True(get.Outcome is { IsSettled: true, Error: null });
    }

    /// <summary>
    /// Clients then ask the other peers. If the leader said that it is busy, some clients would give up.
    /// </summary>
    [Fact]
    public void Writes_get_a_NotLeader_error_without_a_leader_once_a_transfer_has_lasted_two_ticks()
    {
        var cluster = new PeerCluster(3);
        var (leader, _) = BeginSlowTransfer(cluster);
        var early = TestWrite.Put(leader, "a", "1");
        var late = TestWrite.Put(leader, "b", "2");
        cluster.Submit(leader, early);
        Assert.Equal(0, leader.Peer.IdleTicks);
        cluster.Tick();
        Assert.False(early.Outcome.IsSettled);

        cluster.Tick();
        cluster.Submit(leader, late);

        Assert.All([early, late], put => Assert.True(put.Outcome.Error?.NotLeader is { Leader: null }));
    }

    [Fact]
    public void Peer_holds_requests_again_in_a_later_change_of_the_leader()
    {
        var cluster = new PeerCluster(3);
        var (_, next) = BeginSlowTransfer(cluster);
        cluster.Tick(2);
        cluster.ReleaseJournal(next.StoreId);
        cluster.Run();

        var (leader, _) = BeginSlowTransfer(cluster);
        var put = TestWrite.Put(leader, "a", "1");
        cluster.Submit(leader, put);

        Assert.Same(next, leader);
        Assert.False(put.Outcome.IsSettled);
    }

    [Theory]
    [InlineData(2, 1_000_000)]
    [InlineData(100, 2_500)]
    public void Held_requests_are_limited_in_number_and_bytes(int maxRequests, int maxBytes)
    {
        var cluster = new PeerCluster(3, c => c with { MaxPendingRequests = maxRequests, MaxPendingBytes = maxBytes });
        var (leader, _) = BeginSlowTransfer(cluster);
        var puts = Enumerable.Range(0, 3).Select(i => TestWrite.Put(leader, $"k{i}", new string('v', 1_000))).ToArray();
        cluster.Submit(leader, puts);
        Assert.Equal([null, null, RegionErrorKind.NotLeader], puts.Select(p => p.Outcome.Kind));
    }

    [Fact]
    public void Peer_that_stops_fails_its_held_requests()
    {
        var cluster = new PeerCluster(3);
        var (leader, _) = BeginSlowTransfer(cluster);
        var put = TestWrite.Put(leader, "a", "1");
        cluster.Submit(leader, put);

        leader.Peer.Requests.FailAll("the store stops");
        cluster.Run();

        Assert.Equal(RegionErrorKind.NotLeader, put.Outcome.Kind);
    }

    /// <summary>
    /// Starts a transfer whose target campaigns, but asks for no votes until its journal is released.
    /// </summary>
    private static (PeerCluster.Replica Leader, PeerCluster.Replica Next) BeginSlowTransfer(PeerCluster cluster)
    {
        var leader = cluster.Elect();
        cluster.Tick(3);
        var next = cluster.Replicas.First(r => !r.Peer.IsLeader);
        cluster.HoldJournal(next.StoreId);
        cluster.Submit(leader, new TestTransfer(leader.Context(), next.Peer.Self));
        return (leader, next);
    }
}
