using TiKvActors.Protocol;
using TiKvActors.Raft;

namespace TiKvActors.Regions.Liveness;

/// <summary>
/// A store's heartbeats with other stores, and the promises that depend on them: see docs/internals/leases.md. Peers
/// use it through <see cref="PeerLiveness"/>. Deterministic and thread-safe. All callers pass the same monotonic clock.
/// Compare CockroachDB's pkg/kv/kvserver/storeliveness.
/// </summary>
/// <param name="incarnation">
/// A random number from 1 to <see cref="long.MaxValue"/>, new for each start of the store.
/// </param>
/// <param name="wallTicks">Reads the machine's own wall clock: see <see cref="LeaseClockReading"/>.</param>
/// <param name="onSupportChanged">
/// Called under a lock when the support for a store is withdrawn (false), and when it returns (true).
/// </param>
internal sealed class StoreLiveness(
    RaftConfig config,
    ulong incarnation,
    Func<long> wallTicks,
    Action<ulong, bool>? onSupportChanged = null
)
{
    private readonly Lock _gate = new();
    private readonly SortedList<ulong, OtherStore> _stores = [];
    private readonly Dictionary<(ulong RegionId, ulong PeerId), FollowerPromise> _promises = [];

    // The regions whose peers have yet to learn of a change.
    private readonly SortedSet<ulong> _followersToTell = [];
    private readonly SortedSet<ulong> _leadersToTell = [];
    private volatile HealthReport _health = new();

    public HealthLevel Health => _health.Level;

    /// <summary>Why this store's node is degraded; null if it isn't.</summary>
    public HealthCause? DegradedBy => _health is { Level: not HealthLevel.Healthy } health ? health.Cause : null;

    /// <summary>Returns the disk space that this store reports in its heartbeats.</summary>
    public Func<StoreSpace> Space { get; init; } = () => StoreSpace.Unlimited;

    public int SupportedStores
    {
        get
        {
            lock (_gate)
                return _stores.Values.Count(store => store.Pair.GivenEpoch != 0);
        }
    }

    /// <summary>
    /// A heartbeat's round trip can take two of these intervals, and must come well within an election timeout.
    /// </summary>
    private int HeartbeatTicks => Math.Max(1, config.ElectionTimeoutTicks / 5);

    /// <summary>Returns the heartbeat for a batch that is about to be sent.</summary>
    public StoreHeartbeat HeartbeatTo(ulong storeId, TimeSpan now)
    {
        lock (_gate)
        {
            var store = StoreOf(storeId);
            store.TicksSinceSent = 0;
            store.AwaitsResponse = false;
            var heartbeat = store.Pair.MakeHeartbeat(now, WallTicks);
            heartbeat.Vitals = TakeVitals(store);
            store.Audit.AddTo(heartbeat);
            return heartbeat;
        }
    }

    private StoreVitals? TakeVitals(OtherStore store)
    {
        var space = Space();
        if (space == store.ReportedSpace)
            return null;
        store.ReportedSpace = space;
        return new StoreVitals
        {
            Health = _health,
            FreeBytes = space.FreeBytes,
            ReserveBytes = space.ReserveBytes,
        };
    }

    /// <summary>Handles the heartbeat of a batch. Call it before the batch's messages are delivered.</summary>
    /// <returns>The round trip that the heartbeat completes; null if none.</returns>
    public TimeSpan? Receive(ulong storeId, StoreHeartbeat heartbeat, TimeSpan now)
    {
        lock (_gate)
        {
            var store = StoreOf(storeId);
            var wasSilent = store.Pair.IsSilent;
            var isAccepted = store.Pair.Receive(heartbeat, now);
            if (!isAccepted)
                return null;
            store.AwaitsResponse |= wasSilent;
            Release(store.Audit.Receive(heartbeat));
            FollowEpochs(storeId, store);
            if (heartbeat.Vitals?.Health is { } health)
                FollowHealth(store, health.Level);
            if (heartbeat.EchoedIncarnation != incarnation)
                return null;
            return TimeSpan.FromTicks(Math.Max(0, now.Ticks - heartbeat.EchoedSentAt - heartbeat.EchoDelay));
        }
    }

    /// <summary>Sets the report that heartbeats carry. A new verdict gives the leaders a tick.</summary>
    public void SetHealth(HealthReport health)
    {
        lock (_gate)
        {
            var before = (Health, DegradedBy);
            _health = health;
            if (DegradedBy is null || (Health, DegradedBy) == before)
                return;
            foreach (var store in _stores.Values)
                TellLeaders(store);
        }
    }

    /// <summary>Returns the health of another store's node, as of its last heartbeat.</summary>
    public HealthLevel HealthOf(ulong storeId)
    {
        lock (_gate)
            return _stores.GetValueOrDefault(storeId)?.Health ?? HealthLevel.Healthy;
    }

    /// <summary>Called once in each tick interval, however busy the store is.</summary>
    /// <returns>The stores that need a batch now, even an empty one.</returns>
    public List<ulong> TakeDueHeartbeats()
    {
        lock (_gate)
        {
            var due = new List<ulong>();
            foreach (var (storeId, store) in _stores)
            {
                store.TicksSinceSent++;
                store.ReportedSpace = null;
                if (IsHeartbeatDue(store))
                    due.Add(storeId);
            }

            return due;
        }
    }

    private bool IsHeartbeatDue(OtherStore store)
    {
        if (store.AwaitsResponse || store.Audit.HasOutput)
            return true;

        // An unresponsive store gets heartbeats only while leaders here need it, so one that was removed is left alone.
        var isWanted = !store.Pair.IsSilent || store.Audit.Led.All.Count > 0;
        return isWanted && store.TicksSinceSent >= HeartbeatTicks;
    }

    /// <summary>
    /// Counts a tick of the store, and withdraws the support for stores that have been unresponsive for too long.
    /// </summary>
    /// <param name="maxRegions">
    /// Spreads the elections after the loss of a store, so that requests can overtake them.
    /// </param>
    /// <returns>
    /// The regions whose peers need a tick, because their promise has ended, their followers' support has changed, or
    /// they lead on a degraded node.
    /// </returns>
    public List<ulong> Tick(TimeSpan now, int maxRegions)
    {
        lock (_gate)
        {
            foreach (var (storeId, store) in _stores)
            {
                store.Pair.Tick(now);
                FollowEpochs(storeId, store);
                store.Audit.Tick();
            }

            var regions = _followersToTell.Concat(_leadersToTell).Take(maxRegions).ToList();
            _followersToTell.ExceptWith(regions);
            _leadersToTell.ExceptWith(regions);
            return regions;
        }
    }

    private void FollowEpochs(ulong storeId, OtherStore store)
    {
        if (store.ReceivedEpoch != store.Pair.Received.Epoch)
        {
            store.ReceivedEpoch = store.Pair.Received.Epoch;
            TellLeaders(store);
        }

        if (store.GivenEpoch == store.Pair.GivenEpoch)
            return;
        store.GivenEpoch = store.Pair.GivenEpoch;
        Release([.. store.Audit.Promised.All]);
        store.WasLost |= store.GivenEpoch == 0;
        if (store.WasLost)
            onSupportChanged?.Invoke(storeId, store.GivenEpoch != 0);
    }

    private void FollowHealth(OtherStore store, HealthLevel health)
    {
        // Leaders that have found no healthier successor may have one now.
        if (health < store.Health && health < Health)
            TellLeaders(store);
        store.Health = health;
    }

    private void TellLeaders(OtherStore store) =>
        _leadersToTell.UnionWith(store.Audit.Led.All.Select(follower => follower.RegionId));

    private void Release(FollowerKey[] followers)
    {
        foreach (var follower in followers)
        {
            EndPromise(follower.RegionId, follower.PeerId);
            _followersToTell.Add(follower.RegionId);
        }
    }

    private OtherStore StoreOf(ulong storeId)
    {
        if (_stores.TryGetValue(storeId, out var known))
            return known;
        var store = new OtherStore(new StoreSupportState(config, incarnation), new StalePromiseDetector(config));
        _stores.Add(storeId, store);
        return store;
    }

    // ---- for peers

    internal long WallTicks => wallTicks();

    internal FollowerPromise? FindPromise(ulong regionId, ulong peerId)
    {
        lock (_gate)
            return _promises.GetValueOrDefault((regionId, peerId));
    }

    /// <returns>Null if this store doesn't support the leader's.</returns>
    internal FollowerPromise? MakePromise(FollowerKey follower, ulong leaderId, ulong leaderStoreId)
    {
        lock (_gate)
        {
            EndPromise(follower.RegionId, follower.PeerId);
            if (!_stores.TryGetValue(leaderStoreId, out var store) || store.GivenEpoch == 0)
                return null;
            var promise = new FollowerPromise(follower, leaderId, leaderStoreId, store.GivenEpoch);
            _promises.Add((follower.RegionId, follower.PeerId), promise);
            store.Audit.Promised.Add(follower);
            return promise;
        }
    }

    internal void EndPromise(ulong regionId, ulong peerId)
    {
        lock (_gate)
        {
            if (!_promises.Remove((regionId, peerId), out var promise))
                return;
            promise.End();
            _stores[promise.LeaderStoreId].Audit.Promised.Remove(promise.Follower);
        }
    }

    internal StoreSupportState AddFollower(ulong storeId, FollowerKey follower)
    {
        lock (_gate)
        {
            var store = StoreOf(storeId);
            store.Audit.Led.Add(follower);
            return store.Pair;
        }
    }

    internal void RemoveFollower(ulong storeId, FollowerKey follower)
    {
        lock (_gate)
            _stores[storeId].Audit.Led.Remove(follower);
    }

    private sealed record OtherStore(StoreSupportState Pair, StalePromiseDetector Audit)
    {
        // The epochs on which the peers here have been told to rely.
        public ulong GivenEpoch { get; set; }
        public ulong ReceivedEpoch { get; set; }

        public HealthLevel Health { get; set; }

        /// <summary>The space in the last vitals for this store; null if it has got none in this tick.</summary>
        public StoreSpace? ReportedSpace { get; set; }

        public bool WasLost { get; set; }

        public long TicksSinceSent { get; set; }

        /// <summary>True if the store has sent a heartbeat after being unresponsive.</summary>
        public bool AwaitsResponse { get; set; }
    }
}

/// <summary>A follower's promise not to campaign or vote. Thread-safe.</summary>
internal sealed record FollowerPromise(FollowerKey Follower, ulong LeaderId, ulong LeaderStoreId, ulong Epoch)
{
    private volatile bool _holds = true;

    public bool Holds => _holds;

    public void End() => _holds = false;
}
