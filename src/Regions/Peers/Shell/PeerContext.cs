using TiKvActors.Protocol.Pdpb;
using TiKvActors.Regions.Liveness;
using TiKvActors.Storage;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Stores;

namespace TiKvActors.Regions.Peers.Shell;

/// <summary>The ids of a peer, and the settings and objects that it shares with the other peers of its store.</summary>
/// <param name="SplitIdsTimeout">How long a split waits for its ids from PD.</param>
public sealed record PeerContext(
    ulong ClusterId,
    ulong RegionId,
    ulong PeerId,
    PeerConfig Config,
    TimeSpan SplitIdsTimeout,
    MonotonicClock Clock,
    StoreTicks Ticks,
    StoreLiveness Liveness,
    IDataEngine Engine,
    RegionRanges Ranges,
    StoreCounters Counters,
    IRegionEvents Events
)
{
    public FailPoints FailPoints { get; } = Engine.FailPoints;

    public TimeSpan Now => Clock.Now;

    public string Name => $"{MetaRegion.Describe(RegionId)}, peer {PeerId}";

    public RequestHeader PdHeader() => new() { ClusterId = ClusterId, SenderId = Config.StoreId };

    /// <summary>
    /// Returns the report that has the replica replaced, if the error comes from a damaged file. Other errors of the
    /// disk may pass.
    /// </summary>
    public StoreMessage.ReplicaDamaged? DamageOf(Exception? cause) =>
        DiskErrors.IsLocalDamage(cause) ? new(RegionId, PeerId, cause!.GetBaseException().Message) : null;
}
