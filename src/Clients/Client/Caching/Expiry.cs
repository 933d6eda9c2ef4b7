using System.Buffers.Binary;
using Microsoft.Extensions.Caching.Distributed;

namespace TiKvActors.Client.Caching;

/// <summary>When a cache entry expires. It is stored in front of the entry's value. Times are ticks in UTC.</summary>
/// <param name="At">The first moment at which the entry is absent.</param>
/// <param name="Limit">The absolute expiry, which a refresh can't pass.</param>
/// <param name="Sliding">
/// How long the entry lasts at least after a use; <see cref="Never"/> if it has no sliding expiry.
/// </param>
internal readonly record struct Expiry(long At, long Limit, long Sliding)
{
    public const int Bytes = 25;

    private const long Never = long.MaxValue;

    /// <summary>
    /// A refresh adds a tenth of the sliding window, during which reads need no further refresh. A refresh is costly,
    /// because a store can extend a key's TTL only by writing its value again.
    /// </summary>
    private const int SlackDivisor = 10;

    /// <summary>The first byte of an entry. No UTF-8 text begins with it.</summary>
    private const byte Format = 0x81;

    /// <exception cref="ArgumentOutOfRangeException">The absolute expiry is not in the future.</exception>
    public static Expiry Of(DistributedCacheEntryOptions options, long now)
    {
        var limit = Math.Min(
            options.AbsoluteExpiration?.UtcTicks ?? Never,
            Add(now, options.AbsoluteExpirationRelativeToNow?.Ticks ?? Never)
        );
        return limit > now
            ? new Expiry(now, limit, options.SlidingExpiration?.Ticks ?? Never).Refreshed(now)
            : throw new ArgumentOutOfRangeException(
                nameof(options),
                options.AbsoluteExpiration,
                "AbsoluteExpiration is not in the future"
            );
    }

    /// <returns>Null if the bytes are not a cache entry.</returns>
    public static Expiry? Read(ReadOnlySpan<byte> entry) =>
        entry is [Format, ..] and { Length: >= Bytes }
            ? new Expiry(
                BinaryPrimitives.ReadInt64BigEndian(entry[1..]),
                BinaryPrimitives.ReadInt64BigEndian(entry[9..]),
                BinaryPrimitives.ReadInt64BigEndian(entry[17..])
            )
            : null;

    public void Write(Span<byte> entry)
    {
        entry[0] = Format;
        BinaryPrimitives.WriteInt64BigEndian(entry[1..], At);
        BinaryPrimitives.WriteInt64BigEndian(entry[9..], Limit);
        BinaryPrimitives.WriteInt64BigEndian(entry[17..], Sliding);
    }

    /// <summary>Returns whether the entry would expire too early for a use at this time.</summary>
    public bool NeedsRefresh(long now) => At < Math.Min(Limit, Add(now, Sliding));

    /// <summary>Returns the expiry after a refresh. It is never earlier than this one.</summary>
    public Expiry Refreshed(long now)
    {
        var endOfWindow = Add(now, Sliding);
        var withSlack = Add(endOfWindow, Sliding / SlackDivisor);
        return this with { At = Math.Max(At, Math.Min(Limit, withSlack)) };
    }

    /// <summary>
    /// Returns the TTL of the raw key, which only frees the space. It has a margin, because stores count whole seconds
    /// on their own clocks.
    /// </summary>
    public TimeSpan? Ttl(long now)
    {
        const int marginSeconds = 10;
        var seconds = (Math.Max(0, At - now) / TimeSpan.TicksPerSecond) + marginSeconds;
        return seconds > Protocol.RequestLimits.MaxTtlSeconds ? null : TimeSpan.FromSeconds(seconds);
    }

    private static long Add(long time, long span) => time + Math.Min(span, Never - time);
}
