using TiKvActors.Protocol;

namespace TiKvActors.Cluster.Membership;

/// <summary>What a node knows about itself at one moment: the input of <see cref="ClusterJoin"/>.</summary>
/// <param name="Identity">The cluster that the data directory belongs to.</param>
/// <param name="MemberList">
/// The newest known table of the meta group's members. It has no table if none is known.
/// </param>
internal sealed record LocalNodeInfo(ClusterIdentity Identity, MetaMemberList MemberList)
{
    /// <summary>The directory's meta group member, even if it was never admitted; null if it has none.</summary>
    public MetaMembership? Membership { get; init; }

    /// <summary>The id of the member that runs on the node; 0 if none does.</summary>
    public ulong MemberId { get; init; }

    /// <summary>The id of the meta group that the node sends requests to; 0 if unknown.</summary>
    public ulong GroupId { get; init; }

    public AkkaClusterView View { get; init; } = AkkaClusterView.None;

    /// <summary>Whether PD has registered the node's store at its current address.</summary>
    public bool IsStoreRegistered { get; init; }

    public IReadOnlyList<MetaMember> Members => MemberList.Table is { } table ? MemberTableRules.Present(table) : [];

    /// <summary>
    /// Whether the node has an empty directory, and has neither joined a cluster nor bootstrapped one.
    /// </summary>
    public bool IsNew => ClusterIdCheck.IsBlank(Identity) && MemberId == 0 && View.Phase == AkkaMemberPhase.Outside;
}
