using System.Collections.Concurrent;
using System.Net;
using Grpc.Core;
using TiKvActors.Node.Grpc;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.Pdpb;
using TiKvActors.Protocol.Tikvpb;

namespace TiKvActors.Hosting.Tests.Services;

/// <summary>
/// Tests the calls that a node makes to warm up. If they failed or were missing, only a longer wait of the first
/// clients would show it.
/// </summary>
public sealed class WarmUpTests
{
    [Fact]
    public async Task Warm_up_makes_the_first_calls_of_a_client_and_writes_nothing()
    {
        var seen = new ConcurrentQueue<string>();
        var reports = new ConcurrentQueue<string>();
        var pd = new Placement(seen);
        var store = new Store(seen);
        GrpcService[] services =
        [
            new(PD.Descriptor, binder => PD.BindService(binder, pd)),
            new(Tikv.Descriptor, binder => Tikv.BindService(binder, store)),
        ];
        // The machine has a proxy, which the calls must not use. The hosts of other tests bypass it.
        HttpClient.DefaultProxy = new WebProxy("http://127.0.0.1:1") { BypassList = ["^(?!http://warm-up)"] };
        await WarmUp.RunAsync(
            services,
            APIVersion.V1,
            (what, e) => reports.Enqueue($"{what}: {e}"),
            TimeSpan.FromMinutes(1)
        );
        Assert.Empty(reports);
        Assert.Equal(
            [
                "GetMembers",
                "Tso 5",
                "QueryRegion 5",
                "GetRegion",
                "GetStore 9",
                "RawGet tkv",
                $"RawPut {ulong.MaxValue}",
                $"BatchCommands RawGet {ulong.MaxValue}",
            ],
            seen.AsEnumerable()
        );
    }

    private sealed class Placement(ConcurrentQueue<string> seen) : PD.PDBase
    {
        public override Task<GetMembersResponse> GetMembers(GetMembersRequest request, ServerCallContext context) =>
            Seen("GetMembers", new GetMembersResponse { Header = new ResponseHeader { ClusterId = 5 } });

        public override async Task Tso(
            IAsyncStreamReader<TsoRequest> requestStream,
            IServerStreamWriter<TsoResponse> responseStream,
            ServerCallContext context
        )
        {
            Assert.True(await requestStream.MoveNext());
            await responseStream.WriteAsync(
                await Seen($"Tso {requestStream.Current.Header.ClusterId}", new TsoResponse())
            );
        }

        public override async Task QueryRegion(
            IAsyncStreamReader<QueryRegionRequest> requestStream,
            IServerStreamWriter<QueryRegionResponse> responseStream,
            ServerCallContext context
        )
        {
            Assert.True(await requestStream.MoveNext());
            await responseStream.WriteAsync(
                await Seen($"QueryRegion {requestStream.Current.Header.ClusterId}", new QueryRegionResponse())
            );
        }

        public override Task<GetRegionResponse> GetRegion(GetRegionRequest request, ServerCallContext context) =>
            Seen(
                "GetRegion",
                new GetRegionResponse
                {
                    Region = new Protocol.Metapb.Region { Id = 7 },
                    Leader = new Peer { Id = 8, StoreId = 9 },
                }
            );

        public override Task<GetStoreResponse> GetStore(GetStoreRequest request, ServerCallContext context) =>
            Seen($"GetStore {request.StoreId}", new GetStoreResponse());

        private Task<T> Seen<T>(string call, T response)
        {
            seen.Enqueue(call);
            return Task.FromResult(response);
        }
    }

    private sealed class Store(ConcurrentQueue<string> seen) : Tikv.TikvBase
    {
        public override Task<RawGetResponse> RawGet(RawGetRequest request, ServerCallContext context)
        {
            seen.Enqueue($"RawGet {request.Key.ToStringUtf8()}");
            return Task.FromResult(new RawGetResponse());
        }

        public override Task<RawPutResponse> RawPut(RawPutRequest request, ServerCallContext context)
        {
            seen.Enqueue($"RawPut {request.Context.RegionId}");
            return Task.FromResult(new RawPutResponse());
        }

        public override async Task BatchCommands(
            IAsyncStreamReader<BatchCommandsRequest> requestStream,
            IServerStreamWriter<BatchCommandsResponse> responseStream,
            ServerCallContext context
        )
        {
            Assert.True(await requestStream.MoveNext());
            var requests = requestStream.Current.Requests;
            seen.Enqueue($"BatchCommands {requests[0].CmdCase} {requests[1].RawPut.Context.RegionId}");
        }
    }
}
