using TiKvActors.Protocol;
using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Protocol.RaftServerpb;

namespace TiKvActors.Simulation.Stores;

/// <summary>
/// The network between the stores. Drops, duplicates, delays and reorders messages; links can be cut in one direction
/// or in both.
/// </summary>
internal sealed class StoreNetwork(StoreCluster cluster)
{
    private readonly HashSet<(ulong From, ulong To)> _cut = [];

    // The narrow uplinks in bytes per election timeout, when each is free again, and the last arrival on each link.
    private readonly Dictionary<ulong, double> _rates = [];
    private readonly Dictionary<ulong, TimeSpan> _busyUntil = [];
    private readonly Dictionary<(ulong From, ulong To), TimeSpan> _lastArrival = [];
    private readonly World _world = cluster.World;

    public bool IsReliable { get; set; }

    /// <summary>The number of messages so far that concern a region.</summary>
    public long RegionMessages { get; private set; }

    public void Cut(ulong from, ulong to) => _cut.Add((from, to));

    public void CutBoth(ulong a, ulong b)
    {
        Cut(a, b);
        Cut(b, a);
    }

    public void Heal() => _cut.Clear();

    /// <summary>Limits the rate of a store's uplink, which all its links share.</summary>
    /// <param name="megabits">The equivalent in Mbit/s at the product's scale.</param>
    public void Narrow(ulong storeId, double megabits) => _rates[storeId] = megabits * 125_000 / SimLinks.Scale;

    public void Widen(ulong storeId) => _rates.Remove(storeId);

    /// <summary>If set, delays the next announcement of a snapshot of this region.</summary>
    public (ulong RegionId, TimeSpan Delay)? LateSnapshot { get; set; }

    /// <param name="batch">The messages. An empty batch only shows that the store is alive.</param>
    public void SendRaft(SimStore from, ulong to, List<RaftMessage> batch)
    {
        if (from.Links is { } links)
        {
            links.Send(to, batch);
            return;
        }

        var id = from.Id;
        var heartbeat = from.Liveness.HeartbeatTo(to, from.Now);
        RegionMessages += batch.Count + (heartbeat.Promised?.Followers.Count ?? 0);
        if (
            LateSnapshot is { } late
            && batch.Exists(m => m.RegionId == late.RegionId && m.Message?.MsgType == MessageType.MsgSnapshot)
        )
        {
            LateSnapshot = null;
            _world.Coverage.Count("network: late announcement of a snapshot");
            _world.After(late.Delay, () => Deliver(to, store => store.OnRaftBatch(id, heartbeat, batch)));
            return;
        }

        Send(from, to, store => store.OnRaftBatch(id, heartbeat, batch));
    }

    /// <summary>Sends a batch of a <see cref="SimLinks"/>. As on a connection, batches mostly stay in order.</summary>
    public void SendBatch(SimStore from, ulong to, StoreRaftBatch batch)
    {
        batch.Heartbeat = from.Liveness.HeartbeatTo(to, from.Now);
        RegionMessages += (batch.Batch?.Msgs.Count ?? 0) + (batch.Heartbeat?.Promised?.Followers.Count ?? 0);
        var departure = Later(_world.Now + from.DepartsIn, _busyUntil.GetValueOrDefault(from.Id));
        if (_rates.TryGetValue(from.Id, out var rate))
            departure += cluster.Timeout * (batch.CalculateSize() / rate);
        _busyUntil[from.Id] = departure;
        var arrival = Later(
            departure + Latency(),
            _lastArrival.GetValueOrDefault((from.Id, to)) + TimeSpan.FromTicks(1)
        );
        _lastArrival[(from.Id, to)] = arrival;
        Send(from, to, store => store.OnLinkBatch(from.Id, batch), arrival - _world.Now - from.DepartsIn);

        static TimeSpan Later(TimeSpan a, TimeSpan b) => a > b ? a : b;
    }

    public TimeSpan Latency() => _world.Between(cluster.Timeout / 1000, cluster.Timeout / 30);

    public void Send(SimStore from, ulong to, Action<SimStore> deliver, TimeSpan? delay = null)
    {
        if (_cut.Contains((from.Id, to)))
        {
            _world.Coverage.Count("network: lost at a cut link");
            return;
        }

        if (!IsReliable && _world.Chance(cluster.Profile.Drop))
        {
            _world.Coverage.Count("network: dropped");
            return;
        }

        Schedule(from, to, deliver, delay);
        if (IsReliable || !_world.Chance(cluster.Profile.Duplicate))
            return;
        _world.Coverage.Count("network: duplicated");
        Schedule(from, to, deliver, delay);
    }

    private void Schedule(SimStore from, ulong to, Action<SimStore> deliver, TimeSpan? delay)
    {
        var latency = delay ?? Latency() + SimSites.RoundTrip(cluster, from.Id, to) / 2;
        if (!IsReliable && _world.Chance(cluster.Profile.Straggle))
        {
            latency = _world.Between(TimeSpan.Zero, 2 * cluster.Timeout);
            _world.Coverage.Count("network: straggler");
        }

        _world.After(from.DepartsIn + latency, () => Deliver(to, deliver));
    }

    private void Deliver(ulong to, Action<SimStore> deliver)
    {
        if (cluster.Store(to) is { IsUp: true } store)
            deliver(store);
    }
}
