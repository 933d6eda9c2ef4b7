using Google.Protobuf;
using TiKvActors.Placement.Tables;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.Pdpb;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Placement;

/// <param name="InitialStores">
/// The number of stores that have to register before the first region is created. The region gets one voter on each of them.
/// </param>
/// <param name="ApiVersion">Null: the cluster's existing API mode, or v2 for a new cluster.</param>
/// <param name="IdWindow">The number of ids that one journal event reserves.</param>
/// <param name="Address">The host:port of the node on which this PD runs.</param>
internal sealed record PdConfig(int InitialStores, APIVersion? ApiVersion, uint IdWindow = 1000, string Address = "")
{
    /// <summary>The URL of this node's PD port for clients; empty if it has none.</summary>
    public string ClientUrl { get; init; } = "";

    /// <summary>A store without a heartbeat for this long gets no new peers or leaders.</summary>
    public TimeSpan StoreDisconnectTime { get; init; } = TimeSpan.FromSeconds(20);

    /// <summary>The initial settings. An administrator can change them at run time.</summary>
    public SchedulingConfig Scheduling { get; init; } = new();

    /// <summary>The size at which stores split a region.</summary>
    public long SplitBytes { get; init; } = 96L << 20;

    /// <summary>The number of rows at which stores split a region.</summary>
    public long SplitRows { get; init; } = 960_000;

    /// <summary>The schedulers of a new cluster. If there are none, PD only moves regions to repair or merge them.</summary>
    public IReadOnlyList<string> Schedulers { get; init; } = [];

    /// <summary>Whether regions are split so that the raw keys and the transactional keys of each keyspace have regions of their own.</summary>
    public bool SplitsKeyspaces { get; init; }

    /// <summary>The garbage collection policy. Null: PD doesn't run garbage collection, and an external tool has to advance the safe point.</summary>
    public GcPolicy? Gc { get; init; }
}

/// <param name="Address">The host:port of the store.</param>
internal sealed record StoreCall(string Address, IMessage Message);

/// <summary>The result of a command: the events to persist, and the answer to send once they are durable.</summary>
internal readonly record struct PdDecision(IMessage Answer, IReadOnlyList<IMessage> Events)
{
    /// <summary>The host:port of a store that PD has to ask for a sign of life; null if there is none.</summary>
    public string? StoreToAsk { get; init; }

    /// <summary>
    /// Continues a long decision at the given time; null if the decision is complete. Until then it has no answer, and PD can process other commands.
    /// </summary>
    public Func<TimeSpan, PdDecision>? Rest { get; init; }

    /// <summary>The messages that PD sends to stores once the events are durable.</summary>
    public IReadOnlyList<StoreCall> Calls { get; init; } = [];

    public static PdDecision Reply(IMessage answer) => new(answer, []);

    public static PdDecision Continue(Func<TimeSpan, PdDecision> rest) => new(null!, []) { Rest = rest };
}

/// <summary>
/// PD as a state machine without I/O. <see cref="Process"/> decides; <see cref="Apply(object)"/> changes the durable state, both at run time and on replay.
/// The rest of the state is lost on a restart: leaders, sizes and statistics from heartbeats, the time of each store's last heartbeat, the used part
/// of the id window, and whether PD is serving.
/// </summary>
/// <param name="self">The id of this incarnation. Must be new.</param>
internal sealed partial class PdState(PdConfig config, ByteString self)
{
    // Not persisted: regions repeat their lock waits every second.
    private readonly DeadlockDetector _deadlocks = new(TimeSpan.FromSeconds(3));
    private readonly StoreTable _stores = new(config.StoreDisconnectTime) { MaxStoreDownTime = config.Scheduling.MaxStoreDownTime };
    private ClusterIdentityDecided? _identity;
    private Region? _firstRegion;

    /// <summary>Invariant: <c>_nextId &lt;= _windowEnd + 1</c> once the events of the last answer are applied.</summary>
    private ulong _nextId = 1;
    private ulong _windowEnd;

    /// <summary>The reason in the error that callers get; null while PD is serving.</summary>
    private string? _whyNotServing = "PD is starting";

    /// <exception cref="InvalidOperationException">The cluster is not founded.</exception>
    public ClusterIdentityDecided Cluster => _identity ?? throw new InvalidOperationException("the cluster is not founded");

    public ulong ClusterId => _identity?.ClusterId ?? 0;

