using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Backup.Cluster;

/// <summary>
/// Chooses a follower, and stays with its store, which may have pinned a snapshot. If that store keeps failing, falls
/// back to the leader. Serves one request at a time.
/// </summary>
/// <param name="ownStoreId">The store in this process, whose replica comes first even if it leads; or 0.</param>
internal sealed class FollowerSelector(Func<double> random, ulong ownStoreId) : IReplicaSelector
{
    /// <summary>Enough for the errors of a split or an election, which another store would return, too.</summary>
    private const int MaxFailures = 3;

    private ulong _storeId = ownStoreId;
    private int _failures;

    public Peer Choose(CachedRegion region, Context context, StoreCache stores)
    {
        var usable = region
            .Region.Peers.Where(p =>
                _failures < MaxFailures && p.Role != PeerRole.Learner && !stores.IsSilent(p.StoreId)
            )
            .ToList();
        var chosen = usable.Find(p => p.StoreId == _storeId)
            ?? usable.Where(p => p.Id != region.Target.Id).MinBy(_ => random())
            ?? region.Target;
        _storeId = chosen.StoreId;
        context.ReplicaRead = _failures < MaxFailures;
        return chosen;
    }

    public void Failed() => _failures++;

    public void Answered() => _failures = 0;
}
