using Google.Protobuf;
using TiKvActors.Cluster.History;
using TiKvActors.Protocol;
using Kind = TiKvActors.Protocol.NodeEvent.Types.Kind;

namespace TiKvActors.Cluster.Tests.History;

public sealed class ReportTrimmerTests
{
    [Fact]
    public void Report_that_fits_stays_as_it_is()
    {
        var report = Large();
        ReportTrimmer.Fit(report, report.CalculateSize());
        Assert.Equal(Large(), report);
    }

    [Fact]
    public void Shortened_report_keeps_the_newest_entries_the_rare_events_and_all_settings()
    {
        var report = Large();
        ReportTrimmer.Fit(report, 40_000);
        Assert.InRange(report.CalculateSize(), 20_000, 40_000);
        Assert.Equal(1800, report.Samples[^1].EndMillis);
        Assert.Equal((1ul, Kind.Membership), (report.Events[0].RegionId, report.Events[^1].Kind));
        Assert.Equal(1ul, report.LockWaits[0].WaitingTs);
        Assert.Equal(Large().Settings, report.Settings);
    }

    [Theory]
    [InlineData(100)]
    [InlineData(5000)]
    public void Any_report_can_be_made_to_fit(int maxBytes)
    {
        var report = Large();
        report.Problems.Add(new string('x', 1 << 20));
        ReportTrimmer.Fit(report, maxBytes);
        Assert.InRange(report.CalculateSize(), 1, maxBytes);
        Assert.Equal("node:1", report.Address);
    }

    private static NodeReport Large()
    {
        var key = ByteString.CopyFrom(new byte[256]);
        return new NodeReport
        {
            Address = "node:1",
            Samples = { Enumerable.Range(1, 1800).Select(i => new NodeSample { EndMillis = i, Reads = 1 }) },
            Events =
            {
                Enumerable
                    .Range(1, 250)
                    .Select(i => new NodeEvent
                    {
                        Kind = Kind.Election,
                        RegionId = (ulong)i,
                        Text = new('e', 500),
                    }),
                new NodeEvent { Kind = Kind.Membership },
            },
            LockWaits =
            {
                Enumerable.Range(1, 1000).Select(i => new WaitingTransaction { WaitingTs = (ulong)i, Key = key }),
            },
            SlowRequests = { Enumerable.Range(1, 200).Select(_ => new SlowRequest { Key = key }) },
            Settings = { Enumerable.Range(1, 300).Select(i => new NodeSetting { Name = $"tikv.{i}" }) },
        };
    }
}
