using TiKvActors.Protocol.Errorpb;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.RaftCmdpb;

namespace TiKvActors.Regions.Tests.Peers;

/// <summary>Tests how range deletions get their place among commits and reads.</summary>
public sealed class RangeDeletionTests
{
    private readonly PeerCluster _cluster = new(1);
    private readonly PeerCluster.Replica _leader;

    public RangeDeletionTests() => _leader = _cluster.Elect();

    [Fact]
    public void Snapshots_are_neither_read_nor_declared_safe_until_the_deletion_is_applied()
    {
        _cluster.Submit(_leader, new TestRangeDeletion(_leader, "a", "m"));
        _leader.HoldApply = true;
        Issue(1000);
        Assert.Equal(RegionErrorKind.ReadIndexNotReady, ReadAt(1001).Kind);
        Assert.Null(_leader.Peer.Requests.Scheduler.Resolve(1001));

        _leader.HoldApply = false;
        _cluster.Tick();
        Assert.Null(ReadAt(1001).Error);
        Assert.Equal(1001ul, _leader.Peer.Requests.Scheduler.Resolve(1001));
    }

    /// <summary>A commit that still found its lock would write a record whose value is gone.</summary>
    [Fact]
    public void Command_waits_until_the_deletion_of_its_key_is_applied()
    {
        _cluster.Submit(_leader, new TestRangeDeletion(_leader, "a", "m"));
        _cluster.HoldJournal(_leader.StoreId);
        Issue(1000);
        var command = new TestCommand(_leader, "k");
        _cluster.Submit(_leader, command);
        Assert.False(command.HasRead);

        _cluster.ReleaseJournal(_leader.StoreId);
        _cluster.Tick();
        Assert.True(command.HasRead);
    }

    [Fact]
    public void Deletions_do_not_share_a_timestamp()
    {
        TestRangeDeletion[] rangeDeletions = [new(_leader, "a", "m"), new(_leader, "n", "z")];
        _cluster.Submit(_leader, rangeDeletions);
        Issue(1000);
        Issue(1001);
        Assert.Equal(
            [1000ul, 1001ul],
            rangeDeletions.Select(rangeDeletion => rangeDeletion.Outcome.Result).Cast<ulong>()
        );
    }

    [Fact]
    public void Deletion_is_refused_while_PD_is_silent()
    {
        var rangeDeletion = new TestRangeDeletion(_leader, "a", "m");
        _cluster.Submit(_leader, rangeDeletion);
        _cluster.Tick(20);
        Assert.Equal(RegionErrorKind.ServerIsBusy, rangeDeletion.Outcome.Kind);
        Assert.Null(ReadAt(1001).Error);
    }

    private void Issue(ulong timestamp)
    {
        _leader.Peer.Requests.Scheduler.TimestampIssued(_leader.Peer.Raft.Term, timestamp, _cluster.Now);
        _cluster.Tick();
    }

    private Outcome ReadAt(ulong timestamp)
    {
        var read = new TestRead(_leader.Context(), TimeSpan.MaxValue, "k", timestamp);
        _cluster.Submit(_leader, read);
        Assert.True(read.Outcome.IsSettled);
        return read.Outcome;
    }

    /// <summary>Like the commands of transactions, it waits only for its latch, and not for earlier entries.</summary>
    private sealed class TestCommand(PeerCluster.Replica at, string key) : TestDecision(at.Context(), key)
    {
        public bool HasRead { get; private set; }

        public override bool MayConflictWithBlindWrites => false;

        public override void Decide(MemoryStore store, Protocol.Metapb.Region region) => HasRead = true;

        public override LatchedDecision Conclude(ulong? highestReadTs) => new LatchedDecision.Write([], 0);

        public override void Complete() => Outcome.Set(null);
    }

    private sealed class TestRangeDeletion(PeerCluster.Replica at, string start, string end)
        : RangeDeletionRequest(at.Context(), TimeSpan.MaxValue)
    {
        private readonly DeleteRangeRequest _range = new()
        {
            Cf = "write",
            StartKey = Requests.Bytes(start),
            EndKey = Requests.Bytes(end),
        };

        public Outcome Outcome { get; } = new();

        public override IReadOnlyList<Request> Mutations =>
            [new Request { CmdType = CmdType.DeleteRange, DeleteRange = _range }];

        public override int Bytes => 0;

        public override void Stamp(ulong timestamp) => _range.CommitTs = timestamp;

        public override void Succeed() => Outcome.Set(null, _range.CommitTs);

        public override void Fail(Error error) => Outcome.Set(error);
    }
}
