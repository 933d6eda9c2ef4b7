using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client.Raw;

internal sealed partial class RawClient
{
    public Task<byte[]?> GetAsync(TikvBytes key, CancellationToken cancellationToken = default) =>
        GetAsync(key, static value => value.ToByteArray(), cancellationToken);

    /// <summary>Reads the value of a key, and converts it without copying it first.</summary>
    /// <returns>Null if the key is absent.</returns>
    public Task<T?> GetAsync<T>(TikvBytes key, Func<ByteString, T> convert, CancellationToken cancellationToken)
        where T : class =>
        Telemetry.ObserveAsync("raw.get", (client: this, key, convert, cancellationToken), static get =>
            get.client.SendGetAsync(get.key, get.convert, get.cancellationToken)
        );

    public Task PutAsync(
        TikvBytes key,
        TikvBytes value,
        TimeSpan? ttl = null,
        CancellationToken cancellationToken = default
    ) => Telemetry.ObserveAsync("raw.put", async () =>
        {
            Check(RequestLimits.CheckEntry(key.Span, value.Length));
            var seconds = TtlSeconds(ttl);
            var call = await connection
                .StartAsync(
                    new CallDescription("put of key", key.Memory),
                    RetrySafety.UnrepeatableWrite,
                    cancellationToken
                )
                .ConfigureAwait(false);
            var requestKey = Keys.ToRequestKey(key.Span);
            var copy = ByteString.CopyFrom(value.Span);
            await Router
                .SendAsync<RawPutResponse>(call, requestKey, () => new RawPutRequest
                    {
                        Key = requestKey,
                        Value = copy,
                        Ttl = seconds,
                    })
                .ConfigureAwait(false);
        });

    public Task DeleteAsync(TikvBytes key, CancellationToken cancellationToken = default) =>
        Telemetry.ObserveAsync("raw.delete", async () =>
        {
            Check(RequestLimits.CheckKey(key.Span));
            var call = await connection
                .StartAsync(
                    new CallDescription("delete of key", key.Memory),
                    RetrySafety.UnrepeatableWrite,
                    cancellationToken
                )
                .ConfigureAwait(false);
            var requestKey = Keys.ToRequestKey(key.Span);
            await Router
                .SendAsync<RawDeleteResponse>(call, requestKey, () => new RawDeleteRequest { Key = requestKey })
                .ConfigureAwait(false);
        });

    public Task<RawCasResult> CompareAndSwapAsync(
        TikvBytes key,
        byte[]? expected,
        TikvBytes value,
        TimeSpan? ttl = null,
        CancellationToken cancellationToken = default
    ) => Telemetry.ObserveAsync("raw.compare_and_swap", async () =>
        {
            Check(
                RequestLimits.CheckEntry(key.Span, value.Length)
                    ?? RequestLimits.CheckEntry(key.Span, expected?.Length ?? 0)
            );
            var seconds = TtlSeconds(ttl);
            var call = await connection
                .StartAsync(
                    new CallDescription("compare-and-swap of key", key.Memory),
                    RetrySafety.UnrepeatableWrite,
                    cancellationToken
                )
                .ConfigureAwait(false);
            var requestKey = Keys.ToRequestKey(key.Span);
            var before = ByteString.CopyFrom(expected ?? []);
            var after = ByteString.CopyFrom(value.Span);
            var response = await Router
                .SendAsync<RawCASResponse>(call, requestKey, () => new RawCASRequest
                    {
                        Key = requestKey,
                        PreviousNotExist = expected is null,
                        PreviousValue = before,
                        Value = after,
                        Ttl = seconds,
                    })
                .ConfigureAwait(false);
            return response.Succeed
                ? new RawCasResult(true, expected?.ToArray())
                : new RawCasResult(false, response.PreviousNotExist ? null : response.PreviousValue.ToByteArray());
        });

    public Task<RawTtl?> GetTtlAsync(TikvBytes key, CancellationToken cancellationToken = default) =>
        Telemetry.ObserveAsync<RawTtl?>("raw.get_ttl", async () =>
        {
            Check(RequestLimits.CheckKey(key.Span));
            var call = await connection
                .StartAsync(
                    new CallDescription("reading the TTL of key", key.Memory),
                    RetrySafety.Read,
                    cancellationToken
                )
                .ConfigureAwait(false);
            if (connection.Pd.IsTikv && Keys.ApiVersion == APIVersion.V1)
                throw new InvalidRequestException(
                    "API mode v1 has no TTLs, and a request for one would crash TiKV. "
                        + "If the cluster has another mode, set the option ApiVersion, or give tkv --api"
                );
            var requestKey = Keys.ToRequestKey(key.Span);
            var response = await Router
                .SendAsync<RawGetKeyTTLResponse>(call, requestKey, () => new RawGetKeyTTLRequest { Key = requestKey })
                .ConfigureAwait(false);
            if (response.NotFound)
                return null;
            return new RawTtl(response.Ttl == 0 ? null : TimeSpan.FromSeconds(response.Ttl));
        });

    private async Task<T?> SendGetAsync<T>(
        TikvBytes key,
        Func<ByteString, T> convert,
        CancellationToken cancellationToken
    )
        where T : class
    {
        Check(RequestLimits.CheckKey(key.Span));
        var call = await connection
            .StartAsync(new CallDescription("get of key", key.Memory), RetrySafety.Read, cancellationToken)
            .ConfigureAwait(false);
        var requestKey = Keys.ToRequestKey(key.Span);
        var response = await Router
            .SendAsync<RawGetResponse>(call, requestKey, () => new RawGetRequest { Key = requestKey })
            .ConfigureAwait(false);
        return response.NotFound ? null : convert(response.Value);
    }
}
