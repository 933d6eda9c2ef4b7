using TiKvActors.Protocol;

namespace TiKvActors.Cluster.Membership;

/// <summary>An action that <see cref="ClusterFormation"/> requests.</summary>
internal closed record FormationAction
{
    /// <summary>
    /// Read the record of the newest incarnation with a linearizable read. The result must always be reported, even if
    /// the read fails.
    /// </summary>
    public sealed record ReadRecord(ulong Round) : FormationAction;

    /// <summary>
    /// Commit the next incarnation. The end of the attempt must always be reported, whatever its outcome.
    /// </summary>
    public sealed record CommitRecord(ulong ExpectedRevision, ClusterIncarnation Incarnation) : FormationAction;

    public sealed record Ask(string Address, MembershipRequest Request) : FormationAction;

    /// <summary>
    /// Join the cluster through the member at this address. If it is the system's own address, form a new cluster.
    /// </summary>
    public sealed record Join(string Address) : FormationAction;

    /// <summary>Restart the actor system. This is always the last action.</summary>
    public sealed record Restart(RestartReason Reason) : FormationAction;
}
