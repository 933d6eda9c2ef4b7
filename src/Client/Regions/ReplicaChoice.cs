using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Routing;

namespace TiKvActors.Client.Regions;

/// <summary>
/// Chooses the peers that answer the reads of one call. These are replicas according to the snapshot's options, or only leaders after one
/// attempt has failed. Thread-safe.
/// </summary>
/// <param name="random">Returns a random number that is at least 0 and less than 1.</param>
internal sealed class ReplicaChoice(SnapshotOptions options, Func<double> random) : IReplicaChoice
{
    private volatile bool _hasFailed;

    public Peer Choose(CachedRegion region, Context context, Func<ulong, bool> isAvoided)
    {
        var leader = region.Target;
        if (_hasFailed || options is { ReplicaRead: ReplicaRead.Leader, StaleRead: false })
            return leader;
        var peers = region.Region.Peers
            .Where(p =>
                p.Role != PeerRole.Learner && !isAvoided(p.StoreId) && (options.ReplicaRead != ReplicaRead.Follower || p.Id != leader.Id))
            .ToList();
        if (peers.Count == 0)
            return leader;
        var chosen = peers[(int)(random() * peers.Count)];
        context.StaleRead = options.StaleRead;
        context.ReplicaRead = !options.StaleRead && chosen.Id != leader.Id;
        return chosen;
    }

    public void Failed() => _hasFailed = true;
}
