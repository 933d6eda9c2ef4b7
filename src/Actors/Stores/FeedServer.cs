using Akka.Actor;
using TiKvActors.Actors.Regions;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Cdcpb;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Regions;
using TiKvActors.Regions.Feeds;
using TiKvActors.Regions.Peers;
using TiKvActors.Regions.Peers.Shell;
using TiKvActors.Regions.Stores;
using TiKvActors.Storage.Data;
using Action = System.Action;
using TxnInfo = TiKvActors.Protocol.Cdcpb.TxnInfo;

namespace TiKvActors.Actors.Stores;

/// <summary>
/// The messages with which a client's stream uses <c>/user/tikv/store/feeds</c>. They don't leave the process.
/// </summary>
internal closed record FeedMessage(IFeedClient Client)
{
    public sealed record Open(IFeedClient Client) : FeedMessage(Client);

    /// <param name="Handled">Called when the request has left the mailbox.</param>
    /// <param name="Denial">Why the client may not make the subscription that it asks for; null if it may.</param>
    public sealed record Request(IFeedClient Client, ChangeDataRequest Content, Action Handled, string? Denial)
        : FeedMessage(Client);

    /// <summary>The last message to the client was sent.</summary>
    public sealed record Sent(IFeedClient Client) : FeedMessage(Client);

    public sealed record Close(IFeedClient Client) : FeedMessage(Client);
}

/// <summary>
/// The actor around a store's <see cref="FeedHub"/>. It has no timer while the store has no watchers.
/// </summary>
internal sealed class FeedServer : UntypedActor, IWithTimers, IFeedHost
{
    /// <summary>Asks the store for a round of safe timestamps in some regions.</summary>
    public sealed record RoundWanted(IReadOnlyList<ulong> RegionIds);

    private enum Signal
    {
        Tick,
        Work,
        Applied,
    }

    private readonly StoreContext _store;
    private readonly KeyKindClassifier _keys;
    private readonly PdTime _pdTime;
    private readonly FeedSettings _settings;
    private readonly IActorRef _lockCleaner;
    private readonly PeerRouter _peers;
    private readonly FeedHub _hub;
    private bool _isWorkScheduled;
    private bool _isUnblocking;

    public FeedServer(
        StoreContext store,
        KeyKindClassifier keys,
        PdTime pdTime,
        ChangeObserver changes,
        FeedStreamTotals totals,
        FeedSettings settings,
        IActorRef lockCleaner,
        PeerRouter peers
    )
    {
        _store = store;
        _keys = keys;
        _pdTime = pdTime;
        _settings = settings;
        _lockCleaner = lockCleaner;
        _peers = peers;
        _hub = new FeedHub(this, changes, totals, settings);
        var self = Self;
        changes.Announce = () => self.Tell(Signal.Applied);
    }

    public ITimerScheduler Timers { get; set; } = null!;

    ulong IFeedHost.ClusterId => _store.ClusterId;

    APIVersion IFeedHost.Mode => _keys.ApiVersion;

    KeyKind IFeedHost.KeyKind =>
        _keys.ApiVersion switch
        {
            APIVersion.V2 => KeyKind.Unknown,
            APIVersion.V1Ttl => KeyKind.Raw,
            _ => _keys.KeyKind,
        };

    IDataEngine IFeedHost.Engine => _store.Engine;

    ReadProgressTable IFeedHost.Progress => _store.Progress;

    MonotonicClock IFeedHost.Clock => _store.Clock;

    long? IFeedHost.PdMilliseconds => _pdTime.Milliseconds;

    void IFeedHost.Advance(IReadOnlyList<ulong> regionIds) => Context.Parent.Tell(new RoundWanted(regionIds));

    void IFeedHost.Unblock(IReadOnlyList<Region> regions)
    {
        if (!_isUnblocking)
            _lockCleaner.Tell(new LockCleaner.Unblock(regions));
        _isUnblocking = true;
    }

    void IFeedHost.Shrink(ulong regionId) => _peers.Find(regionId)?.Tell(new PeerMessage.Shrink());

    protected override void PostStop() => _hub.Dispose();

    protected override void OnReceive(object message)
    {
        switch (message)
        {
            case Signal.Work:
                _isWorkScheduled = false;
                if (!_hub.Work())
                    return;
                break;
            case Signal.Applied:
                break;
            case Signal.Tick:
                _hub.Tick();
                if (_hub.IsIdle)
                    Timers.CancelAll();
                break;
            case FeedMessage.Open open:
                _hub.Open(open.Client);
                if (!Timers.IsTimerActive(Signal.Tick))
                    Timers.StartPeriodicTimer(
                        Signal.Tick,
                        Signal.Tick,
                        _settings.ProgressInterval / FeedHub.TicksPerInterval
                    );
                break;
            case FeedMessage.Request request:
                _hub.Handle(request.Client, request.Content, request.Denial);
                request.Handled();
                break;
            case FeedMessage.Sent sent:
                _hub.NoteSent(sent.Client);
                break;
            case FeedMessage.Close close:
                _hub.Close(close.Client);
                break;
            case LockCleaner.Blockers blockers:
                _isUnblocking = false;
                foreach (var (regionId, oldest) in blockers.ByRegion)
                    _hub.NameBlocker(regionId, new TxnInfo { StartTs = oldest.StartTs, Primary = oldest.Primary });
                break;
            default:
                Unhandled(message);
                return;
        }

        if (!_isWorkScheduled)
            Self.Tell(Signal.Work);
        _isWorkScheduled = true;
    }
}
