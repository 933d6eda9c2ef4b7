using System.Collections.Concurrent;
using Akka.Actor;
using Akka.Cluster;
using Akka.Cluster.Sharding;
using TiKvActors.Actors.Configuration;
using TiKvActors.Actors.Membership;
using TiKvActors.Actors.Network;
using TiKvActors.Protocol;
using AkkaCluster = Akka.Cluster.Cluster;

namespace TiKvActors.Node.Sharding;

/// <summary>
/// Runs entities on the nodes that lead their data: transaction sessions, and those of applications. The public
/// <c>TikvSharding</c> documents the methods. Thread-safe.
/// </summary>
internal sealed class ShardingExtension : IExtension
{
    private const string JournalPlugin = "akka.persistence.journal.replicated";
    private const string SnapshotPlugin = "akka.persistence.snapshot-store.replicated";

    private readonly ConcurrentDictionary<string, RegionLeaderAllocationStrategy> _strategies = new();
    private readonly ActorSystem _system;
    private readonly AkkaCluster _cluster;
    private readonly TimeSpan _passivateIdleAfter;

    private ShardingExtension(ExtendedActorSystem system)
    {
        _system = system;
        _passivateIdleAfter = TikvSettings.Section(system.Settings.Config).TimeOrZero("sharding.passivate-idle-after");
        _cluster = AkkaCluster.Get(system);
        system.SystemActorOf(ShardMoveReceiver.Props(Accept), NodePaths.ShardMovesName);
    }

    public static ShardingExtension Get(ActorSystem system) => system.WithExtension<ShardingExtension, Provider>();

    public Task<IActorRef> StartAsync(
        string typeName,
        Func<string, Props> entityProps,
        IMessageExtractor extractor,
        object? stopMessage = null,
        Func<ClusterShardingSettings, ClusterShardingSettings>? tune = null
    )
    {
        var sharding = ClusterSharding.Get(_system);
        var given = ClusterShardingSettings.Create(_system).WithPassivateIdleAfter(_passivateIdleAfter);
        var settings = (tune?.Invoke(given) ?? given)
            .WithRole(ClusterMembership.StoreRole)
            .WithStateStoreMode(StateStoreMode.Persistence)
            .WithRememberEntities(false)
            .WithJournalPluginId(JournalPlugin)
            .WithSnapshotPluginId(SnapshotPlugin);
        return sharding.StartAsync(
            typeName,
            entityProps,
            settings,
            extractor,
            new RegionLeaderAllocationStrategy(typeName),
            stopMessage ?? PoisonPill.Instance
        );
    }

    public async Task<string?> MoveToLeadersAsync(string typeName, IEnumerable<string>? shardIds, TimeSpan timeout)
    {
        List<string>? chosen = shardIds?.ToList();
        if (chosen is { Count: 0 })
            return null;
        if (OldestMember() is not { } oldest)
            return $"no member with the role {ClusterMembership.StoreRole} is up";
        var request = new MoveShardsRequest { TypeName = typeName, ShardIds = { chosen ?? [] } };
        try
        {
            var response = await _system
                .ActorSelection($"{oldest}/system/{NodePaths.ShardMovesName}")
                .Ask<MoveShardsResponse>(request, timeout)
                .ConfigureAwait(false);
            return response.Error.Length == 0 ? null : response.Error;
        }
        catch (AskTimeoutException)
        {
            return $"{oldest} did not respond within {timeout.TotalSeconds:0.#} s";
        }
    }

    internal void Register(string typeName, RegionLeaderAllocationStrategy strategy) =>
        _strategies[typeName] = strategy;

    /// <summary>
    /// Returns the node on which the coordinators run. While a coordinator moves to another node, no shards are
    /// rebalanced anyway.
    /// </summary>
    private Address? OldestMember() =>
        _cluster
            .State.Members.Where(m => m.Status == MemberStatus.Up && m.HasRole(ClusterMembership.StoreRole))
            .Order(Member.AgeOrdering)
            .FirstOrDefault()
            ?.Address;

    private MoveShardsResponse Accept(MoveShardsRequest request)
    {
        if (!_strategies.TryGetValue(request.TypeName, out var strategy))
            return new MoveShardsResponse
            {
                Error = $"the coordinator of {request.TypeName} is not on node {_cluster.SelfAddress}",
            };
        strategy.AskToMove(request.ShardIds);
        return new MoveShardsResponse();
    }

    private sealed class Provider : ExtensionIdProvider<ShardingExtension>
    {
        public override ShardingExtension CreateExtension(ExtendedActorSystem system) => new(system);
    }
}

/// <summary><c>/system/tikv-sharding</c>: receives requests of other nodes to move shards.</summary>
internal sealed class ShardMoveReceiver(Func<MoveShardsRequest, MoveShardsResponse> accept) : UntypedActor
{
    public static Props Props(Func<MoveShardsRequest, MoveShardsResponse> accept) =>
        Akka.Actor.Props.Create(() => new ShardMoveReceiver(accept));

    protected override void OnReceive(object message)
    {
        if (message is MoveShardsRequest request)
            Sender.Tell(accept(request));
        else
            Unhandled(message);
    }
}
