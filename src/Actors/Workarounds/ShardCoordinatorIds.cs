using Akka.Actor;

namespace TiKvActors.Actors.Workarounds;

/// <summary>
/// Gives the coordinators of Akka.Cluster.Sharding another journal while the cluster uses TLS. They persist the paths
/// of actors, and Akka can't read a path of another protocol: it resolves it to the root actor, which never terminates.
/// So after TLS was switched on or off, shards would stay unallocated forever. The switch stops all nodes, so the other
/// journal has nothing of value. It can be removed when a coordinator drops the paths that it cannot resolve.
/// </summary>
internal static class ShardCoordinatorIds
{
    /// <summary>
    /// Returns the id under which the meta group keeps the events and snapshots of a persistent actor.
    /// </summary>
    public static string Stored(ActorSystem system, string persistenceId)
    {
        if (!persistenceId.EndsWith("Coordinator/singleton/coordinator", StringComparison.Ordinal))
            return persistenceId;
        var protocol = ((ExtendedActorSystem)system).Provider.DefaultAddress.Protocol;
        return protocol == "akka.ssl.tcp" ? $"{persistenceId}@tls" : persistenceId;
    }
}
