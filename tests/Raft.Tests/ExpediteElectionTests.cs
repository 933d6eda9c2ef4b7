namespace TiKvActors.Raft.Tests;

/// <summary>Tests elections for which requests wait. No peer gets a tick.</summary>
public class ExpediteElectionTests
{
    private readonly TestGroup _group = new(3);

    public ExpediteElectionTests() => _group.Elect(1);

    [Theory]
    [InlineData(new ulong[] { 3 }, 0, 3)]
    [InlineData(new ulong[] { 2 }, 2, 3)]
    [InlineData(new ulong[] { 3 }, 3, 2)]
    [InlineData(new ulong[] { 2, 3 }, 0, 2)]
    [InlineData(new ulong[] { 2, 3 }, 2, 3)]
    [InlineData(new ulong[] { 2, 3 }, 3, 2)]
    public void Lost_leader_is_replaced_in_the_next_term(ulong[] asked, ulong withShorterLog, ulong winner)
    {
        if (withShorterLog != 0)
            _group.Cut(1, withShorterLog);
        _group.Propose(1, "x");
        _group.Stabilize();
        _group.CutOff(1);
        _group.Now += _group[1].Config.ElectionTimeout;

        foreach (var id in asked)
            _group[id].Node.ExpediteElection(_group.Now);
        _group.Stabilize();

        Assert.True(_group[winner].Node.HasLease(_group.Now));
        Assert.Equal(_group[1].Node.Term + 1, _group[winner].Node.Term);
    }

    [Fact]
    public void Follower_does_not_hurry_while_its_promise_holds()
    {
        _group.CutOff(1);
        _group[2].Node.ExpediteElection(_group.Now);
        Assert.False(_group[2].Node.HasReady);
    }

    [Fact]
    public void Follower_campaigns_at_most_once_in_a_tick_interval()
    {
        _group.CutOff(2);
        _group.Now += _group[2].Config.ElectionTimeout;
        var campaigns = new List<bool>();
        for (var i = 0; i < 4; i++)
        {
            _group[2].Node.ExpediteElection(_group.Now);
            campaigns.Add(_group[2].Process().Messages.Length > 0);
            _group.Now += _group[2].Config.TickInterval / 2;
        }

        Assert.Equal([true, false, true, false], campaigns);
    }

    [Fact]
    public void Follower_returns_to_a_leader_whose_store_is_back()
    {
        _group.BeginEpochs(1);
        _group[2].Node.ExpediteElection(_group.Now);
        _group.Stabilize();
        Assert.True(_group[1].Node.HasLease(_group.Now));
    }
}
