using Google.Protobuf;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Protocol.Keys;

/// <summary>
/// Converts the raw or transactional keys of one keyspace. A key has three forms:
/// <code>
/// user key     what an application passes             "abc"
/// request key  in RawGetRequest.key and the like      V2: 'r' or 'x', keyspace (3, big-endian), user key    V1, V1TTL: user key
/// region key   in region boundaries and the engine    memcomparable(request key)          raw in V1, V1TTL: request key
/// </code>
/// The data engine adds its own prefix 'z' to the region key.
/// </summary>
internal abstract class KeySpace
{
    private readonly byte[] _prefix;
    private readonly ByteString _first;
    private readonly ByteString _end;

    /// <param name="mode">The first byte of request keys in API V2.</param>
    private protected KeySpace(byte mode, APIVersion apiVersion, KeyspaceId keyspace)
    {
        ApiVersion = apiVersion;
        Keyspace = keyspace;
        _prefix = apiVersion == APIVersion.V2 ? PrefixOf(mode, keyspace.Value) : [];
        _first = ByteString.CopyFrom(_prefix);
        _end = apiVersion == APIVersion.V2 ? ByteString.CopyFrom(KeyspaceKeys.EndOf(_prefix)) : ByteString.Empty;
    }

    public APIVersion ApiVersion { get; }

    public KeyspaceId Keyspace { get; }

    /// <summary>
    /// Returns the region key of a request key. An empty key stays empty, because an empty boundary means no bound.
    /// </summary>
    public abstract ByteString ToRegionKey(ByteString requestKey);

    /// <exception cref="FormatException">The key should be memcomparable, but isn't.</exception>
    public abstract ByteString FromRegionKey(ByteString regionKey);

    public ByteString ToRequestKey(ReadOnlySpan<byte> userKey)
    {
        if (_prefix.Length == 0)
            return ByteString.CopyFrom(userKey);
        var key = new byte[_prefix.Length + userKey.Length];
        _prefix.CopyTo(key, 0);
        userKey.CopyTo(key.AsSpan(_prefix.Length));
        return UnsafeByteOperations.UnsafeWrap(key);
    }

    /// <summary>Returns the first request key of a range. An empty key means the start of the keyspace.</summary>
    public ByteString ToRequestStart(ReadOnlySpan<byte> userStart) =>
        userStart.IsEmpty ? _first : ToRequestKey(userStart);

    /// <summary>
    /// Returns the exclusive end of a range as a request key. An empty key means the end of the keyspace.
    /// </summary>
    public ByteString ToRequestEnd(ReadOnlySpan<byte> userEnd) => userEnd.IsEmpty ? _end : ToRequestKey(userEnd);

    public bool Contains(ByteString requestKey) => requestKey.Span.StartsWith(_prefix);

    /// <exception cref="FormatException">
    /// The key belongs to another keyspace, or is of the other kind (raw or transactional).
    /// </exception>
    public ReadOnlyMemory<byte> ToUserKey(ByteString requestKey)
    {
        if (!Contains(requestKey))
            throw new FormatException(
                $"key {KeyText.Brief(requestKey.Span)} does not begin with {KeyText.Escape(_prefix)} (keyspace "
                    + $"{Keyspace})"
            );
        return requestKey.Memory[_prefix.Length..];
    }

    private static byte[] PrefixOf(byte mode, uint keyspace) =>
        [mode, (byte)(keyspace >> 16), (byte)(keyspace >> 8), (byte)keyspace];
}
