using TiKvActors.Protocol;
using TiKvActors.Protocol.Common;
using TiKvActors.Protocol.RaftCmdpb;
using TiKvActors.Regions.Links;

namespace TiKvActors.Regions.Tests.Peers;

public sealed class FollowerSpaceTests
{
    private static readonly StoreSpace _fullDisk = new(FreeBytes: 99_000, ReserveBytes: 100_000);

    private readonly PeerCluster _cluster = new(3, c =>
        c with
        {
            LogCompactionThresholdBytes = 2_000,
            LogLimitBytes = 8_000,
        }
    );
    private readonly PeerCluster.Replica _leader;
    private readonly PeerCluster.Replica _full;
    private readonly PeerCluster.Replica _other;

    public FollowerSpaceTests()
    {
        _leader = _cluster.Elect();
        _full = _cluster.Replicas.First(r => !r.Peer.IsLeader);
        _other = _cluster.Replicas.Last(r => !r.Peer.IsLeader);
        _leader.Peer.Replica.RegionBytes = 60_000;
        Put("old");
        SetSpace(_full, _fullDisk);
    }

    private int FullRows => _cluster.Stores[_full.StoreId].Data.Count;

    [Fact]
    public void Full_follower_gets_no_data_and_costs_neither_messages_nor_a_long_log()
    {
        PutMany(100);
        _cluster.Tick(30);
        var sent = _cluster.MessagesSent;
        _cluster.Tick(100);

        Assert.Equal((1, 0, sent), (FullRows, _leader.SnapshotsMade, _cluster.MessagesSent));
        Assert.InRange(_leader.Peer.Storage.Segments.TotalBytes, 0, 8_000);
    }

    [Fact]
    public void Full_follower_gets_deletions()
    {
        Delete("old");
        Assert.Equal(0, FullRows);
    }

    [Theory]
    [InlineData(25_000, 0)]
    [InlineData(24_000, 1)]
    public void Full_follower_gets_the_deletions_of_transactions_while_it_has_reserve_left(long freeBytes, int rows)
    {
        SetSpace(_full, _fullDisk with { FreeBytes = freeBytes });
        _cluster.Submit(_leader, new TransactionalDeletion(_leader.Context(), "old"));
        _cluster.Tick(10);
        Assert.Equal((0, rows), (_cluster.Stores[_other.StoreId].Data.Count, FullRows));
    }

    [Fact]
    public void Full_follower_gets_the_data_before_a_deletion_that_frees_more()
    {
        PutMany(3);
        Delete("old");
        _leader.Peer.FollowerSpace.OnReplicaMeasured(_full.Peer.Self.Id, 80_000);
        _cluster.Tick(10);
        Assert.Equal((3, 0), (FullRows, _leader.SnapshotsMade));
    }

    [Theory]
    [InlineData(3, 0)]
    [InlineData(100, 1)]
    public void Follower_catches_up_when_it_has_room_again(int writes, int snapshots)
    {
        PutMany(writes);
        SetSpace(_full, StoreSpace.Unlimited);
        _leader.Peer.FollowerSpace.Check();
        _cluster.Tick(10);
        Assert.Equal((writes + 1, snapshots), (FullRows, _leader.SnapshotsMade));
    }

    [Theory]
    [InlineData(0, 50_000, 1)]
    [InlineData(30_000, 50_000, 1)]
    [InlineData(50_000, 100_000, 1)]
    [InlineData(50_000, 60_000, 0)]
    [InlineData(50_000, 50_000, 0)]
    [InlineData(90_000, 500_000, 0)]
    public void Full_follower_gets_a_snapshot_only_if_it_frees_space_and_fits(
        long regionBytes,
        long replicaBytes,
        int snapshots
    )
    {
        PutMany(100);
        _leader.Peer.Replica.RegionBytes = regionBytes;
        _leader.Peer.FollowerSpace.OnReplicaMeasured(_full.Peer.Self.Id, replicaBytes);
        _cluster.Tick(10);
        Assert.Equal((snapshots, 1 + (100 * snapshots)), (_leader.SnapshotsMade, FullRows));
    }

    [Theory]
    [InlineData(3, false)]
    [InlineData(100, false)]
    [InlineData(3, true)]
    [InlineData(100, true)]
    public void Leader_refuses_data_but_commits_deletions_if_no_majority_has_room(int writes, bool isOtherDown)
    {
        PutMany(writes);
        if (isOtherDown)
            _cluster.CutOff(_other.StoreId);
        SetSpace(_other, _fullDisk);
        var last = _leader.Peer.Raft.LastIndex;

        Assert.NotNull(Put("refused").Outcome.Error?.DiskFull);
        Assert.Equal(last, _leader.Peer.Raft.LastIndex);
        Delete("old");
        Assert.Equal(writes, _cluster.Stores[_leader.StoreId].Data.Count);
    }

    [Fact]
    public void Full_follower_completes_the_majority_if_the_disk_of_the_other_one_hangs()
    {
        PutMany(3);
        _cluster.HoldJournal(_other.StoreId);
        _cluster.Liveness[_other.StoreId].SetHealth(new HealthReport { Level = HealthLevel.Hung });
        _cluster.Tick(3);
        Delete("old");
        Assert.Equal(3, _cluster.Stores[_leader.StoreId].Data.Count);
    }

    [Fact]
    public void Writes_reserve_no_room_in_the_link_to_a_suspended_follower()
    {
        PutMany(1);
        var limits = LinkLimits.Default with { MinWindow = 8 };
        var link = new LinkFlowControl(limits, new AtomicCounter(), incarnation: 1, wake: () => { });
        _leader.Resources.Links[_full.StoreId] = link;
        for (var i = 0; i < 100; i++)
            Put("k");
        Assert.True(link.Backlog.AdmitsCatchUp);
    }

    private void SetSpace(PeerCluster.Replica replica, StoreSpace space)
    {
        _cluster.Tick(10);
        _cluster.Liveness.Spaces[replica.StoreId] = space;
        _cluster.Tick(10);
    }

    private void PutMany(int count)
    {
        for (var i = 0; i < count; i++)
        {
            Put($"k{i}");
            // The write commits without waiting for a tick.
            Assert.Equal(i + 2, _cluster.Stores[_leader.StoreId].Data.Count);
            _cluster.Tick();
        }
    }

    private TestWrite Put(string key)
    {
        var write = TestWrite.Put(_leader, key, new string('x', 200));
        _cluster.Submit(_leader, write);
        return write;
    }

    private static Request DeletionOf(string key) =>
        new()
        {
            CmdType = CmdType.Delete,
            Delete = new() { Key = Requests.Bytes(key) },
        };

    private void Delete(string key)
    {
        _cluster.Submit(_leader, new TestWrite(_leader.Context(), TimeSpan.MaxValue, DeletionOf(key)));
        _cluster.Tick(10);
    }

    private sealed class TransactionalDeletion(Protocol.Kvrpcpb.Context context, string key)
        : TestDecision(context, key)
    {
        public override bool MayUseReserve => true;

        public override void Decide(MemoryStore store, Protocol.Metapb.Region region) { }

        public override LatchedDecision Conclude(ulong? highestReadTs) =>
            new LatchedDecision.Write([DeletionOf(Key)], 0);

        public override void Complete() => Outcome.Set(null);
    }
}