    public APIVersion ApiVersion => _identity?.ApiVersion ?? Founding.ModeOf(config);

    public bool IsBootstrapped => _firstRegion is not null;

    public RegionTable Regions { get; } = new();

    public IEnumerable<Store> Stores => _stores.All;

    /// <summary>Returns the current members of the meta group.</summary>
    public Func<IReadOnlyList<MetaMember>> MetaMembers { get; init; } = () => [];

    public bool IsFounded => _identity is not null;

    /// <summary>Whether PD is serving: it has started, and its release has not begun.</summary>
    public bool IsServing => _whyNotServing is null;

    /// <summary>The newest incarnation whose start is durable.</summary>
    public IncarnationStarted? Incarnation { get; private set; }

    /// <summary>The newest timestamp window. Has no lease if its incarnation was released. Null if no timestamp was ever issued.</summary>
    public TimestampWindowExtended? TimestampWindow { get; private set; }

    /// <summary>Returns the first events of this incarnation. PD serves once they are applied.</summary>
    /// <param name="founding">The events that found the cluster, see <see cref="Founding"/>; empty if it already exists.</param>
    /// <exception cref="InvalidOperationException">The cluster was founded with another API mode.</exception>
    public IReadOnlyList<IMessage> Start(IReadOnlyList<IMessage> founding)
    {
        if (_identity is not null && Founding.WhyOtherMode(_identity, config) is { } why)
            throw new InvalidOperationException(why);
        return [.. founding, new IncarnationStarted { Id = self, Address = config.Address }];
    }

    // Skip the rest of the last window: some of its ids may already be in use.
    private void Serve() => (_nextId, _whyNotServing, _lastBegun) = (_windowEnd + 1, null, TimestampWindow?.End ?? 0);

    /// <summary>Makes PD refuse requests with this reason until it serves. Callers retry.</summary>
    public void Wait(string why) => _whyNotServing = why;

    /// <summary>Makes PD refuse all further requests.</summary>
    /// <returns>The incarnation's last event.</returns>
    public IMessage Release()
    {
        Wait("PD is moving to another node");
        return new IncarnationReleased { Id = self };
    }

    public TimestampWindowExtended ExtendTimestamps(long end, TimeSpan lease) =>
        new() { End = end, LeaseMillis = (ulong)Math.Ceiling(lease.TotalMilliseconds), IncarnationId = self };

