using Google.Protobuf;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Regions.Stores;

namespace TiKvActors.Regions.Tests.Stores;

public sealed class ReadTenantTests
{
    [Theory]
    [InlineData(RequestSender.Node, APIVersion.V2, false, false)]
    [InlineData(RequestSender.Node, APIVersion.V1, true, false)]
    [InlineData(RequestSender.Client, APIVersion.V1, true, false)]
    [InlineData(RequestSender.LocalSubrequest, APIVersion.V2, true, true)]
    [InlineData(RequestSender.Client, APIVersion.V1, false, true)]
    public void Only_requests_of_a_keyspace_wait_behind_its_scans(
        RequestSender sender,
        APIVersion api,
        bool isLockScan,
        bool waits
    )
    {
        var region = new Region { StartKey = ByteString.CopyFrom(MvccRows.Key("x\0\0\u0001")) };
        var scheduler = new FairScheduler<ReadTenant, string>(workers: 1, spareWorkers: 1);
        scheduler.Add(ReadTenant.Of(new Context { ApiVersion = APIVersion.V2 }, region), "scan");

        var context = new Context { Sender = sender, ApiVersion = api };
        var reader = scheduler.Add(ReadTenant.Of(context, region, isLockScan), "read");

        Assert.Equal(waits, reader is null);
    }
}
