namespace TiKvActors.Client.Caching;

/// <summary>The options of a <see cref="TikvCache"/>. Later changes have no effect. Not thread-safe.</summary>
public sealed record TikvCacheOptions
{
    /// <summary>
    /// The prefix of the cache's raw keys. Applications that share a keyspace, but not a cache, need different ones.
    /// </summary>
    public string KeyPrefix { get; set; } = "cache/";

    /// <summary>The clock by which entries expire.</summary>
    public TimeProvider TimeProvider { get; set; } = TimeProvider.System;
}
