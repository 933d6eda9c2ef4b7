using TiKvActors.Protocol.Pdpb;
using TiKvActors.Regions.Liveness;
using TiKvActors.Storage;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Stores;

namespace TiKvActors.Regions.Peers.Shell;

/// <summary>A store as its peers see it: its identity, its clock, its data, and the tables of its regions.</summary>
internal record StoreContext(
    ulong ClusterId,
    PeerConfig Config,
    SharedPeerResources Resources,
    MonotonicClock Clock,
    StoreTickCounter Ticks,
    StoreLiveness Liveness,
    IDataEngine Engine,
    RangeOwnership Ranges,
    ReadProgressTable Progress,
    StoreCounters Counters
)
{
    public ulong StoreId { get; } = Config.StoreId;

    public FailPoints FailPoints { get; } = Engine.FailPoints;

    public TimeSpan Now => Clock.Now;

    public RequestHeader PdHeader() => new() { ClusterId = ClusterId, SenderId = StoreId };
}

/// <summary>A store's context, with the identity of one of its peers.</summary>
internal sealed record PeerContext : StoreContext
{
    public PeerContext(StoreContext store, StoredPeerState start, IRegionEventListener events)
        : base(store)
    {
        RegionId = start.RegionId;
        PeerId = start.Self.Id;
        Events = events;
    }

    public ulong RegionId { get; }

    public ulong PeerId { get; }

    public IRegionEventListener Events { get; }

    public string Name => $"{MetaRegion.Describe(RegionId)}, peer {PeerId}";

    /// <summary>
    /// Returns the report that triggers the replica's replacement, if the error comes from a damaged file. Other disk
    /// errors may be transient.
    /// </summary>
    public StoreMessage.ReplicaDamaged? DamageOf(Exception? cause) =>
        DiskErrors.IsLocalDamage(cause) ? new(RegionId, PeerId, cause!.GetBaseException().Message) : null;
}
