using Akka.Actor;
using Akka.Event;
using Akka.Pattern;
using Akka.Persistence;
using TiKvActors.Actors.Configuration;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Actors.Meta;
using TiKvActors.Placement.Etcd;
using TiKvActors.Placement.SafePoints;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Etcdserverpb;

namespace TiKvActors.Actors.Placement;

/// <summary>
/// The actor around <see cref="EtcdServer{TCaller}"/>. It starts and stops with PD, but has its own thread and its own
/// journal in the meta group, so timestamps don't wait for it.
/// </summary>
internal sealed class EtcdActor : UntypedPersistentActor, IWithTimers
{
    private sealed record Tick;

    private sealed record JournalEnd(long SequenceNr);

    public const string JournalId = "pd-etcd";

    /// <summary>The size of the events after which a snapshot is saved, however few they are.</summary>
    private const long SnapshotBytes = 16 << 20;

    /// <summary>The number of events between two snapshots.</summary>
    private const long SnapshotEvents = 5_000;

    private readonly MetaClient _group = MetaClient.Get(Context.System);
    private readonly ILoggingAdapter _log = DynamicLevelLog.Of(Context);
    private readonly IActorRef _pd;
    private readonly ResponseHeader _header;
    private readonly EtcdStore _store;

    /// <summary>Null during the recovery.</summary>
    private EtcdServer<IActorRef>? _server;
    private TidbGcConstraints? _tidb;
    private (long Events, long Bytes) _sinceSnapshot;

    public EtcdActor(IActorRef pd, ulong clusterId, PdSettings settings)
    {
        _pd = pd;
        _header = new ResponseHeader
        {
            ClusterId = clusterId,
            MemberId = _group.MemberAt(settings.Config.Address) ?? 0,
            RaftTerm = 1,
        };
        _store = new EtcdStore(settings.Etcd, new Random());
        JournalPluginId = "akka.persistence.journal.replicated";
        SnapshotPluginId = "akka.persistence.snapshot-store.replicated";
    }

    public static EtcdResponse NotServing => new() { Error = EtcdError.NotServing };

    public override string PersistenceId => JournalId;

    public ITimerScheduler Timers { get; set; } = null!;

    /// <summary>Returns a supervisor that starts a new incarnation when one stops.</summary>
    public static Props Props(IActorRef pd, ulong clusterId, PdSettings settings)
    {
        var keeper = Akka
            .Actor.Props.Create(() => new EtcdActor(pd, clusterId, settings))
            .WithDispatcher("tikv.internal.dispatchers.etcd");
        return BackoffSupervisor.Props(
            Backoff
                .OnStop(
                    keeper,
                    "keeper",
                    settings.RestartBackoff,
                    PdSettings.RestartBackoffMax,
                    randomFactor: 0.2,
                    maxNrOfRetries: -1
                )
                .WithAutoReset(PdSettings.RestartBackoffMax)
                .WithDefaultStoppingStrategy()
                .WithReplyWhileStopped(NotServing)
        );
    }

    protected override void OnRecover(object message)
    {
        switch (message)
        {
            case SnapshotOffer { Snapshot: EtcdSnapshot snapshot }:
                _store.Restore(snapshot);
                break;
            case EtcdChanged changes:
                _store.Replay(changes);
                Count(changes);
                break;
            case RecoveryCompleted:
                _server = new EtcdServer<IActorRef>(
                    _store,
                    _header,
                    NodeMonitoringData.Get(Context.System).Time.GetUtcNow()
                );
                ReportTidb();
                Self.Tell(new Tick());
                break;
        }
    }

    protected override void OnCommand(object message)
    {
        switch (message)
        {
            case EtcdRequest request:
                if (_server!.Enqueue(Sender, request) is { } refusal)
                    Sender.Tell(refusal);
                BeginRound();
                break;
            case Tick:
                BeginRound();
                break;
            case JournalEnd end when end.SequenceNr == LastSequenceNr:
                EndRound();
                break;
            case JournalEnd:
                Stop("another incarnation has written to its journal");
                break;
            case Status.Failure failure:
                Stop(failure.Cause.GetBaseException().Message);
                break;
            case SaveSnapshotSuccess saved:
                DeleteMessages(saved.Metadata.SequenceNr);
                DeleteSnapshots(new SnapshotSelectionCriteria(saved.Metadata.SequenceNr - 1));
                break;
            case SaveSnapshotFailure failure:
                _log.PdSnapshotNotSaved(failure.Cause);
                break;
            // The deletions after the next snapshot make up for failed ones.
            case DeleteMessagesSuccess or DeleteMessagesFailure or DeleteSnapshotsSuccess or DeleteSnapshotsFailure:
                break;
            default:
                Unhandled(message);
                break;
        }
    }

    private void BeginRound()
    {
        if (_server!.TryBeginRound(_group.Clock.Now, out var changes))
            Confirm(changes);
        else if (_server.NeedsTicks && !Timers.IsTimerActive(nameof(Tick)))
            Timers.StartSingleTimer(nameof(Tick), new Tick(), EtcdServer<IActorRef>.TickInterval);
    }

    private void Confirm(EtcdChanged? changes)
    {
        if (changes is not null)
        {
            Count(changes);
            PersistAsync(changes, _ => EndRound());
            return;
        }

        var query = new MetaQuery { ReadHighestSequenceNr = new() { PersistenceId = PersistenceId } };
        _group.QueryAsync(PersistenceId, query).PipeTo(Self, success: reply => new JournalEnd(reply.HighestSequenceNr));
    }

    private void EndRound()
    {
        ReportTidb();
        foreach (var (caller, response) in _server!.EndRound(_group.Clock.Now))
            caller.Tell(response);
        if (_sinceSnapshot is { Events: >= SnapshotEvents } or { Bytes: >= SnapshotBytes })
        {
            SaveSnapshot(_store.ToSnapshot());
            _sinceSnapshot = default;
        }

        BeginRound();
    }

    private void Count(EtcdChanged changes) =>
        _sinceSnapshot = (_sinceSnapshot.Events + 1, _sinceSnapshot.Bytes + changes.CalculateSize());

    /// <summary>Tells PD about TiDB after the recovery, and after each change.</summary>
    private void ReportTidb()
    {
        var tidb = TidbGcConstraints.In(_store.Keys);
        if (tidb != _tidb)
            _pd.Tell(tidb);
        _tidb = tidb;
    }

    private void Stop(string error)
    {
        _log.EtcdRestarts(error);
        Context.Stop(Self);
    }

    protected override void PostStop()
    {
        foreach (var (caller, response) in _server?.Stop() ?? [])
            caller.Tell(response);
        base.PostStop();
    }

    protected override void OnPersistFailure(Exception cause, object @event, long sequenceNr) =>
        Stop(cause.GetBaseException().Message);

    protected override void OnPersistRejected(Exception cause, object @event, long sequenceNr) =>
        Stop(cause.GetBaseException().Message);

    protected override void OnRecoveryFailure(Exception reason, object? message = null) =>
        Stop(reason.GetBaseException().Message);
}
