using TiKvActors.Protocol.Common;

namespace TiKvActors.Protocol.Tests.Common;

public sealed class VarintTests
{
    [Theory]
    [InlineData(0, "00")]
    [InlineData(127, "7F")]
    [InlineData(128, "8001")]
    [InlineData(ulong.MaxValue, "FFFFFFFFFFFFFFFFFF01")]
    public void Number_has_the_bytes_that_protobuf_gives_it(ulong number, string hex)
    {
        var bytes = new byte[Varint.SizeOf(number)];
        Assert.Equal(bytes.Length, Varint.Write(bytes, number));
        Assert.Equal(hex, Convert.ToHexString(bytes));
        Assert.Equal(bytes.Length, Varint.Read([.. bytes, 1], out var read));
        Assert.Equal(number, read);
    }

    [Theory]
    [InlineData("")]
    [InlineData("80")]
    [InlineData("8080808080808080808001")]
    public void Number_that_is_cut_off_or_too_long_is_refused(string hex) =>
        Assert.Equal(0, Varint.Read(Convert.FromHexString(hex), out _));
}
