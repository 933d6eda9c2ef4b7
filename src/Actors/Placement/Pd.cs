using System.Security.Cryptography;
using Akka.Actor;
using Akka.Event;
using Akka.Pattern;
using Akka.Persistence;
using Google.Protobuf;
using TiKvActors.Actors.Backups;
using TiKvActors.Actors.Configuration;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Actors.Identity;
using TiKvActors.Actors.Membership;
using TiKvActors.Actors.Meta;
using TiKvActors.Actors.Network;
using TiKvActors.Cluster.Meta;
using TiKvActors.Placement;
using TiKvActors.Placement.Members;
using TiKvActors.Placement.Requests;
using TiKvActors.Placement.SafePoints;
using TiKvActors.Placement.Tables;
using TiKvActors.Placement.Verification;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Pdpb;
using TiKvActors.Regions;
using AkkaCluster = Akka.Cluster.Cluster;

namespace TiKvActors.Actors.Placement;

/// <summary>
/// The actor around <see cref="PdState"/>. It sends a response once the response's events are durable, unless they only
/// record a leader's report. It persists events in the meta group. Once a newer incarnation has started, the older one
/// can't persist events any more, and stops.
/// <code>
///   Starting (IncarnationStarted is on its way) ──► Serving ──(Release)──► Releasing
/// </code>
/// </summary>
internal sealed class Pd : UntypedPersistentActor, IWithTimers
{
    /// <summary>
    /// Asks PD to shut down and to persist its release, so that its successor doesn't have to wait for the lease to
    /// expire.
    /// </summary>
    public sealed class Release
    {
        public static readonly Release Instance = new();
    }

    /// <summary>A caller that waits for timestamps.</summary>
    /// <param name="Request">The caller's request, which decides the type of the response.</param>
    private readonly record struct TimestampCaller(IActorRef Ref, IPdRequest Request)
    {
        public void Tell(TsoResponse response) =>
            Ref.Tell(
                Request switch
                {
                    GetMinTSRequest => new GetMinTSResponse
                    {
                        Header = response.Header,
                        Timestamp = response.Timestamp,
                    },
                    RaiseTimestampsRequest => new RaiseTimestampsResponse { Header = response.Header },
                    _ => response,
                }
            );
    }

    private sealed record ReleaseTimedOut;

    private sealed record LeaseExpired;

    private sealed record Schedule;

    /// <summary>Continues a long decision for the sender.</summary>
    private sealed record Continue(Func<TimeSpan, PdDecision> Rest);

    private sealed record RecordCluster;

    private sealed record ClusterRecordFailed;

    private readonly PdSettings _settings;
    private readonly bool _runsBackups = TikvSettings
        .Section(Context.System.Settings.Config)
        .Switch("internal.pd.runs-backups");
    private readonly PdState _state;
    private readonly MetaClient _group = MetaClient.Get(Context.System);
    private readonly ClusterVersionGate _version = ClusterVersionGate.Get(Context.System);
    private readonly PdSiteRecord _sites = new(MetaClient.Get(Context.System));
    private readonly MonotonicClock _clock;
    private readonly TimestampOracle<TimestampCaller> _timestamps;
    private readonly PdEventRecorder _events = new(NodeMonitoringData.Get(Context.System).Events);
    private readonly Random _schedulingRandom = new();
    private readonly ILoggingAdapter _log = DynamicLevelLog.Of(Context);
    private readonly PdMetrics _metrics;
    private readonly PdMemberUpdater _members;
    private IActorRef? _backupRunner;
    private IActorRef? _etcd;
    private IActorRef? _gcWorker;
    private bool _isClockBehind;
    private IReadOnlyCollection<string> _warnings = [];
    private bool _isReleasing;

    /// <summary>The number of the last event that is durable and applied.</summary>
    private long _durableSequenceNr;

    /// <summary>The number of events that are applied, but not durable yet.</summary>
    private int _eventsInBackground;
    private long _nextSnapshot;

