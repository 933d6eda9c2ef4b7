using Google.Protobuf;
using TiKvActors.Protocol.Eraftpb;

namespace TiKvActors.Raft.Tests;

/// <summary>Peer 1 leads, and the followers answer in id order. So those with the highest ids are spare.</summary>
public class DeferredAppendTests
{
    private const int MaxDeferredBytes = 1000;

    [Theory]
    [InlineData(2, 2)]
    [InlineData(3, 2)]
    [InlineData(4, 3)]
    [InlineData(5, 3)]
    public void Only_a_majority_gets_an_entry_immediately(int voters, int majority)
    {
        var group = Elected(voters);
        var index = Write(group);
        Assert.Equal(index, group[1].Node.CommittedIndex);
        Assert.Equal(majority, group.Peers.Values.Count(p => p.Node.LastIndex == index));
    }

    [Fact]
    public void Spare_follower_gets_its_entries_in_one_message_at_the_next_follow_up()
    {
        var group = Elected(3);
        for (var i = 0; i < 5; i++)
            Write(group);

        group.Tick(1, group[1].Config.LazyFollowUpTicks);
        var sent = new List<Message>();
        group.Stabilize((_, ready) => sent.AddRange(ready.Messages.Where(m => m.To == 3)));
        Assert.Equal(5, Assert.Single(sent).Entries.Count);
        Assert.Equal(group[1].Node.LastIndex, group[3].Node.CommittedIndex);
    }

    [Fact]
    public void Spare_follower_replaces_a_silent_one_at_the_next_tick()
    {
        var group = Elected(3);
        group.CutOff(2);
        var index = Write(group);
        Assert.Equal((index - 1, 0), (group[1].Node.CommittedIndex, group[1].Node.IdleTicks));

        group.TickAll(1);
        Assert.Equal(index, group[1].Node.CommittedIndex);
        Assert.Equal(Write(group), group[1].Node.CommittedIndex);
    }

    [Fact]
    public void Follower_that_fell_silent_while_the_group_was_idle_delays_no_write()
    {
        var group = Elected(3);
        group.CutOff(2);
        group.TickAll(3 * group[1].Config.ElectionTimeoutTicks);
        Assert.Equal(Write(group), group[1].Node.CommittedIndex);
    }

    [Fact]
    public void Entries_above_the_limit_are_not_deferred()
    {
        var group = Elected(3);
        Assert.NotEqual(Write(group, MaxDeferredBytes / 2), group[3].Node.LastIndex);
        Assert.Equal(Write(group, MaxDeferredBytes / 2), group[3].Node.LastIndex);
    }

    [Fact]
    public void Read_on_a_spare_follower_needs_no_tick()
    {
        var group = Elected(3);
        var index = Write(group);
        group[1].Node.CommitFor(3);
        group.Stabilize();
        Assert.Equal(index, group[3].Node.CommittedIndex);
    }

    [Fact]
    public void Transfer_to_a_spare_follower_needs_no_tick()
    {
        var group = Elected(3);
        Write(group);
        group[1].Node.TransferLeader(3);
        group.Stabilize();
        Assert.True(group[3].Node.IsLeader);
    }

    [Fact]
    public void Removal_of_the_fast_follower_delays_no_write()
    {
        var group = Elected(3);
        group.ProposeConfChange(1, (ConfChangeType.RemoveNode, 2));
        group.Stabilize();
        Assert.Equal(Write(group), group[1].Node.CommittedIndex);
    }

    private static TestGroup Elected(int voters)
    {
        var group = new TestGroup(voters, config => config with { MaxDeferredBytes = MaxDeferredBytes });
        group.Elect(1);
        return group;
    }

    private static ulong Write(TestGroup group, int bytes = 1)
    {
        var index = group[1].Node.Propose(ByteString.CopyFrom(new byte[bytes]), announceCommit: false).Index;
        group.Stabilize();
        return index;
    }
}
