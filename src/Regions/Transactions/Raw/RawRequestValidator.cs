using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Storage;

namespace TiKvActors.Regions.Transactions.Raw;

/// <summary>
/// Checks raw requests before they go to a region: API mode, keys, sizes and TTL. Each check returns null if the
/// request is valid. Otherwise it returns a sentence that names the input and the limit.
/// </summary>
internal readonly struct RawRequestValidator(APIVersion mode)
{
    // The maximum length of a range bound, without its prefix. It is one byte longer than a key, because a scan
    // continues from the successor of the last key that it found.
    private const int MaxBoundBytes = RequestLimits.MaxKeyBytes + 1;

    public APIVersion Mode => mode;

    /// <param name="context">The context of the request. Null: the request uses the cluster's API mode.</param>
    public static string? CheckMode(Context? context, APIVersion cluster)
    {
        if (
            context is null
            || context.ApiVersion == cluster
            || (cluster == APIVersion.V1Ttl && context.ApiVersion == APIVersion.V1)
        )
            return null;
        return $"the request has API mode {Name(context.ApiVersion)}, but the cluster runs {Name(cluster)}: "
            + context.ApiVersion switch
            {
                APIVersion.V1 or APIVersion.V1Ttl when cluster == APIVersion.V2 =>
                    "set context.api_version to V2 and begin keys with 'r' and the keyspace's three bytes. "
                        + "Without a keyspace, this request needs a cluster that was created with "
                        + "tikv.pd.api-version = v1 or v1ttl (--api v1)",
                APIVersion.V1Ttl =>
                    "TTLs need a cluster that was created with tikv.pd.api-version = v1ttl (--api v1ttl)",
                APIVersion.V2 =>
                    "keyspaces need a cluster that was created with tikv.pd.api-version = v2, which is the default. "
                        + "To use this cluster, set API V1 in the client",
                _ => "the API modes are v1, v1ttl and v2",
            };
    }

    public string? CheckKey(ByteString key) => CheckPrefix(key) ?? RequestLimits.CheckKey(UserKey(key));

    /// <summary>A get may ask for the empty key, which never exists. client-java does so at each start.</summary>
    public string? CheckKeyOfGet(ByteString key) => CheckPrefix(key) ?? (UserKey(key).IsEmpty ? null : CheckKey(key));

    public string? CheckEntry(ByteString key, long valueBytes) =>
        CheckPrefix(key) ?? RequestLimits.CheckEntry(UserKey(key), valueBytes);

    /// <summary>
    /// Checks the range [start, end). In V1, an empty end means no limit. In V2, both bounds must belong to the same
    /// keyspace, or the end is where the next keyspace begins. Beyond that are the keys of other keyspaces, and
    /// transactional data, which has another format.
    /// </summary>
    public string? CheckRange(ByteString start, ByteString end)
    {
        if (mode == APIVersion.V2 && CheckBounds(start, end) is { } outside)
            return outside;
        return CheckBound(start)
            ?? CheckBound(end)
            ?? (
                end.IsEmpty || KeyRanges.Compare(start, end) <= 0
                    ? null
                    : $"inverted range: start {KeyText.Brief(start.Span)} is greater than end {KeyText.Brief(end.Span)}"
            );
    }

    private string? CheckBounds(ByteString start, ByteString end)
    {
        if (start.IsEmpty || end.IsEmpty)
            return $"the range from {KeyText.Brief(start.Span)} to {KeyText.Brief(end.Span)} lacks a bound: "
                + "in API mode v2 both bounds must begin with 'r' and the keyspace's three bytes";
        if (CheckPrefix(start) is { } refusal)
            return refusal;
        if (end.Span.SequenceCompareTo(KeyspaceKeys.EndOf(start.Span)) <= 0)
            return null;
        return $"the range from {KeyText.Brief(start.Span)} to {KeyText.Brief(end.Span)} extends beyond keyspace "
            + $"{KeyspaceKeys.IdOf(start.Span)}: in API mode v2 a range must not end "
            + "after the start of the next keyspace";
    }

    private string? CheckBound(ByteString key) =>
        key.Length <= MaxBoundBytes + (mode == APIVersion.V2 ? KeyspaceKeys.PrefixBytes : 0)
            ? null
            : RequestLimits.CheckKey(UserKey(key));

    /// <summary>
    /// Checks the column family. In API mode v2, raw and transactional data share the store, and transactions own the
    /// families lock and write.
    /// </summary>
    public string? CheckFamily(string cf)
    {
        if (mode == APIVersion.V2 && cf.Length > 0)
            return $"column family \"{cf}\" is not allowed: in API mode v2 a raw request must not name one. "
                + "Column families need a cluster that was created with tikv.pd.api-version = v1 (--api v1)";
        return ColumnFamilies.TryParse(cf, out _)
            ? null
            : $"column family \"{cf}\" is unknown: raw data is in default, lock or write";
    }

    /// <summary>Converts the name of a column family that <see cref="CheckFamily"/> has accepted.</summary>
    public static ColumnFamily Family(string cf) =>
        ColumnFamilies.TryParse(cf, out var family)
            ? family
            : throw new ArgumentException($"unknown column family \"{cf}\"", nameof(cf));

    /// <param name="ttlSeconds">The TTL; 0 if the key does not expire.</param>
    public string? CheckTtl(ulong ttlSeconds)
    {
        if (ttlSeconds == 0)
            return null;
        if (mode == APIVersion.V1)
            return "ttl is not enabled, but get put request with ttl";
        return RequestLimits.CheckTtl(ttlSeconds > long.MaxValue ? long.MaxValue : (long)ttlSeconds);
    }

    private string? CheckPrefix(ByteString key) =>
        mode != APIVersion.V2 || KeyspaceKeys.HasPrefix(key.Span, RawKeySpace.RawPrefix)
            ? null
            : $"invalid key mode: key {KeyText.Brief(key.Span)} does not begin with 'r' and the keyspace's three "
                + $"bytes, as raw keys of API mode v2 do (the highest id is {KeyspaceKeys.MaxId})";

    private ReadOnlySpan<byte> UserKey(ByteString key) =>
        mode == APIVersion.V2 ? key.Span[KeyspaceKeys.PrefixBytes..] : key.Span;

    private static string Name(APIVersion version) => version.ToString().ToLowerInvariant();
}
