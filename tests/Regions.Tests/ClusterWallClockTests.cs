namespace TiKvActors.Regions.Tests;

public sealed class ClusterWallClockTests
{
    [Theory]
    [InlineData(5, 5)]
    [InlineData(5, 5, 9)]
    [InlineData(5, 5, 5, 9)]
    [InlineData(5, 9, 5, 5)]
    [InlineData(5, 1, 5, 5)]
    [InlineData(1, 1, 5, 9)]
    public void Own_clock_counts_unless_most_clocks_agree_on_another_time(int expected, int own, params int[] others)
    {
        var time = new ClusterWallClock(new Machine { Hour = own });
        time.Compare(others.Select(At));
        Assert.Equal(expected, time.GetUtcNow().Hour);
    }

    [Fact]
    public void Jump_is_ignored_until_another_clock_confirms_it()
    {
        var machine = new Machine { Hour = 5 };
        var time = new ClusterWallClock(machine);
        time.Compare([At(5), At(5)]);

        machine.Hour = 9;
        time.Compare([At(5)]);
        time.Compare([]);
        Assert.Equal(5, time.GetUtcNow().Hour);

        time.Compare([At(9)]);
        Assert.Equal(9, time.GetUtcNow().Hour);
    }

    private static ClusterWallClock.Reading At(int hour) => new(DateTimeOffset.UnixEpoch.AddHours(hour), 0);

    private sealed class Machine : TimeProvider
    {
        public int Hour { get; set; }

        public override DateTimeOffset GetUtcNow() => At(Hour).Time;

        public override long GetTimestamp() => 0;
    }
}
