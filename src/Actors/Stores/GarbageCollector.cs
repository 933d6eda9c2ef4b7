using Akka.Actor;
using Akka.Event;
using Google.Protobuf;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Actors.Regions;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Regions;
using TiKvActors.Regions.Peers;
using TiKvActors.Regions.Peers.Shell;
using TiKvActors.Regions.Stores;
using TiKvActors.Regions.Transactions.Commands;
using TiKvActors.Storage.Stores;

namespace TiKvActors.Actors.Stores;

/// <summary>
/// Removes old versions from the regions that its <see cref="GcSchedule"/> chooses, page by page, through ordinary
/// replicated commands. After each page it pauses for twice the time that the page took, unless the store is behind.
/// Compare TiKV's src/server/gc_worker.
/// </summary>
internal sealed class GarbageCollector(
    StoreContext store,
    StoreKeys keys,
    PeerRouter router,
    KnownSafePoints safePoints,
    DiskState disk
) : UntypedActor, IWithTimers
{
    /// <summary>Sent when PD has reported its safe point, even if that hasn't changed.</summary>
    public sealed class SafePointReported
    {
        public static readonly SafePointReported Instance = new();
    }

    private sealed record NextPage(RegionGcScan Walk);

    /// <summary>The peer has stopped without answering the request for a page.</summary>
    private sealed record PageLost(RegionGcScan Walk);

    private sealed record Page(RegionGcScan Walk, TimeSpan AskedAt, GCResponse Response);

    private sealed class PageResponder(IActorRef collector, RegionGcScan walk, TimeSpan askedAt) : IResponder
    {
        public void Respond(IMessage response) => collector.Tell(new Page(walk, askedAt, (GCResponse)response));
    }

    private const int PauseToWorkRatio = 2;
    private const int CoresPerWalk = 4;
    private static readonly TimeSpan _pageTimeout = TimeSpan.FromSeconds(20);
    private static readonly TimeSpan _busyPause = TimeSpan.FromMilliseconds(50);

    private readonly StorePressure _pressure = store.Resources.Pressure;
    private readonly ILoggingAdapter _log = DynamicLevelLog.Of(Context);
    private GcSchedule _schedule = null!;

    /// <summary>Each GC scan is the key of one timer: for its pause, or for the timeout of its page.</summary>
    public ITimerScheduler Timers { get; set; } = null!;

    protected override void PreStart()
    {
        var minWalks = Math.Max(1, Environment.ProcessorCount / CoresPerWalk);
        _schedule = new GcSchedule(store.Counters.Leaderships, ReadState, minWalks);
    }

    protected override void OnReceive(object message)
    {
        switch (message)
        {
            case SafePointReported:
                if (safePoints.Gc > 0 && keys.HasTransactions)
                    _schedule.Update(safePoints.Gc, isDiskFull: disk.Full is not null);
                BeginWalks(TimeSpan.Zero);
                break;
            case NextPage next:
                AskForPage(next.Walk);
                break;
            case Page page:
                if (_schedule.IsInProgress(page.Walk))
                    OnPage(page.Walk, page.Response, took: store.Now - page.AskedAt);
                break;
            case PageLost lost:
                End(lost.Walk, TimeSpan.Zero);
                break;
            default:
                Unhandled(message);
                break;
        }

        _pressure.OfGarbage = _schedule.Pressure;
    }

    private RaftApplyState? ReadState(ulong regionId)
    {
        try
        {
            return store.Engine.ReadApplyState(regionId);
        }
        catch (Exception e) when (DiskErrors.Is(e))
        {
            _log.OldVersionsNotRemoved(regionId, e.Message);
            return null;
        }
    }

    private void BeginWalks(TimeSpan pause)
    {
        for (var walk = _schedule.BeginWalk(); walk is not null; walk = _schedule.BeginWalk())
            Continue(walk, pause);
    }

    private void Continue(RegionGcScan walk, TimeSpan pause)
    {
        // Even a timer without a delay waits for the scheduler's next tick.
        if (pause == TimeSpan.Zero)
            Self.Tell(new NextPage(walk));
        else
            Timers.StartSingleTimer(walk, new NextPage(walk), pause);
    }

    private void End(RegionGcScan walk, TimeSpan pause)
    {
        _schedule.End(walk);
        BeginWalks(pause);
    }

    private void AskForPage(RegionGcScan walk)
    {
        if (router.Find(walk.RegionId) is not { } peer)
        {
            End(walk, TimeSpan.Zero);
            return;
        }

        var now = store.Now;
        var request = walk.NextPage();
        var command = new CollectGarbage(request, request.StartKey, _schedule.PageRecords);
        var responder = new PageResponder(Self, walk, now);
        var scope = new RequestScope(responder, keys.ApiVersion, int.MaxValue, new RegionLog(_log));
        peer.Tell(
            new PeerMessage.SubmitInternal(context =>
            {
                request.Context = context;
                return new TxnRequest(request, command, now + _pageTimeout, scope);
            })
        );
        Timers.StartSingleTimer(walk, new PageLost(walk), 2 * _pageTimeout);
    }

    private void OnPage(RegionGcScan walk, GCResponse page, TimeSpan took)
    {
        Timers.Cancel(walk);
        if (page.RegionError?.ServerIsBusy is not null)
        {
            Continue(walk, _busyPause);
            return;
        }
        if (page.RegionError is not null || page.Error is not null)
        {
            // Skip the region. Either another store leads it now, or it is retried after PD's next report of the safe
            // point.
            if (page.Error is not null)
                _log.OldVersionsNotRemoved(walk.RegionId, page.Error.Abort);
            End(walk, took);
            return;
        }

        walk.Add(page);
        store.Counters.CollectedRecords.Add((long)page.Removed);
        var pause = _schedule.IsBehind ? TimeSpan.Zero : PauseToWorkRatio * took;
        if (!walk.IsComplete)
        {
            Continue(walk, pause);
            return;
        }

        router.Find(walk.RegionId)?.Tell(walk.ToResult());
        if (walk.Removed > 0)
            _log.OldVersionsRemoved(walk.RegionId, walk.Removed, walk.SafePoint);
        End(walk, pause);
    }
}