    /// <summary>A time at which all recovered events were already in the journal.</summary>
    private TimeSpan _storedBy;

    public Pd(PdSettings settings)
    {
        _settings = settings;
        _clock = _group.Clock;
        var cluster = AkkaCluster.Get(Context.System);
        _state = new PdState(
            settings.ConfigFor(_group.Members.Count),
            ByteString.CopyFrom(RandomNumberGenerator.GetBytes(16)),
            () => _group.Members,
            () => ClusterAdministration.State(cluster).Members
        );
        _timestamps = new TimestampOracle<TimestampCaller>(settings.Timestamps);
        _metrics = new PdMetrics(settings.Config.Address, _state);
        _members = new PdMemberUpdater(Context.System, Self, _log);
        JournalPluginId = "akka.persistence.journal.replicated";
        SnapshotPluginId = "akka.persistence.snapshot-store.replicated";
    }

    public override string PersistenceId => PdSettings.PersistenceId;

    public ITimerScheduler Timers { get; set; } = null!;

    /// <summary>
    /// Returns a supervisor that starts a new incarnation when one fails, and stops when one is released.
    /// </summary>
    public static Props Props(PdSettings settings)
    {
        var incarnation = Akka.Actor.Props.Create(() => new Pd(settings));
        // The back-off is reset only after PD has run for a long time. Otherwise two PDs that supersede each other
        // would both restart immediately, forever, and clients that retry after a timeout could always reach the one
        // that has just been superseded.
        return BackoffSupervisor.Props(
            Backoff
                .OnStop(
                    incarnation,
                    "incarnation",
                    settings.RestartBackoff,
                    PdSettings.RestartBackoffMax,
                    randomFactor: 0.2,
                    maxNrOfRetries: -1
                )
                .WithAutoReset(PdSettings.RestartBackoffMax)
                .WithDefaultStoppingStrategy()
                .WithFinalStopMessage(message => message is Release)
        );
    }

    // ---- Beginning

    protected override void OnRecover(object message)
    {
        switch (message)
        {
            case SnapshotOffer { Snapshot: PlacementSnapshot snapshot }:
                _state.Restore(snapshot);
                break;
            case IMessage @event:
                _state.Apply(@event);
                break;
            case RecoveryCompleted:
                _durableSequenceNr = LastSequenceNr;
                _storedBy = _group.PdJournal.StoredBy(LastSequenceNr);
                ScheduleSnapshot();
                if (!_state.IsInitialized)
                    BootstrapCluster();
                else if (_version.Check(_state.ClusterVersion))
                    Start([]);
                break;
        }
    }

    /// <summary>
    /// Bootstraps the cluster, unless this node's directory belongs to one: then its PD's state is in another meta
    /// group, and a second cluster would be bootstrapped.
    /// </summary>
    private void BootstrapCluster()
    {
        if (_group.Identity.Current is not { ClusterId: not 0 and var existing })
        {
            Start(ClusterInitialization.New(_settings.Config, NewClusterId(), ProgramVersion.Current.Oldest));
            return;
        }

        var error =
            $"the data directory of {_settings.Config.Address} belongs to cluster {existing}, "
            + "but this meta group has no state of that cluster's PD: check --join";
        _state.RefuseRequests(error);
        _log.PdCannotStart(error);
    }

    /// <summary>Returns a random id that is never 0.</summary>
    private static ulong NewClusterId() =>
        (ulong)RandomNumberGenerator.GetInt32(1, int.MaxValue) << 32
        | (uint)RandomNumberGenerator.GetInt32(int.MaxValue);

    // Requests wait until the events are durable. A client that is refused would try other nodes, which may be silent.
    private void Start(IReadOnlyList<IMessage> initialEvents) => PersistThen(_state.Start(initialEvents), Serve);

