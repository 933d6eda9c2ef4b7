using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Protocol.RaftCmdpb;

namespace TiKvActors.Regions.Tests.Peers;

/// <summary>
/// Tests which changes the leader of an idle region with five voters begins after two stores have died.
/// </summary>
public sealed class PeerMembershipTests
{
    private readonly PeerCluster _cluster = new(5);
    private readonly PeerCluster.Replica _leader;
    private readonly Protocol.Metapb.Peer[] _dead;
    private readonly Protocol.Metapb.Peer[] _live;

    public PeerMembershipTests()
    {
        _leader = _cluster.Elect();
        _cluster.Tick(600);
        var followers = _leader.Peer.Region.Peers.Where(p => p.Id != _leader.Peer.Self.Id).ToArray();
        _dead = followers[..2];
        _live = followers[2..];
        foreach (var peer in _dead)
            _cluster.CutOff(peer.StoreId);
        _cluster.Tick(100);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Leader_keeps_a_voter_that_the_majority_needs(bool removes)
    {
        var error = Change((removes ? ConfChangeType.RemoveNode : ConfChangeType.AddLearnerNode, _live[0]));
        Assert.Contains("would have no majority", error);
        Assert.Equal(5, _leader.Peer.Region.Peers.Count(p => p.Role == Protocol.Metapb.PeerRole.Voter));
    }

    [Fact]
    public void Leader_does_not_exchange_a_live_voter_for_a_dead_learner()
    {
        Assert.Null(Change((ConfChangeType.AddLearnerNode, _dead[0])));
        Assert.Contains(
            "would have no majority",
            Change((ConfChangeType.AddNode, _dead[0]), (ConfChangeType.AddLearnerNode, _live[0]))
        );
    }

    [Fact]
    public void Leader_drops_dead_voters_and_then_a_live_one()
    {
        foreach (var peer in _dead.Append(_live[0]))
            Assert.Null(Change((ConfChangeType.RemoveNode, peer)));
    }

    [Fact]
    public void Leader_accepts_the_change_once_the_stores_have_returned()
    {
        foreach (var peer in _dead)
            _cluster.Reconnect(peer.StoreId);
        _cluster.Tick(100);
        Assert.Null(Change((ConfChangeType.RemoveNode, _live[0])));
    }

    [Fact]
    public void Leader_keeps_a_voter_that_the_majority_needs_before_it_has_noticed_a_death()
    {
        Assert.Null(Change((ConfChangeType.RemoveNode, _dead[0])));
        Assert.Null(Change((ConfChangeType.RemoveNode, _dead[1])));
        _cluster.CutOff(_live[1].StoreId);
        Assert.Contains("would have no majority", Change((ConfChangeType.AddLearnerNode, _live[0])));
        Assert.Equal(3, _leader.Peer.Region.Peers.Count(p => p.Role == Protocol.Metapb.PeerRole.Voter));
    }

    [Fact]
    public void Followers_on_dead_stores_are_pending_so_that_PD_drops_them_first() =>
        Assert.Equal(_dead, _leader.Peer.Region.Peers.Where(p => _leader.Peer.Raft.IsPending(p.Id)));

    private string? Change(params (ConfChangeType Type, Protocol.Metapb.Peer Peer)[] changes)
    {
        var request = new TestChangePeers(
            _leader.Context(),
            [.. changes.Select(c => new ChangePeerRequest { ChangeType = c.Type, Peer = c.Peer })]
        );
        _cluster.Submit(_leader, request);
        _cluster.Tick(20);
        return request.Outcome.Error?.Message;
    }
}
