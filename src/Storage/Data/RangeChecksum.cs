using System.IO.Hashing;

namespace TiKvActors.Storage.Data;

/// <summary>
/// TiKV's checksum of a set of key-value pairs: the XOR of the CRC-64 of each key followed by its value, and the number
/// and size of the pairs. It doesn't depend on the order, so the checksums of adjacent ranges can be added.
/// </summary>
public record struct RangeChecksum(ulong Crc64Xor, ulong TotalKvs, ulong TotalBytes)
{
    /// <summary>CRC-64/XZ: ECMA-182's polynomial, reflected.</summary>
    private static readonly Crc64ParameterSet _crc64 = Crc64ParameterSet.Create(
        polynomial: 0x42F0E1EBA9EA3693,
        initialValue: ulong.MaxValue,
        finalXorValue: ulong.MaxValue,
        reflectValues: true
    );

    public void Add(ReadOnlySpan<byte> key, ReadOnlySpan<byte> value)
    {
        var crc = new Crc64(_crc64);
        crc.Append(key);
        crc.Append(value);
        Crc64Xor ^= crc.GetCurrentHashAsUInt64();
        TotalKvs++;
        TotalBytes += (ulong)(key.Length + value.Length);
    }

    public void Add(RangeChecksum other)
    {
        Crc64Xor ^= other.Crc64Xor;
        TotalKvs += other.TotalKvs;
        TotalBytes += other.TotalBytes;
    }

    /// <summary>
    /// Returns the checksum of everything that a region's replicas must agree on at the same applied index: keys and
    /// values in [start, end) in all column families that hold rows. Each key is preceded by the number of its family.
    /// </summary>
    public static RangeChecksum OfRegion(DataSnapshot snapshot, ReadOnlySpan<byte> start, ReadOnlySpan<byte> end)
    {
        var sum = new RangeChecksum();
        foreach (var family in ColumnFamilies.OfData)
        {
            using var cursor = snapshot.OpenCursor(family, start, end, fillCache: false);
            for (cursor.SeekToFirst(); cursor.Valid; cursor.Next())
            {
                var crc = new Crc64(_crc64);
                crc.Append([(byte)family]);
                crc.Append(cursor.Key);
                crc.Append(cursor.Value);
                sum.Add(
                    new RangeChecksum(crc.GetCurrentHashAsUInt64(), 1, (ulong)(cursor.Key.Length + cursor.Value.Length))
                );
            }
        }
        return sum;
    }
}
