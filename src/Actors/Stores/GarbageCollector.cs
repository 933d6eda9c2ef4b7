using Akka.Actor;
using Akka.Event;
using Google.Protobuf;
using TiKvActors.Actors.Regions;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Regions;
using TiKvActors.Regions.Peers;
using TiKvActors.Regions.Stores;
using TiKvActors.Regions.Transactions.Commands;

namespace TiKvActors.Actors.Stores;

/// <summary>
/// Removes old versions from the regions that its store leads, one page of one region at a time, through ordinary
/// replicated commands. After each page it pauses for twice the time that the page took, or longer to stay below its
/// rate limit. So a busy store slows it down.
/// </summary>
internal sealed class GarbageCollector : UntypedActor, IWithTimers
{
    /// <summary>
    /// Sent when PD has reported its safe point, even if that hasn't changed. It is sent more often than the receive
    /// timeout, so it must not reset that timeout.
    /// </summary>
    public sealed class SafePointReported : INotInfluenceReceiveTimeout
    {
        public static readonly SafePointReported Instance = new();
    }

    private sealed class NextPage
    {
        public static readonly NextPage Instance = new();
    }

    private const int PauseToWorkRatio = 2;

    private static readonly TimeSpan PageTimeout = TimeSpan.FromSeconds(20);

    private readonly StoreServices _services;
    private readonly KnownSafePoints _safePoints;
    private readonly CollectorSettings _settings;
    private readonly CollectedRegions _regions = new();
    private readonly ILoggingAdapter _log = LiveLog.Of(Context);

    /// <summary>The region that is being looked through; null if there is nothing to do.</summary>
    private Walk? _walk;

    private sealed class Walk(ulong regionId, ulong safePoint, ulong appliedIndex)
    {
        public ulong RegionId => regionId;

        public ulong SafePoint => safePoint;

        public ulong AppliedIndex => appliedIndex;

        public ByteString From { get; set; } = ByteString.Empty;

        public bool MoreLater { get; set; }

        public ulong Removed { get; set; }

        public TimeSpan AskedAt { get; set; }
    }

    private sealed record Page(Walk Of, GCResponse Response);

    private sealed class PageResponder(IActorRef collector, Walk walk) : IResponder
    {
        public void Respond(IMessage response) => collector.Tell(new Page(walk, (GCResponse)response));
    }

    public GarbageCollector(StoreServices services, KnownSafePoints safePoints, CollectorSettings settings)
    {
        _services = services;
        _safePoints = safePoints;
        _settings = settings;
    }

    public ITimerScheduler Timers { get; set; } = null!;

    public static Props Props(StoreServices services, KnownSafePoints safePoints, CollectorSettings settings) =>
        Akka
            .Actor.Props.Create(() => new GarbageCollector(services, safePoints, settings))
            .WithDispatcher("tikv.dispatchers.slow");

    protected override void OnReceive(object message)
    {
        switch (message)
        {
            case SafePointReported when _walk is null && _safePoints.Gc > 0 && _services.HasTransactions:
                var leaderships = _services.Counters.Leaderships;
                _regions.Begin(leaderships.RegionIds, leaderships.Begun, _safePoints.Gc);
                BeginWalk(TimeSpan.Zero);
                break;
            case SafePointReported:
                break;
            case NextPage when _walk is { } walk:
                AskForPage(walk);
                break;
            case Page page when page.Of == _walk:
                OnPage(page.Of, page.Response);
                break;
            case Page:
                // A late answer to a request that was given up.
                break;
            case ReceiveTimeout:
                // The peer has stopped without answering the request.
                BeginWalk(TimeSpan.Zero);
                break;
            default:
                Unhandled(message);
                break;
        }
    }

    private void BeginWalk(TimeSpan pause)
    {
        SetReceiveTimeout(null);
        var next = _regions.Next(id => _services.Progress.Find(id)?.AppliedIndex);
        _walk = next is { } due ? new Walk(due.RegionId, due.SafePoint, due.AppliedIndex) : null;
        if (_walk is not null)
            Timers.StartSingleTimer("page", NextPage.Instance, pause);
    }

    private void AskForPage(Walk walk)
    {
        walk.AskedAt = _services.Clock.Now;
        if (_services.Router.Find(walk.RegionId) is not { } peer)
        {
            BeginWalk(TimeSpan.Zero);
            return;
        }

        var from = walk.From;
        var safePoint = walk.SafePoint;
        var deadline = walk.AskedAt + PageTimeout;
        var scope = new RequestScope(
            new PageResponder(Self, walk),
            _services.ApiVersion,
            int.MaxValue,
            new RegionLog(_log)
        );
        peer.Tell(
            new PeerMessage.SubmitInternal(context =>
            {
                var request = new GCRequest
                {
                    Context = context,
                    SafePoint = safePoint,
                    OnePage = true,
                    StartKey = from,
                };
                return new TxnRequest(request, new CollectGarbage(request), deadline, scope);
            })
        );
        SetReceiveTimeout(2 * PageTimeout);
    }

    private void OnPage(Walk walk, GCResponse page)
    {
        SetReceiveTimeout(null);
        var took = _services.Clock.Now - walk.AskedAt;
        if (page.RegionError is not null || page.Error is not null)
        {
            // Skip the region. Either another store leads it now, or it is tried again after PD's next report of the
            // safe point.
            if (page.Error is not null)
                _log.OldVersionsNotRemoved(walk.RegionId, page.Error.Abort);
            BeginWalk(took);
            return;
        }

        walk.MoreLater |= page.MoreLater;
        walk.Removed += page.Removed;
        _services.Counters.AddCollectedRecords(page.Removed);
        var atRate = TimeSpan.FromSeconds((double)page.Removed / _settings.RecordsPerSecond) - took;
        var pause = atRate > PauseToWorkRatio * took ? atRate : PauseToWorkRatio * took;
        if (!page.ResumeKey.IsEmpty)
        {
            walk.From = page.ResumeKey;
            Timers.StartSingleTimer("page", NextPage.Instance, pause);
            return;
        }

        _regions.Done(walk.RegionId, walk.SafePoint, walk.AppliedIndex, walk.MoreLater);
        if (walk.Removed > 0)
            _log.OldVersionsRemoved(walk.RegionId, walk.Removed, walk.SafePoint);
        BeginWalk(pause);
    }
}
