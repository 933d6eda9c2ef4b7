using Google.Protobuf;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.ActorProtocol;

/// <summary>
/// Builds requests for the raw keys of one keyspace, to be sent to <see cref="TikvActorProtocol.Raw"/>. Immutable and
/// thread-safe.
/// </summary>
/// <remarks>
/// A request <c>XRequest</c> is answered with an <c>XResponse</c>. It has failed if the response's <c>RegionError</c>
/// is set, its <c>Error</c> is not empty, or one of its pairs has an <c>Error</c>. A write may have happened if it gets
/// no response, or <c>RegionError.UndeterminedResult</c>. Keys have 1 to 8,192 bytes, and a key with its value at most
/// 8 MiB. Remoting drops a request that exceeds the application's <c>akka.remote.dot-netty.tcp.maximum-frame-size</c>.
/// </remarks>
public sealed class RawRequests
{
    private readonly RawKeySpace _keys;

    /// <summary>Creates a builder for a keyspace.</summary>
    /// <param name="keyspace">The keyspace's id; 0 is the keyspace DEFAULT.</param>
    /// <param name="apiMode">The cluster's API mode. Nodes refuse requests of another mode.</param>
    /// <exception cref="ArgumentException">
    /// The mode is unknown or has no keyspaces, or the id needs more than three bytes.
    /// </exception>
    public RawRequests(uint keyspace = 0, APIVersion apiMode = APIVersion.V2)
    {
        if (apiMode is not (APIVersion.V1 or APIVersion.V1Ttl or APIVersion.V2))
            throw new ArgumentException($"API mode {apiMode} is not supported: use V2, V1 or V1Ttl", nameof(apiMode));
        if (keyspace != 0 && apiMode != APIVersion.V2)
            throw new ArgumentException($"API mode {apiMode} has no keyspaces", nameof(keyspace));
        _keys = new RawKeySpace(apiMode, new KeyspaceId(keyspace));
    }

    /// <summary>
    /// The size of the largest response, in bytes. 0 means 100,000, which fits Akka's default frame. Keep it some
    /// kilobytes below the application's <c>maximum-frame-size</c>. A scan stops at this size, and other reads that
    /// exceed it fail.
    /// </summary>
    public uint MaxResponseBytes { get; init; }

    /// <summary>Builds a request that reads a key.</summary>
    /// <exception cref="ArgumentException">The key is empty or too long.</exception>
    public RawGetRequest Get(RequestBytes key) =>
        new() { Context = NewContext(), Key = Encode(ArgumentChecks.Key(key)) };

    /// <summary>
    /// Builds a request that reads several keys. The response has pairs for those that exist: see <see cref="KeyOf"/>.
    /// </summary>
    /// <exception cref="ArgumentException">There are no keys, or one is empty or too long.</exception>
    public RawBatchGetRequest BatchGet(params IEnumerable<RequestBytes> keys) =>
        new() { Context = NewContext(), Keys = { ArgumentChecks.Keys(keys).Select(Encode) } };

    /// <summary>Builds a request for the seconds until a key expires. The response 0 means never.</summary>
    /// <exception cref="ArgumentException">The key is empty or too long.</exception>
    public RawGetKeyTTLRequest GetTtl(RequestBytes key) =>
        new() { Context = NewContext(), Key = Encode(ArgumentChecks.Key(key)) };

    /// <summary>Builds a request that writes a key.</summary>
    /// <param name="ttl">
    /// The time until the key expires, rounded up to seconds; null for never. API mode V1 refuses it.
    /// </param>
    /// <exception cref="ArgumentException">The key, the value or the time is outside its limits.</exception>
    public RawPutRequest Put(RequestBytes key, RequestBytes value, TimeSpan? ttl = null)
    {
        var pair = ArgumentChecks.Pair(key, value);
        return new()
        {
            Context = NewContext(),
            Key = Encode(pair.Key),
            Value = pair.Value,
            Ttl = ArgumentChecks.TtlSeconds(ttl),
        };
    }

    /// <summary>
    /// Builds a request that writes several keys. It is not atomic: after an error, some keys may have been written.
    /// </summary>
    /// <param name="ttl">The time until the keys expire, as in <see cref="Put"/>.</param>
    /// <exception cref="ArgumentException">
    /// There are no pairs, or a key, a value or the time is outside its limits.
    /// </exception>
    public RawBatchPutRequest BatchPut(
        IEnumerable<(RequestBytes Key, RequestBytes Value)> pairs,
        TimeSpan? ttl = null
    ) =>
        new()
        {
            Context = NewContext(),
            Pairs =
            {
                ArgumentChecks.Pairs(pairs).Select(pair => new KvPair { Key = Encode(pair.Key), Value = pair.Value }),
            },
            Ttls = { ArgumentChecks.TtlSeconds(ttl) },
        };

    /// <summary>
    /// Builds a request that writes a key only if it has the expected value. The response says whether it did.
    /// </summary>
    /// <inheritdoc cref="Put"/>
    public RawCASRequest CompareAndSwap(
        RequestBytes key,
        RequestBytes expected,
        RequestBytes value,
        TimeSpan? ttl = null
    )
    {
        var request = PutIfAbsent(key, value, ttl);
        request.PreviousNotExist = false;
        request.PreviousValue = expected.Bytes;
        return request;
    }

