using System.IO.Hashing;

namespace TiKvActors.Protocol.Rows;

/// <summary>
/// The checksum of a set of rows. It doesn't depend on their order, or on how they are divided into files and regions.
/// </summary>
/// <param name="Bytes">The size of the keys and values.</param>
/// <param name="Checksum">The sum of the XXH3 hashes of the packed rows, modulo 2^64.</param>
internal readonly record struct RowsChecksum(long Keys, long Bytes, ulong Checksum)
{
    public static RowsChecksum Of(PackedRow row) =>
        new(1, row.Key.Length + row.Value.Length, XxHash3.HashToUInt64(row.Bytes));

    public static RowsChecksum Of(ExportRowsResponse page) =>
        new((long)page.RowCount, (long)page.RowBytes, page.Checksum);

    /// <param name="aliveAt">Omits the rows that have expired at this time, in Unix milliseconds.</param>
    /// <exception cref="InvalidDataException">A row is malformed.</exception>
    public static RowsChecksum Of(ReadOnlySpan<byte> rows, long aliveAt = 0)
    {
        var sum = default(RowsChecksum);
        foreach (var row in PackedRow.All(rows))
        {
            if (row.IsAliveAt(aliveAt))
                sum += Of(row);
        }

        return sum;
    }

    public static RowsChecksum operator +(RowsChecksum left, RowsChecksum right) =>
        new(left.Keys + right.Keys, left.Bytes + right.Bytes, unchecked(left.Checksum + right.Checksum));

    public static RowsChecksum operator -(RowsChecksum left, RowsChecksum right) =>
        new(left.Keys - right.Keys, left.Bytes - right.Bytes, unchecked(left.Checksum - right.Checksum));
}
