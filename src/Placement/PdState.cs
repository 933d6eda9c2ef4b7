using Google.Protobuf;
using TiKvActors.Placement.Access;
using TiKvActors.Placement.Backups;
using TiKvActors.Placement.Checkers;
using TiKvActors.Placement.Identity;
using TiKvActors.Placement.Keyspaces;
using TiKvActors.Placement.Members;
using TiKvActors.Placement.Operators;
using TiKvActors.Placement.Recovery;
using TiKvActors.Placement.Regions;
using TiKvActors.Placement.Requests;
using TiKvActors.Placement.Rules;
using TiKvActors.Placement.SafePoints;
using TiKvActors.Placement.Schedulers;
using TiKvActors.Placement.Scheduling;
using TiKvActors.Placement.Settings;
using TiKvActors.Placement.Stores;
using TiKvActors.Placement.Tables;
using TiKvActors.Placement.Verification;
using TiKvActors.Placement.Versions;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Keyspacepb;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Placement;

/// <summary>
/// PD as a state machine without I/O. <see cref="Process"/> checks a request's header and passes the request to the
/// class that decides. <see cref="Apply"/> changes the durable state, both at run time and on replay. What
/// <see cref="ToSnapshot"/> omits, such as leaders, sizes and operators, is lost on a restart.
/// </summary>
internal sealed class PdState
{
    /// <summary>What a request needs before its handler runs. Each value includes those before it.</summary>
    private enum Needs
    {
        /// <summary>PD is serving. Enough for the requests by which a caller learns the cluster's id.</summary>
        Serving,

        /// <summary>The header has this cluster's id.</summary>
        ClusterId,

        /// <summary>The first region exists.</summary>
        Bootstrap,
    }

    /// <summary>How far ahead of the clock timestamps may be raised. A raise cannot be undone.</summary>
    private const int MaxRaiseDays = 365;

    private readonly Dictionary<Type, Func<object, TimeSpan, long, PdDecision>> _handlers = [];
    private readonly PdConfig _config;
    private readonly ClusterInfo _cluster;
    private readonly PdIncarnations _incarnations;
    private readonly IdAllocator _ids;
    private readonly PdMemberUrls _members;
    private readonly StoreTable _stores;
    private readonly KeyspaceTable _keyspaces = new();
    private readonly SafePointTable _safePoints = new();
    private readonly PlacementRules _placement = new();
    private readonly OperatorTable _operators = new();
    private readonly ReplicaHealth _health = new();
    private readonly CopysetTable _copysets = new();
    private readonly ImportTable _imports = new();
    private readonly SplitPolicy _splits;
    private readonly SchedulerTable _schedulers;
    private readonly MaxReplicasSetting _replicas;
    private readonly RuntimeSettings _settings;
    private readonly OperatorController _controller;
    private readonly RegionPatrol _patrol;
    private readonly Coordinator _coordinator;
    private readonly ConsistencyChecker _verifier;
    private readonly ConsistencyCheckScheduler _verifications;
    private readonly ReplicationMonitor _replication;
    private readonly StoreRemoval _removal;
    private readonly StoreRegistry _registry;
    private readonly ClusterVersionTable _versions;
    private readonly MemberService _memberChanges;
    private readonly RegionTracker _tracker;
    private readonly AccessTable _access;
    private readonly GcPlanner _gc;
    private readonly UnsafeRecovery _recovery;
    private readonly PdStateRecovery _reset;
    private readonly BackupScheduler _backups;
    private readonly LocationMonitor _locations;
    private readonly LogBackupTable _logBackups;

