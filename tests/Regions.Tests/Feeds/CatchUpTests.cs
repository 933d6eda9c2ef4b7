using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Cdcpb;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.RaftCmdpb;
using TiKvActors.Regions.Feeds;
using TiKvActors.Regions.Transactions.Commands;
using TiKvActors.Storage;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Mvcc;
using APIVersion = TiKvActors.Protocol.Kvrpcpb.APIVersion;

namespace TiKvActors.Regions.Tests.Feeds;

/// <summary>Tests that a subscription finds all missed changes, and scans its region only if it must.</summary>
public sealed class CatchUpTests : IFeedHost, IFeedClient, IDisposable
{
    private const int OldKeys = 1000;
    private const int SliceRecords = 10;
    private const int SlicesOfScan = OldKeys / SliceRecords;

    private readonly TestStore _store = new();
    private readonly Region _region = TestStore.RegionOf(1, "", "");
    private readonly ReadProgressTable _peers = new();
    private readonly SteppedTime _time = new();
    private readonly MonotonicClock _clock;
    private readonly RecentCommits _recent;
    private readonly List<Event.Types.Row> _rows = [];
    private ulong _appliedIndex = 5;
    private ulong _newestTs;

    public CatchUpTests()
    {
        _clock = new MonotonicClock(_time);
        _recent = new RecentCommits(maxBytes: 4096, _clock);
        Store(Enumerable.Range(0, OldKeys), NextTimestamp());
        _recent.Register(_region, _appliedIndex);
        Apply([]);
    }

    ulong IFeedHost.ClusterId => 1;
    APIVersion IFeedHost.Mode => APIVersion.V1;
    KeyKind IFeedHost.KeyKind => KeyKind.Transactional;
    IDataEngine IFeedHost.Engine => _store.Engines.Data;
    ReadProgressTable IFeedHost.Progress => _peers;
    MonotonicClock IFeedHost.Clock => _clock;
    long? IFeedHost.PdMilliseconds => (long)_clock.Now.TotalMilliseconds;
    string IFeedClient.User => "";

    void IFeedHost.Advance(IReadOnlyList<ulong> regionIds) { }

    void IFeedHost.Unblock(IReadOnlyList<Region> regions) { }

    void IFeedHost.Shrink(ulong regionId) { }

    void IFeedClient.Send(ChangeDataEvent message) =>
        _rows.AddRange(message.Events.SelectMany(e => e.Entries?.Entries_ ?? []));

    void IFeedClient.Abort(string reason) { }

    public void Dispose() => _store.Dispose();

    [Fact]
    public void Recent_changes_are_found_without_a_scan_and_in_the_order_of_a_scan()
    {
        Apply([5]);
        var checkpoint = NextTimestamp();
        var first = Apply([7, 500, OldKeys - 1]);
        var second = Apply([7]);

        Assert.InRange(CatchUp(checkpoint), 1, 5);
        Assert.Equal([(OldKeys - 1, first), (500, first), (7, first), (7, second)], Changes);
    }

    [Fact]
    public void Changes_that_were_evicted_are_found_by_a_scan()
    {
        var checkpoint = NextTimestamp();
        Apply(Enumerable.Range(0, 500));

        Assert.True(CatchUp(checkpoint) >= SlicesOfScan);
        Assert.Equal(500, Changes.Count());
    }

    [Theory]
    [InlineData("snapshot")]
    [InlineData("import")]
    public void Rows_that_no_command_has_written_are_found_by_a_scan(string source)
    {
        var checkpoint = NextTimestamp();
        var commitTs = NextTimestamp();
        Store([3], commitTs);
        if (source == "snapshot")
            _recent.Register(_region, _appliedIndex);
        else
            _region.RegionEpoch.Version++;
        Apply([]);

        CatchUp(checkpoint);
        Assert.Equal([(3, commitTs)], Changes);
    }

    [Fact]
    public void Commit_far_ahead_of_PD_from_before_a_restart_is_found_by_a_scan()
    {
        _newestTs = NextTimestamp() * 100;
        Store([3], _newestTs);
        _recent.Register(_region, _appliedIndex);
        Apply([]);

        CatchUp(NextTimestamp());
        Assert.Equal([(3, _newestTs)], Changes);
    }

    [Fact]
    public void Batch_that_is_written_but_not_listed_yet_is_found_by_a_scan()
    {
        var checkpoint = NextTimestamp();
        var commitTs = NextTimestamp();
        Store([3], commitTs);

        CatchUp(checkpoint);
        Assert.Equal([(3, commitTs)], Changes);
    }

    private IEnumerable<(int Key, ulong CommitTs)> Changes =>
        _rows.Where(row => row.CommitTs != 0).Select(row => (int.Parse(row.Key.Span), row.CommitTs));

    private ulong NextTimestamp()
    {
        _time.Seconds++;
        return (ulong)TimestampLayout.Compose((long)_clock.Now.TotalMilliseconds, 0);
    }

    /// <summary>Commits deletions of keys as an applier does, and returns their timestamp.</summary>
    private ulong Apply(IEnumerable<int> keys)
    {
        var commitTs = NextTimestamp();
        var command = Store(keys, commitTs);
        if (command.Requests.Count > 0)
            _newestTs = commitTs;
        _recent.Add(_region, _appliedIndex, _newestTs, [command]);
        return commitTs;
    }

    private RaftCmdRequest Store(IEnumerable<int> keys, ulong commitTs)
    {
        var writes = new TxnWriteBatch();
        var deletion = new WriteRecord { Kind = WriteKind.Delete, StartTs = commitTs - 1 };
        foreach (var key in keys)
            writes.PutWrite(RegionKeys.FromTxnKey(ByteString.CopyFromUtf8($"{key:D4}")), commitTs, deletion);
        _appliedIndex++;
        using var batch = _store.Engines.Data.NewBatch();
        foreach (var write in writes.Mutations)
            batch.Put(ColumnFamily.Write, write.Put.Key.Span, write.Put.Value.Span);
        batch.PutRegionState(new() { Region = _region });
        batch.PutApplyState(_region.Id, new() { AppliedIndex = _appliedIndex });
        _store.Engines.Data.Write(batch);
        return new RaftCmdRequest { Requests = { writes.Mutations } };
    }

    /// <returns>The number of slices that the store has read.</returns>
    private int CatchUp(ulong checkpointTs)
    {
        var leader = new ReadProgress(_region.Peers[0]);
        leader.Publish(_region, term: 1, leader.Self.Id, _appliedIndex);
        _peers.Add(_region.Id, leader);
        var settings = new FeedSettings(1 << 20) { SliceRecords = SliceRecords };
        var observer = new ChangeObserver(_store.Engines.Data, long.MaxValue, _recent);
        using var hub = new FeedHub(this, observer, new FeedStreamTotals(), settings);
        hub.Open(this);
        hub.Handle(
            this,
            new()
            {
                RegionId = _region.Id,
                RegionEpoch = _region.RegionEpoch,
                CheckpointTs = checkpointTs,
            }
        );
        var slices = 0;
        for (; hub.Work(); slices++)
            hub.NoteSent(this);
        Assert.Equal(Event.Types.LogType.Initialized, _rows[^1].Type);
        return slices;
    }

    private sealed class SteppedTime : TimeProvider
    {
        public long Seconds { get; set; }

        public override long TimestampFrequency => 1;

        public override long GetTimestamp() => Seconds;
    }
}
