using System.Buffers.Binary;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Storage.Raw;

/// <summary>
/// The stored form of a raw value. The time of expiry is absolute, and is fixed when the write is proposed, so that all
/// replicas store the same.
/// <code>
/// V1      value
/// V1TTL   value  expiry(8, big-endian; 0 = never)
/// V2      value  [expiry(8, big-endian)]  flags(1): bit 0 an expiry precedes, bit 1 deleted
/// </code>
/// An expiry is the last millisecond of the value's life since 1970 UTC, with the highest bit set. TiKV stores seconds,
/// and its V2 keys end with a timestamp. Ours don't, because a new value replaces the old one in place.
/// </summary>
internal readonly ref struct RawValue
{
    private const byte HasExpiry = 0b01;
    private const byte IsDeleted = 0b10;
    private const int ExpiryBytes = 8;
    private const ulong InMilliseconds = 1ul << 63;

    /// <summary>
    /// How long a value must have been expired, by a store's own clock, before the store may drop it.
    /// </summary>
    public static readonly TimeSpan ExpiryGrace = TimeSpan.FromSeconds(30);

    private RawValue(ReadOnlySpan<byte> userValue, ulong expiresAt)
    {
        UserValue = userValue;
        ExpiresAt = expiresAt;
    }

    public ReadOnlySpan<byte> UserValue { get; }

    /// <summary>The expiry as it is stored; 0 if the value never expires.</summary>
    public ulong ExpiresAt { get; }

    /// <summary>
    /// The last millisecond of the value's life, since 1970 UTC; <see cref="long.MaxValue"/> if it never expires.
    /// </summary>
    public long ValidUntil => ExpiresAt == 0 ? long.MaxValue : (long)(ExpiresAt & ~InMilliseconds);

    /// <summary>Returns the expiry to store for a value that is written now.</summary>
    /// <param name="ttlSeconds">The TTL; 0 if the value never expires.</param>
    public static ulong ExpiryAfter(ulong ttlSeconds, long unixMilliseconds) =>
        ttlSeconds == 0 ? 0 : InMilliseconds | ((ulong)unixMilliseconds + (ttlSeconds * 1000));

    /// <summary>Returns the expiry to store for a value that lives until a time.</summary>
    /// <param name="validUntil">Unix milliseconds; 0 if the value never expires.</param>
    public static ulong ExpiryAt(long validUntil) => validUntil == 0 ? 0 : InMilliseconds | (ulong)validUntil;

    public bool IsExpiredAt(long unixMilliseconds) => ValidUntil < unixMilliseconds;

    /// <summary>
    /// Returns the remaining seconds; 0 for a value that never expires. They are rounded up, so that a copy with this
    /// TTL doesn't expire before the original. The value must not have expired yet.
    /// </summary>
    public ulong TtlAt(long unixMilliseconds) =>
        ExpiresAt == 0 ? 0 : Math.Max(1, ((ulong)(ValidUntil - unixMilliseconds) + 999) / 1000);

    public static int EncodedLength(APIVersion mode, int userValueLength, ulong expiresAt) =>
        mode switch
        {
            APIVersion.V1 => userValueLength,
            APIVersion.V1Ttl => userValueLength + ExpiryBytes,
            APIVersion.V2 => userValueLength + (expiresAt == 0 ? 0 : ExpiryBytes) + 1,
            _ => throw Unknown(mode),
        };

    /// <param name="expiresAt">The result of <see cref="ExpiryAfter"/>; 0 = never.</param>
    /// <exception cref="ArgumentException">
    /// The mode is V1, which has no expiry, and <paramref name="expiresAt"/> is set. Callers should refuse such a
    /// request earlier.
    /// </exception>
    public static byte[] Encode(APIVersion mode, ReadOnlySpan<byte> userValue, ulong expiresAt)
    {
        if (mode == APIVersion.V1 && expiresAt != 0)
            throw new ArgumentException("ttl is not enabled, but get put request with ttl", nameof(expiresAt));
        var stored = new byte[EncodedLength(mode, userValue.Length, expiresAt)];
        userValue.CopyTo(stored);
        var tail = stored.AsSpan(userValue.Length);
        if (mode == APIVersion.V1Ttl)
            BinaryPrimitives.WriteUInt64BigEndian(tail, expiresAt);
        if (mode != APIVersion.V2 || expiresAt == 0)
            return stored;
        BinaryPrimitives.WriteUInt64BigEndian(tail, expiresAt);
        tail[ExpiryBytes] = HasExpiry;
        return stored;
    }

    /// <exception cref="CorruptionException">The bytes are not a stored value of this mode.</exception>
    public static RawValue Decode(APIVersion mode, ReadOnlySpan<byte> regionKey, ReadOnlySpan<byte> stored)
    {
        if (TryDecode(mode, stored, out var value))
            return value;
        if (mode is not (APIVersion.V1Ttl or APIVersion.V2))
            throw Unknown(mode);
        var flags =
            mode == APIVersion.V2 && !stored.IsEmpty
                ? ", flags "
                    + $"{stored[^1]:x2}{((stored[^1] & IsDeleted) != 0 ? " (a deleted value, which is never stored)" : "")}"
                : "";
        throw new CorruptionException(
            "data (default)",
            regionKey,
            $"{stored.Length} bytes cannot be decoded as a raw value of API mode {mode}{flags}: "
                + "another mode may have written them"
        );
    }

    /// <returns>False if the bytes are not a stored value of this mode.</returns>
    public static bool TryDecode(APIVersion mode, ReadOnlySpan<byte> stored, out RawValue value)
    {
        switch (mode)
        {
            case APIVersion.V1:
                value = new RawValue(stored, 0);
                return true;
            case APIVersion.V1Ttl when stored.Length >= ExpiryBytes:
                value = WithExpiry(stored);
                return true;
            case APIVersion.V2 when stored is [.. var rest, 0]:
                value = new RawValue(rest, 0);
                return true;
            case APIVersion.V2 when stored is [.. var rest, HasExpiry] && rest.Length >= ExpiryBytes:
                value = WithExpiry(rest);
                return true;
            default:
                value = default;
                return false;
        }
    }

    private static RawValue WithExpiry(ReadOnlySpan<byte> bytes) =>
        new(bytes[..^ExpiryBytes], BinaryPrimitives.ReadUInt64BigEndian(bytes[^ExpiryBytes..]));

    private static ArgumentOutOfRangeException Unknown(APIVersion mode) => new(nameof(mode), mode, "unknown API mode");
}