    /// <param name="self">The id of this incarnation. Must be new.</param>
    /// <param name="clusterMembers">Returns the current members of the Akka cluster.</param>
    public PdState(
        PdConfig config,
        ByteString self,
        Func<IReadOnlyList<MetaMember>>? metaMembers = null,
        Func<IReadOnlyList<ClusterMember>>? clusterMembers = null
    )
    {
        _config = config;
        _splits = new SplitPolicy(config.SplitLimits, config.ChoosesSplitSize);
        _cluster = new ClusterInfo(config.InitialStores, ClusterInitialization.ModeOf(config), config.ClientUrl, () =>
            _splits.Limits
        );
        _incarnations = new PdIncarnations(self, config.Address);
        Timeline = new TimelineTable(_incarnations);
        _ids = new IdAllocator(config.IdWindow);
        _members = new PdMemberUrls(metaMembers ?? (() => []), config.Address, config.ClientUrl);
        On<GetMembersRequest, GetMembersResponse>(_members.List, Needs.Serving);
        On<GetClusterIdentityRequest, GetClusterIdentityResponse>(_cluster.GetIdentity, Needs.Serving);
        On<IsBootstrappedRequest, IsBootstrappedResponse>(_cluster.GetBootstrapped, Needs.ClusterId);
        On<ChooseKeyKindRequest, ChooseKeyKindResponse>(_cluster.ChooseKeyKind);
        On<AllocIDRequest, AllocIDResponse>(_ids.Allocate, Needs.ClusterId);
        On<GetTimelineRequest, GetTimelineResponse>(Timeline.Get, Needs.ClusterId);

        _stores = new StoreTable(config.StoreDisconnectTime) { MaxStoreDownTime = config.Scheduling.MaxStoreDownTime };
        _replicas = new MaxReplicasSetting(_cluster, _stores, config.MaxReplicas);
        _settings = new RuntimeSettings(config.Scheduling, _stores, _replicas);
        var rules = new PlacementRuleService(_placement, _stores, _replicas, _settings);
        On<GetClusterConfigRequest, GetClusterConfigResponse>(_replicas.GetClusterConfig);
        On<GetSettingsRequest, GetSettingsResponse>(_settings.Get);
        On<ChangeSettingRequest, ChangeSettingResponse>(_settings.Change);
        On<ListPlacementRulesRequest, ListPlacementRulesResponse>(rules.List);
        On<ChangePlacementRuleRequest, ChangePlacementRuleResponse>(rules.Change);

        var boundaries = new RequiredSplitKeys(_cluster, _keyspaces, _placement, config.SplitsKeyspaces);
        var views = new ClusterViewFactory(
            _stores,
            Regions,
            _operators,
            _settings,
            _placement,
            boundaries,
            _health,
            _copysets,
            _splits
        );
        var merges = new MergeChecker();
        _schedulers = new SchedulerTable(config.Schedulers);
        _controller = new OperatorController(_cluster, _ids, _stores, Regions, _operators, views, boundaries, merges);
        _patrol = new RegionPatrol(views, _controller, merges, rules);
        _coordinator = new Coordinator(_stores, Regions, _operators, _schedulers, views, _controller, _patrol);
        _replication = new ReplicationMonitor(
            _cluster,
            _members,
            _stores,
            Regions,
            _replicas,
            rules,
            _patrol,
            _controller
        );
        var operators = new OperatorService(Regions, _operators, views, _controller);
        var schedulers = new SchedulerService(_schedulers, _stores, _operators);
        On<ListOperatorsRequest, ListOperatorsResponse>(operators.List);
        On<GetOperatorRequest, GetOperatorResponse>(operators.Get);
        On<AddOperatorRequest, AddOperatorResponse>(operators.Add);
        On<CancelOperatorRequest, CancelOperatorResponse>(operators.Cancel);
        On<ScatterRegionRequest, ScatterRegionResponse>(operators.Scatter);
        On<ListSchedulersRequest, ListSchedulersResponse>(schedulers.List);
        On<ChangeSchedulerRequest, ChangeSchedulerResponse>(schedulers.Change);

        _verifier = new ConsistencyChecker(_cluster, _stores, Regions, _health, _controller, Timeline);
        _verifications = new ConsistencyCheckScheduler(views, _verifier);
        var replacement = new ReplicaReplacement(_stores, Regions, _health, _controller);
        On<VerifyRegionRequest, VerifyRegionResponse>(_verifier.Verify);
        On<ReportHashRequest, ReportHashResponse>(_verifier.Report);
        On<ReplaceReplicasRequest, ReplaceReplicasResponse>(replacement.Replace);

        _versions = new ClusterVersionTable(_cluster, _stores, metaMembers ?? (() => []), clusterMembers ?? (() => []));
        On<ReportVersionRequest, ClusterVersionResponse>(_versions.Report, Needs.Serving);
        On<HoldClusterVersionRequest, ClusterVersionResponse>(_versions.Hold, Needs.ClusterId);

        _memberChanges = new MemberService(views, rules, _versions);
        _removal = new StoreRemoval(
            _cluster,
            _members,
            _stores,
            Regions,
            _replicas,
            rules,
            views,
            _controller,
            _memberChanges
        );
        _registry = new StoreRegistry(_cluster, _ids, _stores, _removal, replacement);
        var inspector = new RegionInspector(_stores, Regions, _operators, rules, _health);
        var replicaRepair = new RepairReadinessCheck(_stores, Regions, _replicas, rules, views, inspector);
        On<PutStoreRequest, PutStoreResponse>(_registry.Put, Needs.ClusterId);
        On<StoreHeartbeatRequest, StoreHeartbeatResponse>(_registry.Heartbeat, Needs.ClusterId);
        On<GetStoreRequest, GetStoreResponse>(_registry.Get, Needs.ClusterId);
        On<GetAllStoresRequest, GetAllStoresResponse>(_registry.GetAll, Needs.ClusterId);
        On<RemoveStoreRequest, RemoveStoreResponse>(_removal.Remove, Needs.ClusterId);
        On<CancelStoreRemovalRequest, CancelStoreRemovalResponse>(_removal.Cancel, Needs.ClusterId);
        On<GetStoreStatusRequest, GetStoreStatusResponse>(
            new StoreInspector(views, _removal, _replication, replacement, replicaRepair, _memberChanges).GetStatus,
            Needs.ClusterId
        );

        _tracker = new RegionTracker(_incarnations, Regions, views, _ids, _controller, merges);
        var queries = new RegionQueries(Regions);
        var explainer = new RegionExplainer(views, inspector, rules, _controller, merges, _schedulers);
        On<RegionHeartbeatRequest, RegionHeartbeatResponse>(_tracker.Heartbeat);
        On<RegionHeartbeatsRequest, RegionHeartbeatsResponse>(_tracker.ShortHeartbeats, Needs.ClusterId);
        On<AskBatchSplitRequest, AskBatchSplitResponse>(_tracker.AskSplit);
        On<ReportBatchSplitRequest, ReportBatchSplitResponse>(_tracker.ReportSplit);
        On<GetRegionRequest, GetRegionResponse>(queries.GetByKey);
        On<GetPrevRegionRequest, GetRegionResponse>(queries.GetPrevious);
        On<GetRegionByIDRequest, GetRegionResponse>(queries.GetById);
        On<QueryRegionRequest, QueryRegionResponse>(queries.Query);
        On<ScanRegionsRequest, ScanRegionsResponse>(queries.Scan);
        On<BatchScanRegionsRequest, BatchScanRegionsResponse>(queries.BatchScan);
        On<ListRegionsRequest, ListRegionsResponse>(inspector.List);
        On<CheckRegionsRequest, CheckRegionsResponse>(inspector.Check);
        On<ExplainRegionRequest, ExplainRegionResponse>(explainer.Explain);

        _access = new AccessTable(_cluster, _keyspaces, Regions, _versions, _imports, config.SplitsKeyspaces);
        On<GetAccessRequest, GetAccessResponse>(_access.Get, Needs.Serving);
        On<RestoreAccessRequest, GetAccessResponse>(_access.Restore, Needs.ClusterId);
        On<ChangeAccessRequest, ChangeAccessResponse>(_access.Update);

        var lostKeyspaces = new LostKeyspaceGuard(_ids, Regions, _access, config.SplitsKeyspaces);
        var keyspaces = new KeyspaceManager(_cluster, _keyspaces, lostKeyspaces);
        On<LoadKeyspaceRequest, LoadKeyspaceResponse>(keyspaces.LoadByName);
        On<LoadKeyspaceByIDRequest, LoadKeyspaceResponse>(keyspaces.LoadById);
        On<GetAllKeyspacesRequest, GetAllKeyspacesResponse>(keyspaces.GetAll);
        On<CreateKeyspaceRequest, CreateKeyspaceResponse>(keyspaces.Create);
        On<UpdateKeyspaceStateRequest, UpdateKeyspaceStateResponse>(keyspaces.UpdateState);

        _gc = new GcPlanner(config.Gc, _cluster, _incarnations, _safePoints);
        var safePoints = new SafePointService(_safePoints, _keyspaces, _incarnations, _gc);
        On<GetGCStateRequest, GetGCStateResponse>(safePoints.GetState);
        On<GetAllKeyspacesGCStatesRequest, GetAllKeyspacesGCStatesResponse>(safePoints.GetAllStates);
        On<AdvanceTxnSafePointRequest, AdvanceTxnSafePointResponse>(safePoints.AdvanceTxn);
        On<AdvanceGCSafePointRequest, AdvanceGCSafePointResponse>(safePoints.AdvanceGc);
        On<SetGCBarrierRequest, SetGCBarrierResponse>(safePoints.SetBarrier);
        On<DeleteGCBarrierRequest, DeleteGCBarrierResponse>(safePoints.DeleteBarrier);
        On<GetGCSafePointRequest, GetGCSafePointResponse>(safePoints.GetGcSafePoint);
        On<UpdateGCSafePointRequest, UpdateGCSafePointResponse>(safePoints.UpdateGcSafePoint);
        On<UpdateServiceGCSafePointRequest, UpdateServiceGCSafePointResponse>(safePoints.UpdateService);

        _recovery = new UnsafeRecovery(_cluster, _ids, _stores, Regions, _replicas);
        On<RecoverRegionsRequest, RecoverRegionsResponse>(_recovery.Recover);
        On<StorePeersRequest, StorePeersResponse>(_recovery.ReportPeers);

        _locations = new LocationMonitor(_cluster, Timeline);
        _backups = new BackupScheduler(_cluster, _keyspaces, Timeline, _locations, _versions);
        On<AddBackupScheduleRequest, BackupScheduleResponse>(_backups.Add);
        On<ChangeBackupScheduleRequest, BackupScheduleResponse>(_backups.Update);
        On<ListBackupSchedulesRequest, ListBackupSchedulesResponse>(_backups.List);
        _logBackups = new LogBackupTable(_cluster, _keyspaces, _safePoints, _versions, _locations);
        On<CreateLogBackupRequest, LogBackupResponse>(_logBackups.Create);
        On<ChangeLogBackupRequest, LogBackupResponse>(_logBackups.Update);
        On<ListLogBackupsRequest, ListLogBackupsResponse>(_logBackups.List);
        On<BeginImportRequest, ImportResponse>(_imports.Begin);
        On<AdvanceImportRequest, ImportResponse>(_imports.Advance);
        On<EndImportRequest, ImportResponse>(_imports.End);
        On<ListImportsRequest, ListImportsResponse>(_imports.List);
        On<PauseRangesRequest, PauseRangesResponse>(views.Pauses.Change);

        _reset = new PdStateRecovery(_cluster, _incarnations, _ids, _stores, _replicas);

        // Not persisted: regions resend their lock waits every second.
        var deadlocks = new DeadlockDetector(TimeSpan.FromSeconds(3));
        On<ReportLockWaitsRequest, ReportLockWaitsResponse>(
            (request, call) =>
                call.Response.Cycles.AddRange(
                    deadlocks.Report(request.Ended, request.Waits, call.Now, hasKeyspaces: ApiVersion == APIVersion.V2)
                ),
            Needs.ClusterId
        );
    }

