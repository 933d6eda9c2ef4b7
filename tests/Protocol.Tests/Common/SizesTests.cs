using TiKvActors.Protocol.Common;

namespace TiKvActors.Protocol.Tests.Common;

public sealed class SizesTests
{
    [Theory]
    [InlineData(0, "0B", "0 B")]
    [InlineData(1023, "1023B", "1023 B")]
    [InlineData(1024, "1KiB", "1 KiB")]
    [InlineData(1536 << 20, "1536MiB", "1.5 GiB")]
    public void Size_is_written_and_read_back(long bytes, string exact, string rounded)
    {
        Assert.Equal(rounded, Sizes.Text(bytes));
        Assert.Equal(exact, Sizes.ExactText(bytes));
        Assert.Equal(bytes, Sizes.TryParse(exact));
    }

    [Theory]
    [InlineData("1.5 gb/s", 1_500_000_000L)]
    [InlineData("30", null)]
    [InlineData("-1KiB", null)]
    [InlineData("8EiB", null)]
    public void Size_needs_a_unit_and_must_fit_a_long(string text, long? bytes) =>
        Assert.Equal(bytes, Sizes.TryParse(text));
}
