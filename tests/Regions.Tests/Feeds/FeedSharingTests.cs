using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Cdcpb;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.RaftCmdpb;
using TiKvActors.Regions.Feeds;
using TiKvActors.Regions.Transactions.Commands;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Mvcc;
using APIVersion = TiKvActors.Protocol.Kvrpcpb.APIVersion;

namespace TiKvActors.Regions.Tests.Feeds;

/// <summary>Tests that one user's subscriptions and writes don't end or starve another's.</summary>
public sealed class FeedSharingTests : IFeedHost, IDisposable
{
    private readonly TestStore _store = new();
    private readonly Region _region = TestStore.RegionOf(1, "", "");
    private readonly ReadProgressTable _peers = new();
    private readonly ReadProgress _leader;
    private readonly ChangeObserver _changes;
    private FeedHub _hub = null!;
    private ulong _requests;

    public FeedSharingTests()
    {
        using var batch = _store.Engines.Data.NewBatch();
        batch.PutRegionState(new() { Region = _region });
        batch.PutApplyState(_region.Id, new() { AppliedIndex = 5 });
        _store.Engines.Data.Write(batch);
        _leader = new ReadProgress(_region.Peers[0]);
        _leader.Publish(_region, term: 1, _leader.Self.Id, appliedIndex: 5);
        _peers.Add(_region.Id, _leader);
        _changes = new ChangeObserver(_store.Engines.Data, long.MaxValue, new RecentCommits(0, new(new VirtualTime())));
    }

    ulong IFeedHost.ClusterId => 1;
    APIVersion IFeedHost.Mode => APIVersion.V1;
    KeyKind IFeedHost.KeyKind => KeyKind.Transactional;
    IDataEngine IFeedHost.Engine => _store.Engines.Data;
    ReadProgressTable IFeedHost.Progress => _peers;
    MonotonicClock IFeedHost.Clock { get; } = new(new VirtualTime());
    long? IFeedHost.PdMilliseconds => null;

    void IFeedHost.Advance(IReadOnlyList<ulong> regionIds) { }

    void IFeedHost.Unblock(IReadOnlyList<Region> regions) { }

    void IFeedHost.Shrink(ulong regionId) { }

    public void Dispose()
    {
        _hub.Dispose();
        _store.Dispose();
    }

    [Fact]
    public void User_gets_a_subscription_and_the_next_turn_after_another_has_taken_all_it_can()
    {
        Start(new FeedSettings(1 << 20) { MaxSubscriptions = 100 });
        var greedy = Subscribe("greedy", 200);
        var modest = Subscribe("modest", 1);
        _hub.Work();

        Assert.Equal(120, greedy.Events.Count(e => e.Error?.ServerIsBusy is not null));
        Assert.Equal(Event.Types.LogType.Initialized, modest.Events.Single().Entries.Entries_.Single().Type);
    }

    [Fact]
    public void Overlapping_subscriptions_multiply_writes_only_up_to_a_limit()
    {
        Start(new FeedSettings(1 << 30) { MaxFanOut = 1000 });
        var greedy = Subscribe("greedy", 100);
        var modest = Subscribe("modest", 1);
        Drain(greedy, modest);
        Commit(keys: 500, _region);
        Drain(greedy, modest);

        Assert.Equal((1000, 500), (greedy.Commits, modest.Commits));
        Assert.Equal(100, greedy.Events.Count(e => e.Error?.Congested is not null));
    }

    [Fact]
    public void Streams_of_the_user_with_the_most_events_are_aborted_first()
    {
        Start(new FeedSettings(100_000));
        var greedy = Enumerable.Range(0, 100).Select(_ => Subscribe("greedy", 1)).ToList();
        var modest = Subscribe("modest", 2);
        Drain([modest, .. greedy]);
        Commit(keys: 10, _region);
        _hub.Work();

        Assert.Contains(greedy, client => client.IsAborted);
        Assert.False(modest.IsAborted);
    }

    [Theory]
    [InlineData(10, true)]
    [InlineData(60, false)]
    public void Commit_below_the_safe_point_is_lost_history_only_for_a_subscriber_that_needs_it(
        ulong resolvedTs,
        bool isLost
    )
    {
        Start(new FeedSettings(1 << 20));
        _leader.Learn(new() { AppliedIndex = 5, SafeTs = resolvedTs });
        var log = Subscribe("node", 1);
        Drain(log);
        Commit(keys: 1, new Region(_region) { GcSafePoint = 50 });
        Drain(log);

        Assert.Equal(isLost, log.Events.Exists(e => e.Error is not null));
    }

    private void Start(FeedSettings settings) => _hub = new FeedHub(this, _changes, new FeedStreamTotals(), settings);

    private Client Subscribe(string user, int subscriptions)
    {
        var client = new Client(user);
        _hub.Open(client);
        for (var i = 0; i < subscriptions; i++)
        {
            _requests++;
            _hub.Handle(
                client,
                new ChangeDataRequest
                {
                    RegionId = _region.Id,
                    RegionEpoch = _region.RegionEpoch,
                    RequestId = _requests,
                    Options = new() { WindowId = _requests },
                }
            );
        }

        return client;
    }

    private void Commit(int keys, Region region)
    {
        var writes = new TxnWriteBatch();
        var deletion = new WriteRecord { Kind = WriteKind.Delete, StartTs = 19 };
        for (var i = 0; i < keys; i++)
            writes.PutWrite(RegionKeys.FromTxnKey(ByteString.CopyFromUtf8($"{i}")), commitTs: 20, deletion);
        _changes.Register(region, appliedIndex: 5);
        _changes.Publish(
            region,
            after: 5,
            appliedIndex: 6,
            newestTs: 0,
            [new RaftCmdRequest { Requests = { writes.Mutations } }]
        );
    }

    private void Drain(params Client[] clients)
    {
        for (var before = -1; before < clients.Sum(client => client.Events.Count); _hub.Work())
        {
            before = clients.Sum(client => client.Events.Count);
            Array.ForEach(clients, _hub.NoteSent);
        }
    }

    private sealed class Client(string user) : IFeedClient
    {
        public string User => user;

        public List<Event> Events { get; } = [];

        public int Commits => Events.Sum(e => e.Entries?.Entries_.Count(row => row.CommitTs != 0) ?? 0);

        public bool IsAborted { get; private set; }

        public void Send(ChangeDataEvent message) => Events.AddRange(message.Events);

        public void Abort(string reason) => IsAborted = true;
    }
}
