using Akka.Actor.Setup;

namespace TiKvActors.Actors.Membership;

/// <summary>What the owner of a node, which restarts its actor system, tells each of these systems.</summary>
internal sealed class NodeOwnerSetup : Setup
{
    /// <summary>
    /// Whether the owner gives the node the role pd, or takes it away, when the node asks for that with
    /// <see cref="ClusterMembership.RestartNeeded"/>. Akka fixes the roles for the life of an actor system.
    /// </summary>
    public bool ChangesPdRole { get; init; }

    /// <summary>Whether this system replaces an earlier one of the same process.</summary>
    public bool IsRestart { get; init; }
}
