using TiKvActors.Protocol;

namespace TiKvActors.Cluster.Membership;

/// <summary>What another node has reported about itself.</summary>
internal sealed record ProbedNode(string Address, ClusterIdentity Identity, JoinState State)
{
    public bool HasData => !ClusterIdCheck.IsBlank(Identity);

    /// <summary>The members of its meta group, as far as it knows.</summary>
    public IReadOnlyList<MetaMember> Members =>
        State.MemberList?.Table is { } table ? MemberTableRules.Present(table) : [];
}

/// <summary>The recent responses of the nodes that a node probes.</summary>
/// <param name="Listed">The join list, which may include the node itself.</param>
/// <param name="Silent">The probed nodes without a recent response.</param>
/// <param name="IsComplete">Whether all probed nodes have responded, or have had the time to.</param>
internal sealed record ProbeResults(
    IReadOnlyList<string> Listed,
    IReadOnlyList<ProbedNode> Responders,
    IReadOnlyList<string> Silent,
    bool IsComplete
);
