using System.Collections.Immutable;
using Akka.Cluster;
using TiKvActors.ActorProtocol.Workarounds;
using AkkaCluster = Akka.Cluster.Cluster;

namespace TiKvActors.Actors.Workarounds;

/// <summary>
/// Akka.Cluster gossips which member can't reach which, but publishes only the unreachable ones. So this class reads
/// the table by reflection. It can be removed when Akka.Cluster makes the table public.
/// </summary>
internal static class ClusterReachability
{
    /// <summary>Returns the members that can't reach a member, by that member. Empty if Akka has changed.</summary>
    public static ILookup<UniqueAddress, UniqueAddress> ReadObservers(AkkaCluster cluster)
    {
        var table = PrivateFields.ReadOptional(PrivateFields.ReadOptional(cluster, "_readView"), "_reachability");
        var observers =
            table?.GetType().GetProperty("ObserversGroupedByUnreachable")?.GetValue(table)
            as ImmutableDictionary<UniqueAddress, ImmutableHashSet<UniqueAddress>>;
        return (observers ?? [])
            .SelectMany(pair => pair.Value, (pair, observer) => (Subject: pair.Key, Observer: observer))
            .ToLookup(record => record.Subject, record => record.Observer);
    }
}