    public bool IsInitialized => _cluster.Identity is not null;

    /// <exception cref="InvalidOperationException">The cluster is not bootstrapped.</exception>
    public ClusterIdentityDecided Cluster =>
        _cluster.Identity ?? throw new InvalidOperationException("the cluster is not initialized");

    public ulong ClusterId => _cluster.Id;

    public APIVersion ApiVersion => _cluster.ApiVersion;

    public uint ClusterVersion => _versions.Version;

    public RegionTable Regions { get; } = new();

    public TimelineTable Timeline { get; }

    public IEnumerable<Store> Stores => _stores.All;

    public IEnumerable<(Store Store, StoreCondition Condition)> StoreConditionsAt(TimeSpan now) =>
        _stores.All.Select(store => (store, _stores.ConditionOf(store, now)));

    /// <summary>Whether PD is serving: it has started, and its release has not started.</summary>
    public bool IsServing => _incarnations.IsServing;

    public IncarnationStarted? Incarnation => _incarnations.Newest;

    public TimestampWindowExtended? TimestampWindow => _incarnations.TimestampWindow;

    /// <summary>The transaction safe point. No transaction may start below it.</summary>
    public ulong TxnSafePoint => _safePoints.Txn;

    /// <summary>
    /// The sites in which PD should run, the best first: those in which the rules for all keys want the leaders.
    /// </summary>
    public IEnumerable<string> PreferredSites =>
        _placement.General is { PreferLeaders: true } rules
            ? rules.Voters.OrderBy(RegionRules.RankOf).Select(rule => rule.Site).OfType<string>().Distinct()
            : [];

