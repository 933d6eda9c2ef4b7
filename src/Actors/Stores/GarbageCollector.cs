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
using TiKvActors.Regions.Space;
using TiKvActors.Regions.Stores;
using TiKvActors.Regions.Transactions.Commands;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Stores;

namespace TiKvActors.Actors.Stores;

/// <summary>
/// Removes old versions from the regions that its <see cref="GcSchedule"/> chooses, page by page, through ordinary
/// replicated commands. After each page it pauses for twice the time that the page took, unless the store is behind.
/// Compare TiKV's src/server/gc_worker.
/// </summary>
internal sealed class GarbageCollector(
    StoreContext store,
    DataEngine engine,
    KeyKindClassifier keys,
    PeerRouter router,
    KnownSafePoints safePoints,
    DiskSpaceState disk
) : UntypedActor, IWithTimers
{
    /// <summary>Sent when PD has reported its safe point, even if that hasn't changed.</summary>
    public sealed record SafePointReported;

    private sealed record NextPage(RegionGcScan Scan);

    /// <summary>The peer has stopped without answering the request for a page.</summary>
    private sealed record PageLost(RegionGcScan Scan);

    private sealed record Page(RegionGcScan Scan, TimeSpan AskedAt, GCResponse Response);

    private sealed class PageResponder(IActorRef collector, RegionGcScan scan, TimeSpan askedAt) : IResponder
    {
        public void Respond(IMessage response) => collector.Tell(new Page(scan, askedAt, (GCResponse)response));
    }

    private const int PauseToWorkRatio = 2;
    private const int CoresPerScan = 4;
    private static readonly TimeSpan _pageTimeout = TimeSpan.FromSeconds(20);
    private static readonly TimeSpan _busyPause = TimeSpan.FromMilliseconds(50);

    private readonly StoreWritePressure _pressure = store.Resources.Pressure;
    private readonly ILoggingAdapter _log = DynamicLevelLog.Of(Context);
    private GcSchedule _schedule = null!;

    /// <summary>Each GC scan is the key of one timer: for its pause, or for the timeout of its page.</summary>
    public ITimerScheduler Timers { get; set; } = null!;

    protected override void PreStart()
    {
        var minScans = Math.Max(1, Environment.ProcessorCount / CoresPerScan);
        _schedule = new GcSchedule(store.Counters.Leaderships, ReadState, ReadRowsOfPart, minScans);
    }

    protected override void OnReceive(object message)
    {
        switch (message)
        {
            case SafePointReported:
                if (safePoints.Gc > 0 && keys.HasTransactions)
                    _schedule.Update(safePoints.Gc, isDiskFull: disk.Full is not null);
                BeginScans(TimeSpan.Zero);
                break;
            case NextPage next:
                AskForPage(next.Scan);
                break;
            case Page page:
                if (_schedule.IsInProgress(page.Scan))
                    OnPage(page.Scan, page.Response, took: store.Now - page.AskedAt);
                break;
            case PageLost lost:
                End(lost.Scan, TimeSpan.Zero);
                break;
            default:
                Unhandled(message);
                break;
        }

        _pressure.OfGarbage = _schedule.Pressure;
    }

    private RaftApplyState? ReadState(ulong regionId) => TryRead(regionId, () => engine.ReadApplyState(regionId));

    private long? ReadRowsOfPart(ulong regionId) =>
        store.Ranges.FindOwned(regionId) is { } region
            ? TryRead(regionId, () => SavedSizeScans.FindRowsOfPart(engine, region))
            : null;

    private T? TryRead<T>(ulong regionId, Func<T?> read)
    {
        try
        {
            return read();
        }
        catch (Exception e) when (DiskErrors.Is(e))
        {
            _log.OldVersionsNotRemoved(regionId, e.Message);
            return default;
        }
    }

    private void BeginScans(TimeSpan pause)
    {
        for (var scan = _schedule.BeginWalk(); scan is not null; scan = _schedule.BeginWalk())
            Continue(scan, pause);
    }

    private void Continue(RegionGcScan scan, TimeSpan pause)
    {
        // Even a timer without a delay waits for the scheduler's next tick.
        if (pause == TimeSpan.Zero)
            Self.Tell(new NextPage(scan));
        else
            Timers.StartSingleTimer(scan, new NextPage(scan), pause);
    }

    private void End(RegionGcScan scan, TimeSpan pause)
    {
        _schedule.End(scan);
        BeginScans(pause);
    }

    private void AskForPage(RegionGcScan scan)
    {
        if (router.Find(scan.RegionId) is not { } peer)
        {
            End(scan, TimeSpan.Zero);
            return;
        }

        var now = store.Now;
        var request = scan.NextPage();
        var command = new CollectGarbage(request, request.StartKey, _schedule.PageRecords);
        var responder = new PageResponder(Self, scan, now);
        var scope = new RequestScope(responder, keys.ApiVersion, int.MaxValue, new RegionLog(_log));
        peer.Tell(
            new PeerMessage.SubmitInternal(context =>
            {
                request.Context = context;
                return new TxnRequest(request, command, now + _pageTimeout, scope);
            })
        );
        Timers.StartSingleTimer(scan, new PageLost(scan), 2 * _pageTimeout);
    }

    private void OnPage(RegionGcScan scan, GCResponse page, TimeSpan took)
    {
        Timers.Cancel(scan);
        if (page.RegionError?.ServerIsBusy is not null)
        {
            Continue(scan, _busyPause);
            return;
        }
        if (page.RegionError is not null || page.Error is not null)
        {
            // Skip the region. Either another store leads it now, or it is retried after PD's next report of the safe
            // point.
            if (page.Error is not null)
                _log.OldVersionsNotRemoved(scan.RegionId, page.Error.Abort);
            End(scan, took);
            return;
        }

        scan.Add(page);
        store.Counters.CollectedRecords.Add((long)page.Removed);
        var pause = _schedule.IsBehind ? TimeSpan.Zero : PauseToWorkRatio * took;
        if (!scan.IsComplete)
        {
            Continue(scan, pause);
            return;
        }

        router.Find(scan.RegionId)?.Tell(scan.ToResult());
        if (scan.Removed > 0)
            _log.OldVersionsRemoved(scan.RegionId, scan.Removed, scan.SafePoint);
        End(scan, pause);
    }
}