    /// <param name="now">Monotonic.</param>
    /// <param name="wall">Milliseconds since 1970 UTC.</param>
    /// <returns>
    /// Null if the message is not a command of PD. Requests for timestamps aren't handled here, but by <see cref="TimestampOracle{TCaller}"/>.
    /// </returns>
    public PdDecision? Process(object command, TimeSpan now, long wall)
    {
        if (IsServing)
            NoteTime(now);
        switch (command)
        {
            case GetMembersRequest request:
                return NotServing() is { } e01 ? PdDecision.Reply(new GetMembersResponse { Header = e01 }) : Members(request);
            case ReportLockWaitsRequest request:
                return PdDecision.Reply(Refusal(request.Header) is { } e03
                    ? new ReportLockWaitsResponse { Header = e03 }
                    : new ReportLockWaitsResponse { Header = Ok(), Cycles = { _deadlocks.Report(request.Ended, request.Waits, now) } });
            case GetClusterIdentityRequest:
                return PdDecision.Reply(NotServing() is { } e02 ? new GetClusterIdentityResponse { Header = e02 } : Identity());
            case BeginGc:
                return Begin(now, wall);
            case GcEnded ended:
                return End(ended);
            case AllocIDRequest request:
                return Refusal(request.Header) is { } e1 ? PdDecision.Reply(new AllocIDResponse { Header = e1 }) : Alloc(request);
            case PutStoreRequest request:
                return Refusal(request.Header) is { } e2 ? PdDecision.Reply(new PutStoreResponse { Header = e2 }) : Put(request, now);
            case IsBootstrappedRequest request:
                return PdDecision.Reply(Refusal(request.Header) is { } e3 ? new IsBootstrappedResponse { Header = e3 } : Bootstrapped());
            case StoreHeartbeatRequest request:
                return Refusal(request.Header) is { } e4
                    ? PdDecision.Reply(new StoreHeartbeatResponse { Header = e4 })
                    : Heartbeat(request, now);
            case RegionHeartbeatRequest request:
                return Refusal(request.Header) is { } e5
                    ? PdDecision.Reply(new RegionHeartbeatResponse { Header = e5 })
                    : Heartbeat(request, now);
            case GetStoreRequest request:
                return PdDecision.Reply(Refusal(request.Header) is { } e6 ? new GetStoreResponse { Header = e6 } : Get(request));
            case GetAllStoresRequest request:
                return PdDecision.Reply(Refusal(request.Header) is { } e7 ? new GetAllStoresResponse { Header = e7 } : GetAll(request));
            case GetRegionRequest request:
                return PdDecision.Reply(WhenBootstrapped(request.Header) is { } e8
                    ? new GetRegionResponse { Header = e8 }
                    : Found(Regions.FindByKey(request.RegionKey)));
            case GetPrevRegionRequest request:
                return PdDecision.Reply(WhenBootstrapped(request.Header) is { } e9
                    ? new GetRegionResponse { Header = e9 }
                    : Found(Regions.FindPrevious(request.RegionKey)));
            case GetRegionByIDRequest request:
                return PdDecision.Reply(WhenBootstrapped(request.Header) is { } e10
                    ? new GetRegionResponse { Header = e10 }
                    : Found(Regions.Find(request.RegionId)));
            case ScanRegionsRequest request:
                return PdDecision.Reply(
                    WhenBootstrapped(request.Header) is { } e11 ? new ScanRegionsResponse { Header = e11 } : Scan(request));
            case AskBatchSplitRequest request:
                return WhenBootstrapped(request.Header) is { } e12
                    ? PdDecision.Reply(new AskBatchSplitResponse { Header = e12 })
                    : AskSplit(request, now);
            case ReportBatchSplitRequest request:
                return WhenBootstrapped(request.Header) is { } e13
                    ? PdDecision.Reply(new ReportBatchSplitResponse { Header = e13 })
                    : ReportSplit(request);
            case RegionHeartbeatsRequest request:
                return Refusal(request.Header) is { } e17
                    ? PdDecision.Reply(new RegionHeartbeatsResponse { Header = e17 })
                    : Heartbeat(request, now);
            case GetStoreStatusRequest request:
                return PdDecision.Reply(
                    Refusal(request.Header) is { } e14 ? new GetStoreStatusResponse { Header = e14 } : StatusOf(request, now));
            case RemoveStoreRequest request:
                return Refusal(request.Header) is { } e15
                    ? PdDecision.Reply(new RemoveStoreResponse { Header = e15 })
                    : Remove(request, now);
            case CancelStoreRemovalRequest request:
                return Refusal(request.Header) is { } e16
                    ? PdDecision.Reply(new CancelStoreRemovalResponse { Header = e16 })
                    : CancelRemoval(request);
            default:
                return ProcessSafePoints(command, wall) ?? ProcessKeyspaces(command, wall) ?? ProcessInquiries(command, now)
                    ?? ProcessRecovery(command, now)
                    ?? ProcessScheduling(command, now, wall);
        }
    }

    public void Apply(object @event)
    {
        switch (@event)
        {
            case ClusterIdentityDecided identity:
                _identity = identity;
                break;
            case IdWindowExtended ids:
                _windowEnd = ids.End;
                break;
            case StoreTableChanged changed:
                _stores.Put(changed.Store);
                RestartPatrol();
                break;
            case ClusterBootstrapped bootstrapped:
                _firstRegion = bootstrapped.FirstRegion;
                Regions.Put(bootstrapped.FirstRegion);
                UseSettings();
                break;
            case RegionTableChanged changed:
                foreach (var id in changed.RemovedRegionIds)
                    Regions.Remove(id);
                Regions.Put(changed.Regions);
                break;
            case IncarnationStarted started:
                Incarnation = started;
                if (started.Id == self)
                    Serve();
                break;
            case TimestampWindowExtended extended:
                TimestampWindow = extended;
                break;
            case IncarnationReleased released:
                // Clear only the released incarnation's own lease. An incarnation that is released soon after its start has not waited for its
                // predecessor's lease, which may still be valid.
                if (TimestampWindow is { } window && window.IncarnationId == released.Id)
                    TimestampWindow = new TimestampWindowExtended { End = window.End, IncarnationId = window.IncarnationId };
                break;
            case SafePointsChanged changed:
                _safePoints.Apply(changed);
                break;
            case KeyspaceChanged changed:
                _keyspaces.Put(changed.Keyspace);
                break;
            case MemberUrlsChanged changed:
                Put(changed.Member);
                break;
            case KeyKindChosen chosen:
                _keyKind = chosen.KeyKind;
                break;
            case ReplicasChanged changed:
                _replicas = changed.Replicas;
                UseSettings();
                break;
            case SettingChanged changed:
                Apply(changed);
                break;
            case SchedulerChanged changed:
                _schedulers.Apply(changed);
                break;
            case PlacementRuleChanged changed:
                _placement.Apply(changed);
                RestartPatrol();
                break;
            default:
                throw new InvalidOperationException(
                    $"unknown placement event {@event.GetType().Name}: was the journal written by a newer version?");
        }
    }

