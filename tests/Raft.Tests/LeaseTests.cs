using TiKvActors.Protocol.Eraftpb;

namespace TiKvActors.Raft.Tests;

/// <summary>Tests a node's part of the invariants in docs/internals/leases.md. Peer 1 leads.</summary>
public class LeaseTests
{
    private readonly TestGroup _group = new(3, learners: [4]);

    public LeaseTests() => _group.Elect(1);

    private bool HasLease => _group[1].Node.HasLease(_group.Now);

    [Fact]
    public void Lease_lasts_as_long_as_the_support_of_a_majority_of_the_voters()
    {
        _group.Cut(1, 2);
        _group.Now += TimeSpan.FromHours(1);
        _group.Cut(1, 3);
        var until = _group.SupportBetween(1, 3).Until;
        Assert.True(_group[1].Node.HasLease(until - TimeSpan.FromTicks(1)));
        Assert.False(_group[1].Node.HasLease(until));
    }

    [Fact]
    public void Promise_counts_only_in_its_epoch_so_the_leader_asks_for_a_new_one()
    {
        _group.BeginEpochs(1);
        Assert.False(HasLease);
        _group.Tick(1, _group[1].Config.HeartbeatTicks);
        _group.Stabilize();
        Assert.True(HasLease);
    }

    [Fact]
    public void Follower_keeps_its_promise_however_long_it_hears_nothing()
    {
        _group.Cut(1, 3);
        _group.TickAll(100);
        Assert.Equal(RaftRole.PreCandidate, _group[3].Node.Role);
        Assert.False(_group[2].Node.Campaign(_group.Now));
        Assert.True(HasLease);
    }

    [Fact]
    public void Lease_needs_both_halves_of_a_joint_configuration()
    {
        var change = new ConfChangeV2 { Transition = ConfChangeTransition.Explicit };
        change.Changes.Add(new ConfChangeSingle { ChangeType = ConfChangeType.AddNode, NodeId = 4 });
        change.Changes.Add(new ConfChangeSingle { ChangeType = ConfChangeType.RemoveNode, NodeId = 3 });
        _group[1].Node.ProposeConfChange(change);
        _group.Stabilize();
        _group.BeginEpochs(2);
        Assert.True(HasLease);
        _group.BeginEpochs(3);
        Assert.False(HasLease);
    }

    [Fact]
    public void Lease_needs_a_committed_entry_of_the_term()
    {
        _group[1].Node.TransferLeader(2);
        StabilizeWithout(m => m.MsgType == MessageType.MsgAppend);
        _group.Tick(2, _group[2].Config.HeartbeatTicks);
        StabilizeWithout(m => m.MsgType == MessageType.MsgAppend);
        Assert.Equal(2ul, _group[3].Liveness.PromisedLeader);
        Assert.False(_group[2].Node.HasLease(_group.Now));
    }

    // An idle leader would otherwise consider the follower unresponsive forever, and never transfer leadership to it.
    [Fact]
    public void Leader_calls_a_follower_that_has_missed_a_read_round_until_it_answers()
    {
        _group[1].Node.ReadIndex(7, ReadMode.Quorum, _group.Now);
        _group[1].Process();
        _group.Tick(1, _group[1].Config.ElectionTimeoutTicks);
        StabilizeWithout(m => m.To == 3);
        Assert.Single(_group[1].Reads);

        _group.TickAll(_group[1].Config.ElectionTimeoutTicks);
        Assert.All(_group[1].Node.Followers, follower => Assert.True(follower.RecentlyActive));
        Assert.Equal(int.MaxValue, _group[1].Node.IdleTicks);
    }

    private void StabilizeWithout(Predicate<Message> isLost) =>
        _group.Stabilize((_, _) => _group.InTransit.RemoveAll(isLost));
}