    // ---- Start and end

    /// <summary>Returns the first events of this incarnation. PD serves once they are applied.</summary>
    /// <param name="initialEvents">
    /// The events that bootstrap the cluster, see <see cref="ClusterInitialization"/>; empty if it already exists.
    /// </param>
    /// <exception cref="InvalidOperationException">The cluster was bootstrapped with another API mode.</exception>
    public IReadOnlyList<IMessage> Start(IReadOnlyList<IMessage> initialEvents) =>
        _cluster.Identity is { } identity && ClusterInitialization.CheckApiMode(identity, _config) is { } reason
            ? throw new InvalidOperationException(reason)
            : [.. initialEvents, _incarnations.Start()];

    /// <summary>Makes PD refuse requests with this reason until it serves. Callers retry.</summary>
    public void RefuseRequests(string reason) => _incarnations.NotServingReason = reason;

    /// <summary>Makes PD refuse all further requests, and returns the incarnation's last event.</summary>
    public IMessage Release() => _incarnations.Release();

    // ---- Requests

    /// <param name="now">Monotonic.</param>
    /// <param name="wall">Unix milliseconds.</param>
    /// <returns>
    /// Null if the message is not a command of PD. <see cref="TimestampOracle{TCaller}"/> issues the timestamps.
    /// </returns>
    public PdDecision? Process(object command, TimeSpan now, long wall)
    {
        if (IsServing)
            _coordinator.NoteTime(now);
        return command switch
        {
            StartGcIfDue => _gc.BeginRun(_stores.Uptime(now), wall),
            GcEnded ended => _gc.EndRun(ended),
            BackupProgressed progressed => _backups.NoteProgress(progressed),
            LocationChecked report => _locations.Note(report, wall),
            // No event may follow the release. The next incarnation resumes the backup, or finds it complete.
            BackupEnded or LogBackupProgressed or LogBackupEnded when !IsServing => PdDecision.Reply(
                _cluster.OkHeader()
            ),
            BackupEnded ended => _backups.EndAttempt(ended, wall),
            LogBackupProgressed progressed => _logBackups.NoteProgress(progressed, wall),
            LogBackupEnded ended => _logBackups.NoteEnd(ended, wall),
            _ => _handlers.GetValueOrDefault(command.GetType())?.Invoke(command, now, wall),
        };
    }

