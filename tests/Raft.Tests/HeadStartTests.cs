namespace TiKvActors.Raft.Tests;

/// <summary>Tests the first election after all peers have restarted on stores with many regions.</summary>
public class HeadStartTests
{
    private const int HeadStart = 200;

    private readonly TestGroup _group = new(3);

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    public void Last_leader_is_elected_again(ulong leader)
    {
        RestartAfterElecting(leader);

        _group.TickAll(HeadStart / 2);

        Assert.True(_group[leader].Node.IsLeader);
    }

    [Fact]
    public void Another_peer_is_elected_after_the_head_start_if_the_last_leader_is_missing()
    {
        RestartAfterElecting(1);
        _group.CutOff(1);

        _group.TickAll(HeadStart / 2);
        Assert.DoesNotContain(_group.Peers.Values, peer => peer.Node.IsLeader);
        _group.TickAll(HeadStart);
        Assert.Single(_group.Peers.Values, peer => peer.Node.IsLeader);
    }

    [Fact]
    public void Request_ends_the_head_start()
    {
        RestartAfterElecting(1);
        _group.CutOff(1);
        _group.TickAll(HeadStart / 4);

        _group[3].Node.ExpediteElection(_group.Now);
        _group.Stabilize();

        Assert.True(_group[3].Node.IsLeader);
    }

    private void RestartAfterElecting(ulong leader)
    {
        _group.Elect(leader);
        foreach (var peer in _group.Peers.Values)
            peer.Restart(HeadStart);
    }
}
