using TiKvActors.Protocol;

namespace TiKvActors.Placement.Tests;

/// <summary>Tests the timeline of a PD that issues its first timestamps at second 1000.</summary>
public sealed class TimelineTests
{
    private readonly JournaledPd _pd = new();

    public TimelineTests() => Issue(second: 1000);

    private Timeline Timeline => _pd.Ask<GetTimelineResponse>(new GetTimelineRequest()).Timeline;

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void Positions_outlast_a_crash(bool fromSnapshot)
    {
        var mark = Mark();
        _pd.Restart(fromSnapshot);
        Issue(second: 1100);

        Assert.Null(Timeline.CheckInHistory(mark, At(1002)));
        Assert.Equal((false, true), (Timeline.IsInDoubt(mark.Era, At(999)), Timeline.IsInDoubt(mark.Era, At(1002))));
        Assert.Equal((At(1001), null), Timeline.Find(1_001_000));
        Assert.Equal((At(1100) - 1, null), Timeline.Find(1_050_000));
        Assert.Equal((true, false), (Timeline.Skips(At(1050)), Timeline.Skips(At(1100) - 1)));
    }

    [Fact]
    public void Positions_from_after_a_copy_are_lost_even_if_their_timestamps_are_issued_again()
    {
        var kept = Mark();
        var copied = _pd.Journal.Count;
        var ofSameEra = Mark();
        _pd.Restart(fromSnapshot: false);
        Issue(second: 1003);
        var ofLaterEra = Mark();

        _pd.Journal.RemoveRange(copied, _pd.Journal.Count - copied);
        _pd.Restart(fromSnapshot: false);
        Issue(second: 1003);

        Assert.Null(Timeline.CheckInHistory(kept, At(1001)));
        Assert.Equal(Timeline.Reverted, Timeline.CheckInHistory(ofSameEra, At(1001)));
        Assert.Equal(Timeline.Reverted, Timeline.CheckInHistory(kept.Era, At(1004)));
        Assert.Equal(Timeline.Reverted, Timeline.CheckInHistory(ofLaterEra.Era, At(1004)));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void Only_times_after_a_change_of_the_clock_are_certain(bool restarts)
    {
        if (restarts)
            _pd.Restart(fromSnapshot: true);
        Issue(second: 1010, lead: 600);

        Assert.Equal((At(1020), null), Timeline.Find(420_000));
        Assert.Equal(420_000, Timeline.TimeOf(At(1020)));
        Assert.Contains("clock was changed", Timeline.Find(405_000).Doubt);
    }

    [Fact]
    public void Time_at_which_timestamps_stood_still_is_not_certain()
    {
        _pd.Restart(fromSnapshot: false);
        _pd.State.Timeline.NoteClock(default, 1_001_000, 1_001_000, next: At(1003));

        Assert.Contains("did not advance", Timeline.Find(1_002_000).Doubt);
        Assert.Equal((At(1004), null), Timeline.Find(1_004_000));
    }

    private static ulong At(long second) => Timeline.FirstTimestampOf(second * 1000);

    private TimelineMark Mark() =>
        _pd.Ask<GetTimelineResponse>(new GetTimelineRequest { Marks = true }).Timeline.LastMark;

    private void Issue(long second, long lead = 0)
    {
        _pd.State.Timeline.NoteClock(TimeSpan.FromSeconds(second), (second - lead) * 1000, second * 1000, At(second));
        _pd.Persist([_pd.State.ExtendTimestamps((second + 3) * 1000, TimeSpan.FromSeconds(1))]);
    }
}
