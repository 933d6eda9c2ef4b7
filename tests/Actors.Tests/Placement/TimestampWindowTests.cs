using TiKvActors.Actors.Tests.Harness;
using TiKvActors.Protocol;

namespace TiKvActors.Actors.Tests.Placement;

public sealed class TimestampWindowTests : IAsyncDisposable
{
    // PD must not take a snapshot during the test, because it would delete the events.
    private readonly TestCluster _group = new(
        """
        tikv.pd.tso.lease = 1s
        tikv.internal.pd.snapshot-interval = 1000
        """
    );

    public TimestampWindowTests() => _group.StartWithoutPd();

    public ValueTask DisposeAsync() => _group.DisposeAsync();

    [Fact]
    public async Task Timestamp_window_is_persisted_before_a_timestamp_is_issued()
    {
        var pd = _group.Nodes[0].StartPd();
        var cluster = await pd.ClusterIdAsync();
        Assert.Empty((await _group.Nodes[0].PdEventsAsync()).OfType<TimestampWindowExtended>());
        var timestamp = await pd.TimestampAsync(cluster);
        var events = await _group.Nodes[0].PdEventsAsync();
        var window = Assert.Single(events.OfType<TimestampWindowExtended>());
        Assert.True(TimestampLayout.Physical(timestamp) < window.End);
        Assert.Equal(1000ul, window.LeaseMillis);
        Assert.Equal(events.OfType<IncarnationStarted>().Single().Id, window.IncarnationId);
    }
}
