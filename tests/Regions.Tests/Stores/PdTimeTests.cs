using TiKvActors.Regions.Stores;

namespace TiKvActors.Regions.Tests.Stores;

public class PdTimeTests
{
    [Fact]
    public void Time_is_unknown_until_PD_reports_it()
    {
        var time = new PdTime(new MonotonicClock(TimeProvider.System));
        Assert.Null(time.Milliseconds);
        time.Learn(1_000_000);
        Assert.InRange(time.Milliseconds!.Value, 1_000_000, 1_060_000);
    }

    [Fact]
    public void Expired_values_are_dropped_only_after_this_clock_and_most_others_have_passed_their_grace()
    {
        var clock = new MonotonicClock(TimeProvider.System);
        var time = new PdTime(clock);
        Assert.True(time.DropExpiredBefore < 0);
        time.LearnMajority(1_000);
        Assert.Equal(970_000, time.DropExpiredBefore);
        var before = clock.UnixMilliseconds;
        time.LearnMajority((before / 1000) + 86_400);
        Assert.InRange(time.DropExpiredBefore, before - 30_000, clock.UnixMilliseconds - 30_000);
    }
}
