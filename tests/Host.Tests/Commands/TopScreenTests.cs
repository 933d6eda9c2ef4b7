using System.Text;
using TiKvActors.Client.Admin;
using TiKvActors.Host.Commands.Monitoring;
using TiKvActors.Host.Terminal;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Host.Tests.Commands;

/// <summary>Tests the statistics and the layout of <c>tkv ctl top</c>.</summary>
public class TopScreenTests
{
    [Theory]
    [InlineData(1, 300)]
    [InlineData(2, 300)]
    [InlineData(4, 200)]
    public void Rates_are_averaged_over_the_interval(int seconds, double reads)
    {
        var node = new NodeReport
        {
            Samples = { Sample(2000, reads: 9000), Sample(4000, reads: 200), Sample(6000, reads: 600) },
        };
        Assert.Equal(reads, NodeLoad.Of(node, TimeSpan.FromSeconds(seconds))!.Reads);
    }

    [Fact]
    public void Large_figures_and_long_names_keep_their_rows_within_80_columns()
    {
        var busy = new NodeSample
        {
            Millis = 1000,
            Reads = 1_234_567,
            Writes = 99_999,
            Errors = 12,
            WriteP99Micros = 12_345_678,
            Leaders = 33_333,
            CpuMicros = 63_000_000,
        };
        var resources = new NodeResources { UsedBytes = 1023UL << 30, MemoryBytes = 3UL << 29 };
        var report = new ClusterReport
        {
            Nodes =
            {
                new NodeReport
                {
                    Address = "tikv-0.tikv.svc.local:2551",
                    StoreId = 1001,
                    Samples = { busy },
                    Resources = resources,
                },
                new NodeReport
                {
                    Address = "10.0.0.2:2551",
                    StoreId = 2,
                    Error = "it is unreachable",
                },
            },
        };
        var key = Encoding.UTF8.GetBytes("[red]\e[2J" + new string('k', 200));
        var status = new RegionStatus
        {
            Statistics = new RegionStatistics { Millis = 1000, ReadRequests = 42 },
        };
        var hot = new RegionInfo(new Region { Id = 8 }, key, key, null) { Status = status };
        using var text = new StringWriter();
        new Output(text, TextWriter.Null, json: false)
            .CreateScreen()
            .Write(
                TopScreen.Draw(
                    new TopSnapshot(DateTimeOffset.Now, TimeSpan.FromSeconds(2), report, [hot], ""),
                    80,
                    KeyText.Escape
                )
            );

        var screen = text.ToString().ReplaceLineEndings("\n");
        Assert.Matches(@"(?m)^tikv-0\S*… +1001 +1235k +99999 +12 +12\.3s +33333 +- +1023G +6300% +1\.5G *$", screen);
        Assert.Matches(@"(?m)^10\.0\.0\.2\S* +2 +down ", screen);
        Assert.Matches(@"(?m)^\[red\]\\x1B\S+… +\S+… +8 +- +42 +0 +0B *$", screen);
        Assert.All(screen.Split('\n'), line => Assert.InRange(line.Length, 0, 80));
    }

    private static NodeSample Sample(long end, ulong reads) =>
        new()
        {
            EndMillis = end,
            Millis = 2000,
            Reads = reads,
        };
}
