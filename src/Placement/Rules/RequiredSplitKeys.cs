using Google.Protobuf;
using TiKvActors.Placement.Identity;
using TiKvActors.Placement.Tables;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;

namespace TiKvActors.Placement.Rules;

/// <summary>
/// The keys that no region may span: those at which a keyspace, or the range of a placement rule, begins or ends.
/// Clients scan a keyspace region by region, and some expect the last region to end with the keyspace.
/// </summary>
internal sealed class RequiredSplitKeys(
    ClusterInfo cluster,
    KeyspaceTable keyspaces,
    PlacementRules placement,
    bool splitsKeyspaces
)
{
    /// <summary>The maximum number of split keys in one split command.</summary>
    private const int MaxSplitKeys = 32;

    private bool SplitsKeyspaces => splitsKeyspaces && cluster.ApiVersion == APIVersion.V2;

    public bool Contains(ByteString key) => (SplitsKeyspaces && KeyspaceTable.IsBound(key)) || placement.IsBound(key);

    /// <summary>
    /// Returns the keys at which to split the region. The result depends only on the region, the keyspaces and the
    /// rules, so a lost split command is simply decided again.
    /// </summary>
    public List<ByteString> In(Region region)
    {
        var bounds = SplitsKeyspaces ? keyspaces.BoundsIn(region, MaxSplitKeys) : [];
        if (!placement.HasRanges)
            return [.. bounds];
        return
        [
            .. bounds
                .Union(placement.BoundsIn(region))
                .Order(Comparer<ByteString>.Create(KeyRanges.Compare))
                .Take(MaxSplitKeys),
        ];
    }
}
