using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Regions.Splits;
using TiKvActors.Storage.Data;

namespace TiKvActors.Regions.Tests.Splits;

public class RegionSizeTrackerTests
{
    private static readonly TimeSpan _start = TimeSpan.FromMinutes(1);

    private readonly RegionSizeTracker _watch = new(new RegionLimits(Bytes: 1_000, Rows: 100));

    [Fact]
    public void New_leader_estimates_the_size_once()
    {
        Assert.Equal(SizeCheckKind.Estimate, _watch.Next(_start));
        Assert.Equal(SizeCheckKind.None, _watch.Next(_start));
        Respond(new(400, 4), isExact: false);
        Assert.Equal(SizeCheckKind.None, _watch.Next(_start));
        Assert.Equal(new RangeSize(400, 4), _watch.Size);
    }

    [Fact]
    public void Region_that_is_too_large_when_its_leader_starts_is_searched()
    {
        Estimate(new(5_000, 4));
        Assert.Equal(SizeCheckKind.Search, _watch.Next(_start));
    }

    [Theory]
    [InlineData(599, 1, SizeCheckKind.None)]
    [InlineData(600, 1, SizeCheckKind.Search)]
    [InlineData(1, 96, SizeCheckKind.Search)]
    public void Region_is_searched_when_it_has_grown_to_one_of_the_limits(long bytes, long rows, object expected)
    {
        Estimate(new(400, 4));
        _watch.Written(new(bytes, rows));
        Assert.Equal(expected, _watch.Next(_start));
    }

    [Fact]
    public void Lower_limit_of_pd_starts_a_new_search()
    {
        Estimate(new(5_000, 4));
        Assert.Equal(SizeCheckKind.Search, _watch.Next(_start));
        Respond(new(900, 4), isExact: true);
        Assert.Equal(SizeCheckKind.None, _watch.Next(_start));
        _watch.SplitAt(new RegionLimits(500, 50));
        Assert.Equal(SizeCheckKind.Search, _watch.Next(_start));
        Respond(new(900, 4), isExact: true);
        _watch.SplitAt(new RegionLimits(500, 50));
        Assert.Equal(SizeCheckKind.None, _watch.Next(_start + TimeSpan.FromMinutes(1)));
    }

    [Fact]
    public void Lower_limit_of_pd_slows_no_write()
    {
        var tracker = new RegionSizeTracker(RegionLimits.Largest);
        tracker.LowerTo(new(3L << 30, 1));
        tracker.SplitAt(RegionLimits.Smallest);
        Assert.True(tracker.IsSplitDue);
        Assert.Equal(0, tracker.SplitPressure);
    }

    [Fact]
    public void Writes_during_a_measurement_are_added_to_its_result()
    {
        Assert.Equal(SizeCheckKind.Estimate, _watch.Next(_start));
        _watch.Written(new(700, 7));
        Respond(new(400, 4), isExact: false);
        Assert.Equal(new RangeSize(1_100, 11), _watch.Size);
    }

    /// <summary>
    /// Overwritten rows count as growth until the search. Without this rule, each further write would cause a search.
    /// </summary>
    [Fact]
    public void Region_that_is_overwritten_is_searched_only_after_a_quarter_of_the_split_size()
    {
        Estimate(new(990, 4));
        _watch.Written(new(10, 1));
        Assert.Equal(SizeCheckKind.Search, _watch.Next(_start));
        Respond(new(990, 4), isExact: true);
        _watch.Written(new(249, 1));
        Assert.Equal(SizeCheckKind.None, _watch.Next(_start));
        _watch.Written(new(1, 1));
        Assert.Equal(SizeCheckKind.Search, _watch.Next(_start));
    }

    [Fact]
    public void Split_that_does_not_happen_is_tried_again_after_growing_pauses()
    {
        Estimate(new(1_000, 4));
        var now = _start;
        foreach (var pause in new[] { 1, 2, 4 })
        {
            Assert.Equal(SizeCheckKind.Search, _watch.Next(now));
            _watch.Measured(new SplitCheckResult(1, new(1_000, 4), IsExact: true, [ByteString.CopyFromUtf8("m")]), now);
            Assert.Equal(SizeCheckKind.None, _watch.Next(now + TimeSpan.FromSeconds(pause - 0.1)));
            now += TimeSpan.FromSeconds(pause);
        }
    }

    [Fact]
    public void Later_estimate_shows_what_was_deleted()
    {
        Estimate(new(800, 8));
        var later = _start + TimeSpan.FromMinutes(10);
        Assert.Equal(SizeCheckKind.None, _watch.Next(later));
        _watch.Written(default);
        Assert.Equal(SizeCheckKind.Estimate, _watch.Next(later));
        _watch.Measured(new SplitCheckResult(1, new(100, 20), IsExact: false, []), later);
        Assert.Equal(new RangeSize(100, 8), _watch.Size);
        Assert.Equal(SizeCheckKind.None, _watch.Next(later + TimeSpan.FromHours(1)));
    }

    private void Estimate(RangeSize size)
    {
        Assert.Equal(SizeCheckKind.Estimate, _watch.Next(_start));
        Respond(size, isExact: false);
    }

    private void Respond(RangeSize size, bool isExact) =>
        _watch.Measured(new SplitCheckResult(1, size, isExact, []), _start);
}
