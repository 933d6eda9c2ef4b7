using System.Diagnostics;
using Akka.Actor;
using TiKvActors.Actors.Identity;
using TiKvActors.Actors.Regions;
using TiKvActors.Actors.Routing;
using TiKvActors.Regions;
using TiKvActors.Regions.Monitoring;
using TiKvActors.Regions.Snapshots;
using TiKvActors.Regions.Stores;
using TiKvActors.Storage.Resources;
using TiKvActors.Storage.Stores;

namespace TiKvActors.Actors.Stores;

/// <summary>The objects that a node's actors share while its engines are open.</summary>
internal sealed class NodeState(
    StoreEngines engines,
    OpenSnapshots snapshots,
    StoresFile storesFile,
    MonotonicClock clock,
    StoreCounters counters,
    DiskState disk
)
{
    private volatile StoreServices? _services;
    private volatile IActorRef? _gateway;
    private volatile Acceptance _store = Acceptance.Given;
    private volatile Acceptance _member = Acceptance.Given;
    private volatile IReadOnlyList<Protocol.Metapb.Store>? _knownStores;

    public StoreEngines Engines => engines;

    public OpenSnapshots Snapshots => snapshots;

    public StoresFile StoresFile => storesFile;

    /// <summary>
    /// The stores of the cluster, without tombstones, as PD last reported them to this node's store. Thread-safe.
    /// </summary>
    public IReadOnlyList<Protocol.Metapb.Store> KnownStores
    {
        get => _knownStores ?? storesFile.Read();
        set => _knownStores = value;
    }

    public MonotonicClock Clock => clock;

    public StoreCounters Counters => counters;

    public DiskState Disk => disk;

    public KnownSafePoints SafePoints { get; } = new();

    public PdTime PdTime { get; } = new(clock);

    public CatchUpWatch CatchUp { get; } = new(clock, isNew: engines is { Ident: null, MetaMembership: null });

    /// <summary>Counts the requests that the gateway has accepted and not answered.</summary>
    public required Admission Requests { get; init; }

    /// <summary>Counts those of them that came without a region, so that the gateway has to route them.</summary>
    public required Admission RoutedRequests { get; init; }

    public required RequestMonitor RequestMonitor { get; init; }

    /// <summary>The memory of the responses that are being built or sent.</summary>
    public required MemoryQuota ResponseMemory { get; init; }

    /// <summary>
    /// Reports, once, that the node must end, because the cluster goes on without it. Called on any thread.
    /// </summary>
    public required Action<NodeRemoval> ReportRemoval { get; init; }

    /// <summary>The cluster that the node belongs to.</summary>
    public required NodeIdentity Identity { get; init; }

    /// <summary>This node's member of the meta group; null if it has none.</summary>
    public IActorRef? MetaGroup { get; set; }

    /// <summary><c>/user/tikv/kv</c>; null while it isn't running. Thread-safe.</summary>
    public IActorRef? Gateway
    {
        get => _gateway;
        set => _gateway = value;
    }

    /// <summary><see cref="Gateway"/> and those that share its work. They stop together.</summary>
    public RegionShards<IActorRef>? Gateways { get; set; }

    /// <summary>The <see cref="FeedServer"/>; null while it isn't running.</summary>
    public IActorRef? Feeds { get; set; }

    /// <summary>The store's <see cref="Stores.LockCleaner"/>; it drops all messages until the store serves.</summary>
    public IActorRef LockCleaner { get; set; } = ActorRefs.Nobody;

    /// <summary>Null until the store serves, and after it has been removed.</summary>
    public StoreServices? Services
    {
        get => _services;
        set => _services = value;
    }

    /// <summary>Whether PD has registered the store. Always given on a node without a store. Thread-safe.</summary>
    public Acceptance StoreAcceptance
    {
        get => _store;
        set => _store = value;
    }

    /// <summary>
    /// Whether the meta group has accepted this node's member. Always given on a node without a member. Thread-safe.
    /// </summary>
    public Acceptance MemberAcceptance
    {
        get => _member;
        set => _member = value;
    }

    public (ulong Id, ulong CpuMicros, ulong MemoryBytes) ReadProcess()
    {
        using var process = Process.GetCurrentProcess();
        return ((ulong)process.Id, (ulong)process.TotalProcessorTime.TotalMicroseconds, (ulong)process.WorkingSet64);
    }
}
