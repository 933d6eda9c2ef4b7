using System.Buffers;
using TiKvActors.Protocol.Rows;

namespace TiKvActors.Protocol.Tests;

public sealed class PackedRowTests
{
    [Fact]
    public void Row_has_the_documented_bytes() =>
        Assert.Equal("0102AC026B7676", Convert.ToHexString(Pack("k"u8, "vv"u8, 300)));

    [Theory]
    [InlineData(1, 0, 0)]
    [InlineData(127, 128, 128)]
    [InlineData(128, 127, long.MaxValue)]
    public void Row_is_read_back_whole_or_not_at_all(int keyBytes, int valueBytes, long validUntil)
    {
        var key = Enumerable.Repeat((byte)0xFF, keyBytes).ToArray();
        var value = new byte[valueBytes];
        var packed = Pack(key, value, validUntil);

        var row = new PackedRow((byte[])[.. packed, 7]);

        Assert.Equal(key, row.Key.ToArray());
        Assert.Equal(value, row.Value.ToArray());
        Assert.Equal((validUntil, packed.Length), (row.ValidUntil, row.Bytes.Length));
        for (var length = 1; length < packed.Length; length++)
            Assert.Throws<InvalidDataException>(() => RowsChecksum.Of(packed.AsSpan(0, length)));
    }

    [Theory]
    [InlineData("FFFFFFFFFFFFFFFF7FFFFFFFFFFFFFFFFF7F006B")]
    [InlineData("818080801000006B")]
    [InlineData("0100FFFFFFFFFFFFFFFFFF016B")]
    public void Number_that_overflows_is_refused(string hex) =>
        Assert.Throws<InvalidDataException>(() => RowsChecksum.Of(Convert.FromHexString(hex)));

    [Fact]
    public void Sum_ignores_the_order_but_not_expiry_times_or_the_end_of_a_key()
    {
        var lasting = Pack("a"u8, "bc"u8, 0);
        var expiring = Pack("a"u8, "bc"u8, 5);
        Assert.Equal(
            RowsChecksum.Of(expiring) + RowsChecksum.Of(lasting),
            RowsChecksum.Of([.. lasting, .. expiring], aliveAt: 5)
        );
        Assert.Equal(RowsChecksum.Of(lasting), RowsChecksum.Of([.. lasting, .. expiring], aliveAt: 6));
        Assert.NotEqual(RowsChecksum.Of(lasting), RowsChecksum.Of(expiring));
        Assert.NotEqual(RowsChecksum.Of(lasting), RowsChecksum.Of(Pack("ab"u8, "c"u8, 0)));
    }

    private static byte[] Pack(ReadOnlySpan<byte> key, ReadOnlySpan<byte> value, long validUntil) =>
        PackedRow.Write(new ArrayBufferWriter<byte>(), key, value, validUntil).Bytes.ToArray();
}
