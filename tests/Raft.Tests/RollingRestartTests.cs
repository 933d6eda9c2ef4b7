using Google.Protobuf;

namespace TiKvActors.Raft.Tests;

/// <summary>Tests the leader transfers of nodes that stop and start one after the other.</summary>
public class RollingRestartTests
{
    private readonly TestGroup _group = new(3);

    public RollingRestartTests() => _group.Elect(1);

    [Theory]
    [InlineData(2)]
    [InlineData(3)]
    public void Transfer_does_not_wait_for_a_peer_that_has_just_restarted(ulong restarted)
    {
        _group[restarted].Restart();
        Assert.Equal(Refusal.None, _group[1].Node.TransferLeader(2));
        _group.Stabilize();

        Assert.True(_group[2].Node.IsLeader);
        Assert.All(_group.Peers.Values, peer => Assert.Equal(2ul, peer.Node.LeaderId));
    }

    [Fact]
    public void Successor_with_a_slow_disk_has_one_timeout_to_catch_up_and_one_to_store_its_vote()
    {
        var term = _group[1].Node.Term;
        _group[2].HoldWrites = true;
        _group[1].Node.Propose(ByteString.CopyFromUtf8("a"));
        _group[1].Node.TransferLeader(2);
        for (var write = 0; write < 2; write++)
        {
            _group.Stabilize();
            _group.TickAll(_group[1].Config.ElectionTimeoutTicks - 2);
            _group[2].FinishWrite();
        }

        _group[2].HoldWrites = false;
        _group.Stabilize();

        Assert.Equal((2ul, term + 1), (_group.Leader.Node.Id, _group.Leader.Node.Term));
    }

    [Fact]
    public void Retiring_leader_leaves_the_election_to_a_successor_with_a_slow_disk()
    {
        var term = _group[1].Node.Term;
        _group[1].Node.IsRetiring = true;
        _group[2].HoldWrites = true;
        _group[1].Node.TransferLeader(2);
        _group.Stabilize();

        _group.TickAll(_group[1].Config.ElectionTimeoutTicks + 1);
        _group[2].HoldWrites = false;
        _group[2].FinishWrite();
        _group.Stabilize();

        Assert.Equal((2ul, term + 1), (_group.Leader.Node.Id, _group.Leader.Node.Term));
    }
}
