using TiKvActors.Regions.Liveness;

namespace TiKvActors.Regions.Tests.Liveness;

public sealed class PeerWatchdogTests
{
    private readonly PeerWatchdog<string> _watch = new(threads: 2, limitTicks: 3);

    [Fact]
    public void Peer_that_hangs_is_reported_once_and_a_busy_one_never()
    {
        using var hung = _watch.Enter("hung");
        for (var tick = 1; tick <= 10; tick++)
        {
            using var busy = _watch.Enter("busy");
            Assert.Equal(tick == 3 ? ["hung"] : [], _watch.Tick());
        }
    }

    [Fact]
    public void Peer_is_watched_only_if_there_is_room()
    {
        using var first = _watch.Enter("first");
        using (_watch.Enter("second"))
            Assert.Null(_watch.Enter("third"));
        Assert.NotNull(_watch.Enter("third"));
    }
}
