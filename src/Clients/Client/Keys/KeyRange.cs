using TiKvActors.Protocol.Keys;

namespace TiKvActors.Client;

/// <summary>A range of keys in the client's keyspace. The default is all keys.</summary>
/// <param name="Start">The first key. Empty: no limit.</param>
/// <param name="End">The exclusive end. Empty: no limit.</param>
public readonly record struct KeyRange(TikvBytes Start, TikvBytes End)
{
    /// <summary>All keys.</summary>
    public static KeyRange All => default;

    /// <summary>Returns the range of one key.</summary>
    public static KeyRange Key(TikvBytes key) => new(key, (byte[])[.. key.Span, 0]);

    /// <summary>Returns the range of the keys that begin with a prefix.</summary>
    public static KeyRange Prefix(TikvBytes prefix) => new(prefix, KeyRanges.EndOfPrefix(prefix.Span));

    /// <summary>Returns the range of the longer tuples that begin with the parts of a tuple.</summary>
    public static KeyRange Prefix(TupleKey prefix)
    {
        // No part begins with 0xFF. That byte continues a string of the prefix after a zero byte.
        TikvBytes bytes = prefix;
        return new KeyRange((byte[])[.. bytes.Span, 0x00], (byte[])[.. bytes.Span, 0xFF]);
    }
}
