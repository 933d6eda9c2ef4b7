using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Routing;

namespace TiKvActors.Client;

public sealed partial class RawApi
{
    /// <summary>Reads the value of a key.</summary>
    /// <returns>Null if the key is absent.</returns>
    /// <exception cref="InvalidRequestException">The key is empty or too long.</exception>
    public async Task<byte[]?> GetAsync(ReadOnlyMemory<byte> key, CancellationToken cancellation = default)
    {
        Check(RequestLimits.CheckKey(key.Span));
        var requestKey = _keys.ToRequestKey(key.Span);
        var call = Start(new Operation("get of key", key), CallKind.Read, cancellation);
        var response = await _router.SendAsync<RawGetResponse>(call, requestKey, () => new RawGetRequest { Key = requestKey })
            .ConfigureAwait(false);
        return response.NotFound ? null : response.Value.ToByteArray();
    }

    /// <summary>Writes a key, whether it exists or not.</summary>
    /// <param name="ttl">The time to live, rounded up to whole seconds. Null: the key does not expire.</param>
    /// <exception cref="InvalidRequestException">The key, the entry or the TTL exceeds its limit.</exception>
    /// <exception cref="UndeterminedException">No attempt was answered: the write may have happened or not.</exception>
    public async Task PutAsync(
        ReadOnlyMemory<byte> key, ReadOnlyMemory<byte> value, TimeSpan? ttl = null, CancellationToken cancellation = default)
    {
        Check(RequestLimits.CheckEntry(key.Span, value.Length));
        var seconds = TtlSeconds(ttl);
        var requestKey = _keys.ToRequestKey(key.Span);
        var copy = ByteString.CopyFrom(value.Span);
        var call = Start(new Operation("put of key", key), CallKind.IdempotentWrite, cancellation);
        await _router.SendAsync<RawPutResponse>(call, requestKey, () => new RawPutRequest { Key = requestKey, Value = copy, Ttl = seconds })
            .ConfigureAwait(false);
    }

    /// <summary>Deletes a key. An absent key is not an error.</summary>
    /// <exception cref="InvalidRequestException">The key is empty or too long.</exception>
    /// <exception cref="UndeterminedException">No attempt was answered: the write may have happened or not.</exception>
    public async Task DeleteAsync(ReadOnlyMemory<byte> key, CancellationToken cancellation = default)
    {
        Check(RequestLimits.CheckKey(key.Span));
        var requestKey = _keys.ToRequestKey(key.Span);
        var call = Start(new Operation("delete of key", key), CallKind.IdempotentWrite, cancellation);
        await _router.SendAsync<RawDeleteResponse>(call, requestKey, () => new RawDeleteRequest { Key = requestKey }).ConfigureAwait(false);
    }

    /// <summary>Writes <paramref name="value"/> if the current value is <paramref name="expected"/>, as one atomic step.</summary>
    /// <param name="expected">The expected value. Null: the key must be absent.</param>
    /// <param name="ttl">The time to live, rounded up to whole seconds. Null: the key does not expire.</param>
    /// <exception cref="InvalidRequestException">The key, the entry or the TTL exceeds its limit.</exception>
    /// <exception cref="UndeterminedException">
    /// The answer was lost. The client does not try again, because a second attempt might compare with the value that the first one
    /// has written.
    /// </exception>
    public async Task<RawCasResult> CompareAndSwapAsync(
        ReadOnlyMemory<byte> key, byte[]? expected, ReadOnlyMemory<byte> value, TimeSpan? ttl = null,
        CancellationToken cancellation = default)
    {
        Check(RequestLimits.CheckEntry(key.Span, value.Length) ?? RequestLimits.CheckEntry(key.Span, expected?.Length ?? 0));
        var seconds = TtlSeconds(ttl);
        var requestKey = _keys.ToRequestKey(key.Span);
        var (before, after) = (ByteString.CopyFrom(expected ?? []), ByteString.CopyFrom(value.Span));
        var call = Start(new Operation("compare-and-swap of key", key), CallKind.ConditionalWrite, cancellation);
        var response = await _router.SendAsync<RawCASResponse>(
            call,
            requestKey,
            () => new RawCASRequest
            {
                Key = requestKey,
                PreviousNotExist = expected is null,
                PreviousValue = before,
                Value = after,
                Ttl = seconds
            }).ConfigureAwait(false);
        return response.Succeed
            ? new RawCasResult(true, expected?.ToArray())
            : new RawCasResult(false, response.PreviousNotExist ? null : response.PreviousValue.ToByteArray());
    }

    /// <summary>Returns how long a key has left to live.</summary>
    /// <returns>Null if the key is absent.</returns>
    /// <exception cref="InvalidRequestException">The key is empty or too long.</exception>
    public async Task<RawTtl?> GetTtlAsync(ReadOnlyMemory<byte> key, CancellationToken cancellation = default)
    {
        Check(RequestLimits.CheckKey(key.Span));
        var requestKey = _keys.ToRequestKey(key.Span);
        var call = Start(new Operation("reading the TTL of key", key), CallKind.Read, cancellation);
        var response = await _router.SendAsync<RawGetKeyTTLResponse>(call, requestKey, () => new RawGetKeyTTLRequest { Key = requestKey })
            .ConfigureAwait(false);
        if (response.NotFound)
            return null;
        return new RawTtl(response.Ttl == 0 ? null : TimeSpan.FromSeconds(response.Ttl));
    }
}
