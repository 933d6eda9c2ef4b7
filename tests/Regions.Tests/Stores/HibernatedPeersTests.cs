using TiKvActors.Protocol;
using TiKvActors.Regions.Peers;
using TiKvActors.Regions.Stores;

namespace TiKvActors.Regions.Tests.Stores;

/// <summary>
/// Tests a store's table of hibernated peers. It takes another store for lost after one second without a message.
/// </summary>
public sealed class HibernatedPeersTests
{
    private readonly List<string> _woken = [];
    private readonly List<ulong> _signs = [];
    private readonly HibernatedPeers<string> _peers;
    private TimeSpan _now = TimeSpan.FromSeconds(100);

    public HibernatedPeersTests() =>
        _peers = new HibernatedPeers<string>(
            TimeSpan.FromSeconds(1),
            TimeSpan.FromSeconds(60),
            new Random(1),
            (peer, reason, store) => _woken.Add($"{peer} {reason} {store}"),
            _signs.Add
        );

    [Fact]
    public void Peers_are_woken_when_a_store_of_their_region_falls_silent()
    {
        Sleep("a", 1, 2, 3);
        Sleep("b", 2, 3, 4);
        Pass(0.9, hear: [3, 4]);
        Assert.Empty(_woken);
        Pass(0.2, hear: [3, 4]);
        Assert.Equal(["a Silence 2"], _woken);
    }

    /// <summary>
    /// The message that woke the peer may have been lost, or the peer may have hibernated again before it arrived.
    /// </summary>
    [Fact]
    public void Peer_that_stays_hibernated_is_woken_again()
    {
        Sleep("a", 1, 2);
        Pass(2.3);
        Assert.Equal(["a Silence 2", "a Silence 2"], _woken);
        _peers.Woke("a");
        Pass(5);
        Assert.Equal(2, _woken.Count);
        Assert.Equal(0, _peers.Count);
    }

    [Fact]
    public void Peers_may_hibernate_without_a_lost_follower_until_it_returns()
    {
        Sleep("a", 1, 2, 3);
        Pass(1.5, hear: [2]);
        Assert.Equal(["a Silence 3"], _woken);
        Sleep("a", 1, 2, 3);
        Pass(30, hear: [2]);
        Assert.Single(_woken);
        Pass(1, hear: [2, 3]);
        Pass(1.5, hear: [2]);
        Assert.Equal(["a Silence 3", "a Silence 3"], _woken);
    }

    [Fact]
    public void Peers_are_woken_when_a_store_of_their_region_has_restarted()
    {
        Sleep("a", 1, 2);
        _peers.Heard(2, 7, _now);
        _peers.Heard(2, 7, _now);
        Assert.Empty(_woken);
        _peers.Heard(2, 8, _now);
        Assert.Equal(["a NewIncarnation 2"], _woken);
    }

    [Fact]
    public void Peers_are_woken_when_the_cluster_loses_a_store_of_their_region()
    {
        Sleep("a", 1, 2);
        _peers.Lost(3, WakeReason.Membership);
        Assert.Empty(_woken);
        _peers.Lost(2, WakeReason.Membership);
        Assert.Equal(["a Membership 2"], _woken);
    }

    /// <summary>
    /// One message serves all shared regions. A store that was heard lately may have hibernated peers that this one
    /// doesn't have.
    /// </summary>
    [Fact]
    public void Keepalives_go_to_stores_that_share_a_hibernated_region_or_were_heard_lately()
    {
        Pass(1);
        Assert.Empty(_signs);
        Sleep("a", 1, 2, 3);
        Sleep("b", 2, 2, 3);
        Pass(1, hear: [2, 3]);
        Assert.Equal(4, _signs.Count(s => s == 2));
        Assert.Equal(4, _signs.Count(s => s == 3));
        _peers.Woke("a");
        _peers.Woke("b");
        Pass(61);
        _signs.Clear();
        Pass(1);
        Assert.Empty(_signs);
        Pass(1, hear: [3]);
        Assert.Contains(3ul, _signs);
        Assert.DoesNotContain(2ul, _signs);
    }

    /// <summary>After a pause of the process, messages of other stores still wait in its mailbox.</summary>
    [Fact]
    public void Store_that_was_paused_does_not_take_other_stores_for_lost()
    {
        Sleep("a", 1, 2);
        Pass(0.5);
        _now += TimeSpan.FromSeconds(30);
        Pass(0.9);
        Assert.Empty(_woken);
        Pass(0.2);
        Assert.Equal(["a Silence 2"], _woken);
    }

    /// <summary>While no peer here hibernated, the other store had no reason to send messages.</summary>
    [Fact]
    public void Silence_from_before_a_peer_hibernated_does_not_count()
    {
        Sleep("a", 1, 2);
        _peers.Woke("a");
        Pass(30);
        Sleep("a", 1, 2);
        Pass(0.9);
        Assert.Empty(_woken);
    }

    [Fact]
    public void Every_peer_is_woken_from_time_to_time_but_not_all_at_once()
    {
        for (var i = 0; i < 100; i++)
            Sleep($"p{i}", (ulong)i, 2);
        Pass(59, hear: [2]);
        Assert.Empty(_woken);
        Pass(6, hear: [2]);
        Assert.InRange(_woken.Count, 1, 30);
        Pass(59, hear: [2]);
        Assert.Equal(100, _woken.Select(w => w.Split(' ')[0]).Distinct().Count());
        Assert.All(_woken, w => Assert.EndsWith("Check 0", w));
    }

    [Fact]
    public void Peers_are_woken_for_their_checks_in_about_twenty_groups()
    {
        for (var i = 0; i < 1_000; i++)
            Sleep($"p{i}", (ulong)i, 2);
        var counts = new HashSet<int>();
        for (var second = 0; second < 120; second++)
        {
            Pass(1, hear: [2]);
            counts.Add(_woken.Count);
        }

        Assert.InRange(counts.Count, 18, 22);
    }

    [Fact]
    public void PD_still_receives_heartbeats_of_hibernated_leaders()
    {
        Sleep("a", 1, 2);
        _peers.Slept("b", new Hibernation(2, [2], 1, new RegionHeartbeat { RegionId = 2 }), _now);
        Assert.Equal([2ul], _peers.Heartbeats.Select(b => b.RegionId));
        Assert.Equal(2, _peers.Count);
    }

    /// <summary>The first of the other stores has the leader.</summary>
    private void Sleep(string peer, ulong regionId, params ulong[] others) =>
        _peers.Slept(peer, new Hibernation(regionId, others, others[0], null), _now);

    private void Pass(double seconds, params ulong[] hear)
    {
        for (var end = _now + TimeSpan.FromSeconds(seconds); _now < end; )
        {
            _now += TimeSpan.FromMilliseconds(50);
            foreach (var store in hear)
                _peers.Heard(store, 1, _now);
            _peers.Tick(_now);
        }
    }
}
