namespace TiKvActors.Protocol.Routing;

/// <summary>What happens if a call is retried after its response was lost.</summary>
internal enum RetrySafety
{
    /// <summary>A retry changes nothing, so the client retries.</summary>
    Read,

    /// <summary>
    /// Like <see cref="Read"/>, but a request that was sent is awaited even after the call has ended. Only then can its
    /// lock be released.
    /// </summary>
    Lock,

    /// <summary>
    /// A retry has the same effect, so the client retries. If no attempt is answered, the outcome is unknown.
    /// </summary>
    IdempotentWrite,

    /// <summary>
    /// A retry could undo a write that has followed the first attempt, or compare with that attempt's own value. The
    /// client does not retry; the outcome is unknown.
    /// </summary>
    UnrepeatableWrite,
}
