using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Raft;
using TiKvActors.Regions;
using TiKvActors.Storage.Mvcc;
using TiKvActors.Stress.Check;
using MetaPeer = TiKvActors.Protocol.Metapb.Peer;

namespace TiKvActors.Simulation.Stores;

/// <summary>
/// The stores of a run, their network, PD, the clients, and the settings that were drawn from the seed.
/// </summary>
internal sealed class StoreCluster
{
    public const ulong ClusterId = 7;

    public StoreCluster(World world, StoreProfile profile)
    {
        World = world;
        Profile = profile;
        var heartbeat = world.Random.Next(1, 3);
        Raft = new RaftConfig
        {
            Id = 1,
            TickInterval = TimeSpan.FromMilliseconds(20),
            HeartbeatTicks = heartbeat,
            ElectionTimeoutTicks = heartbeat * 2 + world.Random.Next(2, 5),
            ClockDriftBound = world.Pick([0.02, 0.1, 0.25]),
            MaxMessageBytes = world.Pick([1, 300, 1 << 20]),
            MaxInflightMessages = world.Pick([1, 4, 256]),
            MaxInflightBytes = world.Pick([400L, 1 << 20]),
            MaxCachedLogBytes = world.Pick([0L, 600, 1 << 20]),
            MaxPendingBytes = world.Pick([1000L, 1 << 20]),
            MaxApplyingBytes = world.Pick([1L, 600, 1 << 20]),
            MaxPendingReads = world.Pick([2, 1000]),
            // Real nodes always use pre-vote. Without it, candidates on slow disks keep splitting the vote.
            PreVote = !world.Chance(0.1) || profile.HasSlowDisks,
            MaxDeferredBytes = world.Pick([0L, 400, 1 << 20, 1 << 20]),
        };
        // With tiny windows in Raft, the links would never be the bottleneck.
        if (profile.HasLinks)
            Raft = Raft with
            {
                MaxMessageBytes = Math.Min(Raft.MaxMessageBytes, (256 << 10) / SimLinks.Scale),
                MaxApplyingBytes = 1 << 20,
                MaxInflightMessages = 256,
                MaxInflightBytes = 1 << 20,
                MaxPendingBytes = 2 << 20,
            };
        var tick = Raft.TickInterval;
        Settings = new StoreSettings(tick, Timeout, Timeout * 2, Timeout, Timeout / 10, Timeout)
        {
            Appliers = 2,
            ApplyBatchBytes = world.Pick([1, 200, 1 << 20]),
            PeerRestartBackoffMax = Timeout,
            SafeTsInterval = Timeout / 2,
            ElectionsPerTick = 1,
            ApplyGatherTime = Timeout * world.Pick([0, 0.02, 0.3]),
        };
        ApplyBatchBytes = Settings.ApplyBatchBytes;
        Snapshots = new SnapshotSettings(world.Pick([1, 4]), Timeout * world.Pick([0.5, 2, 6]));
        ChunkBytes = profile.HasLinks ? (256 << 10) / SimLinks.Scale : world.Pick([60, 200, 1 << 20]);
        Mode =
            profile.HasFeeds || profile.Isolation is not null
                ? APIVersion.V2
                : world.Pick([APIVersion.V2, APIVersion.V1]);
        Pd = new SimPd(this);
        Network = new StoreNetwork(this);
        Hits = new FaultPlan(this);
        Checker = new StoreChecker(this);
        Watches = profile.HasWatchers ? new WatchRun(this) : null;
        var members = world.Pick([3, 3, 3, 5]);
        var stores = members + world.Pick([0, 1, 2]);
        FirstRegion = new Region
        {
            Id = Pd.NextId(),
            RegionEpoch = new RegionEpoch { ConfVer = 1, Version = 1 },
        };
        for (var id = 1ul; id <= (ulong)members; id++)
            FirstRegion.Peers.Add(new MetaPeer { Id = Pd.NextId(), StoreId = id });
        Pd.Regions.Put(FirstRegion);
        PeerConfig = new PeerConfig
        {
            StoreId = 0,
            Raft = Raft,
            SplitIdsTimeout = Snapshots.ChunkTimeout,
            MaxPendingRequests = world.Pick([2, 1000]),
            MaxPendingBytes = world.Pick([200L, 1 << 20]),
            MaxProposalBytes = world.Pick([1, 100, 1 << 20]),
            LogCompactionThresholdBytes = world.Pick([300L, 1500]),
            LogLimitBytes = world.Pick([900L, 3000]),
            CatchUpLogLimitBytes = world.Pick([0L, 6000]),
            IdleCompactionInterval = tick * world.Pick([3, 20]),
            IdleLogEntries = world.Pick<ulong>([1, 8]),
            UndeterminedAfterTicks = world.Pick([3, 30]),
            MaxReadAhead = Timeout / 10,
            MaxThrottleTime = Timeout / 2,
            Split =
                profile.SplitBytes == 0
                    ? new SplitSettings()
                    : new SplitSettings { Limits = RegionLimits.Of(profile.SplitBytes) },
            MergeTimeoutTicks = profile.MergeWeight > 0 ? world.Pick([3, 30, 30]) : 30,
        };
        if (profile.HasLinks)
        {
            PeerConfig = PeerConfig with
            {
                MaxPendingRequests = 1000,
                MaxPendingBytes = Raft.MaxPendingBytes,
                MaxProposalBytes = ChunkBytes,
                CatchUpLogLimitBytes = 64 << 20,
            };
        }

        for (var id = 1ul; id <= (ulong)stores; id++)
        {
            Resources[id] = new SharedPeerResources(new WriteTimestampCache(100));
            if (profile.HasSites)
                Resources[id] = Resources[id] with { Topology = SimSites.TopologyOf(this, id, stores) };
            Stores.Add(new SimStore(this, id));
        }

        Keys = new KeySpace(Mode, world.Random.Next(6, 15));
        History = new StoreHistory(this);
        Clients = [.. Enumerable.Range(1, 5).Select(i => new StoreClient(this, i))];
        TransactionClients =
        [
            .. Enumerable
                .Range(1, profile.TransactionPairs)
                .SelectMany(i => new TransactionClient[] { new BankClient(this, i), new HistoryClient(this, i) }),
            .. profile.HasWatchers && world.Chance(0.4)
                ? [new RangeDeletingClient(this)]
                : Array.Empty<TransactionClient>(),
            .. Enumerable.Range(1, profile.Isolation is null ? 0 : 6).Select(i => new SerializableClient(this, i)),
        ];
        foreach (var store in Stores)
            store.Start();
        foreach (var client in Clients)
            client.Start();
        foreach (var client in TransactionClients)
            client.Start();
        // Don't collect garbage in mode V1: there, the column families of transactions also contain raw rows (see
        // KeySpace).
        var isGcRare = profile.HasWatchers || profile.Isolation is not null;
        HasGc = TransactionClients.Count > 0 && Mode == APIVersion.V2 && (!isGcRare || world.Chance(0.3));
        if (HasGc)
            new GarbageRun(this).Start();
        Imports = profile.HasImports ? new ImportRun(this) : null;
        Imports?.Start();
        Ingestions = profile.HasIngestions ? new IngestionRun(this) : null;
        Ingestions?.Start();
        Watches?.Start();
    }

