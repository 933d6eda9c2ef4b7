using System.Runtime.InteropServices;
using Google.Protobuf;
using TiKvActors.Placement;
using TiKvActors.Placement.Schedulers;
using TiKvActors.Placement.Tables;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.Pdpb;
using TiKvActors.Protocol.RaftCmdpb;
using TiKvActors.Regions;
using Peer = TiKvActors.Protocol.Metapb.Peer;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Benchmarks.PdSimulation;

/// <summary>The size of a simulated cluster, and the settings of its PD.</summary>
internal sealed record LargeClusterOptions(int Regions, int Stores, int Seed)
{
    public SchedulingConfig Scheduling { get; init; } = new();

    /// <summary>Whether PD has the scheduler of that name. The regions are scattered at first in any case.</summary>
    public bool HasCopysets { get; init; }

    /// <summary>How fast a store sends snapshots, and how fast it receives them.</summary>
    public double SnapshotBytesPerSecond { get; init; } = 1 << 30;

    /// <summary>How often leaders report their regions (<c>tikv.store.region-heartbeat-interval</c>).</summary>
    public TimeSpan RegionHeartbeatInterval { get; init; } = TimeSpan.FromSeconds(10);

    /// <summary>Returns the CPU time that the calling thread has used.</summary>
    public Func<TimeSpan> CpuTime { get; init; } = () => TimeSpan.Zero;
}

/// <summary>What PD does in the simulation.</summary>
internal enum PdWork
{
    /// <summary>Heartbeats of stores, and short heartbeats of regions that have not changed.</summary>
    Heartbeats,

    /// <summary>Heartbeats of regions whose peers or leader have changed.</summary>
    Changes,

    /// <summary>The patrol and the schedulers.</summary>
    Scheduling,
    Queries,

    /// <summary>
    /// Decoding of requests and encoding of responses and events. Other threads than that of PD's actor do it.
    /// </summary>
    Encoding,
}

/// <summary>
/// How evenly something is spread over the stores: the lowest and the highest value, in proportion to the mean.
/// </summary>
internal readonly record struct Spread(double Lowest, double Highest)
{
    public double Deviation => Math.Max(1 - Lowest, Highest - 1);

    public static Spread Of(IReadOnlyCollection<long> values) =>
        new(values.Min() / values.Average(), values.Max() / values.Average());
}

/// <summary>
/// The real <see cref="PdState"/> with simulated stores, in virtual time. Each region has three voters. The stores
/// execute PD's steps by the regions' own rules: a change of peers takes some milliseconds, and a new peer has to
/// receive a snapshot. Messages to and from PD are encoded, as between two nodes. The same options always lead to the
/// same history.
/// </summary>
internal sealed class LargeCluster
{
    private const ulong Cluster = 42;
    private const int Replicas = 3;

    /// <summary>The ids of a region and of its first peers are consecutive.</summary>
    private const int IdsPerRegion = 1 + Replicas;

    private const int MaxHeartbeats = 4096;
    private static readonly TimeSpan _storeInterval = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan _scheduleInterval = TimeSpan.FromMilliseconds(200);

    /// <summary>A region on its stores. It is small, so that a million of them hardly count.</summary>
    private struct ModelRegion
    {
        /// <summary>The encoded <see cref="Region"/>.</summary>
        public byte[] Config;
        public ulong Leader;
        public ushort LeaderStore;
        public uint Term;
        public uint ConfVer;
        public uint Size;

        /// <summary>The peer that waits for its snapshot; 0 if none.</summary>
        public ulong Pending;
    }

    private readonly LargeClusterOptions _options;
    private readonly Random _random;
    private readonly PdState _pd;
    private readonly ModelRegion[] _regions;
    private readonly ulong _firstRegion;
    private readonly ulong _firstId;
    private readonly PriorityQueue<Action, (long Ticks, long Order)> _events = new();
    private readonly List<StoreStats> _stores = [];
    private readonly List<long> _sizes = [];
    private readonly List<long> _leaders = [];
    private readonly List<TimeSpan> _receivesUntil = [];
    private readonly List<TimeSpan> _sendsUntil = [];
    private readonly TimeSpan[] _cpu = new TimeSpan[Enum.GetValues<PdWork>().Length];
    private readonly HashSet<(int Region, ulong Store)> _left = [];
    private readonly HashSet<(int Region, ulong Store)> _led = [];
    private readonly HashSet<ulong> _removed = [];
    private long _order;

