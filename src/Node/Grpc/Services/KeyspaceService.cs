using Grpc.Core;
using TiKvActors.Protocol.Keyspacepb;

namespace TiKvActors.Node.Grpc.Services;

/// <summary>Serves <c>keyspacepb.Keyspace</c>: passes requests to PD.</summary>
internal sealed class KeyspaceService(ActorBridge actors) : Keyspace.KeyspaceBase
{
    public override Task<LoadKeyspaceResponse> LoadKeyspace(LoadKeyspaceRequest request, ServerCallContext context) =>
        actors.AskPdAsync<LoadKeyspaceResponse>(request, context);

    public override Task<UpdateKeyspaceStateResponse> UpdateKeyspaceState(
        UpdateKeyspaceStateRequest request,
        ServerCallContext context
    ) => actors.AskPdAsync<UpdateKeyspaceStateResponse>(request, context);

    public override Task<GetAllKeyspacesResponse> GetAllKeyspaces(
        GetAllKeyspacesRequest request,
        ServerCallContext context
    ) => actors.AskPdAsync<GetAllKeyspacesResponse>(request, context);
}
