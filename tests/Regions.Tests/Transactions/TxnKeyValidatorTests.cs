using Google.Protobuf;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Regions.Transactions;
using TiKvActors.Regions.Transactions.Reads;

namespace TiKvActors.Regions.Tests.Transactions;

public sealed class TxnKeyValidatorTests
{
    [Theory]
    [InlineData(APIVersion.V2, APIVersion.V2, null)]
    [InlineData(APIVersion.V2, APIVersion.V1, null)]
    [InlineData(APIVersion.V1, APIVersion.V1, null)]
    [InlineData(APIVersion.V1, APIVersion.V2, "set context.api_version to V1")]
    [InlineData(APIVersion.V2, APIVersion.V1Ttl, "set context.api_version")]
    [InlineData(APIVersion.V1Ttl, APIVersion.V1Ttl, "does not support transactions")]
    [InlineData(APIVersion.V1Ttl, APIVersion.V1, "does not support transactions")]
    public void API_mode_decides_which_transactional_requests_are_served(
        APIVersion cluster,
        APIVersion request,
        string? refusal
    ) =>
        AssertRefused(
            refusal,
            RequestFactory.Check(
                new ScanLockRequest
                {
                    Context = new Context { ApiVersion = request },
                    StartKey = ByteString.CopyFromUtf8(request == APIVersion.V2 ? "x\0\0\0" : ""),
                    EndKey = ByteString.CopyFromUtf8(request == APIVersion.V2 ? "x\0\0\u0001" : ""),
                },
                cluster
            )
        );

    [Theory]
    [InlineData(APIVersion.V2, "x\0\0\0a", null)]
    [InlineData(APIVersion.V2, "a", "does not begin with 'x'")]
    [InlineData(APIVersion.V2, "r\0\0\0a", "does not begin with 'x'")]
    [InlineData(APIVersion.V2, "x\0\0\0", "the key is empty")]
    [InlineData(APIVersion.V1, "a", null)]
    [InlineData(APIVersion.V1, "", "the key is empty")]
    [InlineData(APIVersion.V2, "x\u0001\0\0a", "the highest id is 65535")]
    [InlineData(APIVersion.V1, "result", null)]
    [InlineData(APIVersion.V1, "r", null)]
    [InlineData(APIVersion.V1, "x", null)]
    [InlineData(APIVersion.V1, "x1", null)]
    [InlineData(APIVersion.V1, "r\0", "use API V2 in the client, choose other keys, or use a cluster of API mode v1")]
    [InlineData(APIVersion.V1, "x\0\0\0a", "use API V2")]
    [InlineData(APIVersion.V1, "x1234", null)]
    [InlineData(APIVersion.V2, "x1234", "the highest id is 65535")]
    public void V2_cluster_separates_the_keys_of_V1_and_V2_requests(APIVersion request, string key, string? refusal) =>
        AssertRefused(refusal, Keys(request).CheckKey(ByteString.CopyFromUtf8(key)));

    [Fact]
    public void V1_cluster_accepts_every_transactional_key() =>
        Assert.Null(new TxnKeyValidator(null, APIVersion.V1).CheckKey(ByteString.CopyFromUtf8("r\0")));

    [Theory]
    [InlineData("78000000", "78000001", true)]
    [InlineData("7800000061", "7800000062", true)]
    [InlineData("780000FF", "78000100", true)]
    [InlineData("7800FFFF61", "7801", true)]
    [InlineData("7800FFFF61", "78010000", false)]
    [InlineData("78000000", "78000002", false)]
    [InlineData("78000000", "79", false)]
    [InlineData("78000000", "", false)]
    [InlineData("", "78000001", false)]
    [InlineData("72000000", "72000001", false)]
    public void V2_range_must_lie_within_one_keyspace(string start, string end, bool isAllowed)
    {
        var refusal = Keys(APIVersion.V2).CheckRange(Hex(start), Hex(end));
        AssertRefused(isAllowed ? null : "not within one keyspace", refusal);
    }

    [Fact]
    public void V1_range_skips_the_data_of_keyspaces()
    {
        var keys = Keys(APIVersion.V1);
        Assert.Equal(
            [("", "r\0"), ("r\u0001", "x\0"), ("x\u0001", "")],
            keys.RegionRangesOf(ByteString.Empty, ByteString.Empty).Select(part => (Text(part.Start), Text(part.End)))
        );
        var start = ByteString.CopyFromUtf8("a");
        var end = ByteString.CopyFromUtf8("b");
        var whole = (RegionKeys.FromTxnKey(start), RegionKeys.FromTxnKey(end));
        Assert.Equal([whole], keys.RegionRangesOf(start, end));
        Assert.Equal([whole], new TxnKeyValidator(null, APIVersion.V1).RegionRangesOf(start, end));
    }

    [Theory]
    [InlineData("a", "x", null)]
    [InlineData("x1", "", null)]
    [InlineData("a", "y", "includes the keys of keyspaces")]
    [InlineData("", "", "includes the keys of keyspaces")]
    public void V1_flashback_cannot_rewind_keyspaces(string start, string end, string? refusal)
    {
        var context = new Context { ApiVersion = APIVersion.V1 };
        var startKey = ByteString.CopyFromUtf8(start);
        var endKey = ByteString.CopyFromUtf8(end);
        IRegionRequest[] requests =
        [
            new PrepareFlashbackToVersionRequest
            {
                Context = context,
                StartKey = startKey,
                EndKey = endKey,
            },
            new FlashbackToVersionRequest
            {
                Context = context,
                StartKey = startKey,
                EndKey = endKey,
            },
        ];
        Assert.All(requests, request => AssertRefused(refusal, RequestFactory.Check(request, APIVersion.V2)));
    }

    private static void AssertRefused(string? expected, string? refusal)
    {
        if (expected is null)
            Assert.Null(refusal);
        else
            Assert.Contains(expected, refusal);
    }

    private static TxnKeyValidator Keys(APIVersion request) => new(new Context { ApiVersion = request }, APIVersion.V2);

    private static string Text(ByteString regionKey) => RegionKeys.ToTxnKey(regionKey).ToStringUtf8();

    private static ByteString Hex(string hex) => ByteString.CopyFrom(Convert.FromHexString(hex));
}