    public LargeCluster(LargeClusterOptions options)
    {
        _options = options;
        _random = new Random(options.Seed);
        _regions = new ModelRegion[options.Regions];
        var config = new PdConfig(Replicas, Protocol.Kvrpcpb.APIVersion.V2)
        {
            Scheduling = options.Scheduling,
            Schedulers = [BalanceLeader.Name, BalanceRegion.Name, HotRegionScheduler.Reads, HotRegionScheduler.Writes],
            SplitsKeyspaces = true,
        };
        if (options.HasCopysets)
            config = config with { Schedulers = [.. config.Schedulers, CopysetScheduler.Name] };
        _pd = new PdState(config, ByteString.CopyFromUtf8("simulation"));
        Persist(_pd.Start(ClusterInitialization.New(config, Cluster)));
        AddStores(options.Stores);
        _firstRegion = Ask<IsBootstrappedResponse>(
            PdWork.Changes,
            new IsBootstrappedRequest { Header = Header }
        ).FirstRegion.Id;
        var ids = Ask<AllocIDResponse>(
            PdWork.Changes,
            new AllocIDRequest { Header = Header, Count = (uint)(options.Regions * IdsPerRegion) }
        );
        _firstId = ids.Id - ids.Count + 1;
        for (var i = 0; i < _regions.Length; i++)
            _regions[i] = NewRegion(i);
        At(Now + _scheduleInterval, Schedule);
        At(Now, BeginInterval);
    }

    public TimeSpan Now { get; private set; } = TimeSpan.FromHours(1);

    /// <summary>
    /// How many new peers PD has placed on stores, and how many of them went to a store that the region had left
    /// before.
    /// </summary>
    public (long All, long Back) PeerMoves { get; private set; }

    /// <summary>
    /// How many leaders have moved at PD's request, and how many of them went to a store that had led the region
    /// before.
    /// </summary>
    public (long All, long Back) LeaderMoves { get; private set; }

    /// <summary>The number of heartbeats of unchanged regions.</summary>
    public long Heartbeats { get; private set; }

    /// <summary>The events that PD has persisted.</summary>
    public (long Count, long Bytes) Events { get; private set; }

    /// <summary>The longest time that the schedulers have kept PD from other work, since it was last set.</summary>
    public TimeSpan LongestRun { get; set; }

    public IReadOnlyList<long> DataOfStores => _sizes;

    public IReadOnlyList<long> LeadersOfStores => _leaders;

    /// <summary>Returns the number of pairs of stores whose failure would leave a region without a majority.</summary>
    public static int CountPairs(IEnumerable<Region> regions) =>
        regions
            .Select(region => region.StoreIds().ToList())
            .SelectMany(stores => stores.SelectMany(a => stores.Where(b => a < b).Select(b => (a, b))))
            .Distinct()
            .Count();

    public IEnumerable<Region> ListRegions(bool withBusy) =>
        _regions.Where((_, index) => withBusy || !IsBusy(index)).Select(r => Region.Parser.ParseFrom(r.Config));

    private static RequestHeader Header => new() { ClusterId = Cluster };

    /// <summary>The CPU time that PD has used.</summary>
    public TimeSpan CpuOf(PdWork work) => _cpu[(int)work];

    // ---- Events

    public void AddStores(int count)
    {
        for (var i = 0; i < count; i++)
        {
            var id = (ulong)_stores.Count + 1;
            _stores.Add(
                new StoreStats
                {
                    StoreId = id,
                    Capacity = 16ul << 40,
                    Available = 16ul << 40,
                }
            );
            _sizes.Add(0);
            _leaders.Add(0);
            _receivesUntil.Add(Now);
            _sendsUntil.Add(Now);
            Ask<PutStoreResponse>(
                PdWork.Changes,
                new PutStoreRequest
                {
                    Header = Header,
                    Store = new Store { Id = id, Address = $"host:{id}" },
                }
            );
            // The stores don't report at the same time.
            At(Now + _storeInterval * _random.NextDouble(), () => ReportStore(id));
        }
    }

    /// <summary>Removes a store. It hands over its leaders first, so like a lost store it sends no snapshots.</summary>
    public void RemoveStore(ulong id)
    {
        _removed.Add(id);
        Ask<RemoveStoreResponse>(PdWork.Changes, new RemoveStoreRequest { Header = Header, StoreId = id });
    }

    /// <summary>Tells PD about all regions, as after an upgrade from an empty PD.</summary>
    public void ReportAllRegions()
    {
        for (var i = 0; i < _regions.Length; i++)
            ReportRegion(i);
    }

    public void Run(TimeSpan time)
    {
        var end = Now + time;
        while (_events.TryPeek(out _, out var due) && due.Ticks <= end.Ticks)
        {
            Now = TimeSpan.FromTicks(due.Ticks);
            _events.Dequeue()();
        }

        Now = end;
    }

