using TiKvActors.Protocol;
using TiKvActors.Protocol.Metapb;
using Role = TiKvActors.Protocol.MetaMembersResponse.Types.Role;

namespace TiKvActors.Cluster.Diagnosis;

/// <summary>
/// The parts of a cluster, whether they run or not. While PD is unavailable, they are those that were last known.
/// </summary>
/// <param name="Stores">All stores but tombstones.</param>
/// <param name="PdNodes">The host:port of each voter of the meta group.</param>
/// <param name="VoterSets">The stores on which the regions have their voters. Null if unknown.</param>
internal sealed record ClusterLayout(
    IReadOnlyList<Store> Stores,
    IReadOnlyList<string> PdNodes,
    IReadOnlyList<VoterSet>? VoterSets
)
{
    public static IReadOnlyList<string> VotersOf(MetaMembersResponse meta) =>
        [.. meta.Members.Where(m => m.Role is Role.Voter or Role.Incoming).Select(m => m.Address)];

    /// <summary>
    /// Adds the nodes that were not asked because they are not members, and the store ids of those that did not
    /// respond.
    /// </summary>
    /// <returns>All nodes, ordered by address.</returns>
    public IEnumerable<NodeReport> Complete(IReadOnlyCollection<NodeReport> asked, ClusterStateResponse cluster)
    {
        var others = Stores
            .Select(s => s.Address)
            .Concat(PdNodes)
            .Concat(cluster.Members.Select(m => m.Address))
            .Except(asked.Select(n => n.Address));
        var nodes = asked
            .Concat(others.Select(a => new NodeReport { Address = a, Error = "it is not a member of the cluster" }))
            .ToList();
        // A new store can have the address of one that was destroyed.
        foreach (var node in nodes.Where(n => n.Error.Length > 0))
            node.StoreId = Stores.Where(s => s.Address == node.Address).MinBy(s => s.PhysicallyDestroyed)?.Id ?? 0;
        foreach (var node in nodes)
            node.Site = Stores.FirstOrDefault(s => s.Id == node.StoreId) is { } store
                ? Sites.Of(store.Labels)
                : Sites.OfRoles(node.Roles);
        return nodes.OrderBy(n => n.Address, StringComparer.Ordinal);
    }
}
