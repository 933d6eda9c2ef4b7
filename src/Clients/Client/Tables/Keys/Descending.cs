using TiKvActors.Client.Tables;

namespace TiKvActors.Client;

/// <summary>Makes an element of a key or an index sort from high to low.</summary>
public static class Descending
{
    /// <summary>
    /// Marks an element, as in <c>o => (o.Status, Descending.Of(o.Created))</c>. Nulls still come first.
    /// </summary>
    public static Descending<T> Of<T>(T value) => new(value);
}

/// <summary>An element that sorts from high to low.</summary>
/// <param name="Value">The element. Ranges take it without this wrapper.</param>
public readonly record struct Descending<T>(T Value) : IDescending
{
    object? IDescending.Value => Value;
}
