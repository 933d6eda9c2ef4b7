using TiKvActors.Placement.Tables;
using TiKvActors.Protocol.Metapb;

namespace TiKvActors.Placement.Operators;

/// <summary>
/// The pending changes in each store's leaders, peers and bytes from running operators (PD's operator influence).
/// </summary>
internal sealed class OperatorInfluence
{
    private readonly Dictionary<ulong, (double Leaders, double Peers, double Size)> _stores = [];
    private readonly Dictionary<ulong, int> _planned = [];

    public OperatorInfluence(OperatorTable operators, RegionTable regions)
    {
        foreach (var goal in operators.Running.Select(o => o.Goal))
        {
            if (regions.Find(goal.RegionId) is { } info)
                Add(goal, info);
        }
    }

    public (double Leaders, double Peers, double Size) On(ulong storeId) => _stores.GetValueOrDefault(storeId);

    /// <summary>Returns the number of peers that operators have yet to add to the store.</summary>
    public int PlannedOn(ulong storeId) => _planned.GetValueOrDefault(storeId);

    public void Add(OperatorGoal goal, TrackedRegion info)
    {
        if (goal.Leader != 0 && info.Leader is { } leader && leader.StoreId != goal.Leader)
        {
            Change(goal.Leader, leaders: 1);
            Change(leader.StoreId, leaders: -1);
        }

        if (goal.Stores.Count == 0)
            return;
        foreach (var storeId in goal.Stores.Concat(goal.Learners).Where(id => !info.Region.HasPeerOn(id)))
        {
            Change(storeId, peers: 1, size: info.BalancedSize);
            _planned[storeId] = PlannedOn(storeId) + 1;
        }

        foreach (var peer in info.Region.Peers.Where(p => Leaves(p, goal)))
            Change(peer.StoreId, peers: -1, size: -(double)info.BalancedSize);
    }

    /// <summary>A voter that leaves becomes a learner first. Other learners may stay, by a placement rule.</summary>
    private static bool Leaves(Peer peer, OperatorGoal goal) =>
        !goal.Stores.Contains(peer.StoreId)
        && !goal.Learners.Contains(peer.StoreId)
        && (peer.Role != PeerRole.Learner || goal.OriginalStores.Contains(peer.StoreId));

    private void Change(ulong storeId, double leaders = 0, double peers = 0, double size = 0)
    {
        var known = On(storeId);
        _stores[storeId] = (known.Leaders + leaders, known.Peers + peers, known.Size + size);
    }
}