    private void Serve()
    {
        _log.PdServes(_state.ClusterId, _state.Stores.Count(), _state.Regions.Count);
        _version.Learn(_state.ClusterVersion);
        _events.Started(_settings.Config.Address, _state.StoreConditionsAt(_clock.Now));
        Warn();
        var window = _state.TimestampWindow;
        _timestamps.Start(window?.End ?? 0, TimeSpan.FromMilliseconds(window?.LeaseMillis ?? 0), _storedBy);
        WaitForLeaseExpiry();
        Self.Tell(new RecordCluster());
        Timers.StartPeriodicTimer(nameof(Schedule), new Schedule(), PdSettings.ScheduleInterval);
        Context.ActorOf(PdMetricsPoller.Props(_state.ClusterId, _metrics), "metrics-poller");
        _etcd = Context.ActorOf(EtcdActor.Props(Self, _state.ClusterId, _settings), "etcd");
        foreach (var member in AkkaCluster.Get(Context.System).State.Members)
            Context.System.ActorAt(member.Address.HostAndPort(), PdRouter.Name).Tell(_state.Incarnation, Self);
    }

    /// <summary>Starts GC only once it is known whether TiDB drives it.</summary>
    private void NoteTidb(TidbGcConstraints tidb)
    {
        if (tidb.MovesSafePoints && !_state.IsGcLeftToTidb)
            _log.GcLeftToTidb();
        _state.NoteTidb(tidb);
        if (_settings is { Gateway: not null, Config.Gc: not null })
            _gcWorker ??= Context.ActorOf(GcWorker.Props(_state.ClusterId, _settings), "gc");
    }

    // ---- Serving

    protected override void OnCommand(object message)
    {
        switch (message)
        {
            case SaveSnapshotSuccess saved:
                DeleteMessages(saved.Metadata.SequenceNr);
                DeleteSnapshots(new SnapshotSelectionCriteria(saved.Metadata.SequenceNr - 1));
                break;
            case SaveSnapshotFailure failure:
                _log.PdSnapshotNotSaved(failure.Cause);
                break;
            case DeleteMessagesSuccess or DeleteMessagesFailure or DeleteSnapshotsSuccess or DeleteSnapshotsFailure:
                break;
            case RecordCluster:
                ClusterIdRecord.PutAsync(_group, _state.Cluster).PipeTo(Self, failure: _ => new ClusterRecordFailed());
                break;
            case ClusterRecordFailed:
                // If the meta group doesn't respond, PD itself can't continue for long, either.
                Timers.StartSingleTimer(nameof(RecordCluster), new RecordCluster(), _settings.RestartBackoff);
                break;
            case TsoRequest when _isReleasing:
                // The nodes repeat it as soon as the successor announces itself. A refusal would make clients back off.
                break;
            case TsoRequest request:
                TakeTimestamps(request, new TimestampCaller(Sender, request));
                break;
            case GetMinTSRequest request:
                TakeTimestamps(
                    new TsoRequest { Header = request.Header, Count = 1 },
                    new TimestampCaller(Sender, request)
                );
                break;
            case RaiseTimestampsRequest request:
                RaiseTimestamps(request);
                break;
            case EtcdRequest when _etcd is not null && !_isReleasing:
                _etcd.Forward(message);
                break;
            case EtcdRequest:
                Sender.Tell(EtcdActor.NotServing);
                break;
            case TidbGcConstraints tidb:
                NoteTidb(tidb);
                break;
            case StoreStatistics response:
                _state.StoreResponded(response, Sender.Path.Address.HostAndPort(), _clock.Now);
                break;
            case Schedule:
                NoteClock();
                PersistThen(_state.Schedule(_clock.Now, Time, _schedulingRandom), PushOperatorSteps);
                NoteOperators();
                _members.Update(_clock.Now);
                SendBackupOrders();
                _sites.Update(_state.PreferredSites, _clock.Now);
                _events.NoteStores(_state.StoreConditionsAt(_clock.Now));
                break;
            case MemberObservation observed:
                Sender.Tell(_state.CheckMembers(observed, _clock.Now));
                break;
            case Continue { Rest: var rest }:
                Respond(rest(_clock.Now));
                break;
            case LeaseExpired:
                WaitForLeaseExpiry();
                break;
            case Release:
                BeginRelease();
                break;
            case ReleaseTimedOut:
                Context.Stop(Self);
                break;
            default:
                if (_state.Process(message, _clock.Now, Time) is { } decision)
                    Respond(decision);
                else
                    Unhandled(message);
                break;
        }
    }

