using TiKvActors.Protocol;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Placement.Tables;

/// <summary>What an administrator has set for one store.</summary>
internal sealed record PerStoreSettings
{
    public static PerStoreSettings Default { get; } = new();

    /// <summary>The store's share of the leaders, in proportion to the other stores' weights.</summary>
    public double LeaderWeight { get; init; } = 1;

    /// <summary>The store's share of the data.</summary>
    public double RegionWeight { get; init; } = 1;

    /// <summary>
    /// How many new peers the store gets in a minute. Null: <see cref="SchedulingConfig.StoreLimit"/>.
    /// </summary>
    public double? Limit { get; init; }

    /// <summary>Labels that replace those of the store's own configuration.</summary>
    public IReadOnlyDictionary<string, string> Labels { get; init; } = new Dictionary<string, string>();
}

/// <summary>
/// The stores of the cluster. Their registrations and removals are durable; the times of their last heartbeats are not.
/// <code>
///   up ⇄ disconnected ⇄ down          (by heartbeats)
///        │  ▲
///  remove│  │cancel
///        ▼  │
///      removing ──(no region has a peer there)──► tombstone
/// </code>
/// All times are monotonic.
/// </summary>
/// <param name="disconnectTime">A store without a heartbeat for this long gets no new peers or leaders.</param>
internal sealed class StoreTable(TimeSpan disconnectTime)
{
    /// <summary>The threshold on TiKV's scale of slow scores, from 1 to 100.</summary>
    private const ulong DegradedScore = 80;

    /// <summary>
    /// How long a store that has returned may take to catch up, to compile its code, or to find out that it must
    /// restart. PD gives it no leaders meanwhile.
    /// </summary>
    private static readonly TimeSpan _settlingTime = TimeSpan.FromSeconds(10);

    private readonly SortedList<ulong, Store> _stores = [];
    private readonly Dictionary<ulong, StoreStats> _stats = [];
    private readonly Dictionary<ulong, TimeSpan> _lastSeenAt = [];
    private readonly Dictionary<ulong, TimeSpan> _returnedAt = [];
    private readonly Dictionary<ulong, PerStoreSettings> _policies = [];
    private readonly HashSet<ulong> _stopping = [];
    private TimeSpan? _startedAt;

    public TimeSpan DisconnectTime => disconnectTime;

    /// <summary>A store without a heartbeat for this long is down, and its peers are replaced.</summary>
    public TimeSpan MaxStoreDownTime { get; set; }

    /// <summary>All stores in id order.</summary>
    public IEnumerable<Store> All => _stores.Values;

    public int Count => _stores.Count;

    public Store? Find(ulong id) => _stores.GetValueOrDefault(id);

    /// <summary>
    /// Returns a node's store; null if it has only tombstones. A destroyed store yields to its successor.
    /// </summary>
    public Store? At(string address) =>
        All.Where(s => s.Address == address && s.State != StoreState.Tombstone).MinBy(s => s.PhysicallyDestroyed);

    public StoreStats? StatsOf(ulong id) => _stats.GetValueOrDefault(id);

    public void Put(Store store) => _stores[store.Id] = store;

    /// <summary>
    /// Records when this PD started to serve; later calls change nothing. The downtime of a store that has sent no
    /// heartbeat since is measured from here.
    /// </summary>
    public void NoteStart(TimeSpan now) => _startedAt ??= now;

    public TimeSpan Uptime(TimeSpan now) => now - (_startedAt ?? now);

    /// <summary>
    /// Ignores a time in which PD itself was not running, so that no store counts as unresponsive because of it.
    /// </summary>
    public void SkipSuspension(TimeSpan time)
    {
        _startedAt += time;
        foreach (var id in _lastSeenAt.Keys)
            _lastSeenAt[id] += time;
    }

    public void NoteHeartbeat(StoreStats stats, TimeSpan now, bool isStopping)
    {
        if (isStopping)
            _stopping.Add(stats.StoreId);
        else
            _stopping.Remove(stats.StoreId);
        if (!IsAlive(stats.StoreId, now))
            _returnedAt[stats.StoreId] = now;
        _stats[stats.StoreId] = stats;
        _lastSeenAt[stats.StoreId] = now;
    }

    /// <summary>
    /// Returns the latest time that the clocks of more than half of the stores had reached at their last heartbeats, in
    /// Unix seconds; 0 if too few of them have sent one.
    /// </summary>
    public ulong MajoritySeconds()
    {
        var times = All.Where(s => !IsGone(s))
            .Select(s => StatsOf(s.Id)?.Interval?.EndTimestamp ?? 0)
            .OrderDescending()
            .ToList();
        return times.Count == 0 ? 0 : times[times.Count / 2];
    }

