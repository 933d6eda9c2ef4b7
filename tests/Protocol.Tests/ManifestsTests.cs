using Google.Protobuf;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.Serialization;

namespace TiKvActors.Protocol.Tests;

public class ManifestsTests
{
    [Fact]
    public void Every_request_and_response_has_a_manifest()
    {
        var listed = Manifests.All.Select(row => row.Message).ToHashSet();
        var missing = WireFactsTests
            .Files.Where(f => f.Package is "kvrpcpb" or "pdpb" or "keyspacepb" or "tikvactors")
            .SelectMany(f => f.MessageTypes)
            .Where(m =>
                m.Name.EndsWith("Request", StringComparison.Ordinal)
                || m.Name.EndsWith("Response", StringComparison.Ordinal)
            )
            .Where(m => !listed.Contains(m))
            .Select(m => m.Name);
        Assert.Equal(OfGrpcAlone, missing.Order());
    }

    /// <summary>
    /// The requests and responses without a manifest, because actors do not exchange them. The gRPC layer answers these
    /// requests by sending other ones to the actors. PutRowsRequest, RegionResponse and SlowRequest are only parts of
    /// other messages.
    /// </summary>
    internal static readonly string[] OfGrpcAlone =
    [
        "ClusterReportRequest",
        "GetClusterInfoRequest",
        "GetClusterInfoResponse",
        "GetExternalTimestampRequest",
        "GetExternalTimestampResponse",
        "LoadGlobalConfigRequest",
        "LoadGlobalConfigResponse",
        "PutRowsRequest",
        "RegionResponse",
        "SlowRequest",
        "SplitAndScatterRegionsRequest",
        "SplitAndScatterRegionsResponse",
        "SplitRegionsRequest",
        "SplitRegionsResponse",
        "WatchGlobalConfigRequest",
        "WatchGlobalConfigResponse",
    ];

    [Fact]
    public void Every_manifest_belongs_to_one_message()
    {
        Assert.Equal(
            Manifests.All.Count,
            Manifests.All.Select(row => row.Manifest).Distinct(StringComparer.OrdinalIgnoreCase).Count()
        );
        Assert.Equal(Manifests.All.Count, Manifests.All.Select(row => row.Message).Distinct().Count());
    }

    [Fact]
    public void Every_message_round_trips_with_all_its_fields()
    {
        var random = new Random(20260801);
        foreach (var (manifest, type) in Manifests.All)
            for (var i = 0; i < 10; i++)
            {
                var message = Filled.Message(type, random);
                var copy = Manifests.MessageOf(Manifests.Of(message)).Parse(message.ToByteArray());
                Assert.Equal(message, copy);
                Assert.Equal(manifest, Manifests.Of(copy));
            }
    }

    [Fact]
    public void Unknown_fields_survive_a_round_trip()
    {
        var newer = new byte[] { 0x08, 0x07, 0xF8, 0xE1, 0x30, 0x2A }; // id 7, then field 99999 = 42
        var store = Store.Parser.ParseFrom(newer);
        Assert.Equal(7ul, store.Id);
        Assert.Equal(newer, store.ToByteArray());
    }

    [Fact]
    public void A_message_without_manifest_is_refused_by_name()
    {
        Assert.Contains(
            "TiKvActors.Protocol.Metapb.Store",
            Assert.Throws<ArgumentException>(() => Manifests.Of(new Store())).Message
        );
        Assert.Contains("\"nope\"", Assert.Throws<ArgumentException>(() => Manifests.MessageOf("nope")).Message);
    }
}
