using Akka.Actor;
using Akka.Cluster.Sharding;
using Akka.Configuration;
using TiKvActors.Actors.Journal;
using TiKvActors.Hosting.Applications;
using TiKvActors.Node.Sharding;

namespace TiKvActors.Hosting.Sharding;

/// <summary>
/// Runs entity types whose entities live on the stores' nodes, near their data.
/// It uses Akka.Cluster.Sharding, whose coordinator persists its state
/// in the replicated journal. Entities are not remembered: an entity that was stopped, or whose node died, starts again
/// with its next message. Thread-safe.
/// </summary>
public sealed class TikvSharding
{
    private readonly ShardingExtension _extension;
    private readonly Config _config;

    private TikvSharding(ActorSystem system)
    {
        _extension = ShardingExtension.Get(system);
        _config = system.Settings.Config;
    }

    /// <summary>Returns the sharding of a node's actor system.</summary>
    /// <exception cref="ConfigurationException">The actor system doesn't use Akka.Cluster.</exception>
    public static TikvSharding Get(ActorSystem system) => new(system);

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
    /// <exception cref="ConfigurationException">The default journal or snapshot store is <c>rocksdb</c>.</exception>
    public Task<IActorRef> StartAsync(
        string typeName,
        Func<string, Props> entityProps,
        IMessageExtractor extractor,
        object? stopMessage = null,
        Func<ClusterShardingSettings, ClusterShardingSettings>? tune = null
    )
    {
        RefuseLocalPlugin(DefaultPersistence.JournalSetting, StorageHocon.JournalPluginId);
        RefuseLocalPlugin(DefaultPersistence.SnapshotSetting, StorageHocon.SnapshotPluginId);
        return _extension.StartAsync(typeName, entityProps, extractor, stopMessage, tune);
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
    /// retried.
    /// </returns>
    public Task<string?> MoveToLeadersAsync(string typeName, IEnumerable<string>? shardIds, TimeSpan timeout) =>
        _extension.MoveToLeadersAsync(typeName, shardIds, timeout);

    private void RefuseLocalPlugin(string setting, string localPlugin)
    {
        if (_config.GetString(setting) == localPlugin)
            throw new ConfigurationException(
                $"{setting} is {localPlugin}, so an entity would lose its state when it moves to another node: "
                    + "make the tikv plugins the default, and set JournalPluginId and SnapshotPluginId "
                    + "in the actors that never leave their node"
            );
    }
}
