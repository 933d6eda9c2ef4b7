using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Regions.Transactions.Reads;

/// <summary>
/// Checks which keys a transactional request may use. A request of API V2 may use the keys that begin with 'x' and its
/// keyspace. A request of V1 may use all keys; in an API v2 cluster, only those outside <see cref="KeyspaceKeys"/>.
/// Each check returns null if the request is valid. Otherwise it returns a sentence that names the input and the limit.
/// </summary>
/// <param name="context">The context of the request. Null: the request uses the cluster's API mode.</param>
internal readonly struct TxnKeyValidator(Context? context, APIVersion cluster)
{
    private readonly APIVersion _cluster = cluster;
    private readonly APIVersion _request = context?.ApiVersion ?? cluster;

    private bool HasKeyspacePrefix => _request == APIVersion.V2;

    private bool IsV1InV2Cluster => _request == APIVersion.V1 && _cluster == APIVersion.V2;

    /// <summary>Checks the API mode of the request. The other checks assume that it is valid.</summary>
    public string? CheckMode()
    {
        if (_cluster == APIVersion.V1Ttl)
            return "a cluster of API mode v1ttl does not support transactions: "
                + "use a cluster of API mode v2 (the default) or v1";
        if (_request == APIVersion.V1 || (_request == APIVersion.V2 && _cluster == APIVersion.V2))
            return null;
        return $"the request has API mode {Name(_request)}, but the cluster runs {Name(_cluster)}: "
            + "set context.api_version to V1"
            + (_cluster == APIVersion.V2 ? " or V2" : ", and send keys without the keyspace's prefix");
    }

    public string? CheckKey(ByteString key) => CheckPrefix(key) ?? RequestLimits.CheckKey(UserKey(key));

    public string? CheckEntry(ByteString key, long valueBytes) =>
        CheckPrefix(key) ?? RequestLimits.CheckEntry(UserKey(key), valueBytes);

    /// <summary>
    /// Checks the range [start, end). An empty end means no limit. In V2, both bounds must belong to the same keyspace,
    /// or the end is where the next keyspace begins.
    /// </summary>
    public string? CheckRange(ByteString start, ByteString end)
    {
        if (CheckKeyspace(start, end) is { } refusal)
            return refusal;
        // A bound may be one byte longer than a key, because a scan continues from the successor of the last key that
        // it found.
        var longest = RequestLimits.MaxKeyBytes + 1 + (HasKeyspacePrefix ? KeyspaceKeys.PrefixBytes : 0);
        foreach (var bound in (ReadOnlySpan<ByteString>)[start, end])
        {
            if (bound.Length > longest)
                return $"max key size exceeded: bound {KeyText.Brief(bound.Span)} has {bound.Length} bytes, "
                    + $"the limit is {longest}";
        }

        return end.IsEmpty || KeyRanges.Compare(start, end) <= 0
            ? null
            : $"inverted range: start {KeyText.Brief(start.Span)} is greater than end {KeyText.Brief(end.Span)}";
    }

    /// <summary>Checks only that a range is within one keyspace.</summary>
    public string? CheckKeyspace(ByteString start, ByteString end) =>
        !HasKeyspacePrefix || IsWithinKeyspace(start, end)
            ? null
            : $"the range from {KeyText.Brief(start.Span)} to {KeyText.Brief(end.Span)} is not within one keyspace: "
                + "in API mode v2 both bounds must begin with 'x' and the keyspace's three bytes, "
                + "or the range must end where the next keyspace begins";

    /// <summary>Checks that a range of a request of V1 has no transactional keyspace keys.</summary>
    public string? CheckOutsideOfKeyspaces(ByteString start, ByteString end)
    {
        var reserved = KeyspaceKeys.Transactional;
        if (!IsV1InV2Cluster || !KeyRanges.Overlaps(start, end, reserved.Start, reserved.End))
            return null;
        return $"invalid key mode: the range from {KeyText.Brief(start.Span)} to {KeyText.Brief(end.Span)} includes "
            + $"the keys of keyspaces, which begin with {KeyText.Brief(reserved.Start.Span)}: "
            + "leave them out, or use API V2";
    }

    /// <summary>
    /// Returns the parts of a range that the request may access, in ascending order. <see cref="CheckRange"/> must have
    /// accepted the range. Takes request keys, and returns region keys.
    /// </summary>
    public IReadOnlyList<(ByteString Start, ByteString End)> RegionRangesOf(ByteString startKey, ByteString endKey)
    {
        if (!IsV1InV2Cluster)
            return [RegionRangeOf(startKey, endKey)];
        return KeyspaceKeys.PartsOutside(startKey, endKey).ConvertAll(part => RegionRangeOf(part.Start, part.End));
    }

    private string? CheckPrefix(ByteString key)
    {
        if (HasKeyspacePrefix)
        {
            return KeyspaceKeys.HasPrefix(key.Span, TxnKeySpace.TxnPrefix)
                ? null
                : $"invalid key mode: key {KeyText.Brief(key.Span)} does not begin with 'x' and the keyspace's three "
                    + $"bytes, as transactional keys of API mode v2 do (the highest id is {KeyspaceKeys.MaxId})";
        }

        return IsV1InV2Cluster ? CheckUnreserved(key.Span) : null;
    }

    /// <summary>Checks that a transaction without a keyspace may use a key in an API v2 cluster.</summary>
    public static string? CheckUnreserved(ReadOnlySpan<byte> key)
    {
        if (!KeyspaceKeys.Contains(key))
            return null;
        return $"invalid key mode: key {KeyText.Brief(key)} begins with 'r' or 'x' and a zero byte, "
            + "which API mode v2 reserves for keyspaces: "
            + "use API V2 in the client, choose other keys, or use a cluster of API mode v1";
    }

    private bool IsWithinKeyspace(ByteString start, ByteString end) =>
        KeyspaceKeys.HasPrefix(start.Span, TxnKeySpace.TxnPrefix)
        && RegionKeys.CompareEnds(end.Span, KeyspaceKeys.EndOf(start.Span)) <= 0;

    private ReadOnlySpan<byte> UserKey(ByteString key) =>
        HasKeyspacePrefix ? key.Span[KeyspaceKeys.PrefixBytes..] : key.Span;

    private static (ByteString Start, ByteString End) RegionRangeOf(ByteString start, ByteString end) =>
        (RegionKeys.FromTxnKey(start), RegionKeys.FromTxnKey(end));

    private static string Name(APIVersion version) => version.ToString().ToLowerInvariant();
}