    public PlacementSnapshot ToSnapshot() => new()
    {
        Identity = _identity,
        IdWindowEnd = _windowEnd,
        Stores = { _stores.All },
        FirstRegion = _firstRegion,
        Regions = { Regions.All.Select(r => r.Region) },
        Incarnation = Incarnation,
        TimestampWindow = TimestampWindow,
        SafePoints = _safePoints.ToSnapshot(),
        Keyspaces = { _keyspaces.All },
        KeyKind = _keyKind,
        MemberUrls = { _memberUrls.Values },
        Replicas = _replicas,
        Settings = { _settings.Select(s => new SettingChanged { StoreId = s.Key.StoreId, Name = s.Key.Name, Value = s.Value }) },
        Schedulers = { _schedulers.Changes },
        PlacementRules = { _placement.All },
    };

    public void Restore(PlacementSnapshot snapshot)
    {
        _identity = snapshot.Identity;
        _windowEnd = snapshot.IdWindowEnd;
        _firstRegion = snapshot.FirstRegion;
        foreach (var store in snapshot.Stores)
            _stores.Put(store);
        Regions.Put(snapshot.Regions);
        (Incarnation, TimestampWindow) = (snapshot.Incarnation, snapshot.TimestampWindow);
        if (snapshot.SafePoints is { } safePoints)
            _safePoints.Apply(safePoints);
        foreach (var keyspace in snapshot.Keyspaces)
            _keyspaces.Put(keyspace);
        (_keyKind, _replicas) = (snapshot.KeyKind, snapshot.Replicas);
        foreach (var member in snapshot.MemberUrls)
            Put(member);
        foreach (var setting in snapshot.Settings)
            Apply(setting);
        foreach (var scheduler in snapshot.Schedulers)
            _schedulers.Apply(scheduler);
        foreach (var rule in snapshot.PlacementRules)
            _placement.Apply(new PlacementRuleChanged { Rule = rule });
        UseSettings();
    }

    private PdDecision Alloc(AllocIDRequest request)
    {
        var count = Math.Max(request.Count, 1);
        var events = new List<IMessage>();
        var first = TakeIds(count, events);
        // As in TiKV's PD, the answer contains the highest id of the batch.
        return new PdDecision(new AllocIDResponse { Header = Ok(), Id = first + count - 1, Count = count }, events);
    }

    private ulong TakeIds(uint count, List<IMessage> events)
    {
        var first = _nextId;
        _nextId += count;
        var last = first + count - 1;
        if (last > _windowEnd && !events.OfType<IdWindowExtended>().Any(e => e.End >= last))
            events.Add(new IdWindowExtended { End = last + config.IdWindow });
        return first;
    }

    private Region FirstRegionOn(List<Store> registered, List<IMessage> events)
    {
        var stores = registered.OrderBy(s => s.Id).Take(config.InitialStores).ToList();
        var regionId = TakeIds(1 + (uint)stores.Count, events);
        var region = new Region { Id = regionId, RegionEpoch = new RegionEpoch { ConfVer = 1, Version = 1 } };
        region.Peers.AddRange(stores.Select((store, i) => new Peer { Id = regionId + 1 + (ulong)i, StoreId = store.Id }));
        return region;
    }

    private IsBootstrappedResponse Bootstrapped() =>
        new() { Header = Ok(), Bootstrapped = IsBootstrapped, FirstRegion = _firstRegion };