    /// <summary>Asks PD for the regions of random keys.</summary>
    /// <param name="limit">The number of adjacent regions in one answer.</param>
    public void Query(int count, int limit)
    {
        for (var left = count; left > 0; left -= MaxHeartbeats)
        {
            var requests = Enumerable
                .Range(0, Math.Min(left, MaxHeartbeats))
                .Select(_ => KeyOf(_random.Next(_regions.Length)))
                .Select(key =>
                    limit == 1
                        ? (IMessage)new GetRegionRequest { Header = Header, RegionKey = key }
                        : new ScanRegionsRequest
                        {
                            Header = Header,
                            StartKey = key,
                            Limit = limit,
                        }
                )
                .ToList();
            var encoded = requests.ConvertAll(r => r.ToByteArray());
            var began = _options.CpuTime();
            for (var i = 0; i < requests.Count; i++)
                requests[i] = requests[i].Descriptor.Parser.ParseFrom(encoded[i]);
            var decoded = _options.CpuTime();
            var responses = requests.ConvertAll(r =>
                _pd.Process(r, Now, wall: (long)Now.TotalMilliseconds)!.Value.Response
            );
            var decided = _options.CpuTime();
            responses.ForEach(a => a.ToByteArray());
            _cpu[(int)PdWork.Queries] += decided - decoded;
            _cpu[(int)PdWork.Encoding] += _options.CpuTime() - decided + (decoded - began);
        }
    }

    private void At(TimeSpan time, Action action) => _events.Enqueue(action, (time.Ticks, _order++));

    private void In(double milliseconds, Action action) => At(Now + TimeSpan.FromMilliseconds(milliseconds), action);

    // ---- Heartbeats

    private void ReportStore(ulong id)
    {
        if (_removed.Contains(id) && _sizes[(int)id - 1] == 0)
            return;
        var stats = _stores[(int)id - 1];
        stats.Available = stats.Capacity - (ulong)_sizes[(int)id - 1];
        Ask<StoreHeartbeatResponse>(PdWork.Heartbeats, new StoreHeartbeatRequest { Header = Header, Stats = stats });
        At(Now + _storeInterval, () => ReportStore(id));
    }

    /// <summary>Lets each store report all regions that it leads once in this interval.</summary>
    private void BeginInterval()
    {
        var led = new List<int>[_stores.Count];
        for (var i = 0; i < led.Length; i++)
            led[i] = new List<int>((int)_leaders[i]);
        for (var i = 0; i < _regions.Length; i++)
        {
            if (_regions[i].LeaderStore != 0)
                led[_regions[i].LeaderStore - 1].Add(i);
        }

        for (var i = 0; i < led.Length; i++)
        {
            var store = (ushort)(i + 1);
            var regions = led[i];
            At(Now + _options.RegionHeartbeatInterval * i / led.Length, () => Report(store, regions));
        }

        At(Now + _options.RegionHeartbeatInterval, BeginInterval);
    }

    private void Report(ushort store, List<int> regions)
    {
        foreach (var chunk in regions.Where(i => _regions[i].LeaderStore == store).Chunk(MaxHeartbeats))
            Report(chunk);
    }

    private void Report(int[] regions)
    {
        var request = new RegionHeartbeatsRequest { Header = Header };
        foreach (var i in regions)
        {
            ref var region = ref _regions[i];
            var heartbeat = new RegionHeartbeat
            {
                RegionId = IdOf(i),
                Epoch = new RegionEpoch { ConfVer = region.ConfVer, Version = 2 },
                LeaderId = region.Leader,
                Term = region.Term,
                Statistics = StatisticsOf(i),
            };
            if (region.Pending != 0)
                heartbeat.PendingPeerIds.Add(region.Pending);
            request.Heartbeats.Add(heartbeat);
        }

        Heartbeats += regions.Length;
        var response = Ask<RegionHeartbeatsResponse>(PdWork.Heartbeats, request);
        foreach (var step in response.Steps)
            In(1, () => CarryOut(step));
        foreach (var id in response.Wanted)
            In(1, () => ReportRegion(IndexOf(id)));
    }

    /// <summary>One region of a hundred is busy.</summary>
    private static bool IsBusy(int index) => index % 100 == 0;

    private RegionStatistics StatisticsOf(int index)
    {
        var load = IsBusy(index) ? 400ul << 10 : 1ul << 10;
        var millis = (ulong)_options.RegionHeartbeatInterval.TotalMilliseconds;
        return new RegionStatistics
        {
            ApproximateSize = _regions[index].Size,
            ApproximateKeys = _regions[index].Size / 200,
            WrittenBytes = load * millis / 1000,
            WrittenKeys = load / 100 * millis / 1000,
            ReadBytes = 2 * load * millis / 1000,
            ReadKeys = 2 * load / 100 * millis / 1000,
            Millis = millis,
        };
    }

