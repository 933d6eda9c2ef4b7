using System.Collections.Concurrent;
using System.Net;
using Google.Protobuf;
using Grpc.Core;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Pdpb;
using TiKvActors.Protocol.Routing;
using TiKvActors.Protocol.Tikvpb;

namespace TiKvActors.Client.Tests.Transport;

/// <summary>
/// A gRPC server in this process. One port has the services of a store, of PD and for administration. A handler of the
/// test answers every request. Each request of a batch is answered as soon as its handler returns.
/// </summary>
internal sealed class GrpcServer : IAsyncDisposable
{
    private readonly WebApplication _app;

    private GrpcServer(WebApplication app) => _app = app;

    public delegate Task<IMessage> Handler(IMessage request, CancellationToken cancellation);

    public string Address => new Uri(_app.Urls.First()).Authority;

    /// <summary>The batches received so far, without the empty ones.</summary>
    public ConcurrentQueue<BatchCommandsRequest> Batches { get; } = new();

    /// <param name="port">0: any free port.</param>
    public static async Task<GrpcServer> StartAsync(Handler handler, int port = 0)
    {
        var builder = WebApplication.CreateSlimBuilder();
        builder.Logging.ClearProviders();
        builder.WebHost.ConfigureKestrel(kestrel =>
        {
            kestrel.Limits.MaxRequestBodySize = null;
            kestrel.Listen(IPAddress.Loopback, port, listen => listen.Protocols = HttpProtocols.Http2);
        });
        builder.Services.Configure<HostOptions>(host => host.ShutdownTimeout = TimeSpan.Zero);
        builder.Services.AddGrpc(grpc =>
        {
            grpc.MaxReceiveMessageSize = null;
            grpc.MaxSendMessageSize = null;
        });
        GrpcServer? server = null;
        builder
            .Services.AddSingleton(_ => new StoreService(handler, server!.Batches))
            .AddSingleton(new PdService(handler))
            .AddSingleton(new AdministrationService(handler));
        var app = builder.Build();
        app.MapGrpcService<StoreService>();
        app.MapGrpcService<PdService>();
        app.MapGrpcService<AdministrationService>();
        server = new GrpcServer(app);
        await app.StartAsync();
        return server;
    }

    /// <summary>Starts a server with a cluster in memory behind it.</summary>
    /// <param name="cluster">Called for each request.</param>
    public static async Task<GrpcServer> StartAsync(Func<FakeCluster> cluster, int port = 0)
    {
        GrpcServer? server = null;
        return server = await StartAsync(
            async (request, cancellation) =>
                request is IRegionRequest toStore
                    ? await cluster().SendAsync(server!.Address, toStore, new RequestSendState(), cancellation)
                    : await cluster().AskPdAsync(server!.Address, (IPdRequest)request, cancellation),
            port
        );
    }

    /// <summary>Stops the server immediately and breaks its connections, even if requests are pending.</summary>
    public Task KillAsync() => _app.StopAsync();

    public async ValueTask DisposeAsync()
    {
        await KillAsync();
        await _app.DisposeAsync();
    }

    private static async Task<T> AskAsync<T>(Handler handler, IMessage request, ServerCallContext context) =>
        (T)await handler(request, context.CancellationToken);

    private sealed class StoreService(Handler handler, ConcurrentQueue<BatchCommandsRequest> batches)
        : Protocol.Tikvpb.Tikv.TikvBase
    {
        public override Task<RawCASResponse> RawCompareAndSwap(RawCASRequest request, ServerCallContext context) =>
            AskAsync<RawCASResponse>(handler, request, context);

        public override Task<RawGetKeyTTLResponse> RawGetKeyTTL(
            RawGetKeyTTLRequest request,
            ServerCallContext context
        ) => AskAsync<RawGetKeyTTLResponse>(handler, request, context);

        public override Task<RawChecksumResponse> RawChecksum(RawChecksumRequest request, ServerCallContext context) =>
            AskAsync<RawChecksumResponse>(handler, request, context);

        public override async Task BatchCommands(
            IAsyncStreamReader<BatchCommandsRequest> requests,
            IServerStreamWriter<BatchCommandsResponse> responses,
            ServerCallContext context
        )
        {
            var writing = new SemaphoreSlim(1);
            await foreach (var batch in requests.ReadAllAsync())
            {
                if (batch.Requests.Count > 0)
                    batches.Enqueue(batch);
                for (var i = 0; i < batch.Requests.Count; i++)
                    _ = AnswerAsync(batch.RequestIds[i], batch.Requests[i].Message()!);
            }

            async Task AnswerAsync(ulong id, IMessage request)
            {
                var response = await handler(request, context.CancellationToken);
                await writing.WaitAsync();
                await responses.WriteAsync(
                    new BatchCommandsResponse
                    {
                        RequestIds = { id },
                        Responses = { BatchCommandsCases.ToResponse(response) },
                    }
                );
                writing.Release();
            }
        }
    }

    private sealed class PdService(Handler handler) : PD.PDBase
    {
        public override Task<GetMembersResponse> GetMembers(GetMembersRequest request, ServerCallContext context) =>
            AskAsync<GetMembersResponse>(handler, request, context);

        public override Task<GetAllStoresResponse> GetAllStores(
            GetAllStoresRequest request,
            ServerCallContext context
        ) => AskAsync<GetAllStoresResponse>(handler, request, context);

        public override Task<GetRegionResponse> GetRegion(GetRegionRequest request, ServerCallContext context) =>
            AskAsync<GetRegionResponse>(handler, request, context);

        public override Task<GetRegionResponse> GetPrevRegion(GetRegionRequest request, ServerCallContext context) =>
            AskAsync<GetRegionResponse>(
                handler,
                new GetPrevRegionRequest { Header = request.Header, RegionKey = request.RegionKey },
                context
            );

        public override Task<ScanRegionsResponse> ScanRegions(ScanRegionsRequest request, ServerCallContext context) =>
            AskAsync<ScanRegionsResponse>(handler, request, context);

        public override async Task Tso(
            IAsyncStreamReader<TsoRequest> requests,
            IServerStreamWriter<TsoResponse> responses,
            ServerCallContext context
        )
        {
            await foreach (var request in requests.ReadAllAsync())
                await responses.WriteAsync(await AskAsync<TsoResponse>(handler, request, context));
        }
    }

    private sealed class AdministrationService(Handler handler) : Administration.AdministrationBase
    {
        public override Task<GetClusterIdentityResponse> GetClusterIdentity(
            GetClusterIdentityRequest request,
            ServerCallContext context
        ) => AskAsync<GetClusterIdentityResponse>(handler, request, context);
    }
}
