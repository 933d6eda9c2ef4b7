using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Regions.Snapshots;

namespace TiKvActors.Regions.Tests.Stores;

public sealed class SnapshotPullsTests
{
    private static readonly TimeSpan _timeout = TimeSpan.FromSeconds(10);

    private readonly List<string> _started = [];
    private readonly List<string> _told = [];
    private readonly List<(string Peer, string Reason)> _failures = [];
    private readonly SnapshotPulls<string, string> _pulls;
    private TimeSpan _now;

    public SnapshotPullsTests() =>
        _pulls = new SnapshotPulls<string, string>(
            2,
            _timeout,
            (peer, _, isUrgent) =>
            {
                _started.Add(isUrgent ? $"urgent for {peer}" : $"for {peer}");
                return $"for {peer}";
            },
            _told.Add,
            (peer, failed) => _failures.Add((peer, failed.Reason))
        );

    private static RaftMessage Of(ulong regionId) => new() { RegionId = regionId };

    /// <summary>Both receivers would write to the same directory, and delete it.</summary>
    [Fact]
    public void Receiver_of_a_stopped_peer_ends_before_the_next_pull_of_its_region_begins()
    {
        _pulls.Pull("first", Of(1), _now);
        _pulls.PeerStopped("first");
        Assert.Equal(["for first"], _told);

        _pulls.Pull("second", Of(1), _now);
        Assert.Equal(["for first"], _started);
        Assert.Equal([("second", "an earlier transfer of a snapshot of the region has not ended yet")], _failures);

        Assert.True(_pulls.ReceiverStopped("for first", _now));
        _pulls.Pull("second", Of(1), _now);
        Assert.Equal(["for first", "for second"], _started);
        Assert.Equal(["for second"], _pulls.Receivers);
        _pulls.PeerStopped("first");
        Assert.Equal(["for first"], _told);
    }

    [Fact]
    public void Pulls_beyond_the_limit_wait_for_their_turn_and_a_peer_learns_when_its_receiver_ends()
    {
        _pulls.Pull("a", Of(1), _now);
        _pulls.Pull("b", Of(2), _now);
        _pulls.Pull("stopped", Of(3), _now);
        _pulls.Pull("c", Of(4), _now);
        _pulls.Pull("d", Of(5), _now);
        _pulls.PeerStopped("stopped");
        Assert.True(_pulls.ReceiverStopped("for a", _now));
        Assert.False(_pulls.ReceiverStopped("for a", _now));
        Assert.Equal([("a", "the receiver has stopped")], _failures);
        Assert.Equal(["for a", "for b", "for c"], _started);
    }

    [Fact]
    public void Urgent_pulls_wait_only_for_each_other()
    {
        foreach (var peer in "abcdef")
            _pulls.Pull($"{peer}", Of(peer), _now);
        Assert.Equal("for a", _pulls.Expedite("a", _now));
        Assert.Equal("for e", _pulls.Expedite("e", _now));
        Assert.Null(_pulls.Expedite("f", _now));
        _pulls.ReceiverStopped("for a", _now);
        Assert.Equal(["for a", "for b", "urgent for e", "urgent for f"], _started);

        // The next pull of a peer is not urgent, whatever its last one was.
        Assert.Null(_pulls.Expedite("a", _now));
        _pulls.ReceiverStopped("for e", _now);
        _pulls.Pull("a", Of('a'), _now);
        Assert.Equal(4, _started.Count);
    }

    [Fact]
    public void Pull_that_is_announced_as_urgent_starts_as_urgent()
    {
        _pulls.Pull("a", Of(1), _now);
        _pulls.Pull("b", Of(2), _now);
        _pulls.Pull("c", new RaftMessage { RegionId = 3, SnapshotIsUrgent = true }, _now);
        Assert.Equal(["for a", "for b", "urgent for c"], _started);
    }

    [Fact]
    public void Cancelled_pull_fails_immediately_if_it_waits_and_otherwise_when_its_receiver_has_ended()
    {
        foreach (var peer in "abc")
            _pulls.Pull($"{peer}", Of(peer), _now);
        _pulls.Cancel("a");
        _pulls.Cancel("c");
        Assert.Equal(["for a"], _told);
        _pulls.ReceiverStopped("for a", _now);
        Assert.Equal(["c", "a"], _failures.Select(f => f.Peer));
        Assert.Equal(["for b"], _pulls.Receivers);
    }

    /// <summary>Its sender may be down. Then each of its snapshots would keep a receiver waiting.</summary>
    [Fact]
    public void Pull_fails_if_its_sender_has_dropped_the_snapshot_meanwhile()
    {
        _pulls.Pull("a", Of(1), _now);
        _pulls.Pull("b", Of(2), _now);
        _pulls.Pull("late", Of(3), _now);
        _now += _timeout;
        _pulls.Pull("c", Of(4), _now);
        Assert.True(_pulls.ReceiverStopped("for a", _now));
        Assert.Equal(["a", "late"], _failures.Select(f => f.Peer));
        Assert.Equal(["for a", "for b", "for c"], _started);
    }
}
