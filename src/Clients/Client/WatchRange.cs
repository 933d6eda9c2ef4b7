using TiKvActors.Protocol.Keys;

namespace TiKvActors.Client;

/// <summary>The keys that a watch follows, in the client's keyspace. The default is all keys.</summary>
/// <param name="Start">The first key. Empty: no limit.</param>
/// <param name="End">The exclusive end. Empty: no limit.</param>
public readonly record struct WatchRange(TikvBytes Start, TikvBytes End)
{
    /// <summary>All keys.</summary>
    public static WatchRange All => default;

    /// <summary>Returns the range of one key.</summary>
    public static WatchRange Key(TikvBytes key) => new(key, (byte[])[.. key.Span, 0]);

    /// <summary>Returns the range of the keys that begin with a prefix.</summary>
    public static WatchRange Prefix(TikvBytes prefix) => new(prefix, KeyRanges.EndOfPrefix(prefix.Span));
}
