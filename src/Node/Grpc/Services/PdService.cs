using Grpc.Core;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.Pdpb;
using Region = TiKvActors.Protocol.Pdpb.Region;

namespace TiKvActors.Node.Grpc.Services;

/// <summary>
/// Serves <c>pdpb.PD</c>: passes requests to <c>/user/tikv/pd</c>, which finds PD wherever it runs. The responses
/// differ from those of the actor protocol: addresses are those of gRPC ports, a region always has a leader, and some
/// of PD's errors become gRPC statuses.
/// </summary>
internal sealed class PdService(ActorBridge actors, PdMembers members) : PD.PDBase
{
    /// <summary>
    /// The timeout of one request in a stream. Later responses have to wait for it, and PD may never have received the
    /// request.
    /// </summary>
    private static readonly TimeSpan _streamTimeout = TimeSpan.FromSeconds(3);

    private readonly RegionSplitter _splitter = new(actors);

    public override Task<GetMembersResponse> GetMembers(GetMembersRequest request, ServerCallContext context) =>
        members.AskAsync(CallDeadline.Of(context));

    public override async Task<GetClusterInfoResponse> GetClusterInfo(
        GetClusterInfoRequest request,
        ServerCallContext context
    ) =>
        new()
        {
            Header = (await members.AskAsync(CallDeadline.Of(context)).ConfigureAwait(false)).Header,
            ServiceModes = { ServiceMode.PdSvcMode },
        };

    public override Task<GetClusterConfigResponse> GetClusterConfig(
        GetClusterConfigRequest request,
        ServerCallContext context
    ) => actors.AskPdAsync<GetClusterConfigResponse>(request, context);

    public override Task<IsBootstrappedResponse> IsBootstrapped(
        IsBootstrappedRequest request,
        ServerCallContext context
    ) => actors.AskPdAsync<IsBootstrappedResponse>(request, context);

    public override Task<AllocIDResponse> AllocID(AllocIDRequest request, ServerCallContext context) =>
        actors.AskPdAsync<AllocIDResponse>(request, context);

    public override Task<ScatterRegionResponse> ScatterRegion(
        ScatterRegionRequest request,
        ServerCallContext context
    ) => actors.AskPdAsync<ScatterRegionResponse>(request, context);

    public override Task<GetOperatorResponse> GetOperator(GetOperatorRequest request, ServerCallContext context) =>
        actors.AskPdAsync<GetOperatorResponse>(request, context);

    public override Task<GetGCSafePointResponse> GetGCSafePoint(
        GetGCSafePointRequest request,
        ServerCallContext context
    ) => actors.AskPdAsync<GetGCSafePointResponse>(request, context);

    public override Task<UpdateGCSafePointResponse> UpdateGCSafePoint(
        UpdateGCSafePointRequest request,
        ServerCallContext context
    ) => actors.AskPdAsync<UpdateGCSafePointResponse>(request, context);

    public override Task<UpdateServiceGCSafePointResponse> UpdateServiceGCSafePoint(
        UpdateServiceGCSafePointRequest request,
        ServerCallContext context
    ) => actors.AskPdAsync<UpdateServiceGCSafePointResponse>(request, context);

    public override Task<GetGCStateResponse> GetGCState(GetGCStateRequest request, ServerCallContext context) =>
        actors.AskPdAsync<GetGCStateResponse>(request, context);

    public override Task<AdvanceTxnSafePointResponse> AdvanceTxnSafePoint(
        AdvanceTxnSafePointRequest request,
        ServerCallContext context
    ) => actors.AskPdAsync<AdvanceTxnSafePointResponse>(request, context);

    public override Task<AdvanceGCSafePointResponse> AdvanceGCSafePoint(
        AdvanceGCSafePointRequest request,
        ServerCallContext context
    ) => actors.AskPdAsync<AdvanceGCSafePointResponse>(request, context);

