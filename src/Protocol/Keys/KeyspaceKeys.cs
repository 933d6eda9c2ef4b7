using Google.Protobuf;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Protocol.Keys;

/// <summary>
/// Decides what a key is in API mode v2. Keys that begin with <c>r\0</c> are the raw keys of keyspaces, and those that
/// begin with <c>x\0</c> their transactional keys. All others belong to transactions without a keyspace. In a cluster
/// with wide keyspace ids, keyspaces have all keys that begin with <c>r</c> or <c>x</c>.
/// </summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public readonly record struct KeyspaceKeys(KeyspaceIdWidth Width)
{
    /// <summary>The length of a keyspace's prefix: a letter for the kind of keys, and the id as three bytes.</summary>
    public const int PrefixBytes = 4;

    private static readonly (ByteString, ByteString) _narrowRaw = RangeOf(RawKeySpace.RawPrefix, 0);
    private static readonly (ByteString, ByteString) _narrowTransactional = RangeOf(TxnKeySpace.TxnPrefix, 0);
    private static readonly (ByteString, ByteString) _wideRaw = RangeOf(RawKeySpace.RawPrefix);
    private static readonly (ByteString, ByteString) _wideTransactional = RangeOf(TxnKeySpace.TxnPrefix);

    public static KeyspaceKeys Narrow => new(KeyspaceIdWidth.Narrow);

    public static KeyspaceKeys Wide => new(KeyspaceIdWidth.Wide);

    public bool IsWide => Width == KeyspaceIdWidth.Wide;

    /// <summary>The highest id of a keyspace.</summary>
    public uint MaxId => IsWide ? KeyspaceId.MaxValue : ushort.MaxValue;

    /// <summary>
    /// The keys that transactions without a keyspace must not use. Until PD has decided the width, these are the keys
    /// of wide ids, because another store may have such keyspaces.
    /// </summary>
    public KeyspaceKeys Reserved => Width == KeyspaceIdWidth.Narrow ? Narrow : Wide;

    /// <summary>The raw keys of all keyspaces, as request keys.</summary>
    public (ByteString Start, ByteString End) Raw => IsWide ? _wideRaw : _narrowRaw;

    /// <summary>The transactional keys of all keyspaces, as request keys.</summary>
    public (ByteString Start, ByteString End) Transactional => IsWide ? _wideTransactional : _narrowTransactional;

    /// <summary>Returns whether a request key is among the keys of keyspaces.</summary>
    public bool Contains(ReadOnlySpan<byte> requestKey) =>
        requestKey is [RawKeySpace.RawPrefix or TxnKeySpace.TxnPrefix, ..] && (IsWide || requestKey is [_, 0, ..]);

    /// <summary>Returns whether a request key is raw. All others are transactional.</summary>
    public bool IsRaw(ReadOnlySpan<byte> requestKey) => Contains(requestKey) && requestKey[0] == RawKeySpace.RawPrefix;

    /// <summary>Returns whether a region key, which a timestamp may follow, belongs to a raw row.</summary>
    public bool IsRawRow(ReadOnlySpan<byte> regionKey) => IsRaw(Memcomparable.FirstBytes(regionKey));

    /// <summary>Returns whether a request key begins with the whole prefix of a keyspace, with this letter.</summary>
    public bool HasPrefix(ReadOnlySpan<byte> requestKey, byte letter) =>
        requestKey.Length >= PrefixBytes && Contains(requestKey) && requestKey[0] == letter;

    /// <summary>Returns the keyspace of a raw or transactional request key; null if it has no such prefix.</summary>
    public KeyspaceId? IdOf(ReadOnlySpan<byte> requestKey) =>
        Contains(requestKey) && requestKey is [_, var high, var middle, var low, ..]
            ? new KeyspaceId((uint)(high << 16 | middle << 8 | low))
            : null;

    /// <summary>Returns the exclusive end of the keys that have the same keyspace and kind as a request key.</summary>
    public byte[] EndOf(ReadOnlySpan<byte> requestKey)
    {
        var end = KeyRanges.EndOfPrefix(requestKey[..PrefixBytes]);
        // TiKV's clients expect a whole prefix. After the last keyspace, its zeros would take in two outside keys.
        if (Contains(end))
            Array.Resize(ref end, PrefixBytes);
        return end;
    }

    private static (ByteString Start, ByteString End) RangeOf(params byte[] prefix) =>
        (ByteString.CopyFrom(prefix), ByteString.CopyFrom(KeyRanges.EndOfPrefix(prefix)));
}
