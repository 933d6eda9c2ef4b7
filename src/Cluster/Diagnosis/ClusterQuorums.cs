using TiKvActors.Cluster.Membership;
using TiKvActors.Protocol;
using TiKvActors.Regions.Stores;
using Role = TiKvActors.Protocol.MetaMembersResponse.Types.Role;

namespace TiKvActors.Cluster.Diagnosis;

/// <summary>The voters of PD and of all regions, in the conditions that a cluster report shows.</summary>
internal sealed class ClusterQuorums
{
    private const uint HangMillis = 2000;

    private readonly List<(Quorum<ulong> Quorum, ulong Count)> _regions = [];

    /// <param name="lostStores">The stores that don't serve.</param>
    /// <param name="lostPdNodes">The addresses at which no voter of the meta group serves.</param>
    public ClusterQuorums(
        ClusterReport report,
        ClusterLayout layout,
        IReadOnlySet<ulong> lostStores,
        IReadOnlySet<string> lostPdNodes
    )
    {
        var nodes = report.Nodes.DistinctBy(node => node.Address).ToDictionary(node => node.Address);
        var addresses = layout.Stores.ToDictionary(store => store.Id, store => store.Address);
        foreach (var set in layout.VoterSets ?? [])
            _regions.Add((new(set.StoreIds, set.OldStoreIds, id => ConditionOfStore(id, set)), set.Regions));

        var members = report.Meta?.Members.Where(m => m.Role is Role.Voter or Role.Incoming or Role.Outgoing) ?? [];
        var isJoint = members.Any(m => m.Role != Role.Voter);
        var oldPdNodes = members.Where(m => isJoint && m.Role != Role.Incoming).Select(m => m.Address);
        Pd = new(layout.PdNodes, [.. oldPdNodes], ConditionOfPdNode);

        VoterCondition ConditionOfStore(ulong id, VoterSet set)
        {
            if (lostStores.Contains(id))
                return VoterCondition.Lost;
            // The voter sets can be a little older than the list of stores.
            if (!addresses.TryGetValue(id, out var address))
                return VoterCondition.Lagging;
            var node = nodes[address];
            return VoterConditions.Of(
                set.LaggingStoreIds.Contains(id),
                IsTooSlow(node),
                ResourceChecks.HasFullDisk(node)
            );
        }

        // The meta group may use a full disk's reserve.
        VoterCondition ConditionOfPdNode(string address)
        {
            if (lostPdNodes.Contains(address) || !nodes.TryGetValue(address, out var node))
                return VoterCondition.Lost;
            var isLagging = members.Any(m =>
                m.Address == address && (!m.Responds || m.Behind > MetaConfChangePlanner.MaxLag)
            );
            return VoterConditions.Of(isLagging, IsTooSlow(node), isFull: false);
        }
    }

    /// <summary>The meta group, whose voters are the addresses of their nodes.</summary>
    public Quorum<string> Pd { get; }

    /// <summary>Counts the regions that match. Their voters are the ids of their stores.</summary>
    public ulong CountRegions(Func<Quorum<ulong>, bool> matches) =>
        (ulong)_regions.Where(regions => matches(regions.Quorum)).Sum(regions => (long)regions.Count);

    /// <summary>Hung disks degrade no node if most nodes have one.</summary>
    private static bool IsTooSlow(NodeReport node) =>
        node.Slowdown
            is { IsDegraded: true }
                or { Cause: HealthCause.DiskReads or HealthCause.DiskWrites, DelayMillis: >= HangMillis };
}
