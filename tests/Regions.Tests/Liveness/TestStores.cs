using TiKvActors.Protocol;
using TiKvActors.Raft;
using TiKvActors.Regions.Liveness;

namespace TiKvActors.Regions.Tests.Liveness;

/// <summary>The liveness of several stores, and the heartbeats between them. The test advances the time.</summary>
internal sealed class TestStores(RaftConfig config)
{
    private readonly SortedDictionary<ulong, StoreLiveness> _stores = [];
    private readonly Random _random = new(1);

    public TimeSpan Now { get; set; } = TimeSpan.FromSeconds(10);

    /// <summary>Returns whether heartbeats from the first store to the second are lost.</summary>
    public Func<ulong, ulong, bool> IsCut { get; set; } = (_, _) => false;

    /// <summary>The stores that get neither ticks nor heartbeats.</summary>
    public HashSet<ulong> Paused { get; } = [];

    /// <summary>How far the wall clock of each store is ahead of its monotonic clock.</summary>
    public Dictionary<ulong, TimeSpan> WallOffsets { get; } = [];

    public Dictionary<ulong, StoreSpace> Spaces { get; } = [];

    public List<(ulong From, ulong To, StoreHeartbeat Heartbeat)> Sent { get; } = [];

    public StoreLiveness this[ulong id] => _stores.GetValueOrDefault(id) ?? Restart(id);

    public StoreLiveness Restart(ulong id)
    {
        _stores[id] = new StoreLiveness(config, (ulong)_random.NextInt64(1, long.MaxValue), () =>
            (Now + WallOffsets.GetValueOrDefault(id)).Ticks
        )
        {
            Space = () => Spaces.GetValueOrDefault(id, StoreSpace.Unlimited),
        };
        return _stores[id];
    }

    public void Send(ulong from, ulong to)
    {
        var heartbeat = this[from].HeartbeatTo(to, Now);
        Sent.Add((from, to, heartbeat));
        if (!IsCut(from, to) && !Paused.Contains(to))
            this[to].Receive(from, heartbeat, Now);
    }

    /// <returns>The peers that their stores have told of a change.</returns>
    public List<(ulong Store, ulong Region)> Tick(int times = 1, int maxRegions = int.MaxValue)
    {
        var told = new List<(ulong, ulong)>();
        for (var i = 0; i < times; i++)
        {
            Now += config.TickInterval;
            var running = _stores.Keys.Except(Paused).ToList();
            foreach (var from in running)
            {
                foreach (var to in this[from].TakeDueHeartbeats())
                    Send(from, to);
            }

            foreach (var id in running)
                told.AddRange(this[id].Tick(Now, maxRegions).Select(region => (id, region)));
        }

        return told;
    }
}