    private void Respond(PdDecision decision)
    {
        if (decision.Continuation is { } rest)
        {
            Self.Forward(new Continue(rest));
            return;
        }

        if (decision.StoreToProbe is { } address)
            TellStore(address, new StoreStatisticsRequest());
        var sender = Sender;
        // A snapshot needs a moment at which all events are durable.
        var isSnapshotDue = _durableSequenceNr + _eventsInBackground >= _nextSnapshot;
        if (decision.IsReport && !isSnapshotDue)
        {
            PersistInBackground(decision.Events);
            Complete();
        }
        else
        {
            PersistThen(decision.Events, Complete);
        }

        void Complete()
        {
            if (decision.Events.Count > 0)
                _state.ApplyPendingHeartbeats();
            sender.Tell(decision.Response);
            CallStores(decision.Calls);
            PushOperatorSteps();
            if (decision.Events.OfType<StoreTableChanged>().Any())
                Warn();
        }
    }

    private void TellStore(string address, IMessage message) =>
        Context.System.ActorAt(address, NodePaths.StoreName).Tell(message, Self);

    private void CallStores(IReadOnlyList<MessageToStore> calls)
    {
        foreach (var call in calls)
            TellStore(call.Address, call.Message);
    }

    /// <param name="then">Called once the events are durable and applied. Other commands wait until then.</param>
    private void PersistThen(IReadOnlyList<IMessage> events, Action then)
    {
        var left = events.Count;
        if (left == 0)
        {
            then();
            return;
        }

        PersistAll(events, @event =>
        {
            Apply(@event);
            left--;
            if (left > 0)
                return;
            then();
            SaveSnapshotIfDue();
        });
    }

    /// <summary>
    /// Applies events immediately. Other commands don't wait until they are durable, so the reports of thousands of
    /// regions share their writes, and don't delay timestamps.
    /// </summary>
    private void PersistInBackground(IReadOnlyList<IMessage> events)
    {
        foreach (var @event in events)
            _state.Apply(@event);
        _eventsInBackground += events.Count;
        PersistAllAsync(events, _ =>
        {
            _eventsInBackground--;
            _durableSequenceNr++;
        });
    }

    /// <summary>Sends regions' steps to the stores that lead them.</summary>
    private void PushOperatorSteps()
    {
        foreach (var push in _state.TakePushes())
            TellStore(push.Address, push.Steps);
    }

    private void SendBackupOrders()
    {
        if (!_runsBackups)
            return;
        foreach (var order in _state.TakeBackupOrders(Time).Concat(_state.TakeLocationChecks(Time)))
            (_backupRunner ??= Context.ActorOf(BackupRunner.Props(), "backups")).Tell(order);
    }

    private void NoteOperators()
    {
        foreach (var ended in _state.TakeEndedOperators())
        {
            _metrics.CountEndedOperator(ended.Goal.Kind, ended.Status);
            _log.OperatorEnded(
                ended.Goal.Kind,
                ended.Goal.RegionId,
                ended.Goal.Reason,
                $"{ended.Status}",
                ended.EndedAt - ended.Began,
                ended.Detail
            );
            _events.OperatorEnded(ended);
        }
    }

    private void Warn()
    {
        var warnings = _state.ReplicationAt(_clock.Now).Warnings;
        foreach (var warning in warnings.Except(_warnings))
            _log.TooFewReplicas(warning);
        _warnings = warnings;
    }

