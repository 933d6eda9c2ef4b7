using System.Collections.Concurrent;
using System.Globalization;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Placement;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Common;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Actors.Placement;

/// <summary>
/// The metrics of one incarnation of PD. An export reads single numbers, and the responses that
/// <see cref="PdMetricsPoller"/> got last, so it never waits for PD's actor. Thread-safe.
/// </summary>
internal sealed class PdMetrics : IDisposable
{
    private static readonly (StoreCondition Condition, string Type)[] _conditions =
    [
        (StoreCondition.Up, "store_up_count"),
        (StoreCondition.Disconnected, "store_disconnected_count"),
        (StoreCondition.Down, "store_down_count"),
        (StoreCondition.Removing, "store_offline_count"),
        (StoreCondition.Tombstone, "store_tombstone_count"),
    ];

    private static readonly (RegionProblem Problem, string Type)[] _problems =
    [
        (RegionProblem.MissingPeer, "miss-peer-region-count"),
        (RegionProblem.ExtraPeer, "extra-peer-region-count"),
        (RegionProblem.DownPeer, "down-peer-region-count"),
        (RegionProblem.PendingPeer, "pending-peer-region-count"),
        (RegionProblem.RemovingPeer, "offline-peer-region-count"),
        (RegionProblem.LearnerPeer, "learner-peer-region-count"),
        (RegionProblem.EmptyRegion, "empty-region-count"),
        (RegionProblem.NoLeader, "no-leader-region-count"),
        (RegionProblem.MisplacedPeer, "misplaced-peer-region-count"),
        (RegionProblem.MisplacedLeader, "misplaced-leader-region-count"),
        (RegionProblem.DamagedPeer, "damaged-peer-region-count"),
    ];

    private static readonly (OperatorStatus Status, string Event)[] _events =
    [
        (OperatorStatus.Success, "finish"),
        (OperatorStatus.Timeout, "timeout"),
        (OperatorStatus.Cancel, "cancel"),
        (OperatorStatus.Replace, "replace"),
    ];

    private readonly NodeInstruments _metrics;
    private readonly ConcurrentDictionary<(string Kind, OperatorStatus Status), long> _ended = new();
    private readonly AtomicCounter _timestampRequests = new();
    private readonly AtomicCounter _timestamps = new();
    private readonly ConcurrentDictionary<Type, IPdResponse> _responses = new();

    /// <param name="address">host:port of PD's node.</param>
    public PdMetrics(string address, PdState state)
    {
        _metrics = new NodeInstruments(address);
        _metrics.Gauge("pd.tso.role", "1 if PD serves on this node, 0 while it starts or ends", () =>
            state.IsServing ? 1 : 0
        );
        _metrics.Counter("pd.tso.requests", "Requests for timestamps that PD has granted", () =>
            _timestampRequests.Value
        );
        _metrics.Counter("pd.tso.timestamps", "Timestamps that PD has issued", () => _timestamps.Value);
        _metrics.Gauge(
            "pd.cluster.status",
            "Stores in each state, such as store_up_count; region_count; leader_count",
            () => ClusterStatus()
        );
        _metrics.Gauge(
            "pd.scheduler.store_status",
            "Each store's region_count, leader_count, region_score and leader_score",
            () => StoreStatus()
        );
        _metrics.Gauge("pd.regions.status", "Regions with each kind of problem, such as miss-peer-region-count", () =>
            RegionStatus()
        );
        _metrics.Gauge("pd.schedule.running_operators", "Changes of regions that are in progress", () =>
            state.RunningOperators
        );
        _metrics.CounterWithoutSuffix(
            "pd.schedule.operators_count",
            "Operators that have ended by finish, timeout, cancel or replace",
            () =>
                from kind in _ended.Keys.Select(key => key.Kind).Distinct()
                from end in _events
                select new MetricSample(
                    _ended.GetValueOrDefault((kind, end.Status)),
                    ("type", kind),
                    ("event", end.Event)
                )
        );
        _metrics.Gauge("pd.gc.gc_safepoint", "The gc_safepoint and the txn_safepoint, as timestamps", () =>
            FromGc(gc =>
                [
                    new(gc.GcState.GcSafePoint, ("type", "gc_safepoint")),
                    new(gc.GcState.TxnSafePoint, ("type", "txn_safepoint")),
                ]
            )
        );
        _metrics.Gauge(
            "pd.gc.safepoint_age_seconds",
            "How far the GC safe point is behind PD's time; 0 until there is one",
            () => FromGc(gc => [new(AgeOfSafePoint(gc))])
        );
        _metrics.Gauge("pd.gc.barriers", "Barriers that keep old versions", () =>
            FromGc(gc => [new(gc.GcState.GcBarriers.Count)])
        );
        _metrics.Gauge(
            "pd.backup.age_seconds",
            "The age of a schedule's last good backup, or of the schedule if it has none",
            () => BySchedule((s, now) => Math.Max(0, now - (s.Record.LastGood?.StartedAt ?? s.Record.AddedAt)) / 1000.0)
        );
        _metrics.Gauge("pd.backup.overdue", "1 if a backup was still not complete when the next one became due", () =>
            BySchedule((s, _) => s.IsOverdue ? 1 : 0)
        );
        _metrics.Gauge(
            "pd.backup.failures",
            "Failed attempts since a schedule's last good backup; 0 while it is paused",
            () => BySchedule((s, _) => s.Record.IsPaused ? 0 : s.Record.Failures)
        );
        _metrics.Gauge("pd.log_backup.lag_seconds", "The age of a log backup task's checkpoint", () =>
            ByTask(task => task.LagMillis / 1000.0)
        );
        _metrics.Gauge("pd.log_backup.failing", "1 if a log backup task can't write its log or its full backup", () =>
            ByTask(task => task.State == LogBackupStatus.Types.State.Failing ? 1 : 0)
        );
        _metrics.Gauge("tikv.pd.inconsistent_regions", "Regions whose replicas differ", () =>
            state.InconsistentRegions
        );
        _metrics.Counter("tikv.pd.verifications", "Comparisons of a region in which all replicas took part", () =>
            state.CompletedVerifications
        );
    }

