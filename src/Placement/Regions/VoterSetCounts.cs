using TiKvActors.Placement.Tables;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Metapb;

namespace TiKvActors.Placement.Regions;

/// <summary>Counts regions by the stores of their voters.</summary>
internal sealed class VoterSetCounts
{
    private static readonly EqualityComparer<ulong[]> _sameStores = EqualityComparer<ulong[]>.Create(
        (a, b) => a.AsSpan().SequenceEqual(b),
        stores => stores.Aggregate(0, HashCode.Combine)
    );

    private readonly Dictionary<ulong[], VoterSet> _sets = new(_sameStores);
    private readonly List<VoterSet> _joint = [];

    public IEnumerable<VoterSet> All => _sets.Values.Concat(_joint);

    public void Add(TrackedRegion info)
    {
        var stores = info.Voters.ToArray();
        Array.Sort(stores);
        if (info.Region.IsJoint())
        {
            var old = info
                .Region.Peers.Where(p => p.Role is PeerRole.Voter or PeerRole.DemotingVoter)
                .Select(p => p.StoreId);
            _joint.Add(
                new VoterSet
                {
                    StoreIds = { stores },
                    OldStoreIds = { old },
                    Regions = 1,
                }
            );
            return;
        }

        if (!_sets.TryGetValue(stores, out var set))
            _sets[stores] = set = new VoterSet { StoreIds = { stores } };
        set.Regions++;
    }
}
