using TiKvActors.Protocol;
using TiKvActors.Regions.Peers;

namespace TiKvActors.Regions.Stores;

/// <summary>Why a store wakes a peer.</summary>
public enum WakeReason
{
    /// <summary>The store of another peer of the region has been silent for an election timeout.</summary>
    Silence,

    /// <summary>The store of another peer of the region has restarted.</summary>
    NewIncarnation,

    /// <summary>The Akka cluster reports the node of another peer's store as lost.</summary>
    Membership,

    /// <summary>
    /// The regular check. Messages can get lost, also those that should wake a peer, so every peer checks now and then
    /// that its leader still exists.
    /// </summary>
    Check,
}

/// <summary>
/// Tracks the hibernated peers of a store, and the stores of their regions' other peers. Exchanges one keepalive per
/// store for all regions together. Doesn't depend on an Akka cluster. Single-threaded, deterministic.
/// </summary>
/// <param name="lossAfter">How long another store may be silent before the peers that depend on it are woken.</param>
/// <param name="checkAfter">A peer is woken after one to about two times this.</param>
/// <param name="wake">
/// Wakes a peer. The last argument is the id of the lost store, or 0 if none was lost. May be called again for the same
/// peer until <see cref="Woke"/> is called.
/// </param>
/// <param name="sendKeepalive">Sends a keepalive to the store with this id.</param>
public sealed class HibernatedPeers<TPeer>(
    TimeSpan lossAfter,
    TimeSpan checkAfter,
    Random random,
    Action<TPeer, WakeReason, ulong> wake,
    Action<ulong> sendKeepalive
)
    where TPeer : class
{
    private sealed class Sleeper(TPeer peer, Hibernation hibernation)
    {
        public TPeer Peer => peer;

        public Hibernation Hibernation => hibernation;

        public TimeSpan CheckAt { get; set; }
    }

    private sealed class Neighbour
    {
        public TimeSpan HeardAt { get; set; }

        /// <summary>
        /// Whether the peers that depend on the store were woken because it is lost. They may hibernate again without
        /// it, unless it has their leader.
        /// </summary>
        public bool IsLost { get; set; }

        /// <summary>The incarnation of the store; 0 until it has reported one.</summary>
        public ulong Incarnation { get; set; }

        /// <summary>The number of hibernated peers here whose regions also have a peer on that store.</summary>
        public int Sleepers { get; set; }
    }

    /// <summary>
    /// How long a store gets keepalives after its last message, in units of the time after which a silent store
    /// counts as lost.
    /// </summary>
    private const int KeepalivePeriods = 60;

    /// <summary>
    /// After one to two times this, in the same units, a leader looks for a member that was absent when it fell asleep.
    /// </summary>
    private const int AbsentCheckPeriods = 30;

    /// <summary>
    /// The shortest time between two searches for peers that are due for their check. A search visits every hibernated
    /// peer. The peers that it wakes share their messages to other stores.
    /// </summary>
    private readonly TimeSpan _checkPause = checkAfter / 20 > lossAfter ? checkAfter / 20 : lossAfter;

    private readonly Dictionary<TPeer, Sleeper> _sleepers = [];
    private readonly SortedDictionary<ulong, Neighbour> _neighbours = [];
    private TimeSpan _lastTick;
    private TimeSpan _nextKeepalives;
    private TimeSpan _checkedAt;
    private TimeSpan _nextCheck = TimeSpan.MaxValue;

    public int Count => _sleepers.Count;

    public IEnumerable<RegionHeartbeat> Heartbeats =>
        _sleepers.Values.Select(s => s.Hibernation.Heartbeat).OfType<RegionHeartbeat>();

    public void Slept(TPeer peer, Hibernation hibernation, TimeSpan now)
    {
        Woke(peer);
        var sleeper = new Sleeper(peer, hibernation);
        ScheduleCheck(sleeper, now);
        _sleepers.Add(peer, sleeper);
        foreach (var storeId in hibernation.Stores)
        {
            var neighbour = NeighbourOf(storeId);
            // Start the timeout now: until now, the other store had no reason to send keepalives.
            neighbour.Sleepers++;
            if (neighbour.Sleepers == 1)
                neighbour.HeardAt = now;
        }
    }

    /// <summary>Removes a peer that is awake again or has stopped.</summary>
    public void Woke(TPeer peer)
    {
        if (!_sleepers.Remove(peer, out var sleeper))
            return;
        foreach (var storeId in sleeper.Hibernation.Stores)
            _neighbours[storeId].Sleepers--;
    }

    /// <summary>
    /// Records that a batch of messages, possibly an empty one, has arrived from a store. Wakes the peers that depend
    /// on that store if it has restarted.
    /// </summary>
    /// <param name="incarnation">The incarnation in the batch; 0 if there is none.</param>
    public void Heard(ulong storeId, ulong incarnation, TimeSpan now)
    {
        var neighbour = NeighbourOf(storeId);
        neighbour.HeardAt = now;
        var isAnother = neighbour.Incarnation != 0 && incarnation != neighbour.Incarnation;
        neighbour.Incarnation = incarnation;
        neighbour.IsLost = false;
        if (isAnother)
            WakeDependents(storeId, WakeReason.NewIncarnation);
    }

    /// <summary>
    /// Wakes the peers that depend on a lost store. If the store was lost already, wakes only those whose leader is
    /// there.
    /// </summary>
    public void Lost(ulong storeId, WakeReason reason)
    {
        var neighbour = NeighbourOf(storeId);
        WakeDependents(storeId, reason, onlyFollowers: neighbour.IsLost);
        neighbour.IsLost = true;
    }

    /// <summary>Called once in each of the store's ticks.</summary>
    public void Tick(TimeSpan now)
    {
        if (now - _lastTick > lossAfter / 2)
            RestartTimeouts(now);
        _lastTick = now;
        foreach (var (storeId, neighbour) in _neighbours)
        {
            if (neighbour.Sleepers == 0 || now - neighbour.HeardAt < lossAfter)
                continue;
            neighbour.HeardAt = now;
            Lost(storeId, WakeReason.Silence);
        }

        SendKeepalives(now);
        if (now >= _nextCheck && now - _checkedAt >= _checkPause)
            Check(now);
    }

    /// <summary>
    /// Restarts the timeouts of all other stores. This store was blocked for a while, so the others' messages may still
    /// be waiting to be handled.
    /// </summary>
    private void RestartTimeouts(TimeSpan now)
    {
        foreach (var neighbour in _neighbours.Values)
            neighbour.HeardAt = now;
    }

    private void SendKeepalives(TimeSpan now)
    {
        if (now < _nextKeepalives)
            return;
        _nextKeepalives = now + lossAfter / 4;
        foreach (var (storeId, neighbour) in _neighbours)
        {
            // A store without hibernated peers sends signs as well: the other one may have some.
            if (neighbour.Sleepers > 0 || now - neighbour.HeardAt < KeepalivePeriods * lossAfter)
                sendKeepalive(storeId);
        }
    }

    private void Check(TimeSpan now)
    {
        _checkedAt = now;
        _nextCheck = TimeSpan.MaxValue;
        foreach (var sleeper in _sleepers.Values)
        {
            if (now < sleeper.CheckAt)
            {
                _nextCheck = sleeper.CheckAt < _nextCheck ? sleeper.CheckAt : _nextCheck;
                continue;
            }

            ScheduleCheck(sleeper, now);
            wake(sleeper.Peer, WakeReason.Check, 0);
        }
    }

    private void ScheduleCheck(Sleeper sleeper, TimeSpan now)
    {
        // Regions that fell asleep together should not wake together.
        var after =
            sleeper.Hibernation.IsIncomplete && AbsentCheckPeriods * lossAfter < checkAfter
                ? AbsentCheckPeriods * lossAfter
                : checkAfter;
        sleeper.CheckAt = now + after * (1 + random.NextDouble());
        if (sleeper.CheckAt < _nextCheck)
            _nextCheck = sleeper.CheckAt;
    }

    /// <param name="onlyFollowers">Whether to wake only peers whose leader is on that store.</param>
    private void WakeDependents(ulong storeId, WakeReason reason, bool onlyFollowers = false)
    {
        foreach (var sleeper in _sleepers.Values)
        {
            if (
                onlyFollowers
                    ? sleeper.Hibernation.LeaderStoreId == storeId
                    : sleeper.Hibernation.Stores.Contains(storeId)
            )
                wake(sleeper.Peer, reason, storeId);
        }
    }

    private Neighbour NeighbourOf(ulong storeId)
    {
        if (!_neighbours.TryGetValue(storeId, out var neighbour))
            _neighbours.Add(storeId, neighbour = new Neighbour());
        return neighbour;
    }
}
