using TiKvActors.Placement.Tables;
using TiKvActors.Protocol;

namespace TiKvActors.Placement.Regions;

/// <summary>Counts regions by the stores of their voters, and of those that lag.</summary>
internal sealed class VoterSetCounts
{
    /// <summary>The keys have no count.</summary>
    private readonly Dictionary<VoterSet, ulong> _counts = [];

    public IEnumerable<VoterSet> All => _counts.Select(set => new VoterSet(set.Key) { Regions = set.Value });

    public void Add(TrackedRegion info)
    {
        var set = new VoterSet { StoreIds = { info.Voters.Order() }, OldStoreIds = { info.Region.OldVoterStores() } };
        if (info.Pending.Count > 0)
            set.LaggingStoreIds.AddRange(info.Pending.Select(peer => peer.StoreId).Order());
        _counts[set] = _counts.GetValueOrDefault(set) + 1;
    }
}
