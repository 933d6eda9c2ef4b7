using Grpc.Core;
using TiKvActors.Node.Grpc.Services;

namespace TiKvActors.Node.Http.Pd;

/// <summary>Creates the exceptions with which an endpoint refuses a request.</summary>
internal static class EndpointErrors
{
    public static RpcException Invalid(string reason) => RpcErrors.Of(StatusCode.InvalidArgument, reason);

    public static RpcException NotFound(string reason) => RpcErrors.Of(StatusCode.NotFound, reason);
}
