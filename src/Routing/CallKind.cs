namespace TiKvActors.Routing;

/// <summary>What happens if a call is repeated after its answer was lost.</summary>
internal enum CallKind
{
    /// <summary>A repetition changes nothing, so the client tries again.</summary>
    Read,

    /// <summary>A repetition has the same effect, so the client tries again. If no attempt is answered, the outcome is unknown.</summary>
    IdempotentWrite,

    /// <summary>
    /// A repetition may have a different effect, because the first attempt may have changed the value that the second one compares with.
    /// The client does not try again; the outcome is unknown.
    /// </summary>
    ConditionalWrite,
}
