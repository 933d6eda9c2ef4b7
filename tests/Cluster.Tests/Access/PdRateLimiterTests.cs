using TiKvActors.Cluster.Access;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Cluster.Tests.Access;

public sealed class PdRateLimiterTests
{
    private static readonly IndexedAccessPolicy _rules = new(new AccessPolicy { IsEnabled = true });
    private static readonly Caller _shop = new(CallerKind.User, "shop");

    [Theory]
    [InlineData(1, 100)]
    [InlineData(20_000, 4)]
    public void Scan_without_a_limit_counts_by_the_regions_that_it_returns(int regions, int expectedScans)
    {
        var limiter = new PdRateLimiter();
        var scan = new ScanRegionsRequest();
        var response = new ScanRegionsResponse { Regions = { Enumerable.Repeat(new Region(), regions) } };

        var scans = 0;
        for (; scans < 100 && limiter.TryAdmit(_rules, _shop, scan, TimeSpan.Zero); scans++)
            limiter.Settle(_rules, _shop, scan, response, TimeSpan.Zero);

        Assert.Equal(expectedScans, scans);
        Assert.True(limiter.TryAdmit(_rules, _shop with { Name = "blog" }, scan, TimeSpan.Zero));
        Assert.True(limiter.TryAdmit(_rules, _shop, scan, TimeSpan.FromSeconds(1)));
    }
}
