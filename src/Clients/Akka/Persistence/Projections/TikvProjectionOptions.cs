namespace TiKvActors.Persistence;

/// <summary>The options of a projection. Give all its instances the same ones. Not thread-safe.</summary>
public sealed record TikvProjectionOptions
{
    /// <summary>
    /// Renames a projection: it continues at the offset of this name, and instances that still use this name stop. Has
    /// no effect once the new name has an offset.
    /// </summary>
    public string? PreviousName { get; set; }

    /// <summary>
    /// Whether a new projection skips the events from before the start of the first instance that runs it. One that has
    /// an offset continues there. While this is set, the projection cannot be rebuilt.
    /// </summary>
    public bool StartsAtEnd { get; set; }

    /// <summary>
    /// Whether the projection logs a warning for a deleted event, and continues. By default it stops there, and refuses
    /// a rebuild, because the read model would lack that event.
    /// </summary>
    public bool SkipsDeletedEvents { get; set; }
}
