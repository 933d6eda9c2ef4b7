using TiKvActors.Backup.Format;
using TiKvActors.Backup.Imports;
using TiKvActors.Protocol;
using static TiKvActors.Backup.Tests.Samples;

namespace TiKvActors.Backup.Tests;

public sealed class RangeTests
{
    [Theory]
    [InlineData("-", "", "-")]
    [InlineData("-", "-", "")]
    [InlineData("-", "-c c-", "")]
    [InlineData("-", "b-c e-f", "-b c-e f-")]
    [InlineData("-", "c-", "-c")]
    [InlineData("a-z", "a-c", "c-z")]
    [InlineData("a-z", "a-c d-z", "c-d")]
    public void Gaps_are_what_no_part_covers(string range, string parts, string gaps)
    {
        var section = new ManifestSection(
            Parse(range).Single(),
            [.. Parse(parts).Select(part => new SavedRange(part.Start, part.End, null))]
        );
        Assert.Equal(Parse(gaps), section.Gaps());

        static IEnumerable<RowRange> Parse(string text) =>
            text.Split(' ', StringSplitOptions.RemoveEmptyEntries)
                .Select(one => Range(one.Split('-')[0], one.Split('-')[1]));
    }

    [Theory]
    [InlineData(1, 1, "")]
    [InlineData(1, 55 << 20, "df")]
    [InlineData(300_000, 1, "e")]
    [InlineData(1, 100 << 20, "cdefg")]
    [InlineData(1, 1 << 30, "cdefg")]
    public void Split_keys_divide_the_samples_within_the_range_by_size_and_by_count(
        long keys,
        long bytes,
        string expected
    )
    {
        var samples = "hagbfced".Select(key => new SizeSample(Bytes($"{key}"), keys, bytes));
        Assert.Equal(
            expected,
            string.Concat(
                RegionPreSplitter
                    .ChooseSplitKeys(Range("b", "h"), samples, new(1_100_000, 110 << 20))
                    .Select(key => key.ToStringUtf8())
            )
        );
    }

    [Fact]
    public void Key_that_is_too_long_for_a_split_is_passed_over()
    {
        string[] keys = ["a", new('b', RequestLimits.MaxKeyBytes + 1), "c"];
        Assert.Equal(
            [Bytes("c")],
            RegionPreSplitter.ChooseSplitKeys(
                Range("", ""),
                keys.Select(k => new SizeSample(Bytes(k), 1, 1 << 30)),
                new(1, 1)
            )
        );
    }
}
