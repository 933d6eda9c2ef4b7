using TiKvActors.Regions.Monitoring;

namespace TiKvActors.Regions.Tests.Peers;

/// <summary>Holds requests up in different places, and checks that their timelines name the place.</summary>
public sealed class RequestStageTests
{
    private readonly PeerCluster _cluster = new(3);
    private readonly PeerCluster.Replica _leader;

    public RequestStageTests() => _leader = _cluster.Elect();

    private IEnumerable<ulong> Followers => _cluster.Stores.Keys.Where(store => store != _leader.StoreId);

    [Fact]
    public void Writes_wait_for_the_journal_of_the_leader_and_then_for_the_followers()
    {
        foreach (var store in _cluster.Stores.Keys)
            _cluster.HoldJournal(store);
        var first = Submit(TestWrite.Put(_leader, "a", "1"));
        var second = Submit(TestWrite.Put(_leader, "b", "1"));
        Assert.Equal((RequestStage.Persist, RequestStage.Propose), (first.Stage, second.Stage));

        _cluster.ReleaseJournal(_leader.StoreId);
        _cluster.Run();
        Assert.Equal((RequestStage.Commit, RequestStage.Commit), (first.Stage, second.Stage));
        Assert.Equal(_leader.Peer.Raft.LastIndex, second.EntryIndex);
    }

    [Fact]
    public void Write_that_is_answered_at_its_commit_leaves_the_wait_for_the_applier_to_the_next_read()
    {
        _leader.HoldApply = true;
        Assert.Equal(RequestStage.Commit, Submit(TestWrite.Put(_leader, "a", "1")).Stage);
        Assert.Equal(RequestStage.ApplyWait, Submit(TestRead.Get(_leader, "a")).Stage);
    }

    [Fact]
    public void Write_behind_a_split_waits_for_its_application()
    {
        _leader.HoldApply = true;
        _cluster.Submit(_leader, new TestSplit(_leader.Context(), "m"));
        Assert.Equal(RequestStage.Apply, Submit(TestWrite.Put(_leader, "a", "1")).Stage);
    }

    [Fact]
    public void Writes_to_a_key_that_is_being_written_wait_for_its_latch()
    {
        foreach (var store in Followers)
            _cluster.HoldJournal(store);
        var holder = Submit(new TestUnlock(_leader.Context(), "a"));
        Assert.Equal(RequestStage.Commit, holder.Stage);
        Assert.True(holder.HasPassed(RequestStage.ReadIndex) && holder.HasPassed(RequestStage.Read));
        Assert.Equal(RequestStage.Latch, Submit(new TestLock(_leader.Context(), "a", 10)).Stage);
        Assert.Equal(RequestStage.Latch, Submit(TestWrite.Put(_leader, "a", "1")).Stage);
    }

    [Fact]
    public void Wait_for_the_lock_of_another_transaction_is_a_stage_of_its_own()
    {
        Assert.False(Submit(new TestLock(_leader.Context(), "a", 10)).HasPassed(RequestStage.LockWait));
        var waiter = Submit(new TestLock(_leader.Context(), "a", 20));
        Assert.Equal(RequestStage.LockWait, waiter.Stage);
        _cluster.Submit(_leader, new TestUnlock(_leader.Context(), "a"));
        Assert.NotEqual(RequestStage.LockWait, waiter.Stage);
    }

    [Fact]
    public void Write_during_a_transfer_waits_for_the_leader()
    {
        var target = _cluster[Followers.First(), 1];
        _cluster.CutOff(target.StoreId);
        _cluster.Submit(_leader, new TestTransfer(_leader.Context(), target.Peer.Self));
        Assert.Equal(RequestStage.LeaderWait, Submit(TestWrite.Put(_leader, "a", "1")).Stage);
    }

    private RequestTimeline Submit(RegionRequest request)
    {
        request.Timeline = new RequestTimeline(TimeProvider.System, TimeProvider.System.GetTimestamp());
        _cluster.Submit(_leader, request);
        return request.Timeline;
    }
}
