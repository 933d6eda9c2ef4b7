using TiKvActors.Stress.Resources;

namespace TiKvActors.Stress.Tests;

public class ResourceTrendTests
{
    [Fact]
    public void Warming_up_and_a_sawtooth_level_off()
    {
        var trend = Trend(120, minute =>
            new() { [Resource.Memory] = Math.Min(minute, 30) * 10, [Resource.Disks] = (minute % 10 + 1) * 50 }
        );
        Assert.Empty(trend.Growing);
    }

    [Fact]
    public void Each_resource_that_still_grows_is_named()
    {
        var trend = Trend(120, minute => new()
            {
                [Resource.Memory] = 400,
                [Resource.Descriptors] = 300 + 2 * minute,
                [Resource.Disks] = minute,
            });
        Assert.Equal(["descriptors", "disks MiB"], trend.Growing);
    }

    [Fact]
    public void Short_run_is_not_judged() =>
        Assert.Empty(Trend(30, minute => new() { [Resource.Descriptors] = minute }).Growing);

    private static ResourceTrend Trend(int minutes, Func<int, OrderedDictionary<Resource, double>> valuesAt) =>
        new(
            [.. Enumerable.Range(0, minutes).Select(m => new ResourceSample(TimeSpan.FromMinutes(m), valuesAt(m)))],
            TimeSpan.FromMinutes(minutes)
        );
}
