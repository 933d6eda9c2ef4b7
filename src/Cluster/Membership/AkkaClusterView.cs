using TiKvActors.Protocol;

namespace TiKvActors.Cluster.Membership;

/// <summary>
/// The state of an actor system's membership. An actor system joins a cluster only once in its lifetime.
/// </summary>
internal enum AkkaMemberPhase
{
    Outside,

    /// <summary>Has joined, but isn't Up yet.</summary>
    Joining,
    Up,

    /// <summary>Is leaving at its owner's request.</summary>
    Leaving,

    /// <summary>Has left at its owner's request.</summary>
    Left,

    /// <summary>Was removed by other members.</summary>
    Downed,
}

/// <summary>The state of the Akka cluster as this system sees it.</summary>
/// <param name="Members">The members of the cluster, including this system, except those that are down.</param>
/// <param name="Clients">The members that only use the cluster.</param>
internal sealed record AkkaClusterView(
    AkkaMemberPhase Phase,
    IReadOnlySet<SystemAddress> Members,
    IReadOnlySet<SystemAddress> Clients
)
{
    public static readonly AkkaClusterView None = new(
        AkkaMemberPhase.Outside,
        new HashSet<SystemAddress>(),
        new HashSet<SystemAddress>()
    );

    public bool IsMember => Phase is AkkaMemberPhase.Joining or AkkaMemberPhase.Up or AkkaMemberPhase.Leaving;
}
