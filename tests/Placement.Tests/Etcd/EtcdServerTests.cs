using TiKvActors.Placement.Etcd;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Etcdserverpb;
using static TiKvActors.Placement.Tests.Etcd.Requests;

namespace TiKvActors.Placement.Tests.Etcd;

/// <summary>Tests rounds, the expiry of leases, and watches.</summary>
public sealed class EtcdServerTests
{
    private static readonly string _large = new('x', 300 << 10);

    private readonly EtcdStore _store = new(new EtcdConfig(), new Random(1));
    private readonly WatchSet _watches = new(streamId: 1);
    private EtcdServer<int> _server;
    private TimeSpan _now;

    public EtcdServerTests() => _server = new EtcdServer<int>(_store, new ResponseHeader(), DateTimeOffset.UnixEpoch);

    private ResponseHeader Header => new() { Revision = _store.Keys.Revision };

    [Fact]
    public void Round_takes_requests_until_it_is_full_and_a_stop_leaves_only_those_undetermined()
    {
        _server.Enqueue(1, Put("a"));
        _server.Enqueue(2, Put("b", _large));
        _server.Enqueue(3, Put("c"));
        Assert.True(_server.TryBeginRound(_now, out var changes));
        Assert.Equal(2, changes!.Keys.Count);
        Assert.False(_server.TryBeginRound(_now, out _));
        Assert.Equal(
            [EtcdError.Undetermined, EtcdError.Undetermined, EtcdError.NotServing],
            _server.Stop().OrderBy(a => a.Caller).Select(a => a.Response.Error)
        );
    }

    [Fact]
    public void Full_queue_refuses_requests()
    {
        var put = Put("a", _large);
        Assert.Contains(Enumerable.Range(0, 200), caller => _server.Enqueue(caller, put)?.Error == EtcdError.Busy);
    }

    [Fact]
    public void Lease_expires_one_TTL_after_its_last_renewal()
    {
        Run(Grant(7, 10), Put("a", lease: 7));
        Wait(9);
        Run(new EtcdRequest { KeepAlive = new() { ID = 7 } });
        AssertExpiresAfter(10);
    }

    [Fact]
    public void Lease_outlasts_a_stall_of_the_server()
    {
        Run(Grant(7, 10), Put("a", lease: 7));
        _now += TimeSpan.FromMinutes(1);
        Run();
        AssertExpiresAfter(9);
    }

    [Fact]
    public void New_incarnation_fences_the_old_one_and_then_starts_every_TTL_again()
    {
        Run(Grant(7, 10), Put("a", lease: 7));
        Wait(9);
        _server = new EtcdServer<int>(_store, new ResponseHeader(), DateTimeOffset.UnixEpoch);
        Assert.True(_server.TryBeginRound(_now, out var fence));
        Assert.NotNull(fence);
        _server.EndRound(_now);
        AssertExpiresAfter(15);
    }

    [Fact]
    public void Waiting_watch_gets_its_events_although_the_same_round_compacts_them()
    {
        _watches.Handle(WatchAll(), Header);
        Assert.Empty(Run(_watches.NextPoll()));
        var reply = Run(Put("a"), Put("b"), Compact(3)).Single(a => a.Events is not null);
        Assert.Equal(2, Assert.Single(_watches.Deliver(reply, _now)).Events.Count);
    }

    [Fact]
    public void Compaction_cancels_only_the_watch_that_needs_an_older_revision()
    {
        Run(Put("a"), Delete("a"), Compact(3));
        _watches.Handle(WatchAll(from: 2), Header);
        _watches.Handle(WatchAll(from: 3), Header);
        Assert.Equal(
            [(0, true, 3, 0), (1, false, 0, 1)],
            Poll().Select(r => (r.WatchId, r.Canceled, r.CompactRevision, r.Events.Count))
        );
    }

    [Fact]
    public void Watch_catches_up_in_whole_revisions_before_it_reports_progress()
    {
        Run(Txn(Put("a", _large), Put("b")), Put("c"));
        _watches.Handle(WatchAll(from: 1), Header);
        _watches.Handle(new WatchRequest { ProgressRequest = new() }, Header);
        Assert.Equal(2, Assert.Single(Poll()).Events.Count);
        Assert.Equal([(0, 1), (-1, 0)], Poll().Select(r => (r.WatchId, r.Events.Count)));
    }

    [Fact]
    public void Watch_of_a_future_revision_skips_the_earlier_ones()
    {
        _watches.Handle(WatchAll(from: 4), Header);
        Run(_watches.NextPoll(), Put("a"));
        _now += WatchEventPoll.MaxWait;
        Assert.Empty(_watches.Deliver(Assert.Single(Run()), _now));
        Run(Put("b"), Put("c"));
        Assert.Equal(Text("c"), Assert.Single(Assert.Single(Poll()).Events).Kv.Key);
    }

    [Theory]
    [InlineData(2, true)]
    [InlineData(3, false)]
    public void Revision_is_accepted_after_a_restart_unless_it_is_from_a_lost_history(long seen, bool isKept)
    {
        Run(Put("a"));
        var copy = _store.ToSnapshot();
        Run(Put("lost"));
        copy = RestartAndPut(copy, "b");
        RestartAndPut(copy, "c");

        Assert.Equal(isKept ? EtcdError.None : EtcdError.Compacted, Assert.Single(Run(GetAll(seen))).Error);
        _watches.Handle(WatchAll(from: seen + 1), Header);
        var response = Assert.Single(Poll());
        Assert.Equal(isKept ? ["b", "c"] : [], response.Events.Select(change => change.Kv.Key.ToStringUtf8()));
        Assert.Equal(!isKept, response.Canceled && response.CompactRevision > seen);

        EtcdSnapshot RestartAndPut(EtcdSnapshot from, string key)
        {
            var store = new EtcdStore(new EtcdConfig(), new Random(1));
            store.Restore(from);
            _now += TimeSpan.FromSeconds(1);
            _server = new EtcdServer<int>(store, new ResponseHeader(), DateTimeOffset.UnixEpoch + _now);
            Run(Put(key));
            return store.ToSnapshot();
        }
    }

    private List<WatchResponse> Poll() => _watches.Deliver(Assert.Single(Run(_watches.NextPoll())), _now);

    private List<EtcdResponse> Run(params EtcdRequest[] requests)
    {
        Assert.All(requests, request => Assert.Null(_server.Enqueue(0, request)));
        var responses = new List<EtcdResponse>();
        while (_server.TryBeginRound(_now, out _))
            responses.AddRange(_server.EndRound(_now).Select(a => a.Response));
        return responses;
    }

    private void Wait(int seconds)
    {
        for (var i = 0; i < seconds; i++)
        {
            _now += TimeSpan.FromSeconds(1);
            Run();
        }
    }

    private void AssertExpiresAfter(int seconds)
    {
        Wait(seconds);
        Assert.NotNull(_store.Keys.Find(Text("a")));
        Wait(1);
        Assert.Null(_store.Keys.Find(Text("a")));
        Assert.False(_server.NeedsTicks);
    }
}
