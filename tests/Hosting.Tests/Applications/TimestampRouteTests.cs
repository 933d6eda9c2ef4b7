using TiKvActors.Node.Lifecycle;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Hosting.Tests.Applications;

public class TimestampRouteTests
{
    [Fact]
    public async Task Route_is_avoided_from_a_failure_until_a_probe_succeeds()
    {
        var response = Task.FromException<TsoResponse>(new TimeoutException());
        var route = new TimestampRoute((_, _) => response);
        await Assert.ThrowsAsync<TimeoutException>(() => route.TryAsk(new TsoRequest(), default)!);
        Assert.False(IsUsed());

        response = Task.FromResult(new TsoResponse());
        Assert.False(IsUsed());
        Assert.True(IsUsed());

        bool IsUsed() => route.TryAsk(new TsoRequest(), default) is not null;
    }
}
