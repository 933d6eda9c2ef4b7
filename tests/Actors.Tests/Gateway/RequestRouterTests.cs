using Akka.Actor;
using Google.Protobuf;
using TiKvActors.Actors.Configuration;
using TiKvActors.Actors.Gateway;
using TiKvActors.Actors.Routing;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Actors.Tests.Gateway;

public sealed class RequestRouterTests : IAsyncDisposable
{
    private readonly ActorSystem _system = ActorSystem.Create("calls");

    public async ValueTask DisposeAsync() => await _system.Terminate();

    /// <summary>PD answers only after the request has timed out.</summary>
    [Fact]
    public async Task Write_that_was_sent_to_no_store_is_not_reported_as_undetermined()
    {
        var put = new RawPutRequest { Key = ByteString.CopyFromUtf8("r") };
        var response = (IRegionResponse)await CreateRouter().RouteAsync(put, maxResponseBytes: 1);
        Assert.NotEqual(RegionErrorKind.UndeterminedResult, response.RegionError.Kind());
    }

    [Fact]
    public async Task Scan_stops_when_its_client_has_left()
    {
        var scan = new RawScanRequest { StartKey = ByteString.CopyFromUtf8("r"), Limit = 1 };
        var routing = CreateRouter().RouteAsync(scan, maxResponseBytes: 1, isCanceled: () => true);
        Assert.True(routing.IsCompleted);
        Assert.Equal(RegionErrors.DeadlineExceeded(), ((IRegionResponse)await routing).RegionError);
    }

    [Theory]
    [InlineData(1_000, false)]
    [InlineData(250_000, true)]
    public void Context_that_each_part_copies_is_limited(int locks, bool isRefused)
    {
        var scan = new ScanRequest { Context = new() { ResolvedLocks = { Enumerable.Repeat(ulong.MaxValue, locks) } } };
        Assert.Equal(isRefused, RequestRouter.CheckContext(scan) is not null);
    }

    private RequestRouter CreateRouter()
    {
        var time = new VirtualTime();
        var pd = _system.ActorOf(Props.Create(() => new Late(time)));
        var settings = new GatewaySettings(1, 1, 1, 1, TimeSpan.FromSeconds(1), TimeSpan.FromSeconds(1));
        return new RequestRouter(
            new ActorTransport(_system, pd, settings, clusterId: 1, time: time),
            APIVersion.V2,
            TimeSpan.FromSeconds(1)
        );
    }

    private sealed class Late(VirtualTime time) : UntypedActor
    {
        protected override void OnReceive(object message)
        {
            time.Pass(TimeSpan.FromSeconds(2));
            Sender.Tell(
                new ScanRegionsResponse
                {
                    Header = new ResponseHeader(),
                    Regions =
                    {
                        new Protocol.Pdpb.Region
                        {
                            Region_ = new()
                            {
                                Id = 1,
                                RegionEpoch = new RegionEpoch(),
                                Peers =
                                {
                                    new Peer { Id = 2, StoreId = 3 },
                                },
                            },
                        },
                    },
                }
            );
        }
    }
}
