using TiKvActors.Actors.Routing;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Regions;
using TiKvActors.Regions.Feeds;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Mvcc;

namespace TiKvActors.Simulation.Stores;

/// <summary>The feeds of one incarnation of a store, with limits so low that a few rows reach them.</summary>
internal sealed class SimFeeds : IFeedHost
{
    private readonly SimStore _store;
    private readonly FeedHub _hub;
    private readonly Mailbox _mailbox;
    private readonly TimeSpan _tick;
    private bool _isWorkScheduled;
    private bool _isTicking;

    public SimFeeds(SimStore store)
    {
        var world = store.World;
        var memory = world.Pick([6000, 1 << 20]);
        var settings = new FeedSettings(memory)
        {
            WindowBytes = world.Pick([1, 1 << 20]),
            BatchBytes = world.Pick([200, memory / 8]),
            SliceRecords = world.Pick([1, 3, 100]),
            MaxScanPause = store.Cluster.Timeout * world.Pick([1, 100]),
        };
        var slowness = world.Pick([1, 1, 20]);
        _store = store;
        _mailbox = store.NewMailbox(() => slowness);
        _tick = store.Cluster.Timeout / 12;
        var recent = new RecentCommits(world.Pick([400, 1 << 20]), store.Clock);
        Tap = new ChangeObserver(store.Engine, world.Pick([600, 1 << 20]), recent) { Announce = () => Post(_ => { }) };
        _hub = new FeedHub(this, Tap, Totals, settings);
    }

    public ChangeObserver Tap { get; }

    public FeedStreamTotals Totals { get; } = new();

    public ulong ClusterId => StoreCluster.ClusterId;

    public APIVersion Mode => APIVersion.V2;

    public KeyKind KeyKind => KeyKind.Unknown;

    public IDataEngine Engine => _store.Engine;

    public ReadProgressTable Progress => _store.Progress;

    public MonotonicClock Clock => _store.Clock;

    public long? PdMilliseconds => (long)_store.World.Now.TotalMilliseconds;

    public void Post(Action<FeedHub> call) =>
        _mailbox.Post(() =>
        {
            call(_hub);
            ScheduleWork();
            if (_isTicking || _hub.IsIdle)
                return;
            _isTicking = true;
            _store.Outside(_tick, () => Post(hub =>
                {
                    _isTicking = false;
                    hub.Tick();
                }));
        });

    public void Advance(IReadOnlyList<ulong> regionIds) => _store.BeginRound(regionIds);

    public void Shrink(ulong regionId) => throw new InvalidOperationException("no simulated region is that large");

    public async void Unblock(IReadOnlyList<Region> regions)
    {
        var caller = new TxnCaller(_store.Cluster, $"store {_store.Id}");
        using var reader = new MvccReader(Engine.NewSnapshot());
        var locks = regions
            .SelectMany(r => reader.ReadLocks(r.StartKey, r.EndKey))
            .Select(l => l.Lock.ToLockInfo(l.Key.Span))
            .ToList();
        try
        {
            if (locks.Count > 0)
                await new StaleLockResolver(caller, Mode).ResolveAsync(locks, await caller.TimestampAsync());
        }
        catch (RegionCallException)
        {
            _store.World.Coverage.Count("watches: locks left for the next time");
        }
    }

    private void ScheduleWork()
    {
        if (_isWorkScheduled)
            return;
        _isWorkScheduled = true;
        _mailbox.Post(() =>
        {
            _isWorkScheduled = false;
            if (_hub.Work())
                ScheduleWork();
        });
    }
}