    private void ReportRegion(int index)
    {
        ref var region = ref _regions[index];
        var config = Region.Parser.ParseFrom(region.Config);
        var leader = region.Leader;
        var request = new RegionHeartbeatRequest
        {
            Header = Header,
            Region = config,
            Leader = config.Peers.First(p => p.Id == leader),
            Term = region.Term,
            ApproximateSize = region.Size,
            ApproximateKeys = region.Size / 200,
        };
        if (region.Pending != 0)
            request.PendingPeers.Add(config.Peers.First(p => p.Id == _regions[index].Pending));
        CarryOutLater(Ask<RegionHeartbeatResponse>(PdWork.Changes, request));
    }

    // ---- Steps

    private void CarryOutLater(RegionHeartbeatResponse step)
    {
        if (step.TransferLeader is not null || step.ChangePeerV2 is not null)
            In(1, () => CarryOut(step));
    }

    private void CarryOut(RegionHeartbeatResponse step)
    {
        var index = IndexOf(step.RegionId);
        ref var region = ref _regions[index];
        if (region.Leader != step.TargetPeer.Id || step.RegionEpoch.ConfVer != region.ConfVer)
            return;
        if (step.TransferLeader is { } transfer)
            In(_random.Next(10, 50), () => Lead(index, step.TargetPeer.Id, transfer.Peer));
        else if (step.ChangePeerV2 is { } changes)
            In(_random.Next(5, 20), () =>
                Change(
                    index,
                    step.RegionEpoch.ConfVer,
                    new ChangePeerV2Request
                    {
                        Changes =
                        {
                            changes.Changes.Select(c => new ChangePeerRequest
                            {
                                ChangeType = c.ChangeType,
                                Peer = c.Peer,
                            }),
                        },
                    }
                )
            );
    }

    private void Lead(int index, ulong from, Peer to)
    {
        ref var region = ref _regions[index];
        if (region.Leader != from)
            return;
        _led.Add((index, region.LeaderStore));
        LeaderMoves = (LeaderMoves.All + 1, LeaderMoves.Back + (_led.Contains((index, to.StoreId)) ? 1 : 0));
        _leaders[region.LeaderStore - 1]--;
        _leaders[(int)to.StoreId - 1]++;
        region.Leader = to.Id;
        region.LeaderStore = (ushort)to.StoreId;
        region.Term++;
        ReportRegion(index);
    }

    private void Change(int index, ulong confVer, ChangePeerV2Request request)
    {
        if (_regions[index].ConfVer != confVer)
            return;
        var before = Region.Parser.ParseFrom(_regions[index].Config);
        var (error, after) = RegionTransitions.ChangePeers(before, request);
        if (error is not null)
            throw new InvalidOperationException($"PD's step for region {before} is impossible: {error}");
        _regions[index].Config = after.ToByteArray();
        _regions[index].ConfVer = (uint)after.RegionEpoch.ConfVer;
        foreach (var peer in after.Peers.Where(p => before.Peers.All(q => q.Id != p.Id)))
            ReceiveSnapshot(index, peer);
        foreach (var peer in before.Peers.Where(p => after.Peers.All(q => q.Id != p.Id)))
        {
            _sizes[(int)peer.StoreId - 1] -= _regions[index].Size;
            _left.Add((index, peer.StoreId));
        }

        // The leader leaves a joint configuration on its own.
        if (after.Peers.Any(p => p.Role is PeerRole.IncomingVoter or PeerRole.DemotingVoter))
            In(_random.Next(5, 20), () => Change(index, after.RegionEpoch.ConfVer, new ChangePeerV2Request()));
        ReportRegion(index);
    }

    private void ReceiveSnapshot(int index, Peer peer)
    {
        PeerMoves = (PeerMoves.All + 1, PeerMoves.Back + (_left.Contains((index, peer.StoreId)) ? 1 : 0));
        var size = _regions[index].Size;
        _regions[index].Pending = peer.Id;
        _sizes[(int)peer.StoreId - 1] += size;
        var sent = Transfer(_sendsUntil, _regions[index].LeaderStore, size);
        var received = Transfer(_receivesUntil, peer.StoreId, size);
        At((sent > received ? sent : received) + TimeSpan.FromMilliseconds(200), () =>
        {
            _regions[index].Pending = 0;
            Report([index]);
        });
    }

