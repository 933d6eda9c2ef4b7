using TiKvActors.Regions.Snapshots;

namespace TiKvActors.Regions.Tests.Stores;

public sealed class SnapshotRateLimiterTests
{
    private static readonly TimeSpan _start = TimeSpan.FromHours(1);

    private readonly SnapshotRateLimiter _rate = new(
        new SnapshotSettings(MaxReceiving: 2, ChunkTimeout: TimeSpan.FromSeconds(8), MaxRate: 1000),
        () => 0
    );

    [Theory]
    [InlineData(1)]
    [InlineData(5)]
    public void Snapshots_share_the_rate_even_if_timers_are_late(int snapshots)
    {
        var next = Enumerable.Repeat(_start, snapshots).ToArray();
        for (var chunk = 0; chunk < 100; chunk++)
            next[chunk % snapshots] += _rate.Add(100, next[chunk % snapshots]) + TimeSpan.FromMilliseconds(15);
        Assert.InRange((next.Max() - _start).TotalSeconds, 9.9, 10.1);
    }

    [Fact]
    public void Snapshots_get_what_clients_leave()
    {
        const int MinRate = 4 << 20;
        const int ChunkBytes = 256 << 10;
        var load = 0.5;
        var rate = new SnapshotRateLimiter(new SnapshotSettings(2, TimeSpan.FromSeconds(10), MinRate: MinRate), () =>
            load
        );
        var now = _start;

        // The stores manage 500 chunks a second.
        Assert.InRange(SettledRate(), 450 * ChunkBytes, 501 * ChunkBytes);
        load = 8;
        Assert.InRange(SettledRate(), 0.9 * MinRate, 1.1 * MinRate);
        load = 0;
        Assert.InRange(SettledRate(), 450 * ChunkBytes, 501 * ChunkBytes);

        double SettledRate()
        {
            Send(TimeSpan.FromSeconds(3));
            return Send(TimeSpan.FromSeconds(1));
        }

        long Send(TimeSpan time)
        {
            var bytes = 0L;
            for (var end = now + time; now < end; bytes += ChunkBytes)
                now += rate.Add(ChunkBytes, now) + TimeSpan.FromMilliseconds(2);
            return bytes;
        }
    }

    [Fact]
    public void Small_snapshot_does_not_pause() => Assert.Equal(TimeSpan.Zero, _rate.Add(10, _start));

    [Fact]
    public void Pause_is_never_so_long_that_the_snapshot_times_out()
    {
        for (var chunk = 0; chunk < 10; chunk++)
            Assert.Equal(TimeSpan.FromSeconds(2), _rate.Add(1_000_000, _start));
        Assert.Equal(TimeSpan.Zero, _rate.Add(0, _start + TimeSpan.FromSeconds(2)));
    }
}
