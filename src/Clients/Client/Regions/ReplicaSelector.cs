using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client.Regions;

/// <summary>
/// Chooses the peers that answer the reads of one call. These are replicas according to the snapshot's options, or only
/// leaders after one attempt has failed. Thread-safe.
/// </summary>
/// <param name="random">Returns a random number that is at least 0 and less than 1.</param>
/// <param name="site">The client's site; null if unknown.</param>
internal sealed class ReplicaSelector(SnapshotOptions options, string? site, Func<double> random) : IReplicaSelector
{
    /// <summary>
    /// The fraction of reads that try any site, if the client's own has no replica. A first response is always slow.
    /// </summary>
    private const double ProbeShare = 0.005;

    private volatile bool _hasFailed;

    public Peer Choose(CachedRegion region, Context context, StoreCache stores)
    {
        var leader = region.Target;
        if (_hasFailed)
            return leader;
        var peers = region
            .Region.Peers.Where(p =>
                (site is not null || p.Role != PeerRole.Learner)
                && !stores.IsSilent(p.StoreId)
                && (options.ReplicaRead != ReplicaRead.Follower || p.Id != leader.Id)
            )
            .ToList();
        if (peers.Count == 0)
            return leader;
        string? nearest;
        if (site is null || peers.Exists(p => stores.SiteOf(p.StoreId) == site))
            nearest = site;
        else if (random() < ProbeShare)
            nearest = null;
        else
            nearest = stores.SiteOf(peers.Select(p => p.StoreId).MinBy(stores.RoundTripTo));
        if (peers.FindAll(p => stores.SiteOf(p.StoreId) == nearest) is [_, ..] near)
            peers = near;
        var chosen = peers[(int)(random() * peers.Count)];
        context.StaleRead = options.StaleRead;
        context.ReplicaRead = !options.StaleRead && chosen.Id != leader.Id;
        return chosen;
    }

    public void Failed() => _hasFailed = true;
}
