using Akka.Actor;
using Akka.Event;
using Akka.Persistence;
using Google.Protobuf;
using TiKvActors.Actors.Journal;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Raft;
using TiKvActors.Regions;
using TiKvActors.Regions.Apply;
using TiKvActors.Regions.Monitoring.Requests;
using TiKvActors.Regions.Peers;
using TiKvActors.Regions.Scheduler;
using TiKvActors.Regions.Snapshots;
using TiKvActors.Regions.Splits;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Stores;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Actors.Regions;

/// <summary>
/// One replica as an actor. It does the work that <see cref="PeerShell"/> asks for, with the journal, the store's
/// actors and the network, and decides nothing itself. It recovers as every persistent actor does; its events are
/// written by the store's <see cref="JournalWriter"/>. Its supervisor stops it on any failure; the store then decides
/// whether to start a new incarnation.
/// </summary>
internal sealed class RegionPeer : UntypedPersistentActor, IPeerHost
{
    // The actor sends this to itself, so that it comes after the messages that are already in the mailbox.
    private sealed class Pump
    {
        public static readonly Pump Instance = new();
    }

    private sealed class JournalPurged
    {
        public static readonly JournalPurged Instance = new();
    }

    private readonly StoreServices _services;
    private readonly PeerStart _start;
    private readonly ApplierInbox _applier;
    private readonly ILoggingAdapter _log = LiveLog.Of(Context);
    private readonly string _writerId = Guid.NewGuid().ToString();
    private readonly RegionLog _events;
    private readonly PeerShell _shell;
    private readonly ReplicaMonitor _monitor;
    private long _lastSequenceNr;
    private bool _mustPump;

    /// <summary>Null until the peer serves.</summary>
    private PeerTicks? _ticks;
    private bool _getsTicks;
    private bool _hasLockWaits;

    public RegionPeer(StoreServices services, PeerStart start)
    {
        _services = services;
        _start = start;
        _applier = services.ApplierOf(start.RegionId);
        PersistenceId = PeerShell.PersistenceIdOf(start.RegionId, start.Self.Id);
        JournalPluginId = StorageHocon.JournalPluginId;
        SnapshotPluginId = StorageHocon.SnapshotPluginId;
        _events = new RegionLog(_log, NodeRecords.Get(Context.System).Events, services.StoreId);
        _monitor = new ReplicaMonitor(services.RequestMonitor, start.RegionId);
        _shell = new PeerShell(this, start);
    }

    public override string PersistenceId { get; }

    public static Props Props(StoreServices services, PeerStart start) =>
        Akka.Actor.Props.Create(() => new RegionPeer(services, start));