    public World World { get; }
    public StoreProfile Profile { get; }
    public RaftConfig Raft { get; }
    public StoreSettings Settings { get; }
    public SnapshotSettings Snapshots { get; }
    public int ChunkBytes { get; }
    public int ApplyBatchBytes { get; }
    public APIVersion Mode { get; }
    public TimeSpan Timeout => Raft.ElectionTimeout;
    public SimPd Pd { get; }
    public StoreNetwork Network { get; }
    public FaultPlan Hits { get; }
    public StoreChecker Checker { get; }
    public StoreHistory History { get; }
    public Region FirstRegion { get; }
    public KeySpace Keys { get; }
    public ImportRun? Imports { get; }
    public IngestionRun? Ingestions { get; }
    public WatchRun? Watches { get; }
    public PeerConfig PeerConfig { get; }

    public Dictionary<ulong, SharedPeerResources> Resources { get; } = [];
    public List<SimStore> Stores { get; } = [];
    public IReadOnlyList<StoreClient> Clients { get; }

    public IReadOnlyList<TransactionClient> TransactionClients { get; }

    /// <summary>The transactions of the history clients, in the order in which they ended.</summary>
    public List<CheckedTransaction> Transactions { get; } = [];
    public List<SerialTransaction> SerialTransactions { get; } = [];
    public bool HasGc { get; }
    public bool ClientsAreDone { get; set; }

    /// <summary>The raw clients start no operations before this time.</summary>
    public TimeSpan QuietUntil { get; set; }

    /// <summary>
    /// The first violation that a check has found. It is stored because the code under test may catch the exception of
    /// the check.
    /// </summary>
    public string? Violation { get; set; }

    public IEnumerable<SimStore> Live => Stores.Where(s => s.IsUp);

    public SimStore Store(ulong id) => Stores[(int)id - 1];

    /// <summary>Returns the region's leader with the highest term; null if none.</summary>
    public SimPeer? LeaderOf(ulong regionId)
    {
        SimPeer? leader = null;
        foreach (var store in Stores)
        {
            if (store.PeerOf(regionId) is not { IsStopped: false, Shell.Peer: { IsLeader: true } peer } found)
                continue;
            if (leader is null || peer.Raft.Term > leader.Shell.Peer!.Raft.Term)
                leader = found;
        }

        return leader;
    }

    /// <summary>Returns the leaders of all regions that PD knows.</summary>
    public List<SimPeer> Leaders() => [.. Pd.Regions.All.Select(r => LeaderOf(r.Region.Id)).OfType<SimPeer>()];
}
