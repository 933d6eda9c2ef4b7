using Google.Protobuf;
using TiKvActors.Protocol.Cdcpb;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Regions.Feeds;
using TiKvActors.Storage.Mvcc;

namespace TiKvActors.Regions.Tests.Feeds;

public sealed class SubscriptionValidatorTests
{
    [Theory]
    [InlineData("r\0\0\0k", true)]
    [InlineData("r", false)]
    [InlineData("result", false)]
    public void Subscription_to_all_raw_keys_leaves_out_the_long_values_of_transactions(string key, bool isCovered)
    {
        var request = new ChangeDataRequest { KvApi = ChangeDataRequest.Types.KvAPI.RawKv };
        var regionKey = RegionKeys.FromTxnKey(ByteString.CopyFromUtf8(key));
        var row = MvccKeys.Versioned(regionKey.Span, timestamp: 7);

        var (start, end) = SubscriptionValidator.Clip(request, new Region(), APIVersion.V2)!.Value;

        Assert.Equal(isCovered, RegionKeys.Contains(start.Span, end.Span, row));
    }
}
