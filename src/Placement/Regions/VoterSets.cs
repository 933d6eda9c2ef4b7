using TiKvActors.Placement.Tables;
using TiKvActors.Protocol;

namespace TiKvActors.Placement.Regions;

/// <summary>Counts regions by the stores of their voters.</summary>
internal sealed class VoterSets
{
    private static readonly EqualityComparer<ulong[]> _sameStores = EqualityComparer<ulong[]>.Create(
        (a, b) => a.AsSpan().SequenceEqual(b),
        stores => stores.Aggregate(0, HashCode.Combine)
    );

    private readonly Dictionary<ulong[], VoterSet> _sets = new(_sameStores);

    public IEnumerable<VoterSet> All => _sets.Values;

    public void Add(RegionInfo info)
    {
        var stores = info.Voters.ToArray();
        Array.Sort(stores);
        if (!_sets.TryGetValue(stores, out var set))
            _sets[stores] = set = new VoterSet { StoreIds = { stores } };
        set.Regions++;
    }
}
