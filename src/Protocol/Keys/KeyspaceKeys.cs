using Google.Protobuf;

namespace TiKvActors.Protocol.Keys;

/// <summary>
/// Classifies keys in API mode v2. Keys that begin with <c>r\0</c> are the raw keys of keyspaces, and those that begin
/// with <c>x\0</c> their transactional keys. All others belong to transactions without a keyspace.
/// </summary>
internal static class KeyspaceKeys
{
    /// <summary>The length of a keyspace's prefix: a letter for the kind of keys, and the id as three bytes.</summary>
    public const int PrefixBytes = 4;

    public const uint MaxId = ushort.MaxValue;

    /// <summary>Stands for the transactional keys outside all keyspaces. No keyspace can have this name.</summary>
    public const string NoKeyspace = ".none";

    /// <summary>The raw keys of all keyspaces, as request keys.</summary>
    public static (ByteString Start, ByteString End) Raw { get; } = RangeOf(RawKeySpace.RawPrefix, 0);

    /// <summary>The transactional keys of all keyspaces, as request keys.</summary>
    public static (ByteString Start, ByteString End) Transactional { get; } = RangeOf(TxnKeySpace.TxnPrefix, 0);

    private static readonly (ByteString Start, ByteString End)[] _outside =
    [
        (ByteString.Empty, Raw.Start),
        (Raw.End, Transactional.Start),
        (Transactional.End, ByteString.Empty),
    ];

    /// <summary>Returns the parts of a range of request keys that are outside all keyspaces, in key order.</summary>
    public static List<(ByteString Start, ByteString End)> PartsOutside(ByteString start, ByteString end) =>
        [
            .. _outside
                .Where(part => KeyRanges.Overlaps(start, end, part.Start, part.End))
                .Select(part => (KeyRanges.MaxStart(start, part.Start), KeyRanges.MinEnd(end, part.End))),
        ];

    public static bool Contains(ReadOnlySpan<byte> requestKey) =>
        requestKey is [RawKeySpace.RawPrefix or TxnKeySpace.TxnPrefix, 0, ..];

    /// <summary>Returns whether a request key is raw. All others are transactional.</summary>
    public static bool IsRaw(ReadOnlySpan<byte> requestKey) => requestKey is [RawKeySpace.RawPrefix, 0, ..];

    /// <summary>Returns whether a region key, which a timestamp may follow, belongs to a raw row.</summary>
    public static bool IsRawRow(ReadOnlySpan<byte> regionKey) => IsRaw(Memcomparable.FirstBytes(regionKey));

    /// <summary>Returns whether a request key begins with the whole prefix of a keyspace, with this letter.</summary>
    public static bool HasPrefix(ReadOnlySpan<byte> requestKey, byte letter) =>
        requestKey.Length >= PrefixBytes && Contains(requestKey) && requestKey[0] == letter;

    /// <summary>Returns the keyspace of a raw or transactional request key; null if it has no such prefix.</summary>
    public static KeyspaceId? IdOf(ReadOnlySpan<byte> requestKey) =>
        Contains(requestKey) && requestKey is [_, _, var high, var low, ..]
            ? new KeyspaceId((uint)(high << 8 | low))
            : null;

    /// <summary>Returns the keyspace of a region key; null if it has no such prefix.</summary>
    public static KeyspaceId? IdOfRegionKey(ReadOnlySpan<byte> regionKey) => IdOf(Memcomparable.FirstBytes(regionKey));

    /// <summary>Returns the exclusive end of the keys that have the same keyspace and kind as a request key.</summary>
    public static byte[] EndOf(ReadOnlySpan<byte> requestKey)
    {
        var end = KeyRanges.EndOfPrefix(requestKey[..PrefixBytes]);
        // TiKV's clients expect a whole prefix. After the last keyspace, its zeros would include two outside keys.
        if (end is not ([_] or [_, 1]))
            Array.Resize(ref end, PrefixBytes);
        return end;
    }

    private static (ByteString Start, ByteString End) RangeOf(params byte[] prefix) =>
        (ByteString.CopyFrom(prefix), ByteString.CopyFrom(KeyRanges.EndOfPrefix(prefix)));
}
