using System.Collections.Concurrent;
using Akka.Actor;
using TiKvActors.Actors.Nodes;
using TiKvActors.Protocol;

namespace TiKvActors.Actors.Tests.Nodes;

public sealed class RoundTripMonitorTests
{
    private readonly TaskCompletionSource _silence = new();
    private readonly ConcurrentQueue<string> _pinged = new();
    private readonly RoundTripMonitor _trips;

    public RoundTripMonitorTests() =>
        _trips = new RoundTripMonitor(address =>
        {
            _pinged.Enqueue(address);
            return address == "silent" ? _silence.Task : Task.CompletedTask;
        });

    [Fact]
    public async Task Silent_member_delays_no_other_result_and_gets_one_message_at_a_time()
    {
        _trips.Refresh([Member("a"), Member("silent")], TimeSpan.Zero);
        await ShowsAsync(("a", true));
        _trips.Refresh([Member("a"), Member("silent")], TimeSpan.Zero);
        _silence.SetException(new AskTimeoutException("no response"));
        await ShowsAsync(("a", true), ("silent", false));
        Assert.Single(_pinged, "silent");
    }

    [Fact]
    public async Task Unreachable_member_is_silent_until_it_returns_and_a_removed_one_is_forgotten()
    {
        var never = TimeSpan.MaxValue;
        _trips.Refresh([Member("a"), Member("b")], never);
        await ShowsAsync(("a", true), ("b", true));
        _trips.Refresh([Member("a", isUnreachable: true), Member("b")], never);
        await ShowsAsync(("a", false), ("b", true));
        _trips.Refresh([Member("a")], never);
        await ShowsAsync(("a", true));
        Assert.Equal((4, 2), (_pinged.Count(address => address == "a"), _pinged.Count(address => address == "b")));
    }

    private static ClusterMember Member(string address, bool isUnreachable = false) =>
        new() { Address = address, Unreachable = isUnreachable };

    private Task ShowsAsync(params (string Address, bool Responds)[] expected) =>
        Eventually.TrueAsync(
            () => _trips.Read().Select(trip => (trip.Address, trip.HasMicros)).SequenceEqual(expected),
            () => string.Join(", ", _trips.Read())
        );
}
