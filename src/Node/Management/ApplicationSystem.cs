using Akka.Actor;
using Akka.Cluster;
using Akka.Cluster.Sharding;
using Akka.Cluster.Tools.Singleton;
using TiKvActors.Actors.Membership;
using TiKvActors.Actors.Network;
using TiKvActors.Protocol;
using TiKvActors.WebConsole.Cluster;
using AkkaCluster = Akka.Cluster.Cluster;

namespace TiKvActors.Node.Management;

/// <summary>
/// Gives the console the members, singletons and shards of an application's actor system. It sends only Akka's own
/// messages, so the other members need nothing of TiKvActors.
/// </summary>
internal sealed class ApplicationSystem(ActorSystem system, bool isNode) : IApplicationSystem
{
    /// <summary>
    /// How far below a guardian singletons and shard regions are searched. Akka keeps no list of singletons or proxies,
    /// and an application may have millions of actors further down.
    /// </summary>
    private const int MaxDepth = 2;

    private const int MaxChildren = 10_000;

    private static readonly TimeSpan _timeout = TimeSpan.FromSeconds(1);

    public string Name => system.Name;

    public bool IsNode => isNode;

    public IReadOnlyList<string> EntityTypes => [.. Regions.Select(TypeOf).Order(StringComparer.Ordinal)];

    private AkkaCluster Cluster => AkkaCluster.Get(system);

    /// <summary>One shard region or proxy for each type of entities.</summary>
    private IEnumerable<ActorRefWithCell> Regions =>
        Below<ShardRegion>(((ExtendedActorSystem)system).SystemGuardian).DistinctBy(TypeOf);

    public ClusterStateResponse? ListMembers() =>
        system.Settings.HasCluster ? ClusterAdministration.Members(Cluster, Cluster.State) : null;

    public string ChangeMember(ClusterChangeRequest request) => ClusterAdministration.Change(Cluster, request);

    public Task<ApplicationSingleton[]> ListSingletonsAsync() =>
        Task.WhenAll(Below<ClusterSingletonManager>(((ExtendedActorSystem)system).Guardian).Select(FindSingletonAsync));

    public async Task<IReadOnlyList<MemberShards>> ListShardsAsync()
    {
        var types = await Task.WhenAll(Regions.Select(AskRegionsAsync)).ConfigureAwait(false);
        return
        [
            .. from regions in types
            from region in regions
            select new MemberShards(
                region.Type,
                region.Path.Address.HostAndPort(),
                region.Stats?.Stats.Count,
                region.Stats?.Stats.Values.Sum() ?? 0
            ),
        ];
    }

    /// <remarks>
    /// Akka's <see cref="GetEntityLocation"/> knows only the shards that the local region has heard of, and misses
    /// entities whose ids need escapes.
    /// </remarks>
    public async Task<EntityPlace?> FindEntityAsync(string type, string id)
    {
        var local = Regions.FirstOrDefault(region => TypeOf(region) == type);
        var shard = local is null ? null : FindShard(local, id);
        if (local is null || string.IsNullOrEmpty(shard))
            return null;
        var regions = await AskRegionsAsync(local).ConfigureAwait(false);
        if (regions.FirstOrDefault(region => region.Stats?.Stats.ContainsKey(shard) == true) is not { } home)
            return new EntityPlace(shard, Member: null, IsRunning: null);
        var entity = home.Path / Uri.EscapeDataString(shard) / Uri.EscapeDataString(id);
        return new EntityPlace(shard, home.Path.Address.HostAndPort(), await ExistsAsync(entity).ConfigureAwait(false));
    }

    private static IEnumerable<ActorRefWithCell> Below<TActor>(IActorRef parent, int depth = MaxDepth) =>
        ((ActorRefWithCell)parent)
            .Children.Take(MaxChildren)
            .OfType<ActorRefWithCell>()
            .SelectMany(child =>
            {
                if (child.Underlying.Props?.Type == typeof(TActor))
                    return [child];
                return depth > 1 ? Below<TActor>(child, depth - 1) : [];
            });

    /// <summary>Returns the first argument of a type that an actor's constructor has got; null if none.</summary>
    private static T? ArgumentOf<T>(ActorRefWithCell actor)
        where T : class => actor.Underlying.Props.Arguments.OfType<T>().FirstOrDefault();

    private static string TypeOf(ActorRefWithCell region) => ArgumentOf<string>(region) ?? region.Path.Name;

    private static string? FindShard(ActorRefWithCell region, string id)
    {
        try
        {
            return ArgumentOf<IMessageExtractor>(region)?.ShardId(id, new ShardRegion.StartEntity(id));
        }
        // The application's extractor may throw anything for an id that a user has mistyped.
        catch (Exception)
        {
            return null;
        }
    }

    /// <summary>Asks the oldest member with the singleton's role whether it runs there.</summary>
    private async Task<ApplicationSingleton> FindSingletonAsync(ActorRefWithCell manager)
    {
        var settings = ArgumentOf<ClusterSingletonManagerSettings>(manager);
        var singleton = new ApplicationSingleton(manager.Path.ToStringWithoutAddress(), settings?.Role ?? "", null);
        if (settings is null || ClusterAdministration.FindOldest(Cluster.State, settings.Role) is not { } oldest)
            return singleton;
        var path = new RootActorPath(oldest.Address) / manager.Path.Elements / settings.SingletonName;
        return await ExistsAsync(path).ConfigureAwait(false) == true
            ? singleton with
            {
                Member = oldest.Address.HostAndPort(),
            }
            : singleton;
    }

    /// <summary>Asks each member itself, because the coordinator reports nothing while one member is dead.</summary>
    private async Task<IEnumerable<RegionResponse>> AskRegionsAsync(ActorRefWithCell local)
    {
        var state = Cluster.State;
        var type = TypeOf(local);
        var role = ArgumentOf<ClusterShardingSettings>(local)?.Role;
        var hosts = state.Members.Where(member => string.IsNullOrEmpty(role) || member.HasRole(role));
        return (await Task.WhenAll(hosts.Select(AskAsync)).ConfigureAwait(false)).OfType<RegionResponse>();

        async Task<RegionResponse?> AskAsync(Member member)
        {
            var path = new RootActorPath(member.Address) / local.Path.Parent.Elements / Uri.EscapeDataString(type);
            var exists = state.Unreachable.Contains(member) ? null : await ExistsAsync(path).ConfigureAwait(false);
            if (exists == false)
                return null;
            var stats = exists is null
                ? null
                : await TryAskAsync<ShardRegionStats>(path, GetShardRegionStats.Instance).ConfigureAwait(false);
            return new RegionResponse(type, path, stats);
        }
    }

    /// <returns>Null if there is no response: the actor is busy, or its member is unavailable.</returns>
    private async Task<bool?> ExistsAsync(ActorPath path) =>
        await TryAskAsync<ActorIdentity>(path, new Identify(null)).ConfigureAwait(false) is { } identity
            // The name ".." selects another actor.
            ? identity.Subject?.Path.Name == path.Name
            : null;

    private async Task<T?> TryAskAsync<T>(ActorPath path, object request)
        where T : class
    {
        try
        {
            return await system.ActorSelection(path).Ask<T>(request, _timeout).ConfigureAwait(false);
        }
        catch (AskTimeoutException)
        {
            return null;
        }
    }

    /// <param name="Stats">Null if the shard region doesn't respond.</param>
    private sealed record RegionResponse(string Type, ActorPath Path, ShardRegionStats? Stats);
}