    /// <summary>
    /// Builds a request that writes a key only if it doesn't exist. The response says whether it did.
    /// </summary>
    /// <inheritdoc cref="Put"/>
    public RawCASRequest PutIfAbsent(RequestBytes key, RequestBytes value, TimeSpan? ttl = null)
    {
        var put = Put(key, value, ttl);
        return new()
        {
            Context = put.Context,
            Key = put.Key,
            Value = put.Value,
            Ttl = put.Ttl,
            PreviousNotExist = true,
        };
    }

    /// <summary>Builds a request that deletes a key.</summary>
    /// <exception cref="ArgumentException">The key is empty or too long.</exception>
    public RawDeleteRequest Delete(RequestBytes key) =>
        new() { Context = NewContext(), Key = Encode(ArgumentChecks.Key(key)) };

    /// <summary>
    /// Builds a request that deletes several keys. It is not atomic: after an error, some keys may have been deleted.
    /// </summary>
    /// <exception cref="ArgumentException">There are no keys, or one is empty or too long.</exception>
    public RawBatchDeleteRequest BatchDelete(params IEnumerable<RequestBytes> keys) =>
        new() { Context = NewContext(), Keys = { ArgumentChecks.Keys(keys).Select(Encode) } };

    /// <summary>
    /// Builds a request that deletes a range. It is not atomic: after an error, a part may have been deleted.
    /// </summary>
    /// <param name="start">The first key; empty for the start of the keyspace.</param>
    /// <param name="end">The first key after the range; empty for the end of the keyspace.</param>
    /// <exception cref="ArgumentException">A bound is too long, or the start is after the end.</exception>
    public RawDeleteRangeRequest DeleteRange(RequestBytes start, RequestBytes end)
    {
        ArgumentChecks.Range(start, end);
        return new()
        {
            Context = NewContext(),
            StartKey = _keys.ToRequestStart(start.Span),
            EndKey = _keys.ToRequestEnd(end.Span),
        };
    }

    /// <summary>
    /// Builds a request that reads a range. See <see cref="KeyOf"/> and <see cref="ContinueScan"/> for the response.
    /// </summary>
    /// <param name="start">The lowest key, also in reverse; empty for the start of the keyspace.</param>
    /// <param name="end">The first key above the range; empty for the end of the keyspace.</param>
    /// <param name="limit">The maximum number of pairs.</param>
    /// <param name="reverse">Whether the highest key comes first.</param>
    /// <param name="keysOnly">Whether to leave the values out.</param>
    /// <exception cref="ArgumentException">
    /// A bound is too long, the start is after the end, or the limit is not positive.
    /// </exception>
    public RawScanRequest Scan(
        RequestBytes start,
        RequestBytes end,
        int limit = ArgumentChecks.DefaultLimit,
        bool reverse = false,
        bool keysOnly = false
    )
    {
        ArgumentChecks.Range(start, end);
        var low = _keys.ToRequestStart(start.Span);
        var high = _keys.ToRequestEnd(end.Span);
        return new()
        {
            Context = NewContext(),
            StartKey = reverse ? high : low,
            EndKey = reverse ? low : high,
            Limit = ArgumentChecks.Limit(limit),
            Reverse = reverse,
            KeyOnly = keysOnly,
        };
    }

    /// <summary>
    /// Builds a request that reads the keys with a prefix. The other parameters are those of <see cref="Scan"/>.
    /// </summary>
    /// <exception cref="ArgumentException">The prefix is too long, or the limit is not positive.</exception>
    public RawScanRequest ScanPrefix(
        RequestBytes prefix,
        int limit = ArgumentChecks.DefaultLimit,
        bool reverse = false,
        bool keysOnly = false
    ) => Scan(prefix, KeyRanges.EndOfPrefix(prefix.Span), limit, reverse, keysOnly);

    /// <summary>
    /// Builds the request for the rest of a scan whose response has reached <see cref="MaxResponseBytes"/>.
    /// </summary>
    /// <returns>Null if the scan has failed, or has reached its limit or the end of its range.</returns>
    public RawScanRequest? ContinueScan(RawScanRequest request, RawScanResponse response)
    {
        ArgumentNullException.ThrowIfNull(request);
        ArgumentNullException.ThrowIfNull(response);
        if (response.ResumeKey.IsEmpty || response.Kvs.Count >= request.Limit)
            return null;
        var rest = request.Clone();
        rest.Context = NewContext();
        rest.StartKey = response.ResumeKey;
        rest.Limit = request.Limit - (uint)response.Kvs.Count;
        return rest;
    }

    /// <summary>Returns the application's key of a pair in a response, without the keyspace's prefix.</summary>
    /// <exception cref="FormatException">The pair belongs to another keyspace, or has only an error.</exception>
    public ByteString KeyOf(KvPair pair)
    {
        ArgumentNullException.ThrowIfNull(pair);
        return UnsafeByteOperations.UnsafeWrap(_keys.ToUserKey(pair.Key));
    }

    private ByteString Encode(ByteString key) => _keys.ToRequestKey(key.Span);

    private Context NewContext() =>
        new()
        {
            ApiVersion = _keys.ApiVersion,
            KeyspaceId = _keys.Keyspace.Value,
            MaxResponseBytes = MaxResponseBytes,
        };
}
