using Akka.Actor;
using Akka.Event;
using Akka.Persistence;
using Google.Protobuf;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Actors.Dispatchers;
using TiKvActors.Actors.Journal;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Raft;
using TiKvActors.Regions;
using TiKvActors.Regions.Apply;
using TiKvActors.Regions.Liveness;
using TiKvActors.Regions.Monitoring;
using TiKvActors.Regions.Peers;
using TiKvActors.Regions.Peers.Shell;
using TiKvActors.Regions.Scheduler;

namespace TiKvActors.Actors.Regions;

/// <summary>
/// One replica as an actor. It does the work that <see cref="PeerShell"/> asks for, with the journal, the store's
/// actors and the network, and decides nothing itself. It recovers as every persistent actor does; it writes its
/// events with <see cref="Append"/>. Its supervisor stops it on any failure; the store then decides
/// whether to start a new incarnation.
/// </summary>
internal sealed class RegionPeer
    : UntypedPersistentActor,
        IWithTimers,
        IPeerActor,
        IPeerJournal,
        IPeerApplier,
        IPeerWorkers,
        IPeerTransport
{
    // The actor sends this to itself, so that it comes after the messages that are already in the mailbox.
    private sealed class Pump
    {
        public static readonly Pump Instance = new();
    }

    private sealed record JournalPurged;

    private readonly StoreContext _store;
    private readonly StoreWorkers _workers;
    private readonly StoreTransport _transport;
    private readonly PeerRouter _router;
    private readonly PeerWatchdog<Peer> _watchdog;
    private readonly IActorRef _supervisor = Context.Parent;
    private readonly StoredPeerState _start;
    private readonly ApplierInbox _applier;
    private readonly ILoggingAdapter _log = DynamicLevelLog.Of(Context);
    private readonly string _writerId = Guid.NewGuid().ToString();
    private readonly PeerShell _shell;
    private readonly ReplicaLatencyMonitor _monitor;
    private long _lastSequenceNr;
    private bool _mustPump;

    /// <summary>Null after the recovery.</summary>
    private RecoveredLog? _recovered;

    /// <summary>Null until the peer serves.</summary>
    private PeerTickFilter? _ticks;
    private ReadProgress? _progress;
    private bool _getsTicks;
    private bool _hasLockWaits;

    public RegionPeer(
        StoredPeerState start,
        StoreContext store,
        StoreWorkers workers,
        StoreTransport transport,
        PeerRouter router,
        PeerWatchdog<Peer> watchdog,
        RequestMonitor monitor
    )
    {
        _store = store;
        _workers = workers;
        _transport = transport;
        _router = router;
        _watchdog = watchdog;
        _start = start;
        _recovered = new RecoveredLog(start.Apply?.AppliedIndex ?? 0);
        _applier = workers.ApplierOf(start.RegionId);
        PersistenceId = PeerShell.PersistenceIdOf(start.RegionId, start.Self.Id);
        JournalPluginId = StorageHocon.JournalPluginId;
        SnapshotPluginId = StorageHocon.SnapshotPluginId;
        var events = new RegionLog(_log, NodeMonitoringData.Get(Context.System).Events, store.StoreId);
        _monitor = new ReplicaLatencyMonitor(monitor, start.RegionId);
        var context = new PeerContext(store, start, events);
        _shell = new PeerShell(
            context,
            start,
            actor: this,
            journal: this,
            applier: this,
            workers: this,
            transport: this
        );
    }

    public ITimerScheduler Timers { get; set; } = null!;

    public override string PersistenceId { get; }

    protected override void OnRecover(object message)
    {
        switch (message)
        {
            case SnapshotOffer { Snapshot: RaftTruncated truncated }:
                _recovered!.Add(truncated);
                break;
            case RaftAdvanced advanced:
                _recovered!.Add(advanced, LastSequenceNr);
                break;
            case RecoveryCompleted:
                _lastSequenceNr = LastSequenceNr;
                _shell.Start(_recovered!);
                _recovered = null;
                PumpIfIdle();
                StartOrStopTicks();
                break;
        }
    }

    protected override void OnRecoveryFailure(Exception reason, object? message = null)
    {
        _log.PeerFailed(_start.RegionId, _start.Self.Id, "its Raft log could not be recovered", reason);
        _shell.ReportIfDamage(reason);
    }

    protected override void PostStop()
    {
        _router.Remove(_start.RegionId, Self);
        if (_progress is not null)
            _store.Progress.Remove(_start.RegionId, _progress);
        _shell.Stopped();
        base.PostStop();
    }

    protected override void OnCommand(object message)
    {
        using var turn = _shell.Peer is { IsLeader: true } leader ? _watchdog.Enter(leader) : null;
        var began = _store.Now;
        Monitor(message);
        switch (message)
        {
            case Pump:
                _shell.Pump();
                break;
            case Appended { Failure: null } written:
                _shell.Persisted(written.SequenceNr);
                break;
            case Appended { Failure: { } cause } failed:
                // A Raft peer must not continue without a vote or entries that it may have announced.
                _log.PeerFailed(_start.RegionId, _start.Self.Id, $"event {failed.SequenceNr} was not persisted", cause);
                Context.Stop(Self);
                return;
            case PeerMessage.GetStatus:
                if (_shell.Status is { } status)
                    Sender.Tell(status);
                break;
            case ReplicaReportsRequest:
                Sender.Tell(_shell.Report());
                break;
            case JournalPurged:
                _shell.JournalPurged();
                break;
            case SaveSnapshotSuccess saved:
                _shell.SnapshotSaved(saved.Metadata.SequenceNr, null);
                break;
            case SaveSnapshotFailure failure:
                _shell.SnapshotSaved(failure.Metadata.SequenceNr, failure.Cause);
                break;
            case DeleteMessagesSuccess deleted:
                _shell.EventsDeleted(deleted.ToSequenceNr, null);
                break;
            case DeleteMessagesFailure failure:
                _shell.EventsDeleted(failure.ToSequenceNr, failure.Cause);
                break;
            case DeleteSnapshotsSuccess or DeleteSnapshotsFailure:
                break;
            default:
                if (!_shell.Receive(message))
                    Unhandled(message);
                break;
        }

        PumpIfIdle();
        StartOrStopTicks();
        NoteLockWaits();
        _shell.AddPeerTime(_store.Now - began);
    }

    /// <summary>
    /// Keeps the store's list of peers with lock waits up to date, so that a search for waits need not ask all peers.
    /// </summary>
    private void NoteLockWaits()
    {
        var hasWaits = _shell.HasLockWaits;
        if (hasWaits != _hasLockWaits)
            _router.NoteLockWaits(Self, _hasLockWaits = hasWaits);
    }

    private void Monitor(object message)
    {
        switch (message)
        {
            case PeerMessage.Submit submit when RequestTrace.IsEnabled:
                foreach (var request in submit.Requests)
                {
                    if (request is not ReadRequest and { Timeline: { Trace: not null } timeline })
                        _monitor.OnSubmitted(timeline);
                }

                break;
            case RaftMessage { Traces: { } traces } when _shell.Peer is { } peer:
                _monitor.OnReceived(traces, peer.Raft.LastIndex);
                break;
            case Appended { Failure: null }:
                _monitor.OnPersisted();
                break;
            case PeerMessage.Applied applied:
                _monitor.OnApplied(applied.AppliedIndex);
                break;
        }
    }

    private void StartOrStopTicks()
    {
        if (_ticks is null || _ticks.AreNeeded == _getsTicks)
            return;
        _getsTicks = _ticks.AreNeeded;
        if (_getsTicks)
            _router.StartTicks(Self, _ticks);
        else
            _router.StopTicks(Self);
    }

    /// <summary>
    /// Pumps immediately if no message waits. Otherwise one pump serves all messages that are already in the mailbox.
    /// </summary>
    private void PumpIfIdle()
    {
        while (_mustPump)
        {
            _mustPump = false;
            if (((ActorCell)Context).HasMessages)
                Self.Tell(Pump.Instance);
            else
                _shell.Pump();
        }
    }

    // ---- what the shell wants done

    long IPeerJournal.LastSequenceNr => _lastSequenceNr;

    void IPeerJournal.Persist(RaftAdvanced advanced)
    {
        _monitor.OnPersisting(advanced);
        Journal.Tell(new Append(PersistenceId, _writerId, ++_lastSequenceNr, advanced), Self);
    }

    /// <summary>
    /// Builds the metadata itself, because <see cref="Eventsourced.SaveSnapshot"/> would use the last sequence number
    /// that was handed out. Recovery would then skip the entries that the truncation keeps.
    /// </summary>
    void IPeerJournal.SaveSnapshot(long sequenceNr, RaftTruncated snapshot)
    {
        var metadata = new Akka.Persistence.SnapshotMetadata(
            PersistenceId,
            sequenceNr,
            new DateTime(_store.Clock.UtcTicks, DateTimeKind.Utc)
        );
        SnapshotStore.Tell(new SaveSnapshot(metadata, snapshot), Self);
    }

    /// <summary>
    /// Asks the journal itself, because <see cref="Eventsourced.DeleteMessages"/> knows only the events of the
    /// recovery.
    /// </summary>
    void IPeerJournal.DeleteEvents(long toSequenceNr) =>
        Journal.Tell(new DeleteMessagesTo(PersistenceId, toSequenceNr, Self), Self);

    void IPeerJournal.DeleteSnapshots(long toSequenceNr) =>
        DeleteSnapshots(new SnapshotSelectionCriteria(toSequenceNr));

    void IPeerJournal.Purge() =>
        StorageExtension
            .Get(Context.System)
            .Engines.Journal.PurgeAsync(PersistenceId)
            .PipeTo(
                Self,
                success: () => new JournalPurged(),
                failure: e => new JobFailed("deleting the log of a removed peer", e)
            );

    /// <summary>Reads the journal directly, not through Akka.Persistence, on a worker's thread.</summary>
    void IPeerJournal.ReadLog(LogReadTask task)
    {
        var storage = StorageExtension.Get(Context.System);
        var id = PersistenceId;
        _workers.ReadLog(
            _start.RegionId,
            new BlockingIoWorker.Run($"reading entries {task.Read.FirstIndex} to {task.Read.LastIndex}", () =>
            {
                var events = storage
                    .ReadEvents(id, task.FromSequenceNr, task.ToSequenceNr, task.Read.MaxBytes)
                    .Select(e => (RaftAdvanced)e.Event);
                return new PeerMessage.LogEntriesRead(task.Read, RecoveredLog.ReadEntries(events, task.Read));
            })
        );
    }

    void IPeerApplier.Register(RegionApplier applier) => _applier.Tell(new Applier.Register(Self, applier), Self);

    void IPeerApplier.Unregister() => _applier.Tell(new Applier.Unregister(_start.RegionId), Self);

    void IPeerApplier.Apply(IReadOnlyList<Entry> entries, bool isAwaited)
    {
        // Entries that nothing waits for are applied late on purpose, so their time is not measured.
        if (entries.Count > 0 && isAwaited && _shell.Peer is { IsLeader: true })
            _monitor.OnApplying(entries[^1].Index);
        _workers.Apply(Self, _applier, _start.RegionId, entries, isAwaited);
    }

    void IPeerApplier.Resolve(ResolveTsRequest query) => _applier.Tell(query, _supervisor);

    void IPeerWorkers.Read(IReadOnlyList<ReadTask> reads, IReadOnlyList<EvaluateCommandTask> decisions) =>
        _workers.Read(Self, reads, decisions);

    void IPeerWorkers.RunSlow(string what, Func<object> work) => _workers.RunSlow(new(what, work));

    void IPeerWorkers.RunSync(string what, Func<object> work) => _workers.RunSync(new(what, work));

    void IPeerWorkers.RunUpload(string what, Func<object> work) => _workers.RunUpload(_start.RegionId, new(what, work));

    void IPeerWorkers.Measure(Protocol.Metapb.Region region, RegionLimits? splitAt) =>
        _workers.Measure(region, splitAt);

    void IPeerWorkers.MakeSnapshot(SnapshotRequest request) =>
        _workers
            .SnapshotSourceOf(_start.RegionId)
            .Tell(new SnapshotSource.MakeSnapshot(_start.RegionId, request.To, request.MinIndex));

    void IPeerTransport.Send(IReadOnlyList<RaftMessage> messages)
    {
        foreach (var message in messages)
        {
            _monitor.OnSending(message);
            if (message.ToPeer.StoreId == _store.StoreId)
                _supervisor.Tell(new StoreMessage.Deliver(message));
            else
                _transport.Send(message);
        }
    }

    void IPeerTransport.TellPd(IMessage message) => _transport.TellPd(message, Self);

    void IPeerTransport.TellStore(StoreMessage message) => _supervisor.Tell(message, Self);

    /// <summary>Returns a generator with its own seed, so that peers draw different election timeouts.</summary>
    Random IPeerActor.NewRandom() =>
        new(HashCode.Combine(_start.RegionId, _start.Self.Id, _store.StoreId, _store.Clock.UnixMilliseconds));

    void IPeerActor.Serve(ReadProgress progress, PeerTickFilter ticks)
    {
        _store.Progress.Add(_start.RegionId, progress);
        _router.Add(_start.RegionId, Self);
        _ticks = ticks;
        _progress = progress;
    }

    void IPeerActor.PumpLater() => _mustPump = true;

    void IPeerActor.TellLater(object message, TimeSpan delay) => Timers.StartSingleTimer(message, message, delay);

    void IPeerActor.Stop() => Context.Stop(Self);
}
