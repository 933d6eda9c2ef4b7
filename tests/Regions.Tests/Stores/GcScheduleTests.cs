using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Regions.Apply;
using TiKvActors.Regions.Stores;
using TiKvActors.Storage.Data;

namespace TiKvActors.Regions.Tests.Stores;

/// <summary>Tests in which regions a store collects garbage, and how fast.</summary>
public sealed class GcScheduleTests
{
    private const long Large = 1_600_000;

    private readonly StoreCounters _store = new();
    private readonly Dictionary<ulong, RaftApplyState> _states = [];
    private readonly GcSchedule _schedule;
    private long? _rowsOfPart = Large / SizeScanResult.Parts;
    private int _reads;

    public GcScheduleTests() =>
        _schedule = new GcSchedule(_store.Leaderships, ReadState, _ => _rowsOfPart, minWalks: 1);

    [Theory]
    [InlineData(100, 0, 5_000, false)]
    [InlineData(100, 1, 10, false)]
    [InlineData(100, 1, 11, true)]
    [InlineData(Large, 99_999, 20, false)]
    [InlineData(Large, 100_000, 20, true)]
    [InlineData(Large, 150_000, 15, false)]
    [InlineData(Large, 1, 10 + (24 * 60), true)]
    public void New_leader_reads_a_region_only_if_its_garbage_is_worth_it(
        long rows,
        long versions,
        int minute,
        bool isRead
    )
    {
        Lead(1, rows, versions);
        Assert.Equal(isRead, Begin(minute) is not null);
    }

    [Theory]
    [InlineData(64L, 31, false)]
    [InlineData(64L, 32, true)]
    [InlineData(null, 1, true)]
    public void Few_versions_are_collected_if_they_may_be_large(long? rowsOfPart, long versions, bool isRead)
    {
        _rowsOfPart = rowsOfPart;
        Lead(1, rows: 41_000, versions);
        Assert.Equal(isRead, Begin(20) is not null);
    }

    [Fact]
    public void Any_garbage_is_collected_on_a_full_disk()
    {
        Lead(1, Large, versions: 1);
        Assert.Null(Begin(20));
        Assert.NotNull(Begin(20, isDiskFull: true));
    }

    [Fact]
    public void Region_waits_until_its_size_is_known()
    {
        var leadership = Lead(1, rows: 100, versions: 1);
        leadership.SetSize(null);
        Assert.Null(Begin(20));
        leadership.SetSize(new RangeSize(100, 100));
        Assert.NotNull(Begin(20));
    }

    [Fact]
    public void Failed_walk_is_repeated_and_then_nothing_is_read()
    {
        Lead(1, rows: 100, versions: 1);
        _schedule.End(Begin(20)!);
        Complete(Begin(20)!);
        _reads = 0;
        Assert.Null(Begin(20));
        Assert.Equal(0, _reads);
    }

    /// <summary>The test lets each region's collection last until the safe point advances again.</summary>
    [Fact]
    public void Pace_rises_until_it_matches_the_writes_and_falls_when_they_end()
    {
        List<RegionGcScan> walks = [];
        var regions = 0ul;
        for (var run = 0; run < 20; run++)
        {
            for (var i = 0; run < 10 && i < 50; i++)
                Lead(++regions, Large, versions: Large);
            _schedule.Update(At(20 + run), isDiskFull: false);
            walks.Clear();
            for (var walk = _schedule.BeginWalk(); walk is not null; walk = _schedule.BeginWalk())
                walks.Add(walk);
            walks.ForEach(Complete);
            if (run == 0)
                Assert.Single(walks);
            if (run == 9)
                Assert.InRange(_states.Values.Count(state => state.MvccStats.Versions > 0), 0, 50);
        }
        Assert.False(_schedule.IsBehind);
    }

    [Fact]
    public void Pages_grow_while_the_walk_of_one_busy_region_does_not_end()
    {
        Lead(1, Large, versions: Large);
        var walk = Begin(20)!;
        var normal = _schedule.PageRecords;
        _schedule.Update(At(21), isDiskFull: false);
        Assert.InRange(_schedule.PageRecords, 10 * normal, 100 * normal);

        Complete(walk);
        for (var run = 22; run < 25; run++)
            _schedule.Update(At(run), isDiskFull: false);
        Assert.Equal(normal, _schedule.PageRecords);
    }

    [Fact]
    public void Pace_stays_low_while_a_backlog_shrinks()
    {
        for (var id = 1ul; id <= 10; id++)
            Lead(id, Large, versions: Large);
        for (var run = 0; run < 5; run++)
            Complete(Begin(20 + run)!);
        Assert.False(_schedule.IsBehind);
    }

    /// <summary>Clients would fill 64 regions in a run, but the store can collect only 4.</summary>
    [Fact]
    public void Writers_are_slowed_down_while_more_walks_do_not_help()
    {
        var regions = 0ul;
        var waiting = new List<int>();
        for (var run = 0; run < 30; run++)
        {
            var written = 64 >> (int)Math.Round(10 * _schedule.Pressure);
            for (var i = 0; i < written; i++)
                Lead(++regions, Large, versions: Large);
            for (var i = 0; i < 4; i++)
                Complete(Begin(20 + run)!);
            waiting.Add(_states.Values.Count(state => state.MvccStats.Versions > 0));
            if (run == 4)
                Assert.Equal(0, _schedule.Pressure);
        }

        Assert.Equal(waiting[10], waiting[^1]);
        Assert.Equal(0.4, _schedule.Pressure);

        // The pressure ends with the garbage, even if the safe point never advances again.
        for (var walk = _schedule.BeginWalk(); walk is not null; walk = _schedule.BeginWalk())
            Complete(walk);
        Assert.Equal(0, _schedule.Pressure);
    }

    private static ulong At(int minute) => (ulong)TimestampLayout.Compose(minute * 60_000L, 0);

    private RaftApplyState ReadState(ulong regionId)
    {
        _reads++;
        return _states[regionId];
    }

    /// <summary>Starts to lead a region whose versions were written from minute 10 to minute 20.</summary>
    private SharedLeaderState Lead(ulong regionId, long rows, long versions)
    {
        _states[regionId] = RegionTransitions.InitialApplyState();
        _states[regionId].MvccStats.AddVersions(versions, At(10), At(20), index: 0);
        var region = new Protocol.Metapb.Region { Id = regionId, RegionEpoch = new() };
        var leadership = _store.Leaderships.Begin(region, new RegionLoad(_store), TimeSpan.Zero);
        leadership.SetSize(new RangeSize(100 * rows, rows));
        return leadership;
    }

    private RegionGcScan? Begin(int minute, bool isDiskFull = false)
    {
        _schedule.Update(At(minute), isDiskFull);
        return _schedule.BeginWalk();
    }

    private void Complete(RegionGcScan walk)
    {
        walk.Add(new GCResponse());
        _states[walk.RegionId].MvccStats.Collected(new GcResult { SafePoint = walk.SafePoint });
        _schedule.End(walk);
    }
}