    private PdDecision Heartbeat(RegionHeartbeatRequest request, TimeSpan now)
    {
        if (request.Region is null || request.Leader is null || !request.Region.Peers.Any(p => p.Id == request.Leader.Id))
            return PdDecision.Reply(new RegionHeartbeatResponse
            {
                Header = Fail(ErrorType.InvalidValue, "a region heartbeat needs a region and its leader among the region's peers")
            });

        var answer = AnswerTo(request.Region, request.Leader);
        var (stale, changed, replaced) = Regions.Judge(request.Region);
        if (stale)
            return PdDecision.Reply(answer);
        _pendingReports[request.Region.Id] = request;
        var events = new List<IMessage>();
        if (changed || replaced.Count > 0)
            events.Add(new RegionTableChanged { Regions = { request.Region }, RemovedRegionIds = { replaced } });
        var known = Regions.Find(request.Region.Id) ?? new RegionInfo(request.Region, request.Leader, request.Term);
        Plan(known with { Region = request.Region, Leader = request.Leader, Pending = request.PendingPeers }, answer, events, now);
        if (events.Count == 0)
            ObserveLeaders();
        return new PdDecision(answer, events);
    }

    // Heartbeats whose region change isn't durable yet. Their leaders and sizes are taken over once it is.
    private readonly Dictionary<ulong, RegionHeartbeatRequest> _pendingReports = [];

    /// <summary>Takes over the leaders and sizes from pending heartbeats. Called after the events of an answer are applied.</summary>
    public void ObserveLeaders()
    {
        foreach (var report in _pendingReports.Values)
        {
            if (Regions.Find(report.Region.Id) is { } known)
                Regions.Report(report.Region.Id, report.Leader, report.Term, StatisticsOf(report, known), report.PendingPeers);
        }

        _pendingReports.Clear();
    }

    /// <summary>Returns the region's new size and load. Values that the leader has not measured stay as they are known.</summary>
    /// <returns>Null if the leader has measured nothing yet.</returns>
    private static RegionStatistics? StatisticsOf(RegionHeartbeatRequest report, RegionInfo known)
    {
        if (report is { ApproximateSize: 0, Interval: null })
            return null;
        var statistics = new RegionStatistics(known.Statistics)
        {
            ApproximateSize = report.ApproximateSize,
            ApproximateKeys = report.ApproximateKeys,
        };
        if (report.Interval is not { } time)
            return statistics;
        (statistics.WrittenBytes, statistics.WrittenKeys) = (report.BytesWritten, report.KeysWritten);
        (statistics.ReadBytes, statistics.ReadKeys) = (report.BytesRead, report.KeysRead);
        statistics.Millis = 1000 * (time.EndTimestamp - time.StartTimestamp);
        return statistics;
    }

    private PdDecision AskSplit(AskBatchSplitRequest request, TimeSpan now)
    {
        var region = request.Region;
        if (region is null || Regions.Find(region.Id) is null)
            return PdDecision.Reply(
                new AskBatchSplitResponse { Header = Fail(ErrorType.RegionNotFound, $"region {region?.Id ?? 0} not found") });
        var events = new List<IMessage>();
        var answer = new AskBatchSplitResponse { Header = Ok() };
        _splitAt[region.Id] = now;
        for (var i = 0u; i < Math.Max(request.SplitCount, 1); i++)
        {
            var first = TakeIds(1 + (uint)region.Peers.Count, events);
            answer.Ids.Add(new SplitID
            {
                NewRegionId = first,
                NewPeerIds = { Enumerable.Range(1, region.Peers.Count).Select(n => first + (ulong)n) }
            });
            _splitAt[first] = now;
        }

        return new PdDecision(answer, events);
    }

    /// <summary>Records the regions of a split before their leaders send heartbeats of their own.</summary>
    private PdDecision ReportSplit(ReportBatchSplitRequest request)
    {
        var change = new RegionTableChanged();
        foreach (var region in request.Regions)
        {
            var (stale, changed, replaced) = Regions.Judge(region);
            if (stale || !changed)
                continue;
            change.Regions.Add(region);
            // The new regions' peers on the parent leader's store campaign at once. Name them as leaders until the real leaders report.
            if (Regions.Find(region.Id) is null && region.Peers.FirstOrDefault(p => p.StoreId == request.Header.SenderId) is { } leader)
                _pendingReports.TryAdd(region.Id, new RegionHeartbeatRequest { Region = region, Leader = leader });
            // Another region of the same split may still have its old, wider range here. Its own report follows in this loop.
            change.RemovedRegionIds.AddRange(replaced.Where(id => request.Regions.All(r => r.Id != id)));
        }

        return new PdDecision(new ReportBatchSplitResponse { Header = Ok() }, change.Regions.Count == 0 ? [] : [change]);
    }
}
