using TiKvActors.Protocol.Eraftpb;

namespace TiKvActors.Raft.Tests;

public class FollowerLinkTests
{
    private static readonly string _large = new('x', 10_000);

    [Fact]
    public void Full_link_holds_back_large_entries_only_from_its_follower()
    {
        var group = new TestGroup(3);
        group.Elect(1);
        group[1].Node.Links = new FullLink(to: 3);
        var small = group.Propose(1, "small").Index;
        var large = group.Propose(1, _large).Index;
        group.Stabilize();
        Assert.Equal(large, group[1].Node.CommittedIndex);
        Assert.Equal(small, group[3].Node.LastIndex);

        group[1].Node.Links = null;
        group.Stabilize();
        Assert.Equal(large, group[3].Node.LastIndex);
    }

    [Fact]
    public void Probe_carries_no_large_entry()
    {
        var group = new TestGroup(3);
        group.Elect(1);
        group.CutOff(3);
        var lost = group.Propose(1, _large).Index;
        group.Stabilize();
        group.Heal();
        group.Propose(1, "rejected");

        var sent = new List<Message>();
        group.Stabilize((_, ready) => sent.AddRange(ready.Messages.Where(m => m.To == 3 && m.Index == lost - 1)));
        Assert.Equal([0, 2], sent.Select(append => append.Entries.Count));
    }

    private sealed class FullLink(ulong to) : IFollowerLinks
    {
        public long InflightLimit(ulong followerId) => followerId == to ? 1000 : long.MaxValue;

        public bool AdmitsCatchUp(ulong followerId) => followerId != to;
    }
}
