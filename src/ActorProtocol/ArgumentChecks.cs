using Google.Protobuf;
using TiKvActors.Protocol;

namespace TiKvActors.ActorProtocol;

/// <summary>
/// Checks the arguments of requests against <see cref="RequestLimits"/>, and throws <see cref="ArgumentException"/>.
/// </summary>
internal static class ArgumentChecks
{
    /// <summary>The number of pairs that a scan asks for, unless the caller gives one.</summary>
    public const int DefaultLimit = 256;

    public static ByteString Key(RequestBytes key)
    {
        ThrowIfRefused(RequestLimits.CheckKey(key.Span));
        return key.Bytes;
    }

    public static List<ByteString> Keys(IEnumerable<RequestBytes> keys) => NotEmpty([.. keys.Select(Key)]);

    public static (ByteString Key, ByteString Value) Pair(RequestBytes key, RequestBytes value)
    {
        ThrowIfRefused(RequestLimits.CheckEntry(key.Span, value.Span.Length));
        return (key.Bytes, value.Bytes);
    }

    public static List<(ByteString Key, ByteString Value)> Pairs(
        IEnumerable<(RequestBytes Key, RequestBytes Value)> pairs
    ) => NotEmpty([.. pairs.Select(pair => Pair(pair.Key, pair.Value))]);

    public static void Range(RequestBytes start, RequestBytes end) =>
        ThrowIfRefused(RequestLimits.CheckRange(start.Span, end.Span));

    public static uint Limit(int limit)
    {
        ArgumentOutOfRangeException.ThrowIfNegativeOrZero(limit);
        return (uint)limit;
    }

    /// <returns>Whole seconds, rounded up; 0 if the key never expires.</returns>
    public static ulong TtlSeconds(TimeSpan? ttl)
    {
        long? seconds = ttl is { } time ? (long)Math.Ceiling(time.TotalSeconds) : null;
        ThrowIfRefused(RequestLimits.CheckTtl(seconds));
        return (ulong)(seconds ?? 0);
    }

    private static List<T> NotEmpty<T>(List<T> items) =>
        items.Count > 0 ? items : throw new ArgumentException("the request has no keys: pass at least one");

    private static void ThrowIfRefused(string? refusal)
    {
        if (refusal is not null)
            throw new ArgumentException(refusal);
    }
}