    /// <summary>Registers the handler of a request. It runs only if the request's header passes the check.</summary>
    private void On<TRequest, TResponse>(Action<TRequest, PdCall<TResponse>> handle, Needs needs = Needs.Bootstrap)
        where TRequest : IPdRequest
        where TResponse : IPdResponse, new() => _handlers.Add(typeof(TRequest), (command, now, wall) =>
        {
            var request = (TRequest)command;
            var call = new PdCall<TResponse>(CheckHeader(request.Header, needs) ?? _cluster.OkHeader(), now, wall);
            if (!call.HasFailed)
                handle(request, call);
            return call.ToDecision();
        });

    /// <returns>
    /// The header of the refusal; null if the request has what it needs. Clients retry after <c>NotBootstrapped</c>.
    /// </returns>
    private ResponseHeader? CheckHeader(RequestHeader? header, Needs needs)
    {
        if (_incarnations.NotServingReason is { } reason)
            return _cluster.ErrorHeader(ErrorType.NotBootstrapped, reason);
        var claimed = header?.ClusterId ?? 0;
        if (needs >= Needs.ClusterId && claimed != ClusterId)
            return _cluster.ErrorHeader(
                ErrorType.Unknown,
                $"{ErrorTexts.ClusterIdMismatch}, need {ClusterId} but got {claimed}"
            );
        if (needs >= Needs.Bootstrap && !_cluster.IsBootstrapped)
        {
            return _cluster.ErrorHeader(
                ErrorType.NotBootstrapped,
                $"{_stores.Count} of {_cluster.InitialStores} initial stores have registered: "
                    + "the cluster waits for the other stores"
            );
        }

        return null;
    }

    /// <inheritdoc cref="RegionTracker.ApplyPendingHeartbeats"/>
    public void ApplyPendingHeartbeats() => _tracker.ApplyPendingHeartbeats();

    /// <inheritdoc cref="StoreRegistry.StoreResponded"/>
    public void StoreResponded(StoreStatistics response, string address, TimeSpan now) =>
        _registry.StoreResponded(response, address, now);

