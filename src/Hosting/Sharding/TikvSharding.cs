using System.Collections.Concurrent;
using Akka.Actor;
using Akka.Cluster;
using Akka.Cluster.Sharding;
using Akka.Configuration;
using TiKvActors.Actors;
using TiKvActors.Protocol;

namespace TiKvActors.Hosting.Sharding;

/// <summary>
/// Runs entity types whose entities live on the stores' nodes, near their data.
/// It uses Akka.Cluster.Sharding, whose coordinator persists its state
/// in the replicated journal. Entities are not remembered: an entity that was stopped, or whose node died, starts again
/// with its next message. Thread-safe.
/// </summary>
public sealed class TikvSharding : IExtension
{
    private const string JournalPlugin = "akka.persistence.journal.replicated";
    private const string SnapshotPlugin = "akka.persistence.snapshot-store.replicated";

    private readonly ConcurrentDictionary<string, RegionLeaderAllocationStrategy> _strategies = new();
    private readonly ActorSystem _system;
    private readonly Cluster _cluster;
    private readonly TimeSpan _passivateIdleAfter;

    private TikvSharding(ExtendedActorSystem system)
    {
        _system = system;
        _passivateIdleAfter = TikvSettings.Section(system.Settings.Config).TimeOrZero("sharding.passivate-idle-after");
        _cluster = Cluster.Get(system);
        system.SystemActorOf(ShardMoveReceiver.Props(Accept), NodePaths.ShardMovesName);
    }

    /// <summary>Returns the extension of a node's actor system.</summary>
    /// <exception cref="ConfigurationException">The actor system doesn't use Akka.Cluster.</exception>
    public static TikvSharding Get(ActorSystem system) => system.WithExtension<TikvSharding, Provider>();

    /// <summary>
    /// Starts an entity type on this node. A node without the role <see cref="TikvRoles.Store"/> gets only a proxy to
    /// the entities on other nodes. Call this on every node that hosts or uses the entities, with the same name,
    /// extractor and stop message, and again after the actor system has been restarted.
    /// </summary>
    /// <param name="entityProps">Returns the props of the entity with the given id.</param>
    /// <param name="extractor">
    /// Usually a <see cref="PlacementExtractor"/>. Shards with other ids are placed on any node.
    /// </param>
    /// <param name="stopMessage">
    /// The message that tells an entity to stop itself, because its shard moves or because it was idle for too long
    /// (tikv.sharding.passivate-idle-after). Null for <see cref="PoisonPill"/>.
    /// </param>
    /// <param name="tune">
    /// Changes settings other than those that this class sets: the role, the plugins, and that entities are not
    /// remembered.
    /// </param>
    /// <returns>The actor that receives the messages for the entities. It also answers Akka's queries.</returns>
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
            .WithRole(TikvRoles.Store)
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

    /// <summary>
    /// Asks the coordinator of the entity type to move shards, with their entities, to the nodes that currently lead
    /// the regions of their ranges. The coordinator does so in its next rounds
    /// (akka.cluster.sharding.rebalance-interval), at most 16 shards at a time, and only while no
    /// member joins, leaves or is unreachable. Moves that were not possible within a minute are dropped.
    /// </summary>
    /// <param name="shardIds">Null for all shards.</param>
    /// <returns>
    /// Null if the coordinator has received the request, otherwise the reason why not. The request can safely be
    /// repeated.
    /// </returns>
    public async Task<string?> MoveToLeadersAsync(string typeName, IEnumerable<string>? shardIds, TimeSpan timeout)
    {
        List<string>? chosen = shardIds?.ToList();
        if (chosen is { Count: 0 })
            return null;
        if (OldestMember() is not { } oldest)
            return $"no member with the role {TikvRoles.Store} is up";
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
            return $"{oldest} did not answer within {timeout.TotalSeconds:0.#} s";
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
            .State.Members.Where(m => m.Status == MemberStatus.Up && m.HasRole(TikvRoles.Store))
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

    private sealed class Provider : ExtensionIdProvider<TikvSharding>
    {
        public override TikvSharding CreateExtension(ExtendedActorSystem system) => new(system);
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