    // A snapshot must contain exactly the events up to LastSequenceNr, with which Akka.Persistence labels it. A
    // recovery applies all later ones again.
    private void SaveSnapshotIfDue()
    {
        if (_durableSequenceNr < _nextSnapshot || _durableSequenceNr < LastSequenceNr || _eventsInBackground > 0)
            return;
        SaveSnapshot(_state.ToSnapshot());
        ScheduleSnapshot();
    }

    private void ScheduleSnapshot()
    {
        // A snapshot contains all regions.
        var interval = Math.Max(_settings.SnapshotInterval, _state.Regions.Count / 10);
        _nextSnapshot = (_durableSequenceNr / interval + 1) * interval;
    }

    private void Apply(IMessage @event)
    {
        _state.Apply(@event);
        _durableSequenceNr++;
        if (@event is ClusterBootstrapped bootstrapped)
            _log.ClusterBootstrapped(
                bootstrapped.FirstRegion.Id,
                string.Join(", ", bootstrapped.FirstRegion.StoreIds())
            );
        else if (@event is StoreTableChanged { Store: var store })
            _log.StoreChanged(store.Id, store.Address, store.NodeState);
        else if (@event is ClusterVersionChanged changed)
            NoteVersion(changed);
        else if (@event is ReplicasChanged { Replicas: var replicas })
            _log.ReplicasChanged(replicas);
        else if (@event is VerdictChanged { Verification.Verdict: RegionVerification.Types.Verdict.Equal } equal)
            _log.ReplicasEqualAgain(equal.RegionId);
        else if (@event is VerdictChanged { RegionId: var id, Verification: var finding })
            _log.ReplicasNotEqual(id, ReplicaHealth.Describe(finding), ReplicaReplacement.Remedy(id, finding));
    }

    private void NoteVersion(ClusterVersionChanged changed)
    {
        _log.ClusterVersionChanged(changed.Version, changed.IsHeld ? "held" : "not held");
        _events.VersionChanged(changed);
        _version.Learn(changed.Version);
    }

    // ---- Timestamps

    /// <summary>
    /// The time by which everything in PD expires. It follows the timestamps, so it doesn't go back when the wall clock
    /// moves backwards.
    /// </summary>
    private long Time => _timestamps.TimeAt(_clock.Now, _clock.UnixMilliseconds);

    /// <summary>
    /// Logs a warning if the wall clock is behind the timestamps by more than a window. After a restart, up to one
    /// window is normal.
    /// </summary>
    private void WarnIfClockIsBehind()
    {
        var behind = TimeSpan.FromMilliseconds(Time - _clock.UnixMilliseconds);
        var isBehind = behind > _settings.Timestamps.Window;
        if (isBehind && !_isClockBehind)
            _log.PdClockBehind(_settings.Config.Address, behind);
        _isClockBehind = isBehind;
    }

    private void NoteClock()
    {
        var now = _clock.Now;
        var time = _clock.UnixMilliseconds;
        _state.Timeline.NoteClock(now, time, _timestamps.TimeAt(now, time), (ulong)_timestamps.Next);
    }

    /// <summary>Waits until the previous incarnation's lease has expired, then issues timestamps.</summary>
    private void WaitForLeaseExpiry()
    {
        if (_isReleasing)
            return;
        var left = _timestamps.ServesFrom - _clock.Now;
        if (left > TimeSpan.Zero)
            Timers.StartSingleTimer(nameof(LeaseExpired), new LeaseExpired(), left);
        else
            IssueTimestamps();
    }

    private void TakeTimestamps(TsoRequest request, TimestampCaller requester)
    {
        if (_state.CheckTimestampRequest(request) is { } refusal)
        {
            requester.Tell(refusal);
            return;
        }

        if (!_timestamps.TryEnqueue(requester, request.Count))
        {
            requester.Tell(_state.NoTimestamp("too many requests wait for timestamps"));
            return;
        }

        _state.NoteTimestamps(request, Time);
        IssueTimestamps();
    }