    public bool IsGcLeftToTidb => _gc.IsLeftToTidb;

    /// <summary>
    /// Leaves GC to TiDB, or else keeps the versions that its transactions read. Keeps regions small for it.
    /// </summary>
    public void NoteTidb(TidbGcConstraints tidb)
    {
        _splits.HasTidb = tidb.MovesSafePoints || tidb.OldestStartTs is not null;
        _gc.IsLeftToTidb = tidb.MovesSafePoints;
        _safePoints.OldestTidbTs = tidb.MovesSafePoints ? null : tidb.OldestStartTs;
    }

    // ---- Timestamps

    /// <returns>
    /// The error response; null if the request is valid and <see cref="TimestampOracle{TCaller}"/> has to answer it.
    /// </returns>
    public TsoResponse? CheckTimestampRequest(TsoRequest request)
    {
        var error = CheckHeader(request.Header, Needs.ClusterId);
        if (error is null && request.Count is 0 or > (uint)TimestampLayout.LogicalCount)
        {
            error = _cluster.ErrorHeader(
                ErrorType.InvalidValue,
                $"cannot issue {request.Count} timestamps at once: ask for 1 to {TimestampLayout.LogicalCount}"
            );
        }

        return error is null ? null : new TsoResponse { Header = error };
    }

    /// <param name="clock">
    /// The machine's clock in Unix milliseconds. Earlier raises don't move it, so they cannot add up.
    /// </param>
    /// <returns>The header of the refusal; null if the request is valid.</returns>
    public ResponseHeader? CheckRaise(RaiseTimestampsRequest request, long clock)
    {
        if (CheckHeader(request.Header, Needs.ClusterId) is { } error)
            return error;
        var target = (long)(request.Timestamp >> TimestampLayout.LogicalBits);
        var days = (target - clock) / TimeSpan.MillisecondsPerDay;
        return days <= MaxRaiseDays || target < _incarnations.TimestampWindowEnd
            ? null
            : _cluster.ErrorHeader(
                ErrorType.InvalidValue,
                $"timestamp {request.Timestamp} is {days} days ahead of the clock of PD's node, and the limit is "
                    + $"{MaxRaiseDays}: check that clock, and that of the cluster which issued the timestamp"
            );
    }

    /// <summary>Returns messages that tell the stores PD's time before they ask for it again.</summary>
    public IReadOnlyList<MessageToStore> AnnounceTime(TimeSpan now, long wall)
    {
        var request = new GetGCStateRequest
        {
            Header = new RequestHeader { ClusterId = ClusterId },
            ExcludeGcBarriers = true,
        };
        var response = _handlers[typeof(GetGCStateRequest)](request, now, wall).Response;
        return
        [
            .. _stores
                .All.Where(s => s.State != StoreState.Tombstone)
                .Select(s => new MessageToStore(s.Address, response)),
        ];
    }

    /// <summary>Returns an error after which clients retry.</summary>
    public TsoResponse NoTimestamp(string reason) =>
        new() { Header = _cluster.ErrorHeader(ErrorType.NotBootstrapped, reason) };

    public TsoResponse Timestamps(uint count, long highest) =>
        new()
        {
            Header = _cluster.OkHeader(),
            Count = count,
            ClusterVersion = ClusterVersion,
            Timestamp = new Timestamp
            {
                Physical = TimestampLayout.Physical(highest),
                Logical = TimestampLayout.Logical(highest),
            },
        };

    public TimestampWindowExtended ExtendTimestamps(long end, TimeSpan lease) =>
        Timeline.AddTo(_incarnations.ExtendTimestamps(end, lease));

    /// <inheritdoc cref="GcPlanner.NoteTimestamps"/>
    public void NoteTimestamps(TsoRequest request, long wall) => _gc.NoteTimestamps(request, wall);

    // ---- Scheduling

    /// <summary>Checks some regions, and runs the schedulers, consistency checks and backups that are due.</summary>
    /// <param name="wall">Unix milliseconds.</param>
    /// <returns>The events to persist before the steps from <see cref="TakePushes"/> are sent.</returns>
    public IReadOnlyList<IMessage> Schedule(TimeSpan now, long wall, Random random)
    {
        if (!IsServing || !_cluster.IsBootstrapped)
            return [];
        _removal.Watch(now);
        var events = new List<IMessage>(
            _coordinator.Run(now, wall, _versions.Version, _recovery.IsInProgress(now), random)
        );
        _replicas.Grow(events, now);
        _verifications.Run(events, now, wall);
        _backups.BeginDue(events, wall);
        return events;
    }

