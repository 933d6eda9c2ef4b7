using TiKvActors.Protocol;

namespace TiKvActors.Client.Tables;

/// <summary>A definition that was stored from one timestamp to another, and may be used a little longer.</summary>
internal sealed record DefinitionLease(TableDefinition Definition, ulong FirstRead, ulong LastRead)
{
    /// <summary>All programs must have the same, so it is no setting.</summary>
    public static readonly TimeSpan Term = TimeSpan.FromSeconds(3);

    /// <summary>The <see cref="Term"/> as a difference of timestamps.</summary>
    public static readonly ulong Duration = (ulong)TimestampLayout.Compose((long)Term.TotalMilliseconds, 0);

    public ulong End => LastRead + Duration;

    /// <summary>Writers renew the lease from here on, so that their commits rarely have to.</summary>
    public ulong RenewalTime => End - Duration / 3;

    /// <summary>
    /// The client's clocks at a moment before the definition was last seen to be current; null if unknown.
    /// </summary>
    public LeaseClockReading? RequestedAt { get; init; }

    /// <summary>
    /// Returns whether the lease covers a read without a timestamp that has just ended. The last third of the term is
    /// for clocks that run at different rates.
    /// </summary>
    public bool HoldsNow(TimeProvider time) => AgeOn(time) < Term * 2 / 3;

    public bool NeedsRenewalNow(TimeProvider time) => AgeOn(time) >= Term / 3;

    private TimeSpan AgeOn(TimeProvider time) =>
        RequestedAt is { } requestedAt ? LeaseClockReading.Read(time).Since(requestedAt) : TimeSpan.MaxValue;
}
