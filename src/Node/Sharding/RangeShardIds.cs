using System.Buffers.Binary;
using System.Globalization;
using Google.Protobuf;
using TiKvActors.Client;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Node.Sharding;

/// <summary>
/// Formats and parses the ids of shards that are key ranges, as <c>PlacementShards</c> describes them.
/// </summary>
internal sealed class RangeShardIds(int prefixBytes)
{
    public const int MaxPrefixBytes = 32;
    public const char Raw = 'r';
    public const char Txn = 'x';

    private const int KeyspaceBytes = 3;
    private const int HeadLength = 1 + 2 * KeyspaceBytes;
    private const char Separator = '-';

    /// <summary>The length of every shard id, in characters.</summary>
    public int IdLength => HeadLength + 2 * prefixBytes;

    /// <param name="keyspace">The default keyspace if the API mode has no keyspaces.</param>
    public string ShardId(char mode, KeyspaceId keyspace, ReadOnlySpan<byte> userKey)
    {
        Span<byte> prefix = stackalloc byte[prefixBytes];
        prefix.Clear();
        userKey[..Math.Min(userKey.Length, prefixBytes)].CopyTo(prefix);
        return $"{mode}{keyspace.Value:x6}{Convert.ToHexStringLower(prefix)}";
    }

    public string EntityId(char mode, TikvBytes key, string name, uint keyspace = 0) =>
        $"{ShardId(mode, new KeyspaceId(keyspace), key.Span)}{Separator}{name}";

    /// <returns>Null if the id was not made by <see cref="EntityId"/> with this prefix length.</returns>
    public string? ShardIdOf(string entityId) =>
        entityId.Length > IdLength && entityId[IdLength] == Separator && IsShardId(entityId[..IdLength])
            ? entityId[..IdLength]
            : null;

    /// <summary>Whether the text is an id made by <see cref="ShardId"/>, with any prefix length.</summary>
    public static bool IsShardId(string text) => TryParse(text, out _, out _, out _);

    /// <summary>Returns the smallest user key in a shard's range; empty for the start of the keyspace.</summary>
    /// <exception cref="FormatException">The text is not the id of a shard.</exception>
    public static ByteString StartOf(string shardId) => ByteString.CopyFrom(Parse(shardId).Start);

    /// <summary>Returns the region key (<see cref="RawKeySpace"/>) of <see cref="StartOf"/>.</summary>
    /// <exception cref="FormatException">The text is not the id of a shard.</exception>
    public static ByteString RegionKeyOf(string shardId, APIVersion apiVersion)
    {
        var (mode, keyspace, start) = Parse(shardId);
        if (apiVersion != APIVersion.V2)
            return UnsafeByteOperations.UnsafeWrap(mode == Txn ? Memcomparable.Encode(start) : start);
        var requestKey = new byte[1 + KeyspaceBytes + start.Length];
        BinaryPrimitives.WriteUInt32BigEndian(requestKey, keyspace.Value);
        requestKey[0] = (byte)mode;
        start.CopyTo(requestKey, 1 + KeyspaceBytes);
        return UnsafeByteOperations.UnsafeWrap(Memcomparable.Encode(requestKey));
    }

    private static (char Mode, KeyspaceId Keyspace, byte[] Start) Parse(string shardId) =>
        TryParse(shardId, out var mode, out var keyspace, out var start)
            ? (mode, keyspace, start)
            : throw new FormatException($"\"{shardId}\" is not the id of a shard of placement keys");

    private static bool TryParse(string text, out char mode, out KeyspaceId keyspace, out byte[] start)
    {
        mode = default;
        keyspace = default;
        start = [];
        var digits = text.Length - HeadLength;
        if (
            digits < 2
            || digits > 2 * MaxPrefixBytes
            || digits % 2 != 0
            || text[0] is not (Raw or Txn)
            || text.AsSpan(1).ContainsAnyExcept("0123456789abcdef")
        )
            return false;
        var id = uint.Parse(
            text.AsSpan(1, HeadLength - 1),
            NumberStyles.AllowHexSpecifier,
            CultureInfo.InvariantCulture
        );
        mode = text[0];
        keyspace = new KeyspaceId(id);
        // Zeros at the end may represent missing bytes. The key without them is the smallest one in the range.
        start = Convert.FromHexString(text.AsSpan(HeadLength)).AsSpan().TrimEnd((byte)0).ToArray();
        return true;
    }
}