    /// <inheritdoc cref="MemberChecker"/>
    public MemberStep CheckMembers(MemberObservation observed, TimeSpan now)
    {
        _memberChanges.Observe(observed);
        return IsServing && _cluster.IsBootstrapped ? _memberChanges.BeginStep(now) : MemberStep.None;
    }

    /// <inheritdoc cref="OperatorController.TakePushes"/>
    public IReadOnlyList<OperatorStepBatch> TakePushes() => [.. _controller.TakePushes(), .. _verifier.TakePushes()];

    /// <summary>Returns the work on backups, log backups and imports that PD's node has to start or stop now.</summary>
    public IReadOnlyList<BackupDirective> TakeBackupOrders(long wall) =>
        IsServing ? [.. _backups.TakeOrders(wall), .. _logBackups.TakeOrders(wall), .. _imports.TakeOrders(wall)] : [];

    /// <summary>Returns the locations of backups that PD's node has to check now.</summary>
    public IReadOnlyList<CheckLocation> TakeLocationChecks(long wall) =>
        IsServing ? _locations.TakeOrders(_backups.All, _logBackups.All, wall) : [];

    /// <inheritdoc cref="ReplicaHealth.DifferentRegions"/>
    public int InconsistentRegions => _health.DifferentRegions;

    /// <inheritdoc cref="ConsistencyChecker.Completed"/>
    public long CompletedVerifications => _verifier.Completed;

    public int RunningOperators => _operators.Running.Count;

    /// <inheritdoc cref="OperatorTable.TakeEnded"/>
    public IReadOnlyList<RegionOperator> TakeEndedOperators() => _operators.TakeEnded();

    public Replication ReplicationAt(TimeSpan now) => _replication.StatusAt(now);

    // ---- Events and snapshots

    public void Apply(object @event)
    {
        switch (@event)
        {
            case ClusterIdentityDecided identity:
                _cluster.Identity = identity;
                break;
            case ClusterBootstrapped bootstrapped:
                _cluster.FirstRegion = bootstrapped.FirstRegion;
                Regions.Put(bootstrapped.FirstRegion);
                _settings.Refresh();
                break;
            case KeyKindChosen chosen:
                _cluster.KeyKind = chosen.KeyKind;
                break;
            case IncarnationStarted started:
                _incarnations.Newest = started;
                Timeline.Apply(started);
                if (_incarnations.IsSelf(started))
                    BeginServing();
                break;
            case TimestampWindowExtended extended:
                _incarnations.TimestampWindow = extended;
                Timeline.Apply(extended);
                break;
            case IncarnationReleased released:
                _incarnations.Apply(released);
                Timeline.ApplyRelease();
                break;
            case TimelineMarked:
                Timeline.ApplyMark();
                break;
            case WritesLost:
                Timeline.ApplyLoss();
                break;
            case IdWindowExtended extended:
                _ids.WindowEnd = extended.End;
                break;
            case PdStateReset reset:
                _reset.Apply(reset);
                _versions.Apply(reset);
                _settings.Refresh();
                break;
            case ClusterVersionChanged changed:
                _versions.Apply(changed);
                break;
            case MemberUrlsChanged changed:
                _members.Put(changed.Member);
                break;
            case StoreTableChanged changed:
                _stores.Put(changed.Store);
                break;
            case RegionTableChanged changed:
                _tracker.Apply(changed);
                _health.Apply(changed);
                break;
            case VerdictChanged changed:
                _health.Apply(changed);
                break;
            case SafePointsChanged changed:
                _safePoints.Apply(changed);
                break;
            case KeyspaceChanged changed:
                _keyspaces.Put(changed.Keyspace);
                _patrol.Expedite();
                break;
            case AccessPolicy policy:
                _access.Saved = policy;
                break;
            case ReplicasChanged changed:
                _replicas.Explicit = changed.Replicas;
                _replicas.IsAutomatic = changed.IsAutomatic;
                _settings.Refresh();
                break;
            case SettingChanged changed:
                _settings.Apply(changed);
                break;
            case SchedulerChanged changed:
                _schedulers.Apply(changed);
                break;
            case CopysetsChanged changed:
                _copysets.Replace(changed.Copysets);
                break;
            case PlacementRuleChanged changed:
                _placement.Apply(changed);
                break;
            case ImportChanged changed:
                _imports.Apply(changed);
                break;
            case LogBackupChanged changed:
                _logBackups.Apply(changed);
                break;
            case BackupScheduleChanged changed:
                _backups.Apply(changed);
                break;
            default:
                throw new InvalidOperationException(
                    $"unknown placement event {@event.GetType().Name}: was the journal written by a newer version?"
                );
        }

        // These events can change where replicas belong.
        if (
            @event
            is ClusterBootstrapped
                or StoreTableChanged
                or ReplicasChanged
                or SettingChanged
                or PlacementRuleChanged
        )
            _patrol.Restart();
    }