    public void CountTimestamps(uint count)
    {
        _timestampRequests.Add(1);
        _timestamps.Add(count);
    }

    public void CountEndedOperator(string kind, OperatorStatus status) =>
        _ended.AddOrUpdate((kind, status), 1, (_, count) => count + 1);

    public void Update(IPdResponse response) => _responses[response.GetType()] = response;

    public void Dispose() => _metrics.Dispose();

    private T? Last<T>()
        where T : class, IPdResponse => (T?)_responses.GetValueOrDefault(typeof(T));

    private IEnumerable<MetricSample> ClusterStatus() =>
        Last<GetStoreStatusResponse>() is not { Stores: var stores } status
            ? []
            :
            [
                .. _conditions.Select(c => new MetricSample(
                    stores.Count(store => store.Condition == c.Condition),
                    ("type", c.Type)
                )),
                new MetricSample(status.Replication.Regions, ("type", "region_count")),
                new MetricSample(stores.Sum(store => (long)store.Leaders), ("type", "leader_count")),
            ];

    private IEnumerable<MetricSample> StoreStatus()
    {
        var stores = Last<GetStoreStatusResponse>()?.Stores ?? [];
        foreach (var store in stores.Where(store => store.Condition != StoreCondition.Tombstone))
        {
            var id = store.Store.Id.ToString(CultureInfo.InvariantCulture);
            (string, string)[] labels = [("address", store.Store.Address), ("store", id)];
            yield return new MetricSample(store.Regions, [.. labels, ("type", "region_count")]);
            yield return new MetricSample(store.Leaders, [.. labels, ("type", "leader_count")]);
            yield return new MetricSample(store.RegionScore, [.. labels, ("type", "region_score")]);
            yield return new MetricSample(store.LeaderScore, [.. labels, ("type", "leader_score")]);
        }
    }

    private IEnumerable<MetricSample> RegionStatus() =>
        Last<CheckRegionsResponse>() is not { Problems: var found }
            ? []
            : _problems.Select(p => new MetricSample(
                found.FirstOrDefault(count => count.Problem == p.Problem)?.Regions ?? 0,
                ("type", p.Type)
            ));

    private IEnumerable<MetricSample> BySchedule(Func<BackupScheduleStatus, long, double> read) =>
        Last<ListBackupSchedulesResponse>() is not { } backups
            ? []
            : backups.Schedules.Select(s => new MetricSample(
                read(s, backups.NowMillis),
                ("schedule", s.Record.Spec.Name)
            ));

    private IEnumerable<MetricSample> ByTask(Func<LogBackupStatus, double> read) =>
        Last<ListLogBackupsResponse>()
            ?.LogBackups.Select(task => new MetricSample(read(task), ("task", task.Record.Spec.Name)))
        ?? [];

    private MetricSample[] FromGc(Func<GetGCStateResponse, MetricSample[]> read) =>
        Last<GetGCStateResponse>() is { } gc ? read(gc) : [];

    private static double AgeOfSafePoint(GetGCStateResponse gc) =>
        gc.GcState.GcSafePoint == 0
            ? 0
            : ((long)gc.NowMillis - TimestampLayout.Physical((long)gc.GcState.GcSafePoint)) / 1000.0;
}
