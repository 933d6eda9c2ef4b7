using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;

namespace TiKvActors.ActorProtocol;

/// <summary>
/// Builds the requests of watches, to be sent to <see cref="TikvActorProtocol.Watches"/>. Each subscription gets a new
/// id. Set its further options before you send it. Thread-safe.
/// </summary>
public static class WatchRequests
{
    /// <summary>Builds the subscription to one key.</summary>
    /// <exception cref="ArgumentException">The key is empty or too long.</exception>
    public static SubscribeRequest Key(RequestBytes key) =>
        Subscribe(ArgumentChecks.Key(key), ByteString.CopyFrom([.. key.Span, 0]));

    /// <summary>Builds the subscription to the keys that begin with a prefix.</summary>
    /// <exception cref="ArgumentException">The prefix is too long.</exception>
    public static SubscribeRequest Prefix(RequestBytes prefix) => Range(prefix, KeyRanges.EndOfPrefix(prefix.Span));

    /// <summary>
    /// Builds the subscription to the keys from a start up to an exclusive end. An empty bound means no limit.
    /// </summary>
    /// <exception cref="ArgumentException">The range is inverted, or a bound is too long.</exception>
    public static SubscribeRequest Range(RequestBytes start, RequestBytes end)
    {
        ArgumentChecks.Range(start, end);
        return Subscribe(start.Bytes, end.Bytes);
    }

    /// <summary>Builds the request for the batch after one that is processed.</summary>
    public static NextChangesRequest Next(ChangeBatch processed)
    {
        ArgumentNullException.ThrowIfNull(processed);
        return new NextChangesRequest { Id = processed.Id, Number = processed.Number };
    }

    private static SubscribeRequest Subscribe(ByteString start, ByteString end) =>
        new()
        {
            Id = Guid.NewGuid().ToString("n"),
            StartKey = start,
            EndKey = end,
        };
}