    private void BeginServing()
    {
        _ids.SkipWindow();
        _gc.Start();
        _incarnations.NotServingReason = null;
    }

    public PlacementSnapshot ToSnapshot() =>
        new()
        {
            Identity = _cluster.Identity,
            FirstRegion = _cluster.FirstRegion,
            KeyKind = _cluster.KeyKind,
            ClusterVersion = _versions.Last,
            Incarnation = _incarnations.Newest,
            TimestampWindow = _incarnations.TimestampWindow,
            Timeline = Timeline.Saved.Clone(),
            IdWindowEnd = _ids.WindowEnd,
            MemberUrls = { _members.ReportedUrls },
            Stores = { _stores.All },
            Regions = { Regions.All.Select(r => r.Region) },
            SafePoints = _safePoints.ToSnapshot(),
            Keyspaces = { _keyspaces.All },
            Access = _access.Saved,
            Replicas = _replicas.Explicit,
            AreReplicasAutomatic = _replicas.IsAutomatic,
            Settings = { _settings.Changes },
            Schedulers = { _schedulers.Changes },
            Copysets = { _copysets.All },
            PlacementRules = { _placement.All.Where(rule => !rule.IsDefault) },
            RuleGroups = { _placement.Groups },
            LacksDefaultRule = _placement.LacksDefault,
            Verdicts = { _health.Findings },
            Imports = { _imports.All },
            BackupSchedules = { _backups.All },
            LogBackups = { _logBackups.All },
        };

    public void Restore(PlacementSnapshot snapshot)
    {
        _cluster.Identity = snapshot.Identity;
        _cluster.FirstRegion = snapshot.FirstRegion;
        _cluster.KeyKind = snapshot.KeyKind;
        _incarnations.Newest = snapshot.Incarnation;
        _incarnations.TimestampWindow = snapshot.TimestampWindow;
        Timeline.Saved = snapshot.Timeline?.Clone() ?? new Timeline();
        _ids.WindowEnd = snapshot.IdWindowEnd;
        _versions.Apply(snapshot.ClusterVersion);
        foreach (var member in snapshot.MemberUrls)
            _members.Put(member);
        foreach (var store in snapshot.Stores)
            _stores.Put(store);
        Regions.Put(snapshot.Regions);
        if (snapshot.SafePoints is { } safePoints)
            _safePoints.Apply(safePoints);
        foreach (var keyspace in snapshot.Keyspaces)
            _keyspaces.Put(keyspace);
        _access.Saved = snapshot.Access;
        _replicas.Explicit = snapshot.Replicas;
        _replicas.IsAutomatic = snapshot.AreReplicasAutomatic;
        foreach (var setting in snapshot.Settings)
            _settings.Apply(setting);
        foreach (var scheduler in snapshot.Schedulers)
            _schedulers.Apply(scheduler);
        _copysets.Replace(snapshot.Copysets);
        _placement.Restore(snapshot.PlacementRules, snapshot.RuleGroups, snapshot.LacksDefaultRule);
        foreach (var verdict in snapshot.Verdicts)
            _health.Apply(verdict);
        foreach (var import in snapshot.Imports)
            _imports.Apply(new ImportChanged { Id = import.Id, Import = import });
        foreach (var schedule in snapshot.BackupSchedules)
            _backups.Apply(new BackupScheduleChanged { Name = schedule.Spec.Name, Record = schedule });
        foreach (var task in snapshot.LogBackups)
            _logBackups.Apply(new LogBackupChanged { Name = task.Spec.Name, Record = task });
        _settings.Refresh();
        _patrol.Restart();
    }
}
