using TiKvActors.Cluster.Meta;

namespace TiKvActors.Cluster.Tests.Meta;

public class PdSiteChooserTests
{
    private readonly PdSiteChooser _chooser = new();
    private string _current = "";

    [Fact]
    public void PD_leaves_a_failed_site_immediately_and_returns_when_it_has_been_steady()
    {
        Assert.Equal("a", Choose("abc", usable: "abc", second: 0));
        Assert.Equal("b", Choose("abc", usable: "bc", second: 1));
        Assert.Equal("b", Choose("abc", usable: "abc", second: 10));
        Assert.Equal("b", Choose("abc", usable: "bc", second: 13));
        Assert.Equal("b", Choose("abc", usable: "abc", second: 16));
        Assert.Equal("a", Choose("abc", usable: "abc", second: 21));
        Assert.Equal("c", Choose("cab", usable: "abc", second: 21));
    }

    [Theory]
    [InlineData("a", "cb", "b")]
    [InlineData("a", "", "")]
    [InlineData("", "ab", "")]
    public void PD_runs_somewhere_without_a_preferred_site(string preferred, string usable, string chosen) =>
        Assert.Equal(chosen, Choose(preferred, usable, second: 0));

    private string Choose(string preferred, string usable, int second) =>
        _current = _chooser.Choose(
            [.. preferred.Select(char.ToString)],
            [.. usable.Select(char.ToString)],
            _current,
            TimeSpan.FromSeconds(second)
        );
}
