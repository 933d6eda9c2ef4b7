using Google.Protobuf;
using TiKvActors.Host.Bundles;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Host.Tests.Bundles;

/// <summary>Tests what gets into a bundle for a bug report.</summary>
public sealed class SupportBundleTests : IDisposable
{
    private static readonly ByteString _key = ByteString.CopyFromUtf8(Secrets.Key);
    private static readonly ByteString _regionKey = RegionKeys.FromTxnKey(
        ByteString.CopyFromUtf8($"x\0\0\0{Secrets.Key}")
    );

    private static readonly string _text =
        $"at {Secrets.Key}, {KeyText.Escape(_regionKey.Span)}, "
        + $"{Convert.ToHexString(_regionKey.Span)} or {_regionKey.ToBase64()}";

    private readonly TemporaryDirectory _directory = new();

    public void Dispose() => _directory.Dispose();

    [Fact]
    public void Bundle_has_the_figures_but_no_form_of_a_key_and_no_secret()
    {
        var bundle = new SupportBundle(
            new ClusterReport
            {
                Findings =
                {
                    new Finding
                    {
                        Problem = _text,
                        Remedy = _text,
                        HasQuote = true,
                    },
                    new Finding { Problem = "A clock is ahead." },
                },
                Replication = new Replication { WaitsFor = _text, Warnings = { _text } },
                Stores =
                {
                    new StoreStatus { Damage = _text, WaitsFor = _text },
                },
                Nodes =
                {
                    new NodeReport
                    {
                        Address = "[::1]:2551",
                        Problems = { _text },
                        SlowRequests =
                        {
                            new SlowRequest
                            {
                                Key = _key,
                                Kind = "raw_put",
                                Micros = 777_777,
                            },
                        },
                        LockWaits = { new WaitingTransaction { Key = _key } },
                        Events = { new NodeEvent { Text = $"TKA150 {_text}" } },
                        Settings =
                        {
                            new NodeSetting
                            {
                                Name = "akka.own.passphrase",
                                Value = Secrets.Key,
                                Origin = "application",
                            },
                            new NodeSetting
                            {
                                Name = "tikv.region.split-size",
                                Value = "12 MiB",
                                Origin = "my.conf",
                            },
                        },
                    },
                },
            }
        );
        var moving = new Operator
        {
            Kind = "hot-read",
            Reason = _text,
            Detail = _text,
        };
        var region = new RegionStatus
        {
            Region = new Region
            {
                Id = 4242,
                StartKey = _regionKey,
                EndKey = _regionKey,
            },
            Operator = moving,
        };
        bundle.Add("regions.json", new ListRegionsResponse { Regions = { region } });
        var scheduler = new SchedulerStatus
        {
            Scheduler = new Scheduler { StartKey = _regionKey },
            Finding = _text,
            RangeName = _text,
        };
        bundle.Add("schedulers.json", new ListSchedulersResponse { Schedulers = { scheduler } });
        bundle.Save(_directory.File("bundle.zip"));

        var files = Secrets.Read(_directory.File("bundle.zip"));
        Secrets.AreAbsentFrom(files);
        Assert.Contains("A clock is ahead.", files["cluster.json"], StringComparison.Ordinal);
        Assert.All(["raw_put", "777777", "TKA150", "12 MiB"], kept =>
            Assert.Contains(kept, files["nodes/___1__2551.json"])
        );
        Assert.All(["4242", "hot-read"], kept => Assert.Contains(kept, files["regions.json"]));
    }

    [Fact]
    public void Message_that_nobody_has_looked_at_keeps_no_text_and_no_bytes()
    {
        var unknown = new ExplainRegionResponse
        {
            Findings =
            {
                new RegionFinding { Kind = _text, Conclusion = _text },
            },
        };
        Assert.DoesNotContain("at ", Redaction.Of(unknown).ToString(), StringComparison.Ordinal);
        Assert.Equal(
            new HeatMap { Values = { 1 } },
            Redaction.Of(new HeatMap { Keys = { _regionKey }, Values = { 1 } })
        );
    }

    [Fact]
    public void Bundle_overwrites_no_file()
    {
        var file = _directory.File("bundle.zip");
        File.WriteAllText(file, "mine");
        Assert.Throws<IOException>(() => new SupportBundle(new ClusterReport()).Save(file));
        Assert.Equal("mine", File.ReadAllText(file));
    }
}
