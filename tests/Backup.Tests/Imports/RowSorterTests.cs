using TiKvActors.Backup.Imports;
using TiKvActors.Protocol.Rows;

namespace TiKvActors.Backup.Tests.Imports;

public sealed class RowSorterTests
{
    [Theory]
    [InlineData(1)]
    [InlineData(2_000)]
    [InlineData(300_000)]
    [InlineData(60 << 20)]
    public void Sorter_returns_the_last_row_of_each_key_in_order_and_leaves_no_file(int runBytes)
    {
        using var folder = new TemporaryDirectory();
        using var sorter = new RowSorter(folder.Path, runBytes);
        var random = new Random(runBytes);
        var expected = new SortedDictionary<string, (string Value, long ValidUntil)>(StringComparer.Ordinal);
        for (var i = 0; i < 600; i++)
        {
            var key = random.GetItems<byte>([0, 1, 0x80, 0xFF], random.Next(1, 5));
            var value = new byte[
                random.Next(40) switch
                {
                    0 => 70_000,
                    < 10 => 0,
                    _ => random.Next(500),
                }
            ];
            random.NextBytes(value);
            expected[Convert.ToHexString(key)] = (Convert.ToHexString(value), i);
            sorter.Add(key, value, validUntil: i);
            if (sorter.IsRunFull)
                sorter.EndRun();
        }

        var (first, last) = sorter.EndRun();

        Assert.Equal(
            (expected.Keys.First(), expected.Keys.Last()),
            (Convert.ToHexString(first), Convert.ToHexString(last))
        );
        Assert.Equal(
            expected.Select(row => (row.Key, row.Value.Value, row.Value.ValidUntil)),
            sorter.Merge().Select(Unpack).ToList()
        );
        Assert.InRange(sorter.Samples.Sum(sample => sample.Keys), expected.Count, 600);
        Needs.Unix("deleting open files");
        Assert.Empty(Directory.GetFiles(folder.Path));
    }

    private static (string, string, long) Unpack(ReadOnlyMemory<byte> packed)
    {
        var row = new PackedRow(packed.Span);
        return (Convert.ToHexString(row.Key), Convert.ToHexString(row.Value), row.ValidUntil);
    }
}
