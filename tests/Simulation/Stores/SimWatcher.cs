using TiKvActors.Client;
using TiKvActors.Client.Watches;
using TiKvActors.Protocol.Cdcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Regions.Feeds;
using ReadIndexRequest = TiKvActors.Protocol.Kvrpcpb.ReadIndexRequest;
using ReadIndexResponse = TiKvActors.Protocol.Kvrpcpb.ReadIndexResponse;

namespace TiKvActors.Simulation.Stores;

/// <summary>
/// Runs one watch with the client's real <see cref="WatchState"/>, over streams that stall and break, and records its
/// updates.
/// </summary>
internal sealed class SimWatcher(StoreCluster cluster, WatchedKeys keys, WatchOptions options)
{
    private readonly WatchState _state = new(keys, options, StoreCluster.ClusterId);
    private readonly TxnCaller _caller = new(cluster, "watcher");
    private readonly Dictionary<ulong, Stream> _streams = [];
    private ulong _lastRequestId;

    public WatchOptions Options => options;

    public List<WatchUpdate> Updates { get; } = [];

    public bool HasEnded { get; private set; }

    public bool HasLostHistory { get; private set; }

    public void Start() => Step(() => { });

    public void Stop()
    {
        HasEnded = true;
        BreakAll();
    }

    private void Step(Action change)
    {
        if (HasEnded)
            return;
        try
        {
            change();
        }
        catch (HistoryLostException)
        {
            HasLostHistory = true;
            Stop();
            return;
        }

        if (_state.NeedsTimestamp)
            Updates.Add(_state.Begin(cluster.Pd.NextTimestamp(1)));
        var pass = _state.Pass;
        Updates.AddRange(_state.TakeUpdates());
        if (pass != _state.Pass)
        {
            cluster.World.Coverage.Count("watches: further passes");
            BreakAll();
        }

        while (_state.Spans.TakeIdle() is { } span)
            FindLeader(span);
    }

    private async void FindLeader(WatchSpan span)
    {
        await _caller.PauseAsync(0.2);
        Region region = null!;
        var response = await _caller.TryAsync<ReadIndexResponse>(
            keys.Space.ToRegionKey(span.Start),
            asked =>
            {
                region = asked;
                return new ReadIndexRequest();
            },
            tries: 3
        );
        cluster.World.After(TimeSpan.Zero, () => Step(() =>
            {
                // A deposed leader that doesn't know it yet is as good a choice as the real one.
                var leaders = cluster
                    .Live.Where(store => response is not null && store.Progress.Find(region.Id) is { IsLeader: true })
                    .ToList();
                if (leaders.Count == 0)
                    _state.Fail(span, "no leader");
                else if (span.State != WatchSpanState.Gone)
                    Subscribe(span, cluster.World.Pick(leaders), _state.Subscribe(span, region, response!.ReadIndex));
            }));
    }

    private void Subscribe(WatchSpan span, SimStore store, ChangeDataRequest request)
    {
        if (!_streams.TryGetValue(store.Id, out var stream))
            _streams.Add(store.Id, stream = new Stream(this, store));
        request.RequestId = ++_lastRequestId;
        request.Options.WindowId = 1;
        stream.Subscribe(span, request);
    }

    private void BreakAll() => _streams.Values.ToList().ForEach(stream => stream.Break());

    private sealed class Stream : IFeedClient
    {
        private readonly SimWatcher _watcher;
        private readonly SimStore _store;
        private readonly SimFeeds _feeds;
        private readonly Dictionary<ulong, WatchSpan> _spans = [];
        private bool _isBroken;

        public Stream(SimWatcher watcher, SimStore store)
        {
            _watcher = watcher;
            _store = store;
            _feeds = store.Feeds!;
            Post(hub => hub.Open(this));
            CheckLater();
        }

        private bool IsServed => _store.IsUp && _store.Feeds == _feeds;

        public void Subscribe(WatchSpan span, ChangeDataRequest request)
        {
            _spans.Add(request.RequestId, span);
            Post(hub => hub.Handle(this, request));
        }

        public void Send(ChangeDataEvent message) =>
            After(Fails(0.03) ? _store.Cluster.Timeout * 3 : _store.Cluster.Network.Latency(), () =>
            {
                foreach (var received in message.Events)
                {
                    _watcher._state.Receive(_spans[received.RequestId], received);
                    if (received.Error is { } error && _spans.Remove(received.RequestId))
                        _store.World.Coverage.Count($"watches: {error.ToString().Split('"')[1]}");
                }

                var update = new WindowUpdate
                {
                    WindowId = 1,
                    ProcessedBytes = (ulong)message.Events.Sum(e => e.CalculateSize()),
                };
                Post(hub =>
                {
                    hub.NoteSent(this);
                    hub.Handle(this, new ChangeDataRequest { WindowUpdate = update });
                });
            });

        public void Abort(string reason) => After(TimeSpan.Zero, Break);

        public void Break()
        {
            _isBroken = true;
            _watcher._streams.Remove(_store.Id);
            Post(hub => hub.Close(this));
            foreach (var span in _spans.Values)
                _watcher._state.Fail(span, "the stream has broken");
        }

        private void CheckLater() =>
            After(_store.Cluster.Timeout / 2, () => (IsServed && !Fails(0.03) ? (Action)CheckLater : Break)());

        private bool Fails(double probability) =>
            !_store.Cluster.Network.IsReliable && _store.World.Chance(probability);

        private void After(TimeSpan delay, Action change) => _store.World.After(delay, () =>
            {
                if (!_isBroken)
                    _watcher.Step(change);
            });

        private void Post(Action<FeedHub> call)
        {
            if (IsServed)
                _feeds.Post(call);
        }
    }
}
