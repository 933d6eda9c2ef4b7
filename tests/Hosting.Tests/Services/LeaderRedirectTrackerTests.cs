using TiKvActors.Node.Grpc.Services;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Hosting.Tests.Services;

/// <summary>
/// Tests how long a store that has transferred its leaderships keeps running, to redirect clients that don't know the
/// new leaders yet.
/// </summary>
public sealed class LeaderRedirectTrackerTests
{
    private static readonly RawGetResponse _elsewhere = new()
    {
        RegionError = RegionErrors.NotLeader(1, new() { Id = 2, StoreId = 2 }),
    };

    private readonly VirtualTime _time = new();
    private readonly LeaderRedirectTracker _redirections;

    public LeaderRedirectTrackerTests() => _redirections = new LeaderRedirectTracker(_time);

    [Fact]
    public void Store_does_not_wait_if_no_client_was_redirected()
    {
        _redirections.Record(new RawGetResponse());
        Assert.True(_redirections.EndAsync().IsCompleted);
    }

    [Fact]
    public void Store_waits_while_clients_are_still_being_redirected()
    {
        _redirections.Record(_elsewhere);
        var end = _redirections.EndAsync();
        _time.RunFor(TimeSpan.FromMilliseconds(400));
        _redirections.Record(_elsewhere);
        _time.RunFor(TimeSpan.FromMilliseconds(400));
        Assert.False(end.IsCompleted);
        _time.RunFor(TimeSpan.FromMilliseconds(100));
        Assert.True(end.IsCompleted);
    }

    [Fact]
    public void Store_stops_waiting_for_a_client_that_ignores_redirections()
    {
        _redirections.Record(_elsewhere);
        var end = _redirections.EndAsync();
        for (var i = 0; i < 7; i++)
        {
            Assert.False(end.IsCompleted);
            _time.RunFor(TimeSpan.FromMilliseconds(300));
            _redirections.Record(_elsewhere);
        }

        _time.RunFor(TimeSpan.FromMilliseconds(300));
        Assert.True(end.IsCompleted);
    }
}
