using Akka.Cluster.Sharding;

namespace TiKvActors.Hosting.Sharding;

/// <summary>
/// Extracts ids for entities that are named by <see cref="PlacementShards.EntityId"/>. <see cref="ShardingEnvelope"/>s
/// need no functions. A message for an id of another form becomes a dead letter.
/// </summary>
/// <param name="entityId">Returns the entity's id, or null for a message that is not for an entity.</param>
/// <param name="entityMessage">
/// Returns the part of a message that the entity receives. Without it, the entity receives the whole message.
/// </param>
public sealed class PlacementExtractor(
    PlacementShards shards,
    Func<object, string?>? entityId = null,
    Func<object, object>? entityMessage = null
) : IMessageExtractor
{
    /// <inheritdoc/>
    public string? EntityId(object message) => entityId?.Invoke(message);

    /// <inheritdoc/>
    public object EntityMessage(object message) => entityMessage?.Invoke(message) ?? message;

    /// <inheritdoc/>
    public string? ShardId(object message) => EntityId(message) is { } id ? ShardId(id, message) : null;

    /// <inheritdoc/>
    /// <returns>Empty if the id doesn't belong to these shards.</returns>
    public string ShardId(string entityId, object? messageHint = null) => shards.ShardIdOf(entityId) ?? "";
}