    public override Task<SetGCBarrierResponse> SetGCBarrier(SetGCBarrierRequest request, ServerCallContext context) =>
        actors.AskPdAsync<SetGCBarrierResponse>(request, context);

    public override Task<DeleteGCBarrierResponse> DeleteGCBarrier(
        DeleteGCBarrierRequest request,
        ServerCallContext context
    ) => actors.AskPdAsync<DeleteGCBarrierResponse>(request, context);

    public override Task<GetAllKeyspacesGCStatesResponse> GetAllKeyspacesGCStates(
        GetAllKeyspacesGCStatesRequest request,
        ServerCallContext context
    ) => actors.AskPdAsync<GetAllKeyspacesGCStatesResponse>(request, context);

    public override Task<GetMinTSResponse> GetMinTS(GetMinTSRequest request, ServerCallContext context) =>
        actors.AskPdAsync<GetMinTSResponse>(request, context);

    // ---- Global settings that PD stores for its clients: there are none

    public override Task<LoadGlobalConfigResponse> LoadGlobalConfig(
        LoadGlobalConfigRequest request,
        ServerCallContext context
    )
    {
        var missing = request.Names.Select(name => new GlobalConfigItem
        {
            Name = name,
            Error = new Error { Type = ErrorType.GlobalConfigNotFound, Message = $"there is no setting {name}" },
        });
        return Task.FromResult(new LoadGlobalConfigResponse { Items = { missing }, Revision = 1 });
    }

    /// <summary>Returns 0, which means unset. TiDB reads this timestamp for every <c>SHOW VARIABLES</c>.</summary>
    public override async Task<GetExternalTimestampResponse> GetExternalTimestamp(
        GetExternalTimestampRequest request,
        ServerCallContext context
    ) => new() { Header = (await members.AskAsync(CallDeadline.Of(context)).ConfigureAwait(false)).Header };

    public override Task WatchGlobalConfig(
        WatchGlobalConfigRequest request,
        IServerStreamWriter<WatchGlobalConfigResponse> responseStream,
        ServerCallContext context
    ) => Task.Delay(Timeout.Infinite, context.CancellationToken);

    // ---- Stores

    public override async Task<GetStoreResponse> GetStore(GetStoreRequest request, ServerCallContext context)
    {
        var response = await actors.AskPdAsync<GetStoreResponse>(request, context).ConfigureAwait(false);
        if (response.Store is { } store)
            response.Store = ForCaller(store);
        return response;
    }

    public override async Task<GetAllStoresResponse> GetAllStores(
        GetAllStoresRequest request,
        ServerCallContext context
    )
    {
        var response = await actors.AskPdAsync<GetAllStoresResponse>(request, context).ConfigureAwait(false);
        return new GetAllStoresResponse { Header = response.Header, Stores = { response.Stores.Select(ForCaller) } };
    }

    private Store ForCaller(Store store) => members.NamesActorPorts ? store : store.ForClients();

    // ---- Regions

    public override Task<GetRegionResponse> GetRegion(GetRegionRequest request, ServerCallContext context) =>
        RegionAsync(request, context);

    public override Task<GetRegionResponse> GetPrevRegion(GetRegionRequest request, ServerCallContext context) =>
        RegionAsync(new GetPrevRegionRequest { Header = request.Header, RegionKey = request.RegionKey }, context);

    public override Task<GetRegionResponse> GetRegionByID(GetRegionByIDRequest request, ServerCallContext context) =>
        RegionAsync(request, context);

    public override async Task<ScanRegionsResponse> ScanRegions(ScanRegionsRequest request, ServerCallContext context)
    {
        var response = await actors.AskPdAsync<ScanRegionsResponse>(request, context).ConfigureAwait(false);
        FillMissingLeaders(response.Regions);
        response.Leaders.Clear();
        response.Leaders.AddRange(response.Regions.Select(r => r.Leader));
        return response;
    }

