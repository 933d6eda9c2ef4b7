using Grpc.Core;
using TiKvActors.Protocol.ResourceManagerpb;

namespace TiKvActors.Node.Grpc.Services;

/// <summary>
/// Serves <c>resource_manager.ResourceManager</c>, without which TiDB doesn't start. The cluster has no resource
/// control: its only group is TiDB's default one, which has no limit.
/// </summary>
internal sealed class ResourceManagerService : ResourceManager.ResourceManagerBase
{
    private const uint MediumPriority = 8;

    /// <summary>A negative burst limit means that there is no limit.</summary>
    private static readonly TokenBucket _unlimited = new()
    {
        Settings = new() { FillRate = int.MaxValue, BurstLimit = -1 },
    };

    private static readonly ResourceGroup _default = new()
    {
        Name = "default",
        Mode = GroupMode.Rumode,
        Priority = MediumPriority,
        RUSettings = new GroupRequestUnitSettings { RU = _unlimited },
        RUStats = new Consumption(),
    };

    private static readonly Error _unsupported = new()
    {
        Message = "resource control is not supported: the only resource group is default, and it cannot be changed",
    };

    public override Task<ListResourceGroupsResponse> ListResourceGroups(
        ListResourceGroupsRequest request,
        ServerCallContext context
    ) => Task.FromResult(new ListResourceGroupsResponse { Groups = { _default } });

    public override Task<GetResourceGroupResponse> GetResourceGroup(
        GetResourceGroupRequest request,
        ServerCallContext context
    ) =>
        Task.FromResult<GetResourceGroupResponse>(
            request.ResourceGroupName == _default.Name ? new() { Group = _default } : new() { Error = _unsupported }
        );

    public override Task<PutResourceGroupResponse> AddResourceGroup(
        PutResourceGroupRequest request,
        ServerCallContext context
    ) => Task.FromResult(new PutResourceGroupResponse { Error = _unsupported });

    public override Task<PutResourceGroupResponse> ModifyResourceGroup(
        PutResourceGroupRequest request,
        ServerCallContext context
    ) => Task.FromResult(new PutResourceGroupResponse { Error = _unsupported });

    public override Task<DeleteResourceGroupResponse> DeleteResourceGroup(
        DeleteResourceGroupRequest request,
        ServerCallContext context
    ) => Task.FromResult(new DeleteResourceGroupResponse { Error = _unsupported });

    public override async Task AcquireTokenBuckets(
        IAsyncStreamReader<TokenBucketsRequest> requestStream,
        IServerStreamWriter<TokenBucketsResponse> responseStream,
        ServerCallContext context
    )
    {
        while (await requestStream.MoveNext(context.CancellationToken))
        {
            var grants = requestStream.Current.Requests.Select(request => new TokenBucketResponse
            {
                ResourceGroupName = request.ResourceGroupName,
                GrantedRUTokens = { new GrantedRUTokenBucket { GrantedTokens = _unlimited } },
            });
            await responseStream.WriteAsync(new TokenBucketsResponse { Responses = { grants } });
        }
    }
}
