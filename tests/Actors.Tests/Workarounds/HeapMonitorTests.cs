using TiKvActors.Actors.Workarounds;

namespace TiKvActors.Actors.Tests.Workarounds;

public sealed class HeapMonitorTests
{
    private readonly Clock _time = new();
    private readonly HeapMonitor _watch;
    private long _live;
    private long _garbage;
    private int _collections;

    public HeapMonitorTests() => _watch = new HeapMonitor(1000, () => _live + _garbage, Collect, _time);

    [Fact]
    public void Application_with_room_in_its_heap_is_never_paused()
    {
        _garbage = 850;
        Assert.False(_watch.IsNearlyFull());
        Assert.Equal(0, _collections);
    }

    [Fact]
    public void Garbage_alone_does_not_make_a_node_refuse_requests()
    {
        _garbage = 900;
        Assert.False(_watch.IsNearlyFull());
        _garbage = 900;
        _time.Milliseconds += 500;
        Assert.False(_watch.IsNearlyFull());
        Assert.Equal(1, _collections);
    }

    [Fact]
    public void Node_that_refuses_requests_and_so_allocates_nothing_serves_again_after_a_pause()
    {
        _live = 900;
        Assert.True(_watch.IsNearlyFull());

        _live = 0;
        _garbage = 900;
        _time.Milliseconds += 2900;
        Assert.True(_watch.IsNearlyFull());

        // The pause is ten times as long as the collection.
        _time.Milliseconds += 100;
        Assert.False(_watch.IsNearlyFull());
    }

    private void Collect()
    {
        _garbage = 0;
        _collections++;
        _time.Milliseconds += 300;
    }

    private sealed class Clock : TimeProvider
    {
        public long Milliseconds { get; set; }

        public override long TimestampFrequency => 1000;

        public override long GetTimestamp() => Milliseconds;
    }
}
