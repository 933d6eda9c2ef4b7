using Google.Protobuf;

namespace TiKvActors.Protocol.Keys;

/// <summary>
/// Decides what a key is in API mode v2. Keys that begin with <c>r\0</c> are the raw keys of keyspaces, and those that
/// begin with <c>x\0</c> their transactional keys. All others belong to transactions without a keyspace.
/// </summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public static class KeyspaceKeys
{
    /// <summary>The length of a keyspace's prefix: a letter for the kind of keys, and the id as three bytes.</summary>
    public const int PrefixBytes = 4;

    /// <summary>The raw keys of all keyspaces, as request keys.</summary>
    public static (ByteString Start, ByteString End) Raw { get; } = RangeOf(RawKeySpace.RawPrefix);

    /// <summary>The transactional keys of all keyspaces, as request keys.</summary>
    public static (ByteString Start, ByteString End) Transactional { get; } = RangeOf(TxnKeySpace.TxnPrefix);

    /// <summary>Returns the kind of a keyspace's request key; null if the key is outside of all keyspaces.</summary>
    public static KeyKind? KindOf(ReadOnlySpan<byte> requestKey) =>
        requestKey switch
        {
            [RawKeySpace.RawPrefix, 0, ..] => KeyKind.Raw,
            [TxnKeySpace.TxnPrefix, 0, ..] => KeyKind.Transactional,
            _ => null,
        };

    /// <summary>Returns whether a region key, which a timestamp may follow, belongs to a raw row.</summary>
    public static bool IsRawRow(ReadOnlySpan<byte> regionKey) =>
        KindOf(Memcomparable.FirstBytes(regionKey)) == KeyKind.Raw;

    /// <summary>Returns whether a request key begins with the whole prefix of a keyspace's keys of one kind.</summary>
    public static bool HasPrefix(ReadOnlySpan<byte> requestKey, KeyKind kind) =>
        requestKey.Length >= PrefixBytes && KindOf(requestKey) == kind;

    /// <summary>Returns the exclusive end of the keys that have the same keyspace and kind as a request key.</summary>
    public static byte[] EndOf(ReadOnlySpan<byte> requestKey)
    {
        var end = KeyRanges.EndOfPrefix(requestKey[..PrefixBytes]);
        // TiKV's clients expect a whole prefix. After the last keyspace, its zeros would take in two outside keys.
        if (KindOf(end) is not null)
            Array.Resize(ref end, PrefixBytes);
        return end;
    }

    private static (ByteString Start, ByteString End) RangeOf(byte letter) =>
        (ByteString.CopyFrom(letter, 0), ByteString.CopyFrom(letter, 1));
}
