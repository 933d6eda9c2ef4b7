namespace TiKvActors.Client;

/// <summary>A key and the value to write.</summary>
/// <param name="Ttl">The TTL, rounded up to whole seconds. Null: the call's TTL applies.</param>
public readonly record struct RawKeyValue(TikvBytes Key, TikvBytes Value, TimeSpan? Ttl = null);

/// <summary>The remaining TTL of a key.</summary>
/// <param name="Remaining">The remaining time, rounded up to whole seconds. Null: the key does not expire.</param>
public readonly record struct RawTtl(TimeSpan? Remaining);

/// <summary>The result of a compare-and-swap.</summary>
/// <param name="Swapped">True if the new value was written.</param>
/// <param name="Previous">The value before the call; null if the key was absent.</param>
public readonly record struct RawCasResult(bool Swapped, byte[]? Previous);

/// <summary>
/// The checksum of all keys in a range and their values. Equal data has equal checksums, no matter how it is split into
/// regions.
/// </summary>
/// <param name="Crc64Xor">The CRC-64/XZ checksums of all pairs, combined by exclusive or.</param>
/// <param name="TotalBytes">The total size of the keys, in the form used in requests, and of the values.</param>
public readonly record struct RawChecksum(ulong Crc64Xor, ulong TotalKeys, ulong TotalBytes);

/// <summary>The keys in [Start, End). An empty bound means no limit.</summary>
public readonly record struct RawRange(TikvBytes Start, TikvBytes End);
