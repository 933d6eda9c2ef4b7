namespace TiKvActors.Raft.Tests;

public class EntryCacheBudgetTests
{
    [Theory]
    [InlineData(1, false)]
    [InlineData(100, true)]
    public void Leader_keeps_only_its_share_of_entries_for_a_follower_that_is_behind(int leaders, bool readsJournal)
    {
        var share = new EntryCacheBudget(totalBytes: 100_000);
        share.DivideAmong(leaders);
        var group = new TestGroup(3, config => config with { EntryCacheBudget = share });
        group.Elect(1);
        group.CutOff(3);
        for (var i = 0; i < 20; i++)
            group.Propose(1, new string('x', 1000));
        group.Stabilize();

        group.Heal();
        group.Tick(1, group[1].Config.HeartbeatTicks * 2);
        var reads = 0;
        group.Stabilize((_, ready) => reads += ready.LogReads.Length);
        Assert.Equal(readsJournal, reads > 0);
        Assert.Equal(group[1].Node.LastIndex, group[3].Node.LastIndex);
    }
}
