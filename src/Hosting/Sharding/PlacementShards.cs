using System.Buffers.Binary;
using System.Globalization;
using Google.Protobuf;
using TiKvActors.Client;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Hosting.Sharding;

/// <summary>
/// Whether a key is raw or transactional. The values are the letters that API V2 puts before its keys.
/// </summary>
public enum KeyMode
{
    /// <summary>A raw key.</summary>
    Raw = 'r',

    /// <summary>A transactional key.</summary>
    Txn = 'x',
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
    internal const int MaxPrefixBytes = 32;

    private const int KeyspaceBytes = 3;
    private const int HeadLength = 1 + 2 * KeyspaceBytes;
    private const char Separator = '-';

    private readonly int _prefixBytes;

    /// <summary>Defines the shards of an entity type.</summary>
    /// <param name="prefixBytes">
    /// The number of a key's first bytes that determine its shard: 1 to 32.
    /// </param>
    public PlacementShards(int prefixBytes)
    {
        ArgumentOutOfRangeException.ThrowIfLessThan(prefixBytes, 1);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(prefixBytes, MaxPrefixBytes);
        _prefixBytes = prefixBytes;
    }

    /// <summary>The length of every shard id, in characters.</summary>
    internal int IdLength => HeadLength + 2 * _prefixBytes;

    /// <param name="keyspace">The default keyspace if the API mode has no keyspaces.</param>
    internal string ShardId(KeyMode mode, KeyspaceId keyspace, ReadOnlySpan<byte> userKey)
    {
        Span<byte> prefix = stackalloc byte[_prefixBytes];
        prefix.Clear();
        userKey[..Math.Min(userKey.Length, _prefixBytes)].CopyTo(prefix);
        return $"{(char)mode}{keyspace.Value:x6}{Convert.ToHexStringLower(prefix)}";
    }

    /// <summary>
    /// Returns an id for an entity that should live near a key: the id of the key's shard, and a name that is unique in
    /// that shard.
    /// </summary>
    /// <param name="keyspace">The id of the key's keyspace.</param>
    public string EntityId(KeyMode mode, TikvBytes key, string name, uint keyspace = 0) =>
        $"{ShardId(mode, new KeyspaceId(keyspace), key.Span)}{Separator}{name}";

    /// <summary>Returns the shard of an entity.</summary>
    /// <returns>Null if the id was not made by <see cref="EntityId"/> with this prefix length.</returns>
    public string? ShardIdOf(string entityId) =>
        entityId.Length > IdLength && entityId[IdLength] == Separator && IsShardId(entityId[..IdLength])
            ? entityId[..IdLength]
            : null;

    /// <summary>Whether the text is an id made by <see cref="ShardId"/>, with any prefix length.</summary>
    internal static bool IsShardId(string text) => TryParse(text, out _, out _, out _);

    /// <summary>Returns the smallest user key in a shard's range; empty for the start of the keyspace.</summary>
    /// <exception cref="FormatException">The text is not the id of a shard.</exception>
    internal static ByteString StartOf(string shardId) => ByteString.CopyFrom(Parse(shardId).Start);

    /// <summary>Returns the region key (<see cref="RawKeySpace"/>) of <see cref="StartOf"/>.</summary>
    /// <exception cref="FormatException">The text is not the id of a shard.</exception>
    internal static ByteString RegionKeyOf(string shardId, APIVersion apiVersion)
    {
        var (mode, keyspace, start) = Parse(shardId);
        if (apiVersion != APIVersion.V2)
            return UnsafeByteOperations.UnsafeWrap(mode == KeyMode.Txn ? Memcomparable.Encode(start) : start);
        var requestKey = new byte[1 + KeyspaceBytes + start.Length];
        BinaryPrimitives.WriteUInt32BigEndian(requestKey, keyspace.Value);
        requestKey[0] = (byte)mode;
        start.CopyTo(requestKey, 1 + KeyspaceBytes);
        return UnsafeByteOperations.UnsafeWrap(Memcomparable.Encode(requestKey));
    }

    private static (KeyMode Mode, KeyspaceId Keyspace, byte[] Start) Parse(string shardId) =>
        TryParse(shardId, out var mode, out var keyspace, out var start)
            ? (mode, keyspace, start)
            : throw new FormatException($"\"{shardId}\" is not the id of a shard of placement keys");

    private static bool TryParse(string text, out KeyMode mode, out KeyspaceId keyspace, out byte[] start)
    {
        mode = default;
        keyspace = default;
        start = [];
        var digits = text.Length - HeadLength;
        if (
            digits < 2
            || digits > 2 * MaxPrefixBytes
            || digits % 2 != 0
            || text[0] is not ((char)KeyMode.Raw or (char)KeyMode.Txn)
            || !text.AsSpan(1).ContainsOnlyLowerHex()
        )
            return false;
        var id = uint.Parse(
            text.AsSpan(1, HeadLength - 1),
            NumberStyles.AllowHexSpecifier,
            CultureInfo.InvariantCulture
        );
        mode = (KeyMode)text[0];
        keyspace = new KeyspaceId(id);
        // Zeros at the end may stand for missing bytes. The key without them is the smallest one in the range.
        start = Convert.FromHexString(text.AsSpan(HeadLength)).AsSpan().TrimEnd((byte)0).ToArray();
        return true;
    }
}

file static class Hex
{
    public static bool ContainsOnlyLowerHex(this ReadOnlySpan<char> text) =>
        !text.ContainsAnyExcept("0123456789abcdef");
}
