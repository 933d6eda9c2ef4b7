using TiKvActors.Client;
using TiKvActors.Node.Sharding;

namespace TiKvActors.Hosting.Sharding;

/// <summary>
/// Whether a key is raw or transactional. The values are the letters that API V2 puts before its keys.
/// </summary>
public enum KeyMode
{
    /// <summary>A raw key.</summary>
    Raw = RangeShardIds.Raw,

    /// <summary>A transactional key.</summary>
    Txn = RangeShardIds.Txn,
}

/// <summary>
/// Defines shards that are ranges of keys: the user keys of one keyspace that begin with the same bytes. A shard's id
/// consists of the mode letter, the keyspace and these bytes, in hexadecimal. A shorter key is padded with zeros. All
/// ids of an entity type have the same length, sort like their ranges, and don't depend on the cluster's API mode.
/// <code>
///   key "ab" in raw keyspace 1, prefix of 4 bytes      r 000001 61620000
/// </code>
/// A longer prefix places entities more precisely. A shorter one costs less, because a coordinator remembers every
/// shard that ever had an entity. The prefix length must be the same on all nodes and must not change while a cluster
/// runs, because it determines the shard of each entity.
/// </summary>
public sealed class PlacementShards
{
    private readonly RangeShardIds _ids;

    /// <summary>Defines the shards of an entity type.</summary>
    /// <param name="prefixBytes">
    /// The number of a key's first bytes that determine its shard: 1 to 32.
    /// </param>
    public PlacementShards(int prefixBytes)
    {
        ArgumentOutOfRangeException.ThrowIfLessThan(prefixBytes, 1);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(prefixBytes, RangeShardIds.MaxPrefixBytes);
        _ids = new RangeShardIds(prefixBytes);
    }

    /// <summary>
    /// Returns an id for an entity that should live near a key: the id of the key's shard, and a name that is unique in
    /// that shard.
    /// </summary>
    /// <param name="keyspace">The id of the key's keyspace.</param>
    public string EntityId(KeyMode mode, TikvBytes key, string name, uint keyspace = 0) =>
        _ids.EntityId((char)mode, key, name, keyspace);

    /// <summary>Returns the shard of an entity.</summary>
    /// <returns>Null if the id was not made by <see cref="EntityId"/> with this prefix length.</returns>
    public string? ShardIdOf(string entityId) => _ids.ShardIdOf(entityId);
}
