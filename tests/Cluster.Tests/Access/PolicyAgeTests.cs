using TiKvActors.Cluster.Access;
using TiKvActors.Protocol;

namespace TiKvActors.Cluster.Tests.Access;

public sealed class PolicyAgeTests
{
    [Theory]
    [InlineData(9, 9, false)]
    [InlineData(0, 10, true)]
    [InlineData(10, -60, true)]
    public void Policy_is_stale_when_either_clock_says_so(int monotonic, int wall, bool isStale)
    {
        var age = new PolicyAge(TimeSpan.FromMinutes(10));
        age.Confirm(new LeaseClockReading(TimeSpan.Zero, DateTimeOffset.UnixEpoch));
        var now = new LeaseClockReading(TimeSpan.FromMinutes(monotonic), DateTimeOffset.UnixEpoch.AddMinutes(wall));
        Assert.Equal(isStale, age.IsStale(now));
    }
}
