using TiKvActors.Stress.Check;

namespace TiKvActors.Stress.Tests;

public class ResourceTrendTests
{
    private static readonly ResourceSample _steady = new(TimeSpan.Zero, 400 << 20, 300, 40, 200 << 20);

    [Fact]
    public void Warming_up_and_a_sawtooth_level_off() =>
        Assert.Empty(
            Trend(120, minute =>
                _steady with
                {
                    MemoryBytes = Math.Min(minute, 30) * (10 << 20),
                    DiskBytes = (minute % 10 + 1) * (50 << 20),
                }
            ).Growing
        );

    [Fact]
    public void Each_resource_that_still_grows_is_named() =>
        Assert.Equal(
            ["descriptors", "disks MiB"],
            Trend(120, minute =>
                _steady with
                {
                    Descriptors = 300 + 2 * minute,
                    DiskBytes = minute * (1 << 20),
                }
            ).Growing
        );

    [Fact]
    public void Short_campaign_is_not_judged() =>
        Assert.Empty(Trend(30, minute => _steady with { Descriptors = minute }).Growing);

    private static ResourceTrend Trend(int minutes, Func<int, ResourceSample> sampleOf) =>
        new(
            [
                .. Enumerable
                    .Range(0, minutes)
                    .Select(minute => sampleOf(minute) with { At = TimeSpan.FromMinutes(minute) }),
            ],
            TimeSpan.FromMinutes(minutes)
        );
}