    /// <summary>Queues a snapshot behind the others that a store sends, or receives. Returns when it is done.</summary>
    private TimeSpan Transfer(List<TimeSpan> busyUntil, ulong storeId, uint size)
    {
        ref var until = ref CollectionsMarshal.AsSpan(busyUntil)[(int)storeId - 1];
        until = (until > Now ? until : Now) + TimeSpan.FromSeconds(size / _options.SnapshotBytesPerSecond);
        return until;
    }

    // ---- Regions

    private ulong IdOf(int index) => index == 0 ? _firstRegion : _firstId + (ulong)index * IdsPerRegion;

    private int IndexOf(ulong id) => id == _firstRegion ? 0 : (int)((id - _firstId) / IdsPerRegion);

    /// <summary>Returns the start key: that of a table's rows, as TiDB has them.</summary>
    private static ByteString KeyOf(int index)
    {
        if (index == 0)
            return ByteString.Empty;
        var key = new byte[27];
        "x\0\0\0t\0\0\0\0\0\0"u8.CopyTo(key);
        System.Buffers.Binary.BinaryPrimitives.WriteInt64BigEndian(key.AsSpan(19), index * 1_000_003L);
        return ByteString.CopyFrom(key);
    }

    private ModelRegion NewRegion(int index)
    {
        var id = IdOf(index);
        var stores = _options.Stores;
        // Each store gets the same number of peers and leaders. Its regions have their other peers on different stores.
        var leader = index % stores;
        var round = index / stores % ((stores - 1) / 2);
        int[] placed = [leader, (leader + 1 + round) % stores, (leader + stores - 1 - round) % stores];
        var config = new Region
        {
            Id = id,
            StartKey = KeyOf(index),
            EndKey = index == _regions.Length - 1 ? ByteString.Empty : KeyOf(index + 1),
            RegionEpoch = new RegionEpoch { ConfVer = 1, Version = 2 },
            Peers =
            {
                placed.Select(
                    (store, n) =>
                        new Peer { Id = _firstId + (ulong)(index * IdsPerRegion + 1 + n), StoreId = (ulong)store + 1 }
                ),
            },
        };
        // The simulated regions have the sizes that a split-size of 96 MiB gives.
        var size = (uint)_random.Next(48 << 20, 96 << 20);
        foreach (var store in placed)
            _sizes[store] += size;
        _leaders[leader]++;
        return new ModelRegion
        {
            Config = config.ToByteArray(),
            Leader = config.Peers[0].Id,
            LeaderStore = (ushort)(leader + 1),
            Term = 6,
            ConfVer = 1,
            Size = size,
        };
    }

    // ---- PD

    private void Schedule()
    {
        var before = _options.CpuTime();
        Persist(_pd.Schedule(Now, (long)Now.TotalMilliseconds, _random));
        var pushes = _pd.TakePushes();
        var time = _options.CpuTime() - before;
        _cpu[(int)PdWork.Scheduling] += time;
        LongestRun = time > LongestRun ? time : LongestRun;
        foreach (var step in pushes.SelectMany(p => p.Steps.Steps))
            CarryOutLater(step);
        At(Now + _scheduleInterval, Schedule);
    }

    /// <summary>Sends a request to PD, and returns its response.</summary>
    private T Ask<T>(PdWork work, IMessage request)
        where T : IPdResponse
    {
        var parser = request.Descriptor.Parser;
        var bytes = request.ToByteArray();
        var began = _options.CpuTime();
        var received = parser.ParseFrom(bytes);
        var decoded = _options.CpuTime();
        var decision = _pd.Process(received, Now, wall: (long)Now.TotalMilliseconds)!.Value;
        Persist(decision.Events);
        if (decision.Events.Count > 0)
            _pd.ApplyPendingHeartbeats();
        var pushes = _pd.TakePushes();
        var decided = _options.CpuTime();
        _ = decision.Response.ToByteArray();
        Events = (
            Events.Count + decision.Events.Count,
            Events.Bytes + decision.Events.Sum(e => e.ToByteArray().Length)
        );
        _cpu[(int)work] += decided - decoded;
        _cpu[(int)PdWork.Encoding] += _options.CpuTime() - decided + (decoded - began);
        foreach (var step in pushes.SelectMany(p => p.Steps.Steps))
            CarryOutLater(step);
        var response = (T)decision.Response;
        return response.Header.Error is null
            ? response
            : throw new InvalidOperationException($"PD refuses {request}: {response.Header.Error.Message}");
    }

    private void Persist(IReadOnlyList<IMessage> events)
    {
        foreach (var e in events)
            _pd.Apply(e);
    }
}
