using Akka.Actor;
using Akka.Cluster;
using Akka.Cluster.Sharding;
using Akka.Cluster.Tools.Singleton;
using TiKvActors.Actors.Network;
using TiKvActors.WebConsole.Cluster;
using AkkaCluster = Akka.Cluster.Cluster;

namespace TiKvActors.Node.Management;

/// <summary>Reads the members, singletons and shards of an application's actor system, for the console.</summary>
internal static class ApplicationStateReader
{
    /// <summary>
    /// How far below <c>/user</c> singletons are searched. Akka keeps no list of them, and an application may have
    /// millions of actors further down.
    /// </summary>
    private const int MaxDepth = 2;

    private const int MaxChildren = 10_000;

    private static readonly TimeSpan _timeout = TimeSpan.FromSeconds(1);

    public static async Task<ApplicationState> ReadAsync(ActorSystem system)
    {
        if (!system.Settings.HasCluster)
            return new ApplicationState(system.Name, Members: null, [], []);
        var state = AkkaCluster.Get(system).State;
        var members = state.Members.Select(member => new ApplicationMember(
            member.Address.HostAndPort(),
            $"{member.Status}",
            state.Unreachable.Contains(member),
            member.Address == state.Leader,
            [.. member.Roles.Order(StringComparer.Ordinal)]
        ));
        var managers = ManagersBelow(((ExtendedActorSystem)system).Guardian, MaxDepth);
        var singletons = Task.WhenAll(managers.Select(manager => FindSingletonAsync(system, manager, state)));
        var shards = await ReadShardsAsync(system).ConfigureAwait(false);
        return new ApplicationState(system.Name, [.. members], await singletons.ConfigureAwait(false), shards);
    }

    private static IEnumerable<ActorRefWithCell> ManagersBelow(IActorRef parent, int depth) =>
        ((ActorRefWithCell)parent)
            .Children.Take(MaxChildren)
            .OfType<ActorRefWithCell>()
            .SelectMany(child =>
            {
                if (child.Underlying.Props?.Type == typeof(ClusterSingletonManager))
                    return [child];
                return depth > 1 ? ManagersBelow(child, depth - 1) : [];
            });

    /// <summary>Asks the oldest member with the singleton's role whether it runs there.</summary>
    private static async Task<ApplicationSingleton> FindSingletonAsync(
        ActorSystem system,
        ActorRefWithCell manager,
        ClusterEvent.CurrentClusterState state
    )
    {
        var settings = manager.Underlying.Props.Arguments.OfType<ClusterSingletonManagerSettings>().FirstOrDefault();
        var role = settings?.Role ?? "";
        var singleton = new ApplicationSingleton(manager.Path.ToStringWithoutAddress(), role, Member: null);
        var oldest = state
            .Members.Where(member => member.Status == MemberStatus.Up && (role.Length == 0 || member.HasRole(role)))
            .Order(Member.AgeOrdering)
            .FirstOrDefault();
        if (oldest is null || settings is null)
            return singleton;
        try
        {
            var path = (manager.Path / settings.SingletonName).ToStringWithAddress(oldest.Address);
            await system.ActorSelection(path).ResolveOne(_timeout).ConfigureAwait(false);
            return singleton with { Member = oldest.Address.HostAndPort() };
        }
        catch (ActorNotFoundException)
        {
            return singleton;
        }
    }

    private static async Task<IReadOnlyList<ApplicationShards>> ReadShardsAsync(ActorSystem system)
    {
        // Asking for the extension would start it.
        if (!system.HasExtension<ClusterSharding>())
            return [];
        var sharding = ClusterSharding.Get(system);
        var types = sharding.ShardTypeNames.Select(type => ReadShardsAsync(type, sharding.ShardRegion(type)));
        return [.. (await Task.WhenAll(types).ConfigureAwait(false)).SelectMany(rows => rows)];
    }

    private static async Task<IEnumerable<ApplicationShards>> ReadShardsAsync(string type, IActorRef region)
    {
        try
        {
            var stats = await region
                .Ask<ClusterShardingStats>(new GetClusterShardingStats(_timeout), 2 * _timeout)
                .ConfigureAwait(false);
            return stats
                .Regions.Select(of => new ApplicationShards(
                    type,
                    of.Key.HostAndPort(),
                    of.Value.Stats.Count,
                    of.Value.Stats.Values.Sum()
                ))
                .DefaultIfEmpty(new ApplicationShards(type, Member: null, 0, 0));
        }
        catch (AskTimeoutException)
        {
            return [new ApplicationShards(type, Member: null, 0, 0)];
        }
    }
}
