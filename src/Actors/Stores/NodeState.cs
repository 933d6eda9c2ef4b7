using TiKvActors.Actors.Identity;
using TiKvActors.Actors.Routing;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Regions;
using TiKvActors.Regions.Health;
using TiKvActors.Regions.Monitoring;
using TiKvActors.Regions.Snapshots;
using TiKvActors.Regions.Stores;
using TiKvActors.Regions.Transactions;
using TiKvActors.Storage.Resources;
using TiKvActors.Storage.Stores;

namespace TiKvActors.Actors.Stores;

/// <summary>The objects that a node's actors share while its engines are open. Thread-safe.</summary>
internal sealed class NodeState(
    StoreEngines engines,
    OpenSnapshots snapshots,
    MonotonicClock clock,
    StoreCounters counters,
    DiskSpaceState disk,
    LocalStoreStatus store
)
{
    public StoreEngines Engines => engines;

    public OpenSnapshots Snapshots => snapshots;

    public MonotonicClock Clock => clock;

    public StoreCounters Counters => counters;

    public DiskSpaceState Disk => disk;

    public KnownSafePoints SafePoints { get; } = new();

    public HashedKeyDetector HashedKeys { get; } = new();

    public PdTime PdTime { get; } = new(clock);

    /// <summary>Counts the requests that the gateway has accepted and not answered.</summary>
    public required AdmissionControl Requests { get; init; }

    /// <summary>Counts those of them that came without a region, so that the gateway has to route them.</summary>
    public required AdmissionControl RoutedRequests { get; init; }

    public required RequestMonitor RequestMonitor { get; init; }

    /// <summary>The memory of the responses that are being built or sent.</summary>
    public required ResponseQuota ResponseMemory { get; init; }

    /// <summary>
    /// Reports, once, that the node must stop, because the cluster continues without it. Called on any thread.
    /// </summary>
    public required Action<NodeRemovalReason> ReportRemoval { get; init; }

    public required NodeIdentity Identity { get; init; }

    public required NodeHealth Health { get; init; }

    /// <summary>Null until the store serves, and after it has stopped.</summary>
    public StoreHandle? Store => store.Serving;

    /// <summary>Whether PD has registered the store. Always accepted on a node without a store.</summary>
    public NodeAcceptance StoreAcceptance => store.Acceptance;

    /// <summary>The stores of the cluster, without tombstones, as PD last reported them.</summary>
    public IReadOnlyList<Protocol.Metapb.Store> KnownStores => store.KnownStores;

    /// <summary>The store's health, in the form that TiKV's clients expect; null while it doesn't serve.</summary>
    public HealthFeedback? HealthFeedback =>
        Store is { } serving
            ? new()
            {
                StoreId = serving.StoreId,
                // Clients ignore feedback whose number is not above the last one. PD's time is used because this
                // machine's clock may move backwards.
                FeedbackSeqNo = (ulong)(PdTime.Milliseconds ?? 1),
                SlowScore = Health.SlowScore,
            }
            : null;

    public double RequestsPerCore() => (double)Requests.InFlight / Environment.ProcessorCount;
}