    /// <summary>
    /// Responds once a higher timestamp was issued. By then its window is durable, and no earlier incarnation issues
    /// timestamps any more.
    /// </summary>
    private void RaiseTimestamps(RaiseTimestampsRequest request)
    {
        if (_state.CheckRaise(request, _clock.UnixMilliseconds) is { } refusal)
        {
            Sender.Tell(new RaiseTimestampsResponse { Header = refusal });
            return;
        }

        _timestamps.SkipPast((long)request.Timestamp);
        // Stores refuse timestamps that are far ahead of the time that they know.
        CallStores(_state.AnnounceTime(_clock.Now, Time));
        TakeTimestamps(new TsoRequest { Header = request.Header, Count = 1 }, new TimestampCaller(Sender, request));
    }

    private LeaseClockReading LeaseNow => new(_clock.Now, DateTimeOffset.UtcNow);

    // Read the clock again for every step: the process may have been suspended in between.
    private void IssueTimestamps()
    {
        // The safe point can be ahead of the timestamps, for example if a clock that was ahead advanced it.
        _timestamps.SkipPast((long)_state.TxnSafePoint);
        WarnIfClockIsBehind();
        NoteClock();
        _timestamps.Prepare(LeaseNow, _clock.UnixMilliseconds);
        foreach (var response in _timestamps.TakeResponses(LeaseNow))
        {
            response.Caller.Tell(_state.Timestamps(response.Count, response.Last));
            _metrics.CountTimestamps(response.Count);
        }

        if (_timestamps.ExtendWindow(LeaseNow, _clock.UnixMilliseconds) is not { } end)
            return;
        PersistAsync(_state.ExtendTimestamps(end, _timestamps.NextLease), @event =>
        {
            Apply(@event);
            _timestamps.WindowExtended(_clock.Now);
            IssueTimestamps();
            SaveSnapshotIfDue();
        });
    }

    private void EndTimestamps(string error)
    {
        foreach (var caller in _timestamps.End().Where(caller => !_isReleasing || caller.Request is not TsoRequest))
            caller.Tell(_state.NoTimestamp(error));
    }

    // ---- Ending

    protected override void PostStop()
    {
        EndTimestamps("PD has stopped on this node");
        _metrics.Dispose();
        base.PostStop();
    }

    private void BeginRelease()
    {
        if (_isReleasing)
            return;
        _isReleasing = true;
        EndTimestamps("PD is moving to another node");
        if (!_state.IsServing)
        {
            // PD never started an incarnation, so it has nothing to release.
            Context.Stop(Self);
            return;
        }

        // Without the release, the successor would wait for this long anyway.
        Timers.StartSingleTimer(nameof(ReleaseTimedOut), new ReleaseTimedOut(), _timestamps.NextLease);
        PersistAsync(_state.Release(), _ => Context.Stop(Self));
    }

    protected override void OnPersistFailure(Exception cause, object @event, long sequenceNr)
    {
        if (cause.GetBaseException() is FencedException fenced)
            _log.PdSuperseded(_settings.Config.Address, fenced.Message);
        else
            _log.PdFailed($"event {sequenceNr} was not persisted", cause);
    }

    protected override void OnPersistRejected(Exception cause, object @event, long sequenceNr)
    {
        _log.PdFailed($"its journal rejected event {sequenceNr}", cause);
        Context.Stop(Self);
    }

    protected override void OnRecoveryFailure(Exception reason, object? message = null)
    {
        // An event that this binary doesn't know comes after the one that raised the version.
        if (_state.ClusterVersion > ProgramVersion.Current.Newest)
            _version.Check(_state.ClusterVersion);
        _log.PdFailed("its state could not be recovered", reason);
    }
}
