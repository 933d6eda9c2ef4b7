using System.Buffers.Binary;
using TiKvActors.Protocol.Keys;

namespace TiKvActors.Storage.Mvcc;

/// <summary>
/// The keys of transactional rows, without the engine's <c>z</c> prefix. All of them begin with the region key:
/// memcomparable(user key).
/// <code>
/// column family   key                             value
/// lock            region key                      <see cref="LockRecord"/>
/// write           region key  ~commit_ts(8)       <see cref="WriteRecord"/> (a rollback: ~start_ts)
/// default         region key  ~start_ts(8)        a value too long for a write record
/// </code>
/// Timestamps are stored inverted and big-endian, so that the newest version comes first.
/// </summary>
internal static class MvccKeys
{
    public const int TimestampBytes = 8;

    public static byte[] Versioned(ReadOnlySpan<byte> regionKey, ulong timestamp)
    {
        var key = new byte[regionKey.Length + TimestampBytes];
        regionKey.CopyTo(key);
        BinaryPrimitives.WriteUInt64BigEndian(key.AsSpan(regionKey.Length), ~timestamp);
        return key;
    }

    /// <exception cref="CorruptionException">The key is too short to end with a timestamp.</exception>
    public static ulong TimestampOf(ReadOnlySpan<byte> versioned) =>
        versioned.Length > TimestampBytes
            ? ~BinaryPrimitives.ReadUInt64BigEndian(versioned[^TimestampBytes..])
            : throw new CorruptionException("data (write or default)", versioned, "no timestamp at the end of the key");

    public static ReadOnlySpan<byte> RegionKeyOf(ReadOnlySpan<byte> versioned) => versioned[..^TimestampBytes];

    public static bool IsVersionOf(ReadOnlySpan<byte> versioned, ReadOnlySpan<byte> regionKey) =>
        versioned.Length == regionKey.Length + TimestampBytes && versioned.StartsWith(regionKey);

    /// <summary>Returns the exclusive end of the key's rows, for any column family.</summary>
    public static byte[] EndOf(ReadOnlySpan<byte> regionKey) =>
        Memcomparable.Encode([.. Memcomparable.Decode(regionKey), 0]);
}
