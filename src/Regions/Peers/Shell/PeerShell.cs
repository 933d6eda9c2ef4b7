using TiKvActors.Protocol;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Regions.Splits;
using TiKvActors.Regions.Stores;
using TiKvActors.Storage;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Regions.Peers.Shell;

/// <summary>
/// The lifecycle of one peer: starts it, and routes each message by phase to the <see cref="PeerDriver"/>, the
/// <see cref="SnapshotInstaller"/> or the <see cref="PeerDestroyer"/>. Single-threaded, deterministic.
/// <code>
///   Recovering ──► Running ◄──► Installing (a snapshot)
///       │             │
///       │             └──────► Destroying ──► stopped
///       ├──► FinishingInstall ──► Running        (a crash interrupted it)
///       ├──► Destroying                          (a crash interrupted it)
///       └──► Refusing ──► Destroying             (damaged: neither votes nor answers until it is replaced)
/// </code>
/// Actors or the simulation do the work, behind the constructor's interfaces. None of their methods blocks or calls
/// back. A result comes later, as the call or the message that the method's comment names after "Completes with".
/// </summary>
internal sealed class PeerShell(
    PeerContext context,
    StoredPeerState start,
    IPeerActor actor,
    IPeerJournal journal,
    IPeerApplier applier,
    IPeerWorkers workers,
    IPeerTransport transport
)
{
    private enum Phase
    {
        Recovering,
        Running,
        Installing,
        FinishingInstall,
        Destroying,
        Refusing,
    }

    private readonly PeerTickFilter _ticks = new(context.Ticks);
    private Phase _phase = Phase.Recovering;
    private PeerDriver? _driver;
    private LogTruncator? _truncator;
    private SnapshotInstaller? _installer;
    private PeerDestroyer? _destroyer;
    private bool _pumping;
    private bool _transfersLeaders;
    private bool _isLogCheckScheduled;
    private bool _isSizeCheckScheduled;

    /// <summary>The peer; null before it has started, and if it is damaged.</summary>
    public Peer? Peer { get; private set; }

    public bool HasLockWaits => _driver is { HasLockWaits: true };

    /// <summary>The peer's status; null unless it is running or installing a snapshot.</summary>
    public PeerStatus? Status => _phase is Phase.Running or Phase.Installing ? Driver.Status : null;

    /// <summary>True if the peer does not take part, because it lacks a part of its log or of its files.</summary>
    public bool IsDamaged => _phase == Phase.Refusing;

    private PeerDriver Driver => _driver ?? throw new InvalidOperationException($"{context.Name} has not started");

    private bool IsTruncating => _truncator?.SequenceNr is not null;

    public static string PersistenceIdOf(ulong regionId, ulong peerId) => $"region/{regionId}/{peerId}";

    /// <inheritdoc cref="Peer.Report"/>
    public ReplicaReport Report() =>
        _phase is Phase.Running or Phase.Installing
            ? Peer!.Report()
            : new() { RegionId = context.RegionId, IsOutOfService = true };

    // ---- start and stop

    /// <summary>
    /// Starts the peer once the journal is replayed: normally, or by finishing an installation or a destruction that a
    /// crash interrupted.
    /// </summary>
    public void Start(RecoveredLog log)
    {
        context.FailPoints.Hit(RegionFailPoints.Recovered);
        switch (start.State?.State)
        {
            case PeerState.Tombstone:
                context.FailPoints.Hit(RegionFailPoints.DestroyResumed);
                DestroyData(() => start.State, isDurable: true);
                break;
            case PeerState.Applying:
                FinishInterruptedInstall();
                break;
            default:
                StartPeer(log, start);
                break;
        }
    }

    private void StartPeer(RecoveredLog log, StoredPeerState stored)
    {
        if (log.FindDamage(stored) is { } damage)
        {
            Refuse(damage);
            return;
        }

        var initial = log.ToInitialState(stored, journal.LastSequenceNr);
        Peer = new Peer(
            context.Config,
            context.Resources,
            initial,
            context.Liveness,
            actor.NewRandom(),
            context.Now,
            e => context.Events.RaftDecided(context.RegionId, context.PeerId, e)
        );
        _truncator = new LogTruncator(context, Peer.Storage, journal, workers);
        _driver = new PeerDriver(context, Peer, _truncator, journal, applier, workers, transport);
        _phase = Phase.Running;
        _driver.Start(stored, initial, actor, _ticks);
        if (_transfersLeaders)
            _driver.HandOver();
        PumpLater();
        // The ticks during the recovery don't count.
        _ticks.TakePassed();
        AskForTick();
    }

    /// <summary>Fails all requests that still wait. The actor makes no further call after this one.</summary>
    public void Stopped() => _driver?.Stopped();

    /// <inheritdoc cref="RegionLoad.AddPeerTime"/>
    public void AddPeerTime(TimeSpan time) => _driver?.AddPeerTime(time);

    /// <summary>
    /// Starts transferring leadership. Only a running peer can lead, or one that will campaign as soon as it runs;
    /// every other peer reports immediately that it is done.
    /// </summary>
    private void BeginHandOver()
    {
        _transfersLeaders = true;
        if (_phase == Phase.Running)
        {
            Driver.HandOver();
            PumpLater();
        }

        ReportHandOver();
    }

    private void ReportHandOver()
    {
        if (
            !_transfersLeaders
            || (_phase == Phase.Running && !Driver.HasHandedOver)
            || (_phase == Phase.Recovering && start.Campaign)
        )
            return;
        _transfersLeaders = false;
        transport.TellStore(new StoreMessage.PeerHandedOver(context.RegionId));
    }

    private void GiveUp()
    {
        context.FailPoints.Hit(RegionFailPoints.GivesUp);
        context.Events.PeerGivesUp(context.RegionId, context.PeerId);
        actor.Stop();
    }

    // ---- messages and output

    /// <returns>False if the message is not meant for a peer.</returns>
    /// <exception cref="PeerFailedException">This incarnation must stop.</exception>
    public bool Receive(object message)
    {
        CountTicks(isDue: message is PeerMessage.Tick);
        var isKnown = Handle(message);
        AskForTick();
        return isKnown;
    }

    private void CountTicks(bool isDue)
    {
        var ticks = isDue ? _ticks.TakeDue() : _ticks.TakePassed();
        if (ticks == 0 || _phase != Phase.Running)
            return;
        var now = context.Now;
        for (; ticks > 0; ticks--)
            Peer!.Tick(now);
    }

    private void AskForTick()
    {
        if (_phase != Phase.Running)
        {
            _ticks.Skip(int.MaxValue);
            return;
        }

        _ticks.Skip(Driver.IdleTicks);
        ScheduleChecks();
    }

    /// <summary>Schedules the work that follows a write much later, when the peer may get no ticks any more.</summary>
    private void ScheduleChecks()
    {
        if (!_isLogCheckScheduled && Driver.NeedsLogCheck)
        {
            _isLogCheckScheduled = true;
            actor.TellLater(PeerMessage.CheckLog.Instance, context.Config.IdleCompactionInterval);
        }

        if (!_isSizeCheckScheduled && Driver.NeedsSizeCheck)
        {
            _isSizeCheckScheduled = true;
            actor.TellLater(PeerMessage.CheckSize.Instance, RegionSizeTracker.EstimateInterval);
        }
    }

    private bool Handle(object message)
    {
        switch (message)
        {
            case PeerMessage.Stop:
                actor.Stop();
                return true;
            case PeerMessage.HandOver:
                BeginHandOver();
                return true;
            case PeerMessage.CheckLog:
                _isLogCheckScheduled = false;
                return _phase != Phase.Running || Running(message);
            case PeerMessage.CheckSize:
                _isSizeCheckScheduled = false;
                return _phase != Phase.Running || Running(message);
            case JobFailed { Cause: DamagedFileException damage } when _phase == Phase.FinishingInstall:
                Refuse(damage.Message);
                return true;
            case JobFailed failed when _phase != Phase.Refusing:
                ReportIfDamage(failed.Cause);
                throw new PeerFailedException($"{context.Name}: {failed.What} failed", failed.Cause);
            case PeerMessage.DamageFound found:
                ReportIfDamage(found.Cause);
                return true;
            case PeerMessage.Hashed hashed:
                ReportIfDamage(hashed.Failure);
                Driver.OnHashed(hashed);
                return true;
            case PeerMessage.ApplyFailed { Cause: DamagedFileException damage } when _phase == Phase.Running:
                // Another incarnation would fail at the same entry, before it could learn that it is replaced.
                Driver.Stopped();
                Refuse(damage.Message);
                return true;
            case PeerMessage.ApplyFailed failed when _phase == Phase.Running:
                ReportIfDamage(failed.Cause);
                throw new PeerFailedException($"{context.Name}: committed entries cannot be applied", failed.Cause);
            case MergeJobs.MergeTargetRead read:
                // The request is answered in every phase.
                Driver.OnMergeTargetRead(read);
                PumpLater();
                return true;
        }

        return _phase switch
        {
            Phase.Running => Running(message),
            Phase.Installing => Installing(message),
            Phase.FinishingInstall => FinishingInstall(message),
            Phase.Destroying => Destroying(message),
            Phase.Refusing => Refusing(message),
            _ => throw new InvalidOperationException($"{context.Name} is still recovering"),
        };
    }

    private bool Running(object message)
    {
        var isKnown = Driver.Receive(message);
        if (!isKnown)
            return false;
        PumpLater();
        ReportHandOver();
        return true;
    }

    private void PumpLater()
    {
        if (_pumping || !Peer!.HasOutput)
            return;
        _pumping = true;
        actor.PumpLater();
    }

    /// <summary>Collects the peer's pending output and executes it.</summary>
    public void Pump()
    {
        _pumping = false;
        if (_phase != Phase.Running || !Peer!.HasOutput)
            return;
        var output = Driver.Pump();
        if (output.Destroy)
        {
            BeginDestroy();
        }
        else if (output.GiveUp)
        {
            GiveUp();
        }
        else
        {
            if (output.Install is { } install)
                BeginInstall(install);
            PumpLater();
        }

        ReportHandOver();
        AskForTick();
    }

    // ---- answers of the journal

    /// <summary>
    /// Records that the event of the last <see cref="IPeerJournal.Persist"/> is durable, under this sequence number.
    /// May be called in every phase.
    /// </summary>
    public void Persisted(long sequenceNr)
    {
        context.FailPoints.Hit(RegionFailPoints.Persisted);
        Peer!.Persisted(sequenceNr);
        if (_phase == Phase.Running)
            PumpLater();
        else
            PurgeJournal();
        AskForTick();
    }

    /// <summary>Continues a truncation or a reset when <see cref="IPeerJournal.SaveSnapshot"/> is done.</summary>
    /// <param name="failure">The error; null if the snapshot is durable.</param>
    public void SnapshotSaved(long sequenceNr, Exception? failure)
    {
        if (sequenceNr != _truncator?.SequenceNr)
            _installer?.OnSnapshotSaved(sequenceNr, failure);
        else if (_phase == Phase.Running && failure is null)
            _truncator.OnSnapshotSaved(sequenceNr);
        else
            EndTruncation(failure);
    }

    /// <summary>Continues a truncation or a reset when <see cref="IPeerJournal.DeleteEvents"/> is done.</summary>
    /// <param name="failure">The error; null if the events are durably deleted.</param>
    public void EventsDeleted(long toSequenceNr, Exception? failure)
    {
        if (toSequenceNr != _truncator?.SequenceNr)
        {
            _installer?.OnEventsDeleted(toSequenceNr, failure);
            return;
        }

        if (failure is null)
            _truncator.OnEventsDeleted(toSequenceNr);
        EndTruncation(failure);
    }

    private void EndTruncation(Exception? failure)
    {
        _truncator!.End(failure, isRunning: _phase == Phase.Running);
        if (_phase == Phase.Running)
        {
            PumpLater();
        }
        else if (_installer is { IsRecorded: true })
        {
            _installer.ResetJournal();
        }
        else
        {
            PurgeJournal();
        }
    }

    public void JournalPurged() => _destroyer!.OnJournalPurged();

    // ---- installation

    private void BeginInstall(InstallSnapshotTask install)
    {
        context.FailPoints.Hit(RegionFailPoints.InstallBegun);
        var at = install.Record.Snapshot;
        context.Events.SnapshotInstalling(context.RegionId, context.PeerId, at.Index, at.Term);
        _installer = new SnapshotInstaller(context, journal, workers, install.Record, install.Region);
        _phase = Phase.Installing;
        Driver.ReleaseApplier(isForSnapshot: true);
    }

    private bool Installing(object message)
    {
        switch (message)
        {
            case PeerMessage.ApplierReleased:
                _installer!.Record();
                return true;
            case SnapshotInstaller.InstallRecorded:
                _installer!.OnRecorded();
                // Wait for a truncation in progress. Its responses could be mistaken for those of the reset, because
                // both may have the same sequence number.
                if (!IsTruncating)
                    _installer.ResetJournal();
                return true;
            case SnapshotInstaller.InstallFinished finished:
                FinishInstall(finished.Region, finished.Snapshot);
                return true;
            default:
                return Driver.ReceiveWhileInstalling(message);
        }
    }

    private void FinishInstall(Region region, RaftTruncatedState at)
    {
        context.FailPoints.Hit(RegionFailPoints.InstallFinished);
        _installer = null;
        context.Ranges.Own(region);
        Peer!.Installed(region, journal.LastSequenceNr);
        Driver.RegisterApplier(region, new RaftApplyState { AppliedIndex = at.Index, TruncatedState = at });
        context.Events.SnapshotInstalled(context.RegionId, context.PeerId, at.Index);
        context.Counters.SnapshotsInstalled.Add(1);
        // The peer's acknowledgement must be sent, even if a pump was skipped during the installation.
        _pumping = false;
        _phase = Phase.Running;
        PumpLater();
    }

    /// <summary>
    /// Finishes an installation that a crash interrupted after its record was written: resets the journal again, then
    /// installs the rows. The record is certainly durable. A store that opens finds only durable records, and a failed
    /// peer's record is synced before the peer starts again (<see cref="PeerStateLoader.ReadFailedPeer"/>).
    /// </summary>
    private void FinishInterruptedInstall()
    {
        if (start.Applying is null)
        {
            Refuse("the region is in state Applying, but the record of the snapshot that it was installing is missing");
            return;
        }

        context.FailPoints.Hit(RegionFailPoints.InstallResumed);
        _phase = Phase.FinishingInstall;
        _installer = new SnapshotInstaller(context, journal, workers, start.Applying, region: null);
        _installer.ResetJournal();
    }

    private bool FinishingInstall(object message)
    {
        if (message is not SnapshotInstaller.InterruptedInstallFinished finished)
            return message is PeerMessage.Tick or RaftMessage;
        context.FailPoints.Hit(RegionFailPoints.ResumedInstallFinished);
        context.Events.SnapshotInstalled(context.RegionId, context.PeerId, finished.Apply.AppliedIndex);
        var log = new RecoveredLog();
        log.Add(_installer!.JournalSnapshot);
        _installer = null;
        StartPeer(log, start with { State = finished.State, Apply = finished.Apply });
        return true;
    }

    // ---- damage

    public void ReportIfDamage(Exception? cause)
    {
        if (_phase != Phase.Destroying && context.DamageOf(cause) is { } damage)
            transport.TellStore(damage);
    }

    /// <summary>Keeps a damaged peer from voting and answering. The store reports it, so that PD replaces it.</summary>
    private void Refuse(string reason)
    {
        context.Events.PeerDamaged(context.RegionId, context.PeerId, reason);
        transport.TellStore(new StoreMessage.ReplicaDamaged(context.RegionId, context.PeerId, reason));
        _phase = Phase.Refusing;
    }

    private bool Refusing(object message)
    {
        switch (message)
        {
            case PeerMessage.Submit submit:
                foreach (var request in submit.Requests)
                    request.Fail(
                        RegionErrors.Other(
                            $"peer {context.PeerId} of region {context.RegionId} is damaged: "
                                + $"see the log of store {context.StoreId}"
                        )
                    );
                break;
            case RaftMessage raft when IsForSuccessor(raft):
                var data = context.Engine;
                var seen = start.State?.Region ?? new Region { Id = context.RegionId };
                DestroyData(() => RegionTransitions.TombstoneOf(data, seen, start.Self), isDurable: false);
                break;
        }

        return true;
    }

    /// <summary>
    /// Returns whether the message is for a newer peer on this store. The region has then removed this one.
    /// </summary>
    private bool IsForSuccessor(RaftMessage message) =>
        message.ToPeer is { } to
        && to.StoreId == start.Self.StoreId
        && to.Id > context.PeerId
        && message.RegionEpoch?.ConfVer > (start.State?.Region.RegionEpoch.ConfVer ?? 0);

    // ---- destruction

    /// <summary>
    /// Starts to destroy a peer that was removed from the region. First the applier unregisters the region, then the
    /// tombstone becomes durable, then everything else is deleted.
    /// </summary>
    private void BeginDestroy()
    {
        context.FailPoints.Hit(RegionFailPoints.DestroyBegun);
        _phase = Phase.Destroying;
        Driver.ReleaseApplier(isForSnapshot: false);
    }

    private bool Destroying(object message)
    {
        switch (message)
        {
            case PeerMessage.ApplierReleased:
                context.FailPoints.Hit(RegionFailPoints.DestroySettled);
                var data = context.Engine;
                var seen = Peer!.Region;
                var self = Peer.Self;
                DestroyData(() => RegionTransitions.TombstoneOf(data, seen, self), isDurable: false);
                return true;
            case PeerDestroyer.DataDestroyed destroyed:
                _destroyer!.OnDataDestroyed(destroyed);
                PurgeJournal();
                return true;
            case PeerDestroyer.PeerForgotten:
                _destroyer!.OnForgotten();
                actor.Stop();
                return true;
            case PeerMessage.Submit submit:
                foreach (var request in submit.Requests)
                    request.Fail(RegionErrors.RegionNotFound(context.RegionId));
                return true;
            default:
                _driver?.ReceiveWhileDestroying(message);
                return true;
        }
    }

    private void DestroyData(Func<RegionLocalState> findTombstone, bool isDurable)
    {
        _phase = Phase.Destroying;
        _destroyer = new PeerDestroyer(context, journal, workers, transport);
        _destroyer.DestroyData(findTombstone, isDurable);
    }

    /// <summary>
    /// Deletes the journal, once no write of this peer to the journal or to the snapshot store is in flight. A later
    /// write would stay there forever.
    /// </summary>
    private void PurgeJournal()
    {
        if (!IsTruncating && Peer is not { Storage.IsPersisting: true })
            _destroyer?.PurgeJournal();
    }
}
