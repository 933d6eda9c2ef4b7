using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Regions.Transactions.Raw;

namespace TiKvActors.Regions.Transactions.Bulk;

/// <summary>
/// Checks and converts the keys of bulk requests. A check returns why the request is invalid, or null.
/// </summary>
internal static class BulkKeyValidator
{
    public static string? CheckKind(KeyKind kind, APIVersion mode) =>
        kind switch
        {
            KeyKind.Raw => null,
            KeyKind.Transactional => mode == APIVersion.V1Ttl
                ? "a cluster of API mode v1ttl has no transactional keys"
                : null,
            _ => "the request must say whether its keys are raw or transactional",
        };

    public static string? CheckSpace(RowSpace? space, APIVersion mode) =>
        CheckKind(space?.Kind ?? KeyKind.Unknown, mode)
        ?? new RawRequestValidator(mode).CheckFamily(space!.Cf)
        ?? (space.Prefix.Length <= KeyspaceKeys.PrefixBytes ? null : "the prefix is longer than that of a keyspace");

    /// <summary>Checks that all keys of a range have the prefix, and are of the right kind.</summary>
    public static string? CheckRange(RowSpace space, ByteString start, ByteString end, APIVersion mode)
    {
        var isOfKind =
            mode != APIVersion.V2
            || (
                space.Kind == KeyKind.Raw
                    ? HasPrefix(start, end, KeyspaceKeys.Raw.Start)
                    : !KeyRanges.Overlaps(start, end, KeyspaceKeys.Raw.Start, KeyspaceKeys.Raw.End)
            );
        return isOfKind && HasPrefix(start, end, space.Prefix) && (end.IsEmpty || KeyRanges.Compare(start, end) < 0)
            ? null
            : $"the range from {KeyText.Brief(start.Span)} to {KeyText.Brief(end.Span)} is empty, "
                + "or has keys of another kind or prefix";
    }

    /// <summary>
    /// Returns whether region keys of this kind are memcomparable. Otherwise they are the request keys.
    /// </summary>
    public static bool IsEncoded(KeyKind kind, APIVersion mode) =>
        kind == KeyKind.Transactional || mode == APIVersion.V2;

    private static bool HasPrefix(ByteString start, ByteString end, ByteString prefix) =>
        start.Span.StartsWith(prefix.Span)
        // A keyspace ends where the next one begins, which may be the end of its prefix followed by zeros.
        && RegionKeys.CompareEnds(
            end.Length == prefix.Length ? end.Span.TrimEnd((byte)0) : end.Span,
            KeyRanges.EndOfPrefix(prefix.Span)
        ) <= 0;
}
