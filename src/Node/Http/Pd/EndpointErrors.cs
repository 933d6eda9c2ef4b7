using Grpc.Core;
using TiKvActors.Node.Grpc.Services;

namespace TiKvActors.Node.Http.Pd;

/// <summary>Creates the exceptions with which an endpoint refuses a request.</summary>
internal static class EndpointErrors
{
    public static RpcException Invalid(string why) => RpcErrors.Of(StatusCode.InvalidArgument, why);

    public static RpcException NotFound(string why) => RpcErrors.Of(StatusCode.NotFound, why);
}
