namespace TiKvActors.Protocol.Routing;

/// <summary>What happens if a call is repeated after its answer was lost.</summary>
internal enum CallKind
{
    /// <summary>A repetition changes nothing, so the client tries again.</summary>
    Read,

    /// <summary>
    /// Like <see cref="Read"/>, but a request that was sent is awaited even after the call has ended. Only then can its
    /// lock be released.
    /// </summary>
    Lock,

    /// <summary>
    /// A repetition has the same effect, so the client tries again. If no attempt is answered, the outcome is unknown.
    /// </summary>
    IdempotentWrite,

    /// <summary>
    /// A repetition may have a different effect, because the first attempt may have changed the value that the second
    /// one compares with. The client does not try again; the outcome is unknown.
    /// </summary>
    ConditionalWrite,
}
