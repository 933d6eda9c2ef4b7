using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Regions.Tests.Peers;

/// <summary>Tests when a store may advance a safe timestamp without asking the region's leader.</summary>
public sealed class IdleSafeTimestampTests
{
    private readonly PeerCluster _cluster = new(1);
    private readonly PeerCluster.Replica _leader;

    public IdleSafeTimestampTests()
    {
        _leader = _cluster.Elect();
        _leader.Peer.Requests.Scheduler.TimestampIssued(_leader.Peer.Raft.Term, 1000, _cluster.Now);
        Progress.SetLimit(new ReadState { AppliedIndex = _leader.Peer.Replica.AppliedIndex, SafeTs = ulong.MaxValue });
        Assert.Equal(2000ul, PublishAndResolve(2000)?.SafeTs);
    }

    private ReadProgress Progress => _leader.Peer.Requests.Reads.Progress;

    [Fact]
    public void Leader_commits_above_a_timestamp_that_its_store_has_resolved()
    {
        var commit = new TestObserver(_leader.Context(), 0) { IsFastCommit = true };
        _cluster.Submit(_leader, commit);
        Assert.Equal(2000ul, commit.HighestReadTs);
    }

    [Fact]
    public void Leader_is_asked_from_the_moment_that_a_commit_arrives()
    {
        _leader.Peer.Submit(new TestObserver(_leader.Context(), 0) { IsFastCommit = true }, _cluster.Now);
        Assert.Null(Progress.ResolveIdle(3000));
        Assert.Null(PublishAndResolve(3000));
    }

    [Fact]
    public void Leader_is_asked_while_an_answered_write_is_not_applied()
    {
        _leader.HoldApply = true;
        _cluster.Submit(_leader, TestWrite.Put(_leader, "k", "v"));
        Assert.Null(PublishAndResolve(3000));
    }

    [Fact]
    public void Leader_that_only_reads_is_not_asked()
    {
        _cluster.Submit(_leader, TestRead.Get(_leader, "k"));
        Assert.Equal(3000ul, PublishAndResolve(3000)?.SafeTs);
    }

    private ReadState? PublishAndResolve(ulong timestamp)
    {
        _leader.Peer.Requests.Reads.PublishProgress();
        return Progress.ResolveIdle(timestamp);
    }
}