    /// <summary>Records a liveness signal from a store without new statistics, such as its registration.</summary>
    /// <param name="isNew">True if the store has never been registered before.</param>
    public void NoteAlive(ulong id, TimeSpan now, bool isNew = false)
    {
        _lastSeenAt[id] = now;
        if (!isNew)
            _returnedAt[id] = now;
    }

    /// <summary>Returns whether the store has just restarted or reconnected.</summary>
    public bool HasJustReturned(ulong id, TimeSpan now) =>
        _returnedAt.TryGetValue(id, out var at) && now - at < _settlingTime;

    /// <summary>Returns the time of the store's last liveness signal; null if none since PD started.</summary>
    public TimeSpan? LastSeenAt(ulong id) => _lastSeenAt.TryGetValue(id, out var at) ? at : null;

    public TimeSpan SilenceOf(ulong id, TimeSpan now) => now - (LastSeenAt(id) ?? _startedAt ?? now);

    /// <summary>Returns whether the store reported in its last heartbeat that its node is degraded.</summary>
    public bool IsDegraded(ulong id) => StatsOf(id)?.SlowScore >= DegradedScore;

    public StoreCondition ConditionOf(Store store, TimeSpan now) =>
        store.State switch
        {
            StoreState.Offline => StoreCondition.Removing,
            StoreState.Tombstone => StoreCondition.Tombstone,
            _ when SilenceOf(store.Id, now) >= MaxStoreDownTime => StoreCondition.Down,
            _ when SilenceOf(store.Id, now) >= disconnectTime => StoreCondition.Disconnected,
            _ => StoreCondition.Up,
        };

    /// <summary>Returns whether the store may get new peers and leaders.</summary>
    public bool IsUp(ulong id, TimeSpan now) =>
        Find(id) is { } store && ConditionOf(store, now) == StoreCondition.Up && !_stopping.Contains(id);

    /// <summary>Returns whether the store has given a recent liveness signal, even if it is being removed.</summary>
    public bool IsAlive(ulong id, TimeSpan now) => SilenceOf(id, now) < disconnectTime;

    /// <summary>Returns whether the store is being removed, so that regions have to leave it.</summary>
    public bool IsRemoved(ulong id) => Find(id) is { State: StoreState.Offline or StoreState.Tombstone };

    /// <summary>Returns whether the store has been unresponsive for so long that its peers are replaced.</summary>
    public bool IsDown(ulong id, TimeSpan now) => SilenceOf(id, now) >= MaxStoreDownTime && _stores.ContainsKey(id);

    /// <summary>Returns whether regions have to leave the store.</summary>
    public bool MustEvacuate(ulong id, TimeSpan now) => IsRemoved(id) || IsDown(id, now);

    internal PerStoreSettings PolicyOf(ulong id) => _policies.GetValueOrDefault(id, PerStoreSettings.Default);

    internal void Set(ulong id, PerStoreSettings policy) => _policies[id] = policy;

    /// <summary>Returns the value of a label, or an empty string.</summary>
    public string LabelOf(ulong id, string key)
    {
        if (PolicyOf(id).Labels.TryGetValue(key, out var value))
            return value;
        foreach (var label in Find(id)?.Labels ?? [])
        {
            if (label.Key == key)
                return label.Value;
        }

        return "";
    }

    /// <summary>Returns whether a placement rule allows replicas on the store.</summary>
    public bool Satisfies(ulong id, PlacementRule rule)
    {
        for (var i = 0; i < rule.Constraints.Count; i++)
        {
            if (!IsMet(rule.Constraints[i], LabelOf(id, rule.Constraints[i].Key)))
                return false;
        }

        return true;
    }

    private static bool IsMet(LabelConstraint constraint, string value) =>
        constraint.Operator switch
        {
            LabelOperator.In => constraint.Values.Contains(value),
            LabelOperator.NotIn => !constraint.Values.Contains(value),
            LabelOperator.Exists => value.Length > 0,
            LabelOperator.NotExists => value.Length == 0,
            // The constraint of a newer version. It does the least harm if the replicas stay where they are.
            _ => true,
        };

    /// <summary>
    /// Returns the store with the labels that count: those that an administrator has set replace its own.
    /// </summary>
    public Store WithLabels(Store store)
    {
        var labels = PolicyOf(store.Id).Labels;
        if (labels.Count == 0)
            return store;
        var labelled = store.Clone();
        labelled.Labels.Clear();
        labelled.Labels.AddRange(store.Labels.Where(l => !labels.ContainsKey(l.Key)));
        labelled.Labels.AddRange(
            labels
                .OrderBy(l => l.Key, StringComparer.Ordinal)
                .Select(l => new StoreLabel { Key = l.Key, Value = l.Value })
        );
        return labelled;
    }

    /// <summary>
    /// Returns whether the store was removed permanently. It may no longer register or send heartbeats.
    /// </summary>
    public static bool IsGone(Store store) => store.State == StoreState.Tombstone || store.PhysicallyDestroyed;
}
