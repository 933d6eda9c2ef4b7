using TiKvActors.Regions.Peers;

namespace TiKvActors.Regions.Tests.Peers;

/// <summary>Tests which ticks a peer gets, and how many it counts. The interval is one second.</summary>
public sealed class PeerTickFilterTests
{
    private readonly StoreTickCounter _store = new(TimeSpan.FromSeconds(1));
    private readonly PeerTickFilter _peer;
    private TimeSpan _now;

    public PeerTickFilterTests() => _peer = new PeerTickFilter(_store);

    [Fact]
    public void Peer_gets_only_the_tick_that_it_needs_and_counts_those_before_it()
    {
        _peer.Skip(3);
        Assert.Equal([false, false, false, true, false], Advance(5));
        Assert.Equal(4, _peer.TakeDue());
    }

    [Fact]
    public void Ticks_before_a_message_are_counted_once()
    {
        _peer.Skip(9);
        Advance(4);
        Assert.Equal(4, _peer.TakePassed());
        Assert.Equal(0, _peer.TakePassed());
        _peer.Skip(2);
        Assert.Equal([false, false, true], Advance(3));
        Assert.Equal(3, _peer.TakeDue());
    }

    /// <summary>Otherwise a busy peer, for which a message always waits before the tick, would never get one.</summary>
    [Fact]
    public void Messages_do_not_postpone_a_tick_that_is_on_its_way()
    {
        _peer.Skip(1);
        Assert.Equal([false, true], Advance(2));
        Assert.Equal(1, _peer.TakePassed());
        _peer.Skip(5);
        Assert.Equal(1, _peer.TakeDue());
    }

    /// <summary>The leader's heartbeats may have waited as long as the tick.</summary>
    [Fact]
    public void Ticks_that_pass_while_the_message_waits_do_not_count()
    {
        _peer.Skip(0);
        Assert.Equal([true, false, false, false], Advance(4));
        Assert.Equal(1, _peer.TakeDue());
        _peer.Skip(0);
        Assert.Equal([true], Advance(1));
        Assert.Equal(1, _peer.TakeDue());
    }

    [Fact]
    public void Idle_peer_gets_no_ticks_and_counts_none()
    {
        _peer.Skip(int.MaxValue);
        Assert.DoesNotContain(true, Advance(1000));
        Assert.Equal(0, _peer.TakePassed());
        Assert.False(_peer.AreNeeded);
        _peer.Skip(0);
        Assert.True(_peer.AreNeeded);
        Assert.Equal([true], Advance(1));
        Assert.Equal(1, _peer.TakeDue());
    }

    [Fact]
    public void Ticks_that_queued_up_while_the_store_was_blocked_count_as_one()
    {
        Assert.True(_store.Advance(_now));
        _now += TimeSpan.FromMinutes(1);
        Assert.Equal([true, false, false], Enumerable.Range(0, 3).Select(_ => _store.Advance(_now)));
        Assert.Equal(2, _store.Count);
    }

    /// <returns>For each tick, whether the peer gets it.</returns>
    private List<bool> Advance(int ticks)
    {
        var due = new List<bool>();
        for (; ticks > 0; ticks--)
        {
            _now += TimeSpan.FromSeconds(1);
            Assert.True(_store.Advance(_now));
            due.Add(_peer.IsDue());
        }

        return due;
    }
}
