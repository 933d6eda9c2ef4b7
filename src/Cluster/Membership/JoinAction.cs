using TiKvActors.Protocol;

namespace TiKvActors.Cluster.Membership;

/// <summary>An action that <see cref="ClusterJoin"/> requests.</summary>
internal closed record JoinAction
{
    /// <summary>Resolve the service to the join list. The result must always be reported.</summary>
    public sealed record Discover(string Service) : JoinAction;

    /// <summary>Send a <see cref="MembershipRequest"/> with round 0.</summary>
    public sealed record Probe(string Address) : JoinAction;

    /// <summary>Send requests to this meta group from now on.</summary>
    /// <param name="GroupId">0 for a group that is about to be bootstrapped.</param>
    /// <param name="ReplacesMemberList">
    /// False if the member list is used only when it is newer than the cached one.
    /// </param>
    public sealed record UseGroup(ulong GroupId, MetaMemberList MemberList, bool ReplacesMemberList) : JoinAction;

    /// <summary>Reach a member at this address, although the table has another one.</summary>
    public sealed record RecordAddress(ulong MemberId, string Address) : JoinAction;

    /// <summary>Send a request to the meta group. The end of the attempt must always be reported.</summary>
    public sealed record AskGroup(MetaMembersRequest Request) : JoinAction;

    /// <summary>Start a meta group member on this node, in place of a removed one if there is one.</summary>
    /// <param name="FirstMembers">The group's first configuration; empty if the group exists already.</param>
    public sealed record StartMember(ulong Id, IReadOnlyList<MetaMember> FirstMembers) : JoinAction;

    /// <summary>Stop the node's member, which was removed before it was admitted, and so would wait for ever.</summary>
    public sealed record StopMember(ulong Id) : JoinAction;

    /// <summary>Drop the role pd, because the meta group needs no member on this node.</summary>
    public sealed record BecomeStore : JoinAction;

    /// <summary>Stop the node. This is always the last action.</summary>
    public sealed record Refuse(string Reason) : JoinAction;
}
