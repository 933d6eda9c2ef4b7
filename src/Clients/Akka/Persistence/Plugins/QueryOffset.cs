namespace TiKvActors.Persistence.Plugins;

/// <summary>
/// An offset as applications store it. Its decimal digits are a 1, twelve for the position, and six for the stamp. In a
/// journal that was reverted to an older state, the position may belong to another event, which has another stamp.
/// </summary>
/// <param name="Position">The offset within the index, from 1.</param>
/// <param name="Stamp">Null for a plain position, such as one that is counted from the end.</param>
internal readonly record struct QueryOffset(long Position, uint? Stamp = null)
{
    private const long Stamped = 1_000_000_000_000_000_000;
    private const long Stamps = 1_000_000;

    public long Value => Stamp is { } stamp ? Stamped + (Position * Stamps) + stamp : Position;

    public static QueryOffset Of(long value) =>
        value < Stamped ? new(Math.Max(0, value)) : new((value - Stamped) / Stamps, (uint)(value % Stamps));
}
