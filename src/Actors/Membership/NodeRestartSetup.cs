using Akka.Actor.Setup;

namespace TiKvActors.Actors.Membership;

/// <summary>The setup that a node's owner passes to each actor system that it starts or restarts.</summary>
internal sealed class NodeRestartSetup : Setup
{
    /// <summary>
    /// The uptime from which the system may ask for a restart in order to move PD. Null if the owner can't replace the
    /// system, because an application shares it.
    /// </summary>
    public TimeSpan? MayMovePdAfter { get; init; }

    /// <summary>
    /// Whether the owner gives the node the role pd, or takes it away, when the node asks for that with
    /// <see cref="ClusterMembership.RestartNeeded"/>. Akka fixes the roles for the lifetime of an actor system.
    /// </summary>
    public bool ChangesPdRole { get; init; }

    /// <summary>Whether this system replaces an earlier one of the same process.</summary>
    public bool IsRestart { get; init; }
}