    public override async Task<BatchScanRegionsResponse> BatchScanRegions(
        BatchScanRegionsRequest request,
        ServerCallContext context
    )
    {
        var response = await actors.AskPdAsync<BatchScanRegionsResponse>(request, context).ConfigureAwait(false);
        FillMissingLeaders(response.Regions);
        return response;
    }

    public override Task<SplitRegionsResponse> SplitRegions(SplitRegionsRequest request, ServerCallContext context) =>
        _splitter.SplitAsync(request, CallDeadline.Of(context));

    public override Task<SplitAndScatterRegionsResponse> SplitAndScatterRegions(
        SplitAndScatterRegionsRequest request,
        ServerCallContext context
    ) => _splitter.SplitAsync(request, CallDeadline.Of(context));

    private async Task<GetRegionResponse> RegionAsync(IPdRequest request, ServerCallContext context)
    {
        var response = await actors.AskPdAsync<GetRegionResponse>(request, context).ConfigureAwait(false);
        if (response.Region is { } region)
            response.Leader ??= FirstVoter(region);
        return response;
    }

    private static void FillMissingLeaders(IEnumerable<Region> regions)
    {
        foreach (var region in regions)
            region.Leader ??= FirstVoter(region.Region_);
    }

    /// <summary>
    /// Returns a peer to report as leader while a new PD has not heard from the region's leader yet. Clients need a
    /// peer to ask, and a peer that doesn't lead tells them the leader.
    /// </summary>
    private static Peer FirstVoter(Protocol.Metapb.Region region) =>
        region.Peers.First(p => p.Role != PeerRole.Learner);

    // ---- Streams

    public override Task Tso(
        IAsyncStreamReader<TsoRequest> requestStream,
        IServerStreamWriter<TsoResponse> responseStream,
        ServerCallContext context
    ) => AnswerAllAsync(requestStream, responseStream, context, ThrowIfRefused);

    /// <exception cref="RpcException">PD has issued no timestamps.</exception>
    public static void ThrowIfRefused(TsoResponse response)
    {
        if (response.Header.Error is { } error)
            throw RpcErrors.Of(
                error.Type == ErrorType.InvalidValue ? StatusCode.InvalidArgument : StatusCode.Unavailable,
                error.Message
            );
    }

    public override Task QueryRegion(
        IAsyncStreamReader<QueryRegionRequest> requestStream,
        IServerStreamWriter<QueryRegionResponse> responseStream,
        ServerCallContext context
    ) => AnswerAllAsync(requestStream, responseStream, context, response =>
        {
            foreach (var found in response.RegionsById.Values)
            {
                if (found.Region is { } region)
                    found.Leader ??= FirstVoter(region);
            }
        });

    private Task AnswerAllAsync<TRequest, TResponse>(
        IAsyncStreamReader<TRequest> requests,
        IServerStreamWriter<TResponse> responses,
        ServerCallContext context,
        Action<TResponse> complete
    )
        where TRequest : class, IPdRequest
        where TResponse : class, IPdResponse
    {
        return DuplexStreaming.AnswerAllAsync(requests, responses, context, AskAsync, complete);

        Task<TResponse> AskAsync(TRequest request) => AskInStreamAsync<TResponse>(request, CallDeadline.Of(context));
    }

    /// <exception cref="RpcException">
    /// UNAVAILABLE if PD doesn't respond in time. Clients then open another stream.
    /// </exception>
    private async Task<TResponse> AskInStreamAsync<TResponse>(IPdRequest request, CallDeadline time)
        where TResponse : IPdResponse
    {
        try
        {
            return await actors.AskPdAsync<TResponse>(request, time.AtMost(_streamTimeout)).ConfigureAwait(false);
        }
        catch (RpcException e) when (e.StatusCode == StatusCode.DeadlineExceeded)
        {
            throw RpcErrors.Unavailable($"PD does not respond: {e.Status.Detail}");
        }
    }
}
