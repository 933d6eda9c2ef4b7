using System.IO.Hashing;

namespace TiKvActors.Protocol.Rows;

/// <summary>
/// TiKV's checksum of a set of key-value pairs: the XOR of the CRC-64 of each key followed by its value, and the number
/// and size of the pairs. It doesn't depend on the order, so the checksums of adjacent ranges can be added.
/// </summary>
internal record struct RangeChecksum(ulong Crc64Xor, ulong TotalKvs, ulong TotalBytes)
{
    /// <summary>CRC-64/XZ: ECMA-182's polynomial, reflected.</summary>
    private static readonly Crc64ParameterSet _crc64 = Crc64ParameterSet.Create(
        polynomial: 0x42F0E1EBA9EA3693,
        initialValue: ulong.MaxValue,
        finalXorValue: ulong.MaxValue,
        reflectValues: true
    );

    /// <param name="tag">Bytes that precede the key in the CRC, but don't count towards the size.</param>
    public void Add(ReadOnlySpan<byte> key, ReadOnlySpan<byte> value, ReadOnlySpan<byte> tag = default)
    {
        var crc = new Crc64(_crc64);
        crc.Append(tag);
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
}