    protected override void OnRecover(object message)
    {
        switch (message)
        {
            case SnapshotOffer { Snapshot: RaftTruncated truncated }:
                _shell.Recover(truncated);
                break;
            case RaftAdvanced advanced:
                _shell.Recover(advanced, LastSequenceNr);
                break;
            case RecoveryCompleted:
                _lastSequenceNr = LastSequenceNr;
                _shell.Start();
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
        _services.Router.Remove(_start.RegionId, Self);
        if (_shell.Peer is { } peer)
            _services.Progress.Remove(_start.RegionId, peer.Reads.Progress);
        _shell.Stopped();
        base.PostStop();
    }

    protected override void OnCommand(object message)
    {
        Monitor(message);
        switch (message)
        {
            case Pump:
                _shell.Pump();
                break;
            case JournalWriter.Written written:
                _shell.Persisted(written.SequenceNr);
                break;
            case JournalWriter.NotWritten failed:
                // A Raft peer must not continue without a vote or entries that it may have announced.
                _log.PeerFailed(
                    _start.RegionId,
                    _start.Self.Id,
                    $"event {failed.SequenceNr} was not persisted",
                    failed.Cause
                );
                Context.Stop(Self);
                return;
            case PeerMessage.GetStatus:
                if (_shell.Status is { } status)
                    Sender.Tell(status);
                break;
            case ReplicaSurveyRequest:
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
    }

    /// <summary>
    /// Keeps the store's list of peers with lock waits true, so that a search for waits need not ask all peers.
    /// </summary>
    private void NoteLockWaits()
    {
        var hasWaits = _shell.Peer?.Scheduler.WaitsForLocks.Count > 0;
        if (hasWaits != _hasLockWaits)
            _services.Router.NoteLockWaits(Self, _hasLockWaits = hasWaits);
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
                _monitor.OnReceived(traces, peer.LastIndex);
                break;
            case JournalWriter.Written:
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
            _services.Router.StartTicks(Self, _ticks);
        else
            _services.Router.StopTicks(Self);
    }

    /// <summary>
    /// Pumps at once if no message waits. Otherwise one pump serves all messages that are already in the mailbox.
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

    TimeSpan IPeerHost.Now => _services.Clock.Now;

    /// <summary>Returns a generator with a seed of its own, so that peers draw different election timeouts.</summary>
    Random IPeerHost.NewRandom() =>
        new(HashCode.Combine(_start.RegionId, _start.Self.Id, _services.StoreId, _services.Clock.UnixMilliseconds));

    PeerConfig IPeerHost.Config => _services.PeerConfig;

    StoreSettings IPeerHost.Settings => _services.Settings.Store;

    SnapshotSettings IPeerHost.SnapshotSettings => _services.Settings.Snapshot;

    ulong IPeerHost.ClusterId => _services.ClusterId;

    IDataEngine IPeerHost.Engine => _services.Engines.Data;

    RegionRanges IPeerHost.Ranges => _services.Ranges;

    StoreCounters IPeerHost.Counters => _services.Counters;

    StoreTicks IPeerHost.Ticks => _services.Ticks;

    IRegionEvents IPeerHost.Events => _events;

    long IPeerHost.LastSequenceNr => _lastSequenceNr;

    void IPeerHost.Persist(RaftAdvanced advanced)
    {
        _monitor.OnPersisting(advanced);
        _services.JournalWriter.Tell(
            new JournalWriter.Write(PersistenceId, _writerId, ++_lastSequenceNr, advanced),
            Self
        );
    }

    /// <summary>
    /// Builds the metadata itself, because <see cref="Eventsourced.SaveSnapshot"/> would use the last sequence number
    /// that was handed out. Recovery would then skip the entries that the truncation keeps.
    /// </summary>
    void IPeerHost.SaveSnapshot(long sequenceNr, RaftTruncated snapshot)
    {
        var metadata = new Akka.Persistence.SnapshotMetadata(
            PersistenceId,
            sequenceNr,
            new DateTime(_services.Clock.UtcTicks, DateTimeKind.Utc)
        );
        SnapshotStore.Tell(new SaveSnapshot(metadata, snapshot), Self);
    }

    /// <summary>
    /// Asks the journal itself, because <see cref="Eventsourced.DeleteMessages"/> knows only the events of the
    /// recovery.
    /// </summary>
    void IPeerHost.DeleteEvents(long toSequenceNr) =>
        Journal.Tell(new DeleteMessagesTo(PersistenceId, toSequenceNr, Self), Self);

    void IPeerHost.DeleteSnapshots(long toSequenceNr) => DeleteSnapshots(new SnapshotSelectionCriteria(toSequenceNr));

    void IPeerHost.PurgeJournal() =>
        _services
            .Engines.Journal.PurgeAsync(PersistenceId)
            .PipeTo(
                Self,
                success: () => JournalPurged.Instance,
                failure: e => new JobFailed("deleting the log of a removed peer", e)
            );

    /// <summary>Reads the journal directly, not through Akka.Persistence, on a worker's thread.</summary>
    void IPeerHost.ReadLog(LogReadTask task)
    {
        var storage = _services.Storage;
        var id = PersistenceId;
        _services.SlowWorker.Tell(
            new SlowWorker.Run($"reading entries {task.Read.FirstIndex} to {task.Read.LastIndex}", () =>
            {
                var events = storage
                    .ReadEvents(id, task.FromSequenceNr, task.ToSequenceNr, task.Read.MaxBytes)
                    .Select(e => (RaftAdvanced)e.Event);
                return new PeerShell.LogEntriesRead(task.Read, PeerShell.ReadEntries(events, task.Read));
            })
        );
    }

    void IPeerHost.RegisterApplier(RegionApplier applier) => _applier.Tell(new Applier.Register(Self, applier), Self);

    void IPeerHost.UnregisterApplier() => _applier.Tell(new Applier.Unregister(_start.RegionId), Self);

    void IPeerHost.Apply(IReadOnlyList<Entry> entries, bool isAwaited)
    {
        // Entries that nothing waits for are applied late on purpose, so their time is not measured.
        if (entries.Count > 0 && isAwaited && _shell.Peer is { IsLeader: true })
            _monitor.OnApplying(entries[^1].Index);
        _services.Queues.Applying.Enter(entries.Count);
        _applier.Tell(
            new Applier.Apply(_start.RegionId, entries, isAwaited || _services.Changes.IsWatched(_start.RegionId)),
            Self
        );
    }

    void IPeerHost.Resolve(SafeTsQuestion question) => _applier.Tell(question, _services.Store);

    /// <summary>
    /// Takes one snapshot of the data engine for all reads and decisions that need a reader. It is taken on the peer's
    /// thread, at the moment when the reads were found to be linearizable, and before this actor can destroy or replace
    /// the data.
    /// </summary>
    void IPeerHost.Read(IReadOnlyList<ReadTask> reads, IReadOnlyList<DecisionTask> decisions)
    {
        reads = _services.QuickReads.Answer(reads);
        decisions = _services.QuickReads.Decide(decisions, out var decided);
        // The result comes back as a message, as a reader's does.
        if (decided is not null)
            Self.Tell(decided);
        if (reads.Count + decisions.Count == 0)
            return;
        _services.Queues.Reading.Enter(reads.Count + decisions.Count);
        var points = new List<ReadTask>(reads.Count);
        var scans = 0;
        foreach (var task in reads)
        {
            if (task.Request.IsScan)
                scans++;
            else
                points.Add(task);
        }

        var lookups = new List<DecisionTask>(decisions.Count);
        foreach (var task in decisions)
        {
            if (task.Request.IsScan)
                scans++;
            else
                lookups.Add(task);
        }

        var users = scans + (points.Count > 0 ? 1 : 0) + (lookups.Count > 0 ? 1 : 0);
        var snapshot = new SharedSnapshot(_services.Engines.Data.NewSnapshot(), users, _services.Snapshots);
        if (points.Count > 0)
            _services.Readers.ForPoint().Tell(new Reader.Read(snapshot, points, Self));
        if (lookups.Count > 0)
            _services.Readers.ForPoint().Tell(new Reader.Decide(snapshot, lookups, Self));
        if (scans == 0)
            return;
        foreach (var task in reads)
        {
            if (task.Request.IsScan)
                _services.Readers.ForScan().Tell(new Reader.Read(snapshot, [task], Self));
        }

        foreach (var task in decisions)
        {
            if (task.Request.IsScan)
                _services.Readers.ForScan().Tell(new Reader.Decide(snapshot, [task], Self));
        }
    }

    void IPeerHost.RunSlow(string what, Func<object> work) => _services.SlowWorker.Tell(new SlowWorker.Run(what, work));

    void IPeerHost.RunSync(string what, Func<object> work) => _services.Syncer.Tell(new SlowWorker.Run(what, work));

    void IPeerHost.Measure(Region region, bool isSearch)
    {
        var services = _services;
        services.Measurer.Tell(new SlowWorker.Run("measuring the region's data", () =>
            {
                try
                {
                    return Measure();
                }
                catch (Exception e) when (DiskErrors.IsLocalDamage(e))
                {
                    // A restart would not help, and a region without other replicas should serve what it can.
                    return new PeerMessage.DamageFound(e);
                }
            }));

        RegionMeasured Measure()
        {
            var engine = services.Engines.Data;
            // Without the kind of keys, a split could separate the versions of a transactional key. The search is
            // repeated later.
            if (!isSearch || !services.KnowsKeyKind)
                return new RegionMeasured(
                    region.RegionEpoch.Version,
                    engine.EstimateSize(region.StartKey.Span, region.EndKey.Span),
                    IsExact: false,
                    []
                );
            using var snapshot = engine.NewSnapshot();
            return SplitKeySearch.Run(snapshot, region, services.PeerConfig.Split, services.IsTransactional);
        }
    }

    void IPeerHost.Send(IReadOnlyList<RaftMessage> messages)
    {
        foreach (var message in messages)
        {
            _monitor.OnSending(message);
            if (message.ToPeer.StoreId == _services.StoreId)
                _services.Store.Tell(new StoreMessage.Deliver(message));
            else
                _services.Send(message);
        }
    }

    void IPeerHost.TellPd(IMessage message) => _services.Pd.Tell(message, Self);

    void IPeerHost.SendHeartbeat(RegionHeartbeat heartbeat) =>
        _services.Store.Tell(new StoreMessage.LeaderHeartbeat(heartbeat));

    void IPeerHost.Slept(Hibernation hibernation) =>
        _services.Store.Tell(new StoreMessage.PeerSlept(hibernation), Self);

    void IPeerHost.Woke() => _services.Store.Tell(StoreMessage.PeerWoke.Instance, Self);

    void IPeerHost.MakeSnapshot(SnapshotRequest request) =>
        _services.SnapshotSource.Tell(new SnapshotSource.MakeSnapshot(_start.RegionId, request.To, request.MinIndex));

    void IPeerHost.PullSnapshot(RaftMessage announcement) =>
        _services.Store.Tell(new StoreMessage.PullSnapshot(announcement));

    void IPeerHost.ExpeditePull() => _services.Store.Tell(StoreMessage.ExpeditePull.Instance, Self);

    void IPeerHost.CancelPull() => _services.Store.Tell(StoreMessage.CancelPull.Instance, Self);

    void IPeerHost.RegionsCreated(IReadOnlyList<Region> regions, bool campaign) =>
        _services.Store.Tell(new StoreMessage.RegionsCreated(regions, campaign));

    void IPeerHost.PeerDestroyed(Region tombstone) =>
        _services.Store.Tell(new StoreMessage.PeerDestroyed(_start.RegionId, _start.Self.Id, tombstone));

    void IPeerHost.ReportDamage(string damage) =>
        _services.Store.Tell(new StoreMessage.ReplicaDamaged(_start.RegionId, _start.Self.Id, damage));

    void IPeerHost.RegionMerged(Region source, ulong preparedAt) =>
        _services.Store.Tell(new StoreMessage.RegionMerged(source, preparedAt));

    void IPeerHost.HandedOver() => _services.Store.Tell(new StoreMessage.PeerHandedOver(_start.RegionId), Self);

    void IPeerHost.Serve(ReadProgress progress, PeerTicks ticks)
    {
        _services.Progress.Add(_start.RegionId, progress);
        _services.Router.Add(_start.RegionId, Self);
        _ticks = ticks;
    }

    void IPeerHost.PumpLater() => _mustPump = true;

    void IPeerHost.Stop() => Context.Stop(Self);
}
