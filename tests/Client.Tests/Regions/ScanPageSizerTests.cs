using TiKvActors.Client.Regions;

namespace TiKvActors.Client.Tests.Regions;

public class ScanPageSizerTests
{
    private const int PageBytes = 1_000_000;

    [Fact]
    public void Page_of_small_pairs_grows_to_the_limit()
    {
        var size = new ScanPageSizer(4096, PageBytes);
        var pages = new List<uint>();
        for (var i = 0; i < 4; i++)
        {
            pages.Add(size.Next(long.MaxValue));
            size.RecordPage((int)pages[^1], pages[^1] * 100);
        }

        Assert.Equal([256, 2048, 4096, 4096], pages);
        Assert.Equal(7u, size.Next(7));
    }

    [Fact]
    public void Page_shrinks_with_larger_pairs()
    {
        var size = new ScanPageSizer(4096, PageBytes);
        size.RecordPage(256, 256 * 100_000);
        Assert.Equal(10u, size.Next(long.MaxValue));
        size.RecordPage(10, 10 * 5_000_000);
        Assert.Equal(1u, size.Next(long.MaxValue));
    }

    [Fact]
    public void Refused_page_is_followed_by_a_single_pair_and_grows_again()
    {
        var size = new ScanPageSizer(4096, PageBytes);
        size.RecordRefusal();
        Assert.Equal(1u, size.Next(long.MaxValue));
        size.RecordPage(1, 100);
        Assert.Equal(8u, size.Next(long.MaxValue));
        size.RecordPage(0, 0);
        Assert.Equal(8u, size.Next(long.MaxValue));
    }
}
