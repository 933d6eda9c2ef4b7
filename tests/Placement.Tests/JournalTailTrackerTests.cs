namespace TiKvActors.Placement.Tests;

public sealed class JournalTailTrackerTests
{
    private TimeSpan _now;

    [Fact]
    public void Event_was_stored_when_the_node_saw_it_first()
    {
        var watch = new JournalTailTracker(() => _now);
        Pass(1);
        watch.Saw(5);
        Pass(1);
        watch.Saw(5);
        Assert.Equal(TimeSpan.FromSeconds(1), watch.StoredBy(5));
        Assert.Equal(_now, watch.StoredBy(6));
        watch.Saw(6);
        Pass(1);
        Assert.Equal(TimeSpan.FromSeconds(2), watch.StoredBy(6));
        Assert.Equal(_now, watch.StoredBy(5));
    }

    private void Pass(double seconds) => _now += TimeSpan.FromSeconds(seconds);
}
