using TiKvActors.Benchmarks.Failover;
using TiKvActors.Host.Terminal;

namespace TiKvActors.Stress.Tests;

public class FailoverTests
{
    /// <summary>A request begins every 25 ms for 10 s. Every nth one of a range never succeeds.</summary>
    [Theory]
    [InlineData(40, 120, 1, 4_000)]
    [InlineData(40, 120, 10, 4_000)]
    [InlineData(0, 400, 20, 0)]
    [InlineData(0, 400, 1, 9_975)]
    [InlineData(360, 400, 1, 0)]
    public void Outage_lasts_while_more_than_5_percent_miss_their_deadline(int first, int last, int nth, int endMillis)
    {
        var log = new RequestLog(TimeSpan.FromSeconds(1));
        for (var i = 0; i < 400; i++)
        {
            var now = TimeSpan.FromMilliseconds(25 * i);
            var number = log.Begin(now);
            if (i < first || i > last || i % nth != 0)
                log.Succeed(number, now);
        }

        Assert.Equal(TimeSpan.FromMilliseconds(endMillis), log.OutageEnd(TimeSpan.FromSeconds(10)));
    }

    [Fact]
    public void Patterns_select_standard_cells_and_names_select_any()
    {
        Assert.Equal(["kill/data", "kill/pd"], Cell.Matching("kill/*").Select(cell => cell.Name));
        Assert.True(Assert.Single(Cell.Matching("kill/meta/reads")).OnlyReads);
        Assert.Throws<CommandException>(() => Cell.Matching("flood/*"));
    }
}
