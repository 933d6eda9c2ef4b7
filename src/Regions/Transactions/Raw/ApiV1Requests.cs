using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using Error = TiKvActors.Protocol.Errorpb.Error;
using KeyRange = TiKvActors.Protocol.Kvrpcpb.KeyRange;

namespace TiKvActors.Regions.Transactions.Raw;

/// <summary>
/// Translates API V1 requests: those of raw clients without a keyspace, in an API v2 cluster. They are served from the
/// keyspace DEFAULT. Such a client compares its keys with the region boundaries as plain bytes, so the region that it
/// names is rarely the one that has them. That region only says which keys the client expects in the response, and its
/// leader routes the translated request.
/// </summary>
internal static class ApiV1Requests
{
    private static readonly RawKeySpace _keys = new(APIVersion.V2, KeyspaceId.Default);

    /// <summary>
    /// Returns whether a request is a raw API V1 request. One without a context has the cluster's API mode.
    /// </summary>
    public static bool IsApiV1(IRegionRequest request, APIVersion cluster) =>
        cluster == APIVersion.V2
        && request.Context is { ApiVersion: APIVersion.V1 or APIVersion.V1Ttl }
        && request
            is RawGetRequest
                or RawGetKeyTTLRequest
                or RawBatchGetRequest
                or RawScanRequest
                or RawBatchScanRequest
                or RawChecksumRequest
                or RawPutRequest
                or RawDeleteRequest
                or RawCASRequest
                or RawBatchPutRequest
                or RawBatchDeleteRequest
                or RawDeleteRangeRequest
                or SplitRegionRequest { IsRawKv: true };

    /// <summary>
    /// Checks that the client knows the bounds of the region that it names. It also has to follow the leader, so that
    /// it leaves a store before that stops.
    /// </summary>
    /// <param name="region">The store's leadership of that region; null if it doesn't lead it.</param>
    /// <returns>Null if the client is right, or names no region.</returns>
    public static Error? CheckRegion(Context context, SharedLeaderState? region)
    {
        if (context.RegionId == 0)
            return null;
        if (region is null)
            return RegionErrors.NotLeader(context.RegionId, leader: null);
        if (context.RegionEpoch?.Version != region.Version)
            return RegionErrors.EpochNotMatch(context.RegionEpoch, current: []);
        return null;
    }

    /// <summary>Returns the request for the keyspace DEFAULT. It names no region.</summary>
    /// <param name="request">An API V1 request. It is not changed.</param>
    /// <param name="region">The region that it names, to whose bounds ranges are clamped. Null: it names none.</param>
    public static IRegionRequest Translate(IRegionRequest request, SharedLeaderState? region)
    {
        var translated = WithPrefixes(request, region);
        translated.Context = new Context(request.Context)
        {
            ApiVersion = APIVersion.V2,
            KeyspaceId = KeyspaceId.Default.Value,
            RegionId = 0,
            Term = 0,
        };
        return translated;
    }

    private static IRegionRequest WithPrefixes(IRegionRequest request, SharedLeaderState? region)
    {
        switch (request)
        {
            case RawGetRequest m:
                return new RawGetRequest(m) { Key = Key(m.Key), Cf = Family(m.Cf) };
            case RawGetKeyTTLRequest m:
                return new RawGetKeyTTLRequest(m) { Key = Key(m.Key), Cf = Family(m.Cf) };
            case RawPutRequest m:
                return new RawPutRequest(m) { Key = Key(m.Key), Cf = Family(m.Cf) };
            case RawDeleteRequest m:
                return new RawDeleteRequest(m) { Key = Key(m.Key), Cf = Family(m.Cf) };
            case RawCASRequest m:
                return new RawCASRequest(m) { Key = Key(m.Key), Cf = Family(m.Cf) };
            case RawBatchGetRequest m:
                return new RawBatchGetRequest { Keys = { m.Keys.Select(Key) }, Cf = Family(m.Cf) };
            case RawBatchDeleteRequest m:
                return new RawBatchDeleteRequest { Keys = { m.Keys.Select(Key) }, Cf = Family(m.Cf) };
            case RawBatchPutRequest m:
                var puts = new RawBatchPutRequest(m) { Cf = Family(m.Cf) };
                foreach (var pair in puts.Pairs)
                    pair.Key = Key(pair.Key);
                return puts;
            case RawScanRequest m:
                var scanned = Range(m.StartKey, m.EndKey, m.Reverse, region);
                return new RawScanRequest(m)
                {
                    StartKey = scanned.StartKey,
                    EndKey = scanned.EndKey,
                    Cf = Family(m.Cf),
                };
            case RawDeleteRangeRequest m:
                var deleted = Range(m.StartKey, m.EndKey, isReverse: false, region);
                return new RawDeleteRangeRequest
                {
                    StartKey = deleted.StartKey,
                    EndKey = deleted.EndKey,
                    Cf = Family(m.Cf),
                };
            case RawBatchScanRequest m:
                return new RawBatchScanRequest
                {
                    Ranges = { m.Ranges.Select(r => Range(r.StartKey, r.EndKey, m.Reverse, region)) },
                    EachLimit = m.EachLimit,
                    KeyOnly = m.KeyOnly,
                    Reverse = m.Reverse,
                    Cf = Family(m.Cf),
                };
            case RawChecksumRequest m:
                return new RawChecksumRequest
                {
                    Ranges = { m.Ranges.Select(r => Range(r.StartKey, r.EndKey, isReverse: false, region)) },
                    Algorithm = m.Algorithm,
                    WithoutPrefix = true,
                };
            case SplitRegionRequest m:
                return new SplitRegionRequest { SplitKeys = { m.AllKeys.Select(Key) }, IsRawKv = true };
            default:
                throw new ArgumentException($"{request.Descriptor.Name} is not an API V1 raw request", nameof(request));
        }
    }

    private static ByteString Key(ByteString plainKey) => _keys.ToRequestKey(plainKey.Span);

    /// <summary>A keyspace has only the column family default, and its requests don't name it.</summary>
    private static string Family(string name) => name == "default" ? "" : name;

    /// <summary>Returns the part of a range that is within the region's bounds. It may be empty.</summary>
    /// <param name="isReverse">True if the start is the exclusive upper bound, and the end the lower one.</param>
    private static KeyRange Range(ByteString start, ByteString end, bool isReverse, SharedLeaderState? region)
    {
        var plainLower = KeyRanges.MaxStart(isReverse ? end : start, region?.StartKey ?? ByteString.Empty);
        var plainUpper = KeyRanges.MinEnd(isReverse ? start : end, region?.EndKey ?? ByteString.Empty);
        var lower = _keys.ToRequestStart(Shorten(plainLower));
        var upper = KeyRanges.MaxStart(lower, _keys.ToRequestEnd(Shorten(plainUpper)));
        return isReverse
            ? new KeyRange { StartKey = upper, EndKey = lower }
            : new KeyRange { StartKey = lower, EndKey = upper };
    }

    /// <summary>
    /// The bound of a region can be longer than a request allows. Further bytes don't change which keys are below it.
    /// </summary>
    private static ReadOnlySpan<byte> Shorten(ByteString bound) =>
        bound.Span[..Math.Min(bound.Length, RequestLimits.MaxKeyBytes + 1)];
}
