using TiKvActors.Protocol;
using TiKvActors.Protocol.Errors;
using TiKvActors.Regions.Stores;
using Role = TiKvActors.Protocol.MetaMembersResponse.Types.Role;

namespace TiKvActors.Cluster.Diagnosis;

/// <summary>
/// The nodes that are out of service, and what that means for the majorities of PD and of the regions.
/// </summary>
internal sealed class OutageImpact
{
    public OutageImpact(ClusterReport report, ClusterLayout layout)
    {
        var silentStores = report
            .Stores.Where(s => s.Condition is StoreCondition.Disconnected or StoreCondition.Down)
            .ToList();
        Absent = [.. report.Nodes.Where(n => n.Error.Length > 0)];
        Silent =
        [
            .. report.Nodes.Where(n =>
                n.Error.Length == 0 && (n.IsClosed || silentStores.Exists(s => s.Store.Address == n.Address))
            ),
        ];
        var addresses = Absent.Concat(Silent).Select(n => n.Address).ToHashSet();
        // A node that responds may have another directory by now, so its address alone proves nothing.
        var lostStores = layout
            .Stores.Where(s =>
                s.PhysicallyDestroyed
                || addresses.Contains(s.Address)
                || report.Nodes.Any(n => n.Address == s.Address && n.StoreId != s.Id)
            )
            .Select(s => s.Id)
            .ToHashSet();
        MissingMembers =
        [
            .. (report.Meta?.Members ?? []).Where(m =>
                m.Role is Role.Voter or Role.Incoming or Role.Outgoing
                && report.Nodes.Any(n => n.Address == m.Address && n.HasMemberId && n.MemberId != m.Id)
            ),
        ];
        var withoutMember = report.Nodes.Where(n => n is { HasMemberId: true, MemberId: 0 }).Select(n => n.Address);
        var lostPdNodes = addresses.Concat(withoutMember).Concat(MissingMembers.Select(m => m.Address)).ToHashSet();
        Quorums = new ClusterQuorums(report, layout, lostStores, lostPdNodes);
        RegionsWithLostVoter = Quorums.CountRegions(q => q.HasLostVoter);
        RegionsWithoutMajority = Quorums.CountRegions(q => !q.HasMajorityWithout(VoterCondition.Lost));
        RegionsAwaitingVoter = Quorums.CountRegions(q =>
            q.HasLostVoter && q.HasMajorityWithout(VoterCondition.Lost) && !q.HasMajorityWithout(VoterCondition.Lagging)
        );
        RegionsAtRisk = Quorums.CountRegions(q =>
            q.HasLostVoter && q.HasMajorityWithout(VoterCondition.Lost) && !q.Survives([], anyOthers: 1)
        );

        // If the meta group responds, it has its majority, whichever nodes the reporting one can reach.
        var pd = Quorums.Pd;
        HasLostPdNode = pd.HasLostVoter;
        PdLacksMajority = HasLostPdNode && !pd.HasMajorityWithout(VoterCondition.Lost) && report.Meta is null;
        IsPdAtRisk = HasLostPdNode && !pd.Survives([], anyOthers: 1) && !PdLacksMajority;
    }

    /// <summary>The nodes that don't respond.</summary>
    public IReadOnlyList<NodeReport> Absent { get; }

    /// <summary>The nodes that respond, but whose stores send no heartbeats to PD.</summary>
    public IReadOnlyList<NodeReport> Silent { get; }

    public ClusterQuorums Quorums { get; }

    /// <summary>The meta group voters whose address belongs to a live node that doesn't run them.</summary>
    public IReadOnlyList<MetaMembersResponse.Types.Member> MissingMembers { get; }

    public bool HasNodes => Absent.Count + Silent.Count > 0;

    public bool HasLostPdNode { get; }

    public bool PdLacksMajority { get; }

    /// <summary>Whether PD has lost a node, and the loss of another one would stop it.</summary>
    public bool IsPdAtRisk { get; }

    public ulong RegionsWithLostVoter { get; }

    public ulong RegionsWithoutMajority { get; }

    /// <summary>The number of regions that have lost a voter, and have stopped until another catches up.</summary>
    public ulong RegionsAwaitingVoter { get; }

    /// <summary>The number of regions that have lost a voter, and that the loss of another one would stop.</summary>
    public ulong RegionsAtRisk { get; }

    /// <summary>
    /// Returns whether the problems of a node that responds are part of the outage, or follow from it.
    /// </summary>
    public bool Explains(NodeReport node) =>
        Silent.Contains(node)
        || (
            PdLacksMajority
            && node.Problems is [var only]
            && only.StartsWith(ErrorTexts.NotClusterMember, StringComparison.Ordinal)
        );
}
