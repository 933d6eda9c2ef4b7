using Grpc.Core;
using TiKvActors.Node.Grpc.Services;

namespace TiKvActors.Node.Http.Pd;

internal static class EndpointErrors
{
    public static RpcException Invalid(string reason) => RpcErrors.Of(StatusCode.InvalidArgument, reason);

    public static RpcException NotFound(string reason) => RpcErrors.Of(StatusCode.NotFound, reason);
}
